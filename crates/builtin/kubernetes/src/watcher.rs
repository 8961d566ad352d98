//! The task that lists the objects of one kind and then applies their watch events.

mod admission;
mod state;

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use portolan_memory::{GrowthBudget, NotEnoughMemory};
use portolan_problems::ProblemReporter;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tracing::{info, warn};

use self::admission::EventAdmission;
pub(crate) use self::state::{WatcherContext, WatcherState};
use crate::directive::PLUGIN;
use crate::kind::ResourceKind;
use crate::object::{KubeObject, MAX_OBJECTS, ObjectKey, ObjectSet};
use crate::retry::{ApiRequestError, MIN_WATCH_DURATION, WatchRetryPolicy};
use crate::{json, problems};

/// The current objects and connection state of one watcher.
#[derive(Default)]
pub(crate) struct WatchSnapshot {
    pub(crate) objects: ObjectSet,
    /// Whether the objects have been listed once, or the kind was found not to be installed.
    pub(crate) is_known: bool,
    /// Whether a list request has succeeded once.
    pub(crate) was_listed: bool,
    pub(crate) state: WatcherState,
    /// The time since which the kind is forbidden or not installed.
    pub(crate) refused_since: Option<Instant>,
}

/// A list-and-watch loop for one kind of Kubernetes object in one namespace or in all.
pub(crate) struct ResourceKindWatcher {
    shared: Arc<WatcherContext>,
    kind: ResourceKind,
    /// The namespace, or an empty string for all.
    namespace: String,
    /// Whether the configuration depends on the kind, so that a refusal is logged as a warning.
    is_required: bool,
    listing: watch::Sender<WatchSnapshot>,
    /// Whether a watch request has ever succeeded.
    was_allowed: bool,
    /// Whether an object has not fitted into the memory since the last list began.
    has_refused: bool,
    admission: EventAdmission,
    /// Reports that there are too many objects.
    reporter: ProblemReporter,
}

/// The time after which the objects of a kind that has been uninstalled are dropped.
const UNINSTALLED_GRACE: Duration = Duration::from_mins(1);

/// The range from which the server-side timeout of each watch is chosen, in seconds. It is short,
/// because a proxy in front of a dead API server still answers keepalive probes.
const WATCH_SECONDS: Range<u64> = 30..36;

/// The time beyond the server-side timeout after which a silent watch is considered dead.
const WATCH_TIMEOUT_MARGIN: Duration = Duration::from_secs(10);

impl ResourceKindWatcher {
    /// Starts a watcher, which runs until all receivers of its snapshot are dropped or the client
    /// is stopped.
    pub(crate) fn spawn(
        shared: &Arc<WatcherContext>,
        kind: ResourceKind,
        namespace: &str,
        is_required: bool,
    ) -> watch::Receiver<WatchSnapshot> {
        let (listing, receiver) = watch::channel(WatchSnapshot::default());
        let sender = listing.clone();
        let stop = shared.api.tasks.token().clone();
        let mut watcher = Self {
            shared: Arc::clone(shared),
            kind,
            namespace: namespace.to_owned(),
            is_required,
            listing,
            was_allowed: false,
            has_refused: false,
            admission: EventAdmission::default(),
            reporter: ProblemReporter::new(),
        };
        shared.record_transition(kind, &WatcherState::Absent, &WatcherState::Starting);
        shared.api.tasks.spawn_to_end(async move {
            tokio::select! {
                biased;
                () = stop.cancelled() => {}
                () = sender.closed() => {}
                () = watcher.run() => {}
            }
            watcher
                .shared
                .record_transition(kind, &sender.borrow().state, &WatcherState::Absent);
        });
        receiver
    }

    /// Lists and watches in a loop, retrying after errors. Never returns.
    async fn run(&mut self) {
        let mut retry = WatchRetryPolicy::new();
        let mut reason = "start";
        let mut absent_since = None;
        loop {
            let (failure, watched) = match self.list(reason).await {
                Ok((path, mut revision)) => {
                    let listed = Instant::now();
                    match self.watch_until_refusal(&path, &mut revision).await {
                        Err(failure) => (failure, Some(listed.elapsed())),
                        Ok(()) => {
                            reason = "error";
                            continue;
                        }
                    }
                }
                Err(failure) => (failure, None),
            };
            self.record_failure(&failure);
            if !matches!(failure, ApiRequestError::NotInstalled) {
                absent_since = None;
            } else if absent_since.get_or_insert_with(Instant::now).elapsed() >= UNINSTALLED_GRACE
                || !self.listing.borrow().is_known
            {
                self.replace(ObjectSet::default(), GrowthBudget::default(), false);
            }
            reason = match failure {
                ApiRequestError::Status(410, _) => "expired",
                _ => "error",
            };
            sleep(retry.delay(&failure, watched, self.was_allowed, rand::random())).await;
        }
    }

    /// Lists the objects with the first API version that the server supports. Returns its path and
    /// the resource version.
    async fn list(&mut self, reason: &str) -> Result<(String, String), ApiRequestError> {
        let kind = self.kind;
        let known = self.listing.borrow().objects.clone();
        for version in kind.versions() {
            let path = kind.path(version, &self.namespace);
            let list = match self.shared.api.list(kind, &path, &known).await {
                Err(ApiRequestError::Status(404, _)) if !kind.is_built_in() => continue,
                list => list?,
            };
            if self.listing.borrow().state == WatcherState::Absent {
                info!(
                    plugin = PLUGIN,
                    kind = kind.name(),
                    version,
                    "kind appeared"
                );
            }
            self.has_refused = false;
            if list.is_truncated || list.refusal.is_some() {
                self.overflow(list.refusal);
            } else {
                self.reporter.replace(problems::TOO_MANY, []);
            }
            self.shared
                .increment(&self.shared.families.lists, kind, reason);
            self.shared.families.synced(self.shared.cluster());
            self.replace(list.objects, list.budget, true);
            return Ok((path, list.revision));
        }
        Err(ApiRequestError::NotInstalled)
    }

    /// Watches again and again, until a watch ends while an object is left out for lack of memory. That may
    /// have been short only for a moment, and only a list brings the object back.
    async fn watch_until_refusal(
        &mut self,
        path: &str,
        revision: &mut String,
    ) -> Result<(), ApiRequestError> {
        loop {
            self.watch(path, revision).await?;
            if self.has_refused {
                return Ok(());
            }
        }
    }

    /// Applies watch events until the server ends the stream.
    async fn watch(&mut self, path: &str, revision: &mut String) -> Result<(), ApiRequestError> {
        let seconds = rand::random_range(WATCH_SECONDS);
        let mut lines = self.shared.api.watch(path, revision, seconds).await?;
        let proven = Instant::now() + MIN_WATCH_DURATION;
        self.was_allowed = true;
        // After a failure, a watch must last a while before it is reported as connected, or the log
        // would flap.
        let mut is_on_trial = matches!(self.listing.borrow().state, WatcherState::Unreachable(..));
        loop {
            let line = if is_on_trial {
                timeout_at(proven, lines.next()).await
            } else {
                self.set_state(WatcherState::Watching);
                timeout(
                    Duration::from_secs(seconds) + WATCH_TIMEOUT_MARGIN,
                    lines.next(),
                )
                .await
            };
            match line {
                Err(_) if is_on_trial => is_on_trial = false,
                Err(_) => return Err(ApiRequestError::Timeout),
                Ok(line) => match line? {
                    Some(line) => self.apply(&line, revision)?,
                    None if Instant::now() < proven => {
                        return Err(ApiRequestError::Protocol("the watch ended immediately"));
                    }
                    None => return Ok(()),
                },
            }
            // Buffered lines are read without waiting, so yield to other tasks.
            tokio::task::consume_budget().await;
        }
    }

    /// Applies one watch event, and updates `revision`.
    fn apply(&mut self, line: &[u8], revision: &mut String) -> Result<(), ApiRequestError> {
        let event =
            json::read(line, self.kind, &self.shared.api.keys, &mut |_| {}).unwrap_or_default();
        let action = event["type"].as_str().unwrap_or_default();
        let json = &event["object"];
        if !["ADDED", "MODIFIED", "DELETED", "BOOKMARK", "ERROR"].contains(&action) {
            return Err(ApiRequestError::Protocol(
                "the watch returned a line that is not an event",
            ));
        }
        self.shared
            .increment(&self.shared.families.events, self.kind, action);
        if action == "ERROR" {
            let code = json["code"].as_u64().and_then(|it| u16::try_from(it).ok());
            return Err(ApiRequestError::Status(
                code.filter(|it| *it < 600).unwrap_or(500),
                0,
            ));
        }
        if let Some(next) = json["metadata"]["resourceVersion"].as_str() {
            next.clone_into(revision);
        }
        self.shared.families.synced(self.shared.cluster());
        if action == "BOOKMARK" {
            return Ok(());
        }
        let object = KubeObject::read(self.kind, json);
        let bytes = if action == "DELETED" {
            0
        } else {
            object.memory()
        };
        if let Err(error) = self.admit(&object.key, bytes) {
            self.overflow(Some(error));
            return Ok(());
        }
        let mut has_changed = None;
        self.listing.send_modify(|listing| {
            has_changed = match action {
                "DELETED" => Some(listing.objects.remove(&object.key)),
                _ => listing.objects.put(Arc::new(object)),
            };
        });
        match has_changed {
            Some(true) => self.shared.changed.send_replace(()),
            Some(false) => {}
            None => {
                self.admission.release(bytes);
                self.overflow(None);
            }
        }
        Ok(())
    }

    /// Records the change in memory when the object with `key` is replaced by one of `bytes`. Fails if it has
    /// grown, and does not fit.
    fn admit(&mut self, key: &ObjectKey, bytes: usize) -> Result<(), NotEnoughMemory> {
        let known = &self.listing.borrow().objects;
        let before = known.get(key).map_or(0, |object| object.memory());
        self.admission.resize(before, bytes, Instant::now())
    }

    /// Replaces all objects at once. `budget` has been charged for the new ones.
    fn replace(&mut self, objects: ObjectSet, budget: GrowthBudget, is_listed: bool) {
        self.admission = EventAdmission::after_list(objects.memory(), budget, Instant::now());
        self.listing.send_modify(|listing| {
            listing.objects = objects;
            listing.is_known = true;
            listing.was_listed |= is_listed;
        });
        self.shared.changed.send_replace(());
    }

    /// Counts a failed API request and updates the watcher's connection state, logging it if it has
    /// changed.
    fn record_failure(&self, failure: &ApiRequestError) {
        self.shared
            .increment(&self.shared.families.errors, self.kind, &failure.code());
        let kind = self.kind.name();
        match failure {
            // The next list will show whether anything is wrong.
            ApiRequestError::Status(410, _) => {}
            ApiRequestError::Status(404, _) if !self.kind.is_built_in() => {}
            ApiRequestError::NotInstalled => {
                if self.set_state(WatcherState::Absent) {
                    info!(
                        plugin = PLUGIN,
                        kind, "kind is not installed, looking again"
                    );
                }
            }
            ApiRequestError::Status(403, _) => {
                if !self.set_state(WatcherState::Forbidden) {
                    return;
                }
                let rule = self.kind.rule();
                if self.is_required {
                    let problem = problems::forbidden(self.shared.cluster(), self.kind);
                    warn!(
                        plugin = PLUGIN,
                        kind,
                        rule,
                        problem = problem.kind.code,
                        hint = problem.remedy,
                        "may not list a kind"
                    );
                } else {
                    info!(plugin = PLUGIN, kind, rule, "may not list a kind");
                }
            }
            _ => {
                self.set_state(WatcherState::Unreachable(
                    failure.to_string(),
                    failure.hint(),
                ));
            }
        }
    }

    /// Sets the state, and returns whether it has changed.
    fn set_state(&self, state: WatcherState) -> bool {
        if self.listing.borrow().state == state {
            return false;
        }
        self.shared
            .record_transition(self.kind, &self.listing.borrow().state, &state);
        let is_refused = matches!(state, WatcherState::Forbidden | WatcherState::Absent);
        self.listing.send_modify(|listing| {
            listing.state = state;
            listing.refused_since = is_refused.then(Instant::now);
        });
        self.shared.changed.send_replace(());
        true
    }

    /// Reports that the limit on objects has been exceeded, or that the memory has caused a `refusal`.
    fn overflow(&mut self, refusal: Option<NotEnoughMemory>) {
        self.has_refused |= refusal.is_some();
        self.shared
            .increment(&self.shared.families.errors, self.kind, "too_many");
        let problem = problems::too_many(self.shared.cluster(), self.kind, refusal);
        self.reporter.raise_with(problem, |problem| {
            warn!(
                plugin = PLUGIN,
                kind = self.kind.name(),
                limit = MAX_OBJECTS,
                problem = problem.kind.code,
                hint = problem.remedy,
                "too many objects of a kind"
            );
        });
    }
}
