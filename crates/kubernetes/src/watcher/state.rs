//! How watchers stand, and what the log and the metrics say of them together.

use std::sync::{Arc, Mutex, PoisonError};

use portolan_problems::ProblemReporter;
use prometheus::IntCounterVec;
use tokio::sync::watch;
use tracing::{info, warn};

use crate::api::ApiServerClient;
use crate::config::PLUGIN;
use crate::kind::ResourceKind;
use crate::metrics::KubernetesMetrics;
use crate::problems;

/// How a watcher stands.
#[derive(Default, PartialEq, Eq)]
pub(crate) enum WatcherState {
    /// Its first attempt is under way.
    #[default]
    Starting,
    /// Its watch stands.
    Watching,
    /// Its kind is not installed.
    Absent,
    /// It may not list or watch its kind.
    Forbidden,
    /// Its requests fail: the error, and what may help.
    Unreachable(String, &'static str),
}

/// What the watchers of one client share.
pub(crate) struct WatcherContext {
    /// The server.
    pub(crate) api: ApiServerClient,
    /// What is counted.
    pub(crate) families: Arc<KubernetesMetrics>,
    /// Tells that a listing has changed.
    pub(crate) changed: watch::Sender<()>,
    /// How many are away, and whether the log said last that the server is reached.
    reachability: Mutex<(i32, Option<bool>)>,
    /// Reports that requests fail.
    reporter: ProblemReporter,
}

// === impl Shared ===

impl WatcherContext {
    /// Has no watcher yet.
    pub(crate) fn new(api: ApiServerClient, families: Arc<KubernetesMetrics>) -> Self {
        Self {
            api,
            families,
            changed: watch::Sender::new(()),
            reachability: Mutex::default(),
            reporter: ProblemReporter::new(),
        }
    }

    /// The name of the cluster.
    pub(crate) fn cluster(&self) -> &Arc<str> {
        &self.api.access.cluster
    }

    /// Counts one for a kind.
    pub(super) fn increment(&self, family: &IntCounterVec, kind: ResourceKind, label: &str) {
        family
            .with_label_values(&[&**self.cluster(), kind.name(), label])
            .inc();
    }

    /// Notes that a watcher goes from one state to another. One that is not there is absent.
    pub(super) fn record_transition(
        &self,
        kind: ResourceKind,
        before: &WatcherState,
        now: &WatcherState,
    ) {
        let more = |is: fn(&WatcherState) -> bool| i32::from(is(now)) - i32::from(is(before));
        let cluster = &**self.cluster();
        self.families.count_watches(
            cluster,
            kind,
            more(|it| *it != WatcherState::Absent),
            more(|it| *it == WatcherState::Watching),
        );
        let (away, logged_reachable) = &mut *self
            .reachability
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        *away += more(|it| matches!(it, WatcherState::Unreachable(..)));
        if *away == 0 {
            self.reporter.clear(problems::UNREACHABLE, cluster);
        }
        match now {
            WatcherState::Unreachable(error, hint) => {
                let (before, problem) =
                    (logged_reachable.replace(false), problems::UNREACHABLE.code);
                let away = problems::unreachable(cluster, error, hint);
                self.reporter.raise_with(away, |_| match before {
                    None => warn!(
                        plugin = PLUGIN,
                        cluster, error, problem, hint, "cannot reach the Kubernetes API, trying on"
                    ),
                    Some(true) => warn!(
                        plugin = PLUGIN,
                        cluster,
                        error,
                        problem,
                        hint,
                        "lost the Kubernetes API, keeping what is known"
                    ),
                    Some(false) => {}
                });
            }
            WatcherState::Starting => {}
            _ if *away > 0 || *logged_reachable == Some(true) => {}
            _ if self.families.is_watched(cluster) => {
                *logged_reachable = Some(true);
                info!(plugin = PLUGIN, cluster, "connected to the Kubernetes API");
            }
            _ => {}
        }
    }
}
