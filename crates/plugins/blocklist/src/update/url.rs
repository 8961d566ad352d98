//! Follows a list on a web server: loads the stored copy, and then downloads at intervals.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use portolan_filtering::list::{DownloadSettings, ListText};
use portolan_filtering::load::{ListFormat, ListLoadError, find_line};
use portolan_filtering::rule::ListAuthor;
use portolan_household::ListUrl;
use portolan_household::catalog::mirrors;
use portolan_runtime::Backoff;
use portolan_runtime::clock::time_of_day;
use portolan_server::BlockedResponse;
use tokio::sync::MutexGuard;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep_until};

use super::download::{DownloadedList, ListDownload, ListVersion};
use super::impact::{self, ExcessiveImpact};
use super::refusal::{ExcessiveVersion, RefusalStore, Refusals};
use super::{DEFAULT_STORE, ListUpdateContext, ListUpdater, MIN_RETRY_DELAY};
use crate::directive::MAX_REFRESH;
use crate::problems::{self, LIST_NOT_STORED};
use crate::service::members::names_of_members;
use crate::store::{HttpValidators, StoredCopy, check_time, open_text};

struct UrlFollower {
    updater: ListUpdater,
    url: ListUrl,
    /// The validators of the copy in use.
    validators: HttpValidators,
    /// The file that holds the copy in use.
    stored_at: Option<PathBuf>,
    /// The stored copy that did not fit into the memory, while the list has no other version.
    refused_copy: Option<(PathBuf, ListLoadError)>,
    refusals: RefusalStore,
    /// The failure of the last attempt.
    failure: Option<FailedAttempt>,
    /// The delay after a refused version. It is separate, so that a long outage does not lengthen it.
    refusal_backoff: Backoff,
}

/// The version that a request is conditional on.
#[derive(Default)]
struct KnownVersion {
    validators: HttpValidators,
    /// The reason why it was refused, or `None` if it is in use.
    refusal: Option<ListLoadError>,
}

/// An attempt after which the list is not up to date.
struct FailedAttempt {
    error: ListLoadError,
    /// The validators of the version that was refused, if any.
    validators: HttpValidators,
    /// The number of patterns that the other lists left for it.
    allowance: usize,
}

/// A new version with fewer than one in this many of the rules is taken for an error page.
const SHRINK_FACTOR: usize = 10;

/// The number of rules below which a list may shrink by any factor.
const MIN_GUARDED_RULES: usize = 100;

/// The time after which a list that stays that short is accepted.
const SHRINK_PATIENCE: Duration = Duration::from_hours(7 * 24);

/// The largest fraction by which the refresh interval is shortened, so that many servers do not
/// download at the same moment.
const JITTER: f64 = 0.1;

/// Keeps the list up to date. Never returns.
pub(super) async fn follow(updater: ListUpdater, url: ListUrl, store: Option<PathBuf>) {
    let list = Arc::clone(&updater.list);
    let store = updater.context.store_or_default(store);
    let mut follower = UrlFollower {
        refusals: RefusalStore::new(&updater.context.state_directory, &url),
        updater,
        url,
        validators: HttpValidators::default(),
        stored_at: None,
        refused_copy: None,
        failure: None,
        refusal_backoff: Backoff::new(MIN_RETRY_DELAY, MAX_REFRESH),
    };
    if let Some(directory) = store {
        let path = follower.url.copy_in(&directory);
        follower.load_stored_copy(path).await;
    }
    list.local_read_done.cancel();
    follower.refusals.load().await;
    let mut settings = list.download_settings.subscribe();
    let mut attempted: Option<Instant> = None;
    // Set if the last attempt failed.
    let mut retry_delay: Option<Duration> = None;
    loop {
        let Ok(Some(current)) = settings
            .wait_for(Option::is_some)
            .await
            .map(|it| it.clone())
        else {
            return;
        };
        if let Some(attempted) = attempted {
            let interval = current
                .refresh
                .mul_f64(1.0 - JITTER * rand::random::<f64>());
            let delay = retry_delay.map_or(interval, |delay| interval.min(delay));
            tokio::select! {
                () = sleep_until(attempted + delay) => {}
                () = list.refresh_requested.notified() => follower.failure = None,
                _ = settings.changed() => {
                    // A new configuration may have fixed the cause of a failure.
                    retry_delay = retry_delay.map(|_| Duration::ZERO);
                    follower.failure = None;
                    continue;
                }
            }
        }
        retry_delay = Box::pin(follower.attempt(&current)).await;
        follower.updater.report_suffix_rule();
        attempted = Some(Instant::now());
        follower.updater.compact().await;
    }
}

impl UrlFollower {
    async fn load_stored_copy(&mut self, path: PathBuf) {
        match self.read_stored_copy(path.clone()).await {
            Ok(()) => {
                self.stored_at = Some(path);
                self.failure = None;
            }
            Err(ListLoadError::Read(error)) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => {
                tracing::warn!(
                    plugin = BlockedResponse::PLUGIN,
                    list = %self.updater.list.location,
                    file = %path.display(),
                    %error,
                    "ignoring the stored copy of a list"
                );
                if matches!(error, ListLoadError::OutOfMemory(_)) {
                    self.refused_copy = Some((path, error));
                }
            }
        }
    }

    async fn read_stored_copy(&mut self, path: PathBuf) -> Result<(), ListLoadError> {
        let updater = &mut self.updater;
        let text = ListText::Stored(path.clone());
        let allowance = updater.allowance();
        let file = path.clone();
        let format = updater.list.format;
        let read = move || {
            let mut copy = StoredCopy::open_intact(&path)?;
            format
                .parse(&mut copy.body, allowance, ListAuthor::Publisher)
                .map(|parsed| (parsed, copy))
        };
        let (parsed, copy) = updater.context.reads.run_for(&file, read).await?;
        updater.share.resize(parsed.rules.pattern_count())?;
        updater.install(parsed, Some(text));
        // The clock may have been wrong when the copy was stored.
        updater.succeed(copy.checked.min(check_time()));
        self.validators = copy.validators;
        Ok(())
    }

    /// Tries to update the list. After a failure, returns the delay before the next attempt.
    async fn attempt(&mut self, settings: &DownloadSettings) -> Option<Duration> {
        // Blocking must not depend on the network because the memory was short at the start.
        if let Some((path, _)) = self
            .refused_copy
            .take_if(|(_, error)| !error.still_lacks_memory())
        {
            self.load_stored_copy(path).await;
        }
        let refused = self
            .failure
            .take()
            .filter(|failure| self.would_refuse_again(failure));
        let Err(mut failure) = self.download(settings, refused).await else {
            self.refusals.set(Refusals::default()).await;
            self.refusal_backoff.reset();
            self.refused_copy = None;
            self.updater.succeed(check_time());
            return None;
        };
        let delay = if failure.error.is_refusal() {
            self.updater.report_failure(&failure.error);
            self.refusal_backoff.next(rand::random())
        } else {
            self.updater.fail(&failure.error)
        };
        // The list that follows an error page or a mistake may have an earlier date.
        if matches!(
            failure.error,
            ListLoadError::Html | ListLoadError::NoRules | ListLoadError::Shrunk { .. }
        ) {
            failure.validators.last_modified = None;
        }
        self.failure = Some(failure);
        Some(delay)
    }

    /// Returns whether the version of a failed attempt would be refused again, so that it need not be sent.
    fn would_refuse_again(&self, failure: &FailedAttempt) -> bool {
        match failure.error {
            ListLoadError::Html
            | ListLoadError::OtherFormat(_)
            | ListLoadError::NoCatalog(_)
            | ListLoadError::TooLarge
            | ListLoadError::ComplexRegexes => true,
            ListLoadError::NoRules => !self.may_be_empty(),
            ListLoadError::Shrunk { .. } => self
                .refusals
                .current
                .shrunk_since
                .is_some_and(is_shrink_recent),
            ListLoadError::TooManyPatterns => failure.allowance == self.updater.share.allowance(),
            ListLoadError::OutOfMemory(_) => failure.error.still_lacks_memory(),
            // The impact depends on the names that clients have used lately.
            _ => false,
        }
    }

    /// Returns whether a version without rules is accepted. People start their own allow list with nothing
    /// but a comment.
    fn may_be_empty(&self) -> bool {
        let list = &self.updater.list;
        list.is_allowlist.load(Ordering::Relaxed) && list.rules.load().is_empty()
    }

    /// Downloads the list and uses it, unless it is still the version in use or the `refused` one.
    async fn download(
        &mut self,
        settings: &DownloadSettings,
        refused: Option<FailedAttempt>,
    ) -> Result<(), FailedAttempt> {
        let context = self.updater.context.clone();
        context.state_directory.wait_for_final_user().await;
        let directory = match &settings.store {
            Some(directory) => Some(directory.clone()),
            None => context.state_directory.subdirectory(DEFAULT_STORE).await,
        };
        let path = directory.map(|directory| self.url.copy_in(&directory));
        // A copy that is missing from the store is downloaded again even if it is current.
        let is_stored = match &path {
            None => true,
            Some(path) => {
                self.stored_at.as_ref() == Some(path) && tokio::fs::metadata(path).await.is_ok()
            }
        };
        let known = match refused {
            Some(FailedAttempt {
                error, validators, ..
            }) => KnownVersion {
                validators,
                refusal: Some(error),
            },
            None if is_stored => KnownVersion {
                validators: self.validators.clone(),
                refusal: None,
            },
            None => KnownVersion::default(),
        };
        let allowance = self.updater.share.allowance();
        let mut turn = None;
        let fetched = self
            .fetch(known, settings, path.as_deref(), &context, &mut turn)
            .await;
        let Some(ListVersion {
            validators,
            content,
        }) = fetched
        else {
            self.updater.problems.replace(LIST_NOT_STORED, None);
            if let Some(path) = path {
                // If this fails, the copy only looks older after a restart.
                drop(spawn_blocking(move || StoredCopy::mark_checked(&path, check_time())).await);
            }
            return Ok(());
        };
        let accept = async {
            let downloaded = self.check_impact(content?, settings).await?;
            self.replace(downloaded, path).await
        };
        if let Err(error) = accept.await {
            return Err(FailedAttempt {
                error,
                validators,
                allowance,
            });
        }
        self.validators = validators;
        Ok(())
    }

    /// Requests the list from its URL, and then from its mirrors until one has it. If none does, the
    /// result is that of the URL. Returns `None` if the copy in use is current.
    async fn fetch<'t>(
        &self,
        mut known: KnownVersion,
        settings: &DownloadSettings,
        store: Option<&Path>,
        context: &'t ListUpdateContext,
        turn: &mut Option<MutexGuard<'t, ()>>,
    ) -> Option<ListVersion> {
        let mut url = self.url.clone();
        let mut mirrors = mirrors(&self.url);
        let mut first_failure = None;
        loop {
            let KnownVersion {
                validators,
                refusal,
            } = std::mem::take(&mut known);
            let download = ListDownload {
                url: &url,
                format: self.updater.list.format,
                hosts: &settings.hosts,
                validators: validators.clone(),
                store,
                updater: &self.updater,
                tasks: &context.tasks,
                received: AtomicUsize::new(0),
            };
            let mut version = match download.run(&context.download_turn, turn).await {
                Ok(Some(version)) => version,
                Ok(None) => match refusal {
                    Some(error) => ListVersion {
                        validators,
                        content: Err(error),
                    },
                    None => return None,
                },
                Err(error) => ListVersion {
                    validators: HttpValidators::default(),
                    content: Err(error),
                },
            };
            // Validators mean nothing to another server.
            if first_failure.is_some() {
                version.validators = HttpValidators::default();
            }
            let error = match &version.content {
                Err(
                    error @ (ListLoadError::Download(_)
                    | ListLoadError::RetryLater(..)
                    | ListLoadError::Html),
                ) => error,
                Ok(empty) if empty.list.rules.is_empty() && first_failure.is_some() => {
                    &ListLoadError::NoRules
                }
                _ => return Some(version),
            };
            *turn = None;
            let Some(mirror) = mirrors.next() else {
                return Some(first_failure.unwrap_or(version));
            };
            tracing::info!(
                plugin = BlockedResponse::PLUGIN,
                list = %self.updater.list.location,
                %error,
                mirror = mirror.host(),
                "trying a mirror"
            );
            first_failure.get_or_insert(version);
            url = mirror;
        }
    }

    /// Returns a new version, unless it blocks nothing or most of what clients use.
    async fn check_impact(
        &mut self,
        downloaded: DownloadedList,
        settings: &DownloadSettings,
    ) -> Result<DownloadedList, ListLoadError> {
        let list = &self.updater.list;
        let old = list.rules.load_full();
        let resolver = settings.hosts.upstreams.resolver.clone();
        let is_allowlist = list.is_allowlist.load(Ordering::Relaxed);
        if downloaded.list.rules.is_empty() && !self.may_be_empty() {
            return Err(ListLoadError::NoRules);
        } else if is_allowlist || list.format == ListFormat::Services {
            return Ok(downloaded);
        }
        // A standby has no clients, but must come to the same result.
        let mut names = names_of_members(&self.updater.context.member_requests).await;
        let rules = downloaded.list.rules.len();
        let mut refusals = self.refusals.current;
        let check = spawn_blocking(move || {
            names.extend(resolver.cached_names(impact::MAX_NAMES));
            // After a restart, the cache is too empty to judge the same version again, or its daily successor.
            if let Some(earlier) = refusals.excessive
                && rules.abs_diff(earlier.rules) <= earlier.rules / 10
                && !impact::are_conclusive(&names, &old)
            {
                return Err(ListLoadError::BlocksMost {
                    blocked: earlier.blocked,
                    asked: earlier.asked,
                    line: None,
                });
            }
            let Some(ExcessiveImpact {
                blocked,
                asked,
                rule,
            }) = impact::excessive(&names, &old, &downloaded.list.rules)
            else {
                return Ok(downloaded);
            };
            let line = rule.and_then(|rule| {
                find_line(&mut open_text(&downloaded.copy.preview()?).ok()?, rule).ok()?
            });
            Err(ListLoadError::BlocksMost {
                blocked,
                asked,
                line,
            })
        });
        let result = check.await.map_err(io::Error::from)?;
        if let Err(ListLoadError::BlocksMost { blocked, asked, .. }) = result {
            refusals.excessive = Some(ExcessiveVersion {
                rules,
                blocked,
                asked,
            });
            self.refusals.set(refusals).await;
        }
        result
    }

    /// Stores a new version at `path` and starts to use it.
    async fn replace(
        &mut self,
        downloaded: DownloadedList,
        path: Option<PathBuf>,
    ) -> Result<(), ListLoadError> {
        let DownloadedList { list, copy } = downloaded;
        let updater = &mut self.updater;
        let before = updater.list.rules.load().len();
        let now = list.rules.len();
        if before >= MIN_GUARDED_RULES && now * SHRINK_FACTOR < before {
            let mut refusals = self.refusals.current;
            // The clock may have been ahead at the first refusal.
            let since = refusals
                .shrunk_since
                .unwrap_or(u64::MAX)
                .min(time_of_day().latest().as_secs());
            if is_shrink_recent(since) {
                refusals.shrunk_since = Some(since);
                self.refusals.set(refusals).await;
                return Err(ListLoadError::Shrunk { before, now });
            }
        }
        updater.share.resize(list.rules.pattern_count())?;
        let committed = spawn_blocking(|| copy.commit())
            .await
            .map_err(io::Error::from)
            .flatten();
        let problem = path
            .as_deref()
            .zip(committed.as_ref().err())
            .map(|(path, error)| problems::not_stored(&updater.list.location, path, error));
        updater.problems.replace(LIST_NOT_STORED, problem);
        self.stored_at = if committed.is_ok() { path } else { None };
        updater.install(list, committed.ok().flatten());
        Ok(())
    }
}

/// Returns whether a list that was found to have shrunk at the Unix time `since` is still refused.
fn is_shrink_recent(since: u64) -> bool {
    time_of_day().earliest() < Duration::from_secs(since) + SHRINK_PATIENCE
}
