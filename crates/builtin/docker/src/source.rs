//! The task that follows one engine.

pub(crate) mod checks;
pub(crate) mod container_addresses;
pub(crate) mod container_warning;
pub(crate) mod failing_check;
pub(crate) mod host_name;
pub(crate) mod inherited;
pub(crate) mod metrics;
pub(crate) mod own_container;
pub(crate) mod probe_policy;
pub(crate) mod session;
pub(crate) mod sink;
pub(crate) mod store;
pub(crate) mod watcher;

use std::sync::Arc;

use portolan_runtime::Tasks;
use portolan_table::RecordChangeBatch;
use tokio::sync::{mpsc, watch};

use crate::config::DockerConfig;
use crate::reports::explain::DockerExplainer;
use crate::source::inherited::InheritedRows;
use crate::source::metrics::DockerMetrics;
use crate::source::sink::{DockerRecordSink, InitialSyncState};
use crate::source::watcher::EngineWatcher;

/// The task that keeps DNS records in sync with the containers of one Docker engine.
#[derive(Debug)]
pub struct DockerTask;

/// A handle for observing a running `DockerTask`.
#[derive(Clone, Debug)]
pub struct DockerHandle {
    /// The progress of the first sync.
    pub ready: watch::Receiver<InitialSyncState>,
    /// Whether the engine is connected and the served records are in sync with it.
    pub connected: watch::Receiver<bool>,
    /// Explains why the engine's containers do or do not have a name.
    pub explainer: DockerExplainer,
}

impl DockerTask {
    /// Follows the engine of `config` until `tasks` are cancelled or the receiver of `changes` is
    /// dropped. The rows then stay in the table. The `inherited` rows are served until the first sync.
    ///
    /// [`InitialSyncState::Synced`] is reached once the `published` callback of the first list's
    /// batch has run.
    pub fn spawn(
        config: DockerConfig,
        inherited: InheritedRows,
        changes: mpsc::Sender<RecordChangeBatch>,
        metrics: DockerMetrics,
        tasks: &Tasks,
    ) -> DockerHandle {
        let (state, ready) = watch::channel(InitialSyncState::Starting);
        let (is_connected, connected) = watch::channel(false);
        let config = Arc::new(config);
        let sink = DockerRecordSink::new(&config, changes, metrics, state, is_connected);
        let (explainer, requests) = DockerExplainer::new(&config, tasks);
        let watcher = EngineWatcher::new(config, inherited, sink, requests, tasks.clone());
        tasks.spawn_to_end(watcher.run());
        DockerHandle {
            ready,
            connected,
            explainer,
        }
    }
}
