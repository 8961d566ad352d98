//! What a member's task shares with its handle, and why it may not start.

use std::sync::Arc;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;

use arc_swap::ArcSwap;
use portolan_feed::Board;
use portolan_problems::Reporter;
use portolan_target::Ballot;
use portolan_target::Count;
use tokio::sync::Notify;
use tokio::sync::watch;

use crate::attachment::SharedLayer;
use crate::config::Config;
use crate::member::Member;
use crate::problems;
use crate::start_error::StartError;
use crate::versions::Versions;

/// What the task and the handle share.
#[derive(Debug)]
pub(crate) struct Shared {
    /// Layers that the records belong to, in the order they were attached.
    pub(crate) layers: Mutex<Vec<Arc<SharedLayer>>>,
    /// Tells that there is something new about them.
    pub(crate) changed: Arc<Notify>,
    /// Versions of zones.
    pub(crate) versions: Versions,
    /// What publishers offer, and are told.
    pub(crate) board: Board,
    /// What this server sees of the targets of pools.
    pub(crate) ballot: watch::Sender<Ballot>,
    /// What the others see of them.
    pub(crate) count: watch::Sender<Count>,
    /// Who there is.
    pub(crate) members: ArcSwap<Vec<Member>>,
}

// === impl Shared ===

impl Shared {
    /// The layers, locked.
    pub(crate) fn layers(&self) -> MutexGuard<'_, Vec<Arc<SharedLayer>>> {
        self.layers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Reports why membership does not start.
pub(crate) fn report_not_started(reporter: &Reporter, config: &Config, error: &StartError) {
    let problem = problems::not_started(&config.name, config.bind.port(), error);
    reporter.raise_with(problem, |problem| {
        tracing::warn!(
            plugin = "docker-cluster",
            problem = problem.kind.code,
            hint = problem.remedy,
            "no member of the cluster yet: {error}"
        );
    });
}
