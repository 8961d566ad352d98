//! The task that follows one engine.

use std::sync::Arc;

use portolan_table::ChangeBatch;
use tokio::sync::mpsc;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::config::DockerConfig;
use crate::explain::DockerExplainer;
use crate::metrics::DockerMetrics;
use crate::sink::InitialSyncState;
use crate::sink::OutputSink;
use crate::watcher::EngineWatcher;

/// The task that follows one engine.
#[derive(Debug)]
pub struct DockerTask;

/// What is known of a task from outside.
#[derive(Clone, Debug)]
pub struct DockerHandle {
    /// How far the first sync has come.
    pub ready: watch::Receiver<InitialSyncState>,
    /// Whether the engine is in reach, and what is served is what it has.
    pub connected: watch::Receiver<bool>,
    /// Tells people about the containers of the engine.
    pub explainer: DockerExplainer,
}

// === impl DockerTask ===

impl DockerTask {
    /// Follows the engine of `config` until `cancel` is cancelled or the
    /// receiver of `changes` is gone. Rows are left as they are then.
    ///
    /// [`SyncState::Synced`] waits for the `published` call of the batch with
    /// the first list.
    pub fn spawn(
        config: DockerConfig,
        changes: mpsc::Sender<ChangeBatch>,
        metrics: DockerMetrics,
        tracker: &TaskTracker,
        cancel: CancellationToken,
    ) -> DockerHandle {
        let (state, ready) = watch::channel(InitialSyncState::Starting);
        let (is_connected, connected) = watch::channel(false);
        let config = Arc::new(config);
        let sink = OutputSink::new(&config, changes, metrics, state, is_connected);
        let (explainer, requests) = DockerExplainer::new(&config, tracker, &cancel);
        let watcher = EngineWatcher::new(config, sink, requests, tracker.clone(), cancel);
        tracker.spawn(watcher.run());
        DockerHandle {
            ready,
            connected,
            explainer,
        }
    }
}
