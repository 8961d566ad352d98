//! The task that keeps one list up to date.

mod download;
mod file;
pub(crate) mod impact;
pub(crate) mod refusal;
mod url;

use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::{Duration, SystemTime};

use portolan_filtering::list::{ListText, SharedList};
use portolan_filtering::load::{ListAllowance, ListLoadError, ParsedList};
use portolan_filtering::rule_set::RuleSet;
use portolan_household::ListLocation;
use portolan_metrics::gauge_value;
use portolan_problems::{Problem, ProblemReporter};
use portolan_runtime::{Backoff, Tasks};
use portolan_server::BlockedResponse;
use portolan_state::{MemberRequests, StateDirectory};
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::budget::{PatternBudget, PatternShare};
use crate::problems::{self, LIST_MISSING, LIST_STALE};
use crate::read_queue::ListReadQueue;

/// The state that the update tasks of all lists share.
#[derive(Clone, Debug)]
pub(crate) struct ListUpdateContext {
    pub(crate) budget: PatternBudget,
    pub(crate) reads: ListReadQueue,
    /// Held during a download that makes progress, so that only one list grows in memory at a time.
    pub(crate) download_turn: Arc<Mutex<()>>,
    pub(crate) state_directory: StateDirectory,
    pub(crate) member_requests: MemberRequests,
    pub(crate) tasks: Tasks,
}

/// The only writer of a list. Its problems and its share of the budget end with it.
struct ListUpdater {
    list: Arc<SharedList>,
    context: ListUpdateContext,
    share: PatternShare,
    /// The rules that were replaced last, until the list is compact. A request may still be reading them.
    replaced: Option<Weak<RuleSet>>,
    problems: ProblemReporter,
    /// The problem about a rule for a whole suffix in the copy in use, if that is a block list.
    suffix_problem: Option<Problem>,
    backoff: Backoff,
}

/// The directory of the stored copies within the state directory.
pub(crate) const DEFAULT_STORE: &str = "lists";

const MIN_RETRY_DELAY: Duration = Duration::from_secs(10);

const MAX_RETRY_DELAY: Duration = Duration::from_hours(1);

/// The limit for a list that did not arrive, so that its warning ends soon after an outage.
const MAX_DOWNLOAD_RETRY_DELAY: Duration = Duration::from_mins(5);

/// The time between two checks whether replaced rules are still being read.
const READER_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Loads a list and updates it until the future is dropped. `store` is the configured directory in
/// which an earlier run may have left a copy.
pub(crate) async fn keep_updated(
    list: Arc<SharedList>,
    store: Option<PathBuf>,
    context: ListUpdateContext,
) {
    let location = list.location.clone();
    let updater = ListUpdater {
        list,
        share: context.budget.share(),
        replaced: None,
        context,
        problems: ProblemReporter::new(),
        suffix_problem: None,
        backoff: Backoff::new(MIN_RETRY_DELAY, MAX_RETRY_DELAY),
    };
    match location {
        ListLocation::File(path) => Box::pin(file::follow(updater, path)).await,
        ListLocation::Url(url) => Box::pin(url::follow(updater, url, store)).await,
    }
}

impl ListUpdateContext {
    /// Returns the directory of the stored copies, given the configured one.
    pub(crate) fn store_or_default(&self, store: Option<PathBuf>) -> Option<PathBuf> {
        store.or_else(|| Some(self.state_directory.path()?.join(DEFAULT_STORE)))
    }
}

impl ListUpdater {
    fn allowance(&self) -> ListAllowance {
        ListAllowance {
            previous: self.list.rules.load_full(),
            patterns: self.share.allowance(),
        }
    }

    /// Makes queries use a new version, whose patterns must already be in the list's share. The memory
    /// of the previous one stays in use until [`Self::compact`].
    fn install(&mut self, parsed: ParsedList, text: Option<ListText>) {
        let plugin = BlockedResponse::PLUGIN;
        let list = self.list.location.to_string();
        let rules = parsed.rules.len();
        let skipped = parsed.skipped_lines;
        {
            let mut progress = self.list.progress();
            progress.text = text;
            progress.skipped_lines = skipped;
            progress.first_skipped.clone_from(&parsed.examples);
        }
        let problem = problems::mostly_skipped(&self.list.location, &parsed);
        self.problems.replace(problems::LIST_SKIPPED, problem);
        let problem = problems::addresses_skipped(&self.list.location, &parsed);
        self.problems
            .replace(problems::LIST_ADDRESSES_SKIPPED, problem);
        self.suffix_problem = problems::blocks_suffix(&self.list.location, &parsed);
        self.replaced = Some(self.list.publish(parsed.rules));
        let metrics = &self.list.metrics;
        metrics.rules.set(gauge_value(rules));
        metrics.skipped_lines.set(gauge_value(skipped));
        for example in parsed.examples {
            let line = example.line.number;
            let text = example.line.text;
            let reason = example.reason.to_string();
            tracing::info!(plugin, list, line, text, reason, "skipped a line of a list");
        }
        tracing::info!(plugin, list, rules, skipped, "loaded a list");
    }

    /// Frees what is left of the previous version.
    async fn compact(&mut self) {
        while let Some(replaced) = self.replaced.take() {
            // While a reader holds the replaced rules, each compacted shard would be in the memory twice.
            while replaced.strong_count() > 0 {
                sleep(READER_POLL_INTERVAL).await;
            }
            let list = Arc::clone(&self.list);
            self.replaced = spawn_blocking(move || list.compact_step())
                .await
                .unwrap_or_default();
        }
    }

    /// Raises or clears the problem about a rule for a whole suffix. A stored copy is read before the use of its list is known.
    fn report_suffix_rule(&self) {
        let problem = if self.list.is_allowlist.load(Ordering::Relaxed) {
            None
        } else {
            self.suffix_problem.clone()
        };
        self.problems.replace(problems::LIST_BLOCKS_SUFFIX, problem);
    }

    /// Records that the copy in use was current at `time`.
    fn succeed(&mut self, time: SystemTime) {
        {
            let mut progress = self.list.progress();
            progress.last_success = Some(time);
            progress.error = None;
        }
        let seconds = time
            .duration_since(SystemTime::UNIX_EPOCH)
            .unwrap_or_default()
            .as_secs();
        self.list.metrics.last_success.set(seconds.cast_signed());
        self.problems.replace(LIST_MISSING, None);
        self.problems.replace(LIST_STALE, None);
        self.backoff.reset();
        self.list.finish_loading();
    }

    fn report_failure(&self, error: &ListLoadError) {
        let last_success = {
            let mut progress = self.list.progress();
            progress.error = Some(error.to_string());
            progress.last_success
        };
        self.list.metrics.failures.inc();
        let problem = problems::update_failed(&self.list, error, last_success);
        self.problems.raise(problem);
        self.list.finish_loading();
    }

    /// Reports a failed attempt, and returns the delay before the next.
    fn fail(&mut self, error: &ListLoadError) -> Duration {
        self.report_failure(error);
        let delay = self.backoff.next(rand::random());
        match error {
            ListLoadError::RetryLater(_, asked) => delay.max(*asked),
            ListLoadError::Download(_) => delay.min(MAX_DOWNLOAD_RETRY_DELAY),
            _ => delay,
        }
    }
}
