//! The task that follows one engine.

use std::sync::Arc;

use portolan_table::Batch;
use tokio::sync::mpsc;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::config::Config;
use crate::metrics::Families;
use crate::outlet::Outlet;
use crate::outlet::SyncState;
use crate::reasons::Reasons;
use crate::watcher::Watcher;

/// The task that follows one engine.
#[derive(Debug)]
pub struct DockerTask;

/// What is known of a task from outside.
#[derive(Clone, Debug)]
pub struct DockerHandle {
    /// How far the first sync has come.
    pub ready: watch::Receiver<SyncState>,
    /// Whether the engine is in reach, and what is served is what it has.
    pub connected: watch::Receiver<bool>,
    /// Tells people about the containers of the engine.
    pub reasons: Reasons,
}

// === impl DockerTask ===

impl DockerTask {
    /// Follows the engine of `config` until `cancel` is cancelled or the
    /// receiver of `changes` is gone. Rows are left as they are then.
    ///
    /// [`SyncState::Synced`] waits for the `published` call of the batch with
    /// the first list.
    pub fn spawn(
        config: Config,
        changes: mpsc::Sender<Batch>,
        metrics: Families,
        tracker: &TaskTracker,
        cancel: CancellationToken,
    ) -> DockerHandle {
        let (state, ready) = watch::channel(SyncState::Starting);
        let (is_connected, connected) = watch::channel(false);
        let config = Arc::new(config);
        let outlet = Outlet::new(&config, changes, metrics, state, is_connected);
        let (reasons, questions) = Reasons::new(&config, tracker, &cancel);
        let watcher = Watcher::new(config, outlet, questions, tracker.clone(), cancel);
        tracker.spawn(watcher.run());
        DockerHandle {
            ready,
            connected,
            reasons,
        }
    }
}
