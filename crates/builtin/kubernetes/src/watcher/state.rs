//! The connection states of watchers, and the logs and metrics that summarize them per client.

use std::sync::Arc;

use parking_lot::Mutex;
use prometheus::IntCounterVec;
use tokio::sync::watch;
use tracing::{info, warn};

use crate::api::ApiServerClient;
use crate::directive::PLUGIN;
use crate::kind::ResourceKind;
use crate::metrics::KubernetesMetrics;
use crate::problems;

/// The connection state of a watcher.
#[derive(Default, PartialEq, Eq)]
pub(crate) enum WatcherState {
    /// The first attempt is in progress.
    #[default]
    Starting,
    /// The watch is connected.
    Watching,
    /// The kind is not installed.
    Absent,
    /// Listing or watching the kind is forbidden.
    Forbidden,
    /// Requests fail. Contains the error message and a hint.
    Unreachable(String, &'static str),
}

/// The API client, metrics and connection status that the watchers of one client share.
pub(crate) struct WatcherContext {
    pub(crate) api: ApiServerClient,
    pub(crate) families: Arc<KubernetesMetrics>,
    /// Signals that the snapshot of some watcher has changed.
    pub(crate) changed: watch::Sender<()>,
    /// The number of watchers whose requests fail, and whether the API server was last logged as
    /// reachable.
    reachability: Mutex<(i32, Option<bool>)>,
}

impl WatcherContext {
    pub(crate) fn new(api: ApiServerClient, families: Arc<KubernetesMetrics>) -> Self {
        Self {
            api,
            families,
            changed: watch::Sender::new(()),
            reachability: Mutex::default(),
        }
    }

    pub(crate) fn cluster(&self) -> &Arc<str> {
        &self.api.access.cluster
    }

    /// Increments a counter for this cluster and `kind`.
    pub(super) fn increment(&self, family: &IntCounterVec, kind: ResourceKind, label: &str) {
        family
            .with_label_values(&[&**self.cluster(), kind.name(), label])
            .inc();
    }

    /// Updates metrics and logs for a watcher's change of state. `Absent` also represents
    /// a watcher that does not exist.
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
        let (away, logged_reachable) = &mut *self.reachability.lock();
        *away += more(|it| matches!(it, WatcherState::Unreachable(..)));
        match now {
            WatcherState::Unreachable(error, hint) => {
                let problem = problems::UNREACHABLE.code;
                match logged_reachable.replace(false) {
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
                }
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
