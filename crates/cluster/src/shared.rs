//! What a member's task shares with its handle, and why it may not start.

use std::sync::Arc;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;

use arc_swap::ArcSwap;
use portolan_feed::PublisherElection;
use portolan_problems::ProblemReporter;
use portolan_target::HealthBallot;
use portolan_target::PeerVotes;
use tokio::sync::Notify;
use tokio::sync::watch;

use crate::attachment::AttachmentState;
use crate::config::ClusterConfig;
use crate::member::MemberStatus;
use crate::problems;
use crate::start_error::ClusterStartError;
use crate::versions::ZoneVersionExchange;

/// What the task and the handle share.
#[derive(Debug)]
pub(crate) struct ClusterShared {
    /// Layers that the records belong to, in the order they were attached.
    pub(crate) layers: Mutex<Vec<Arc<AttachmentState>>>,
    /// Tells that there is something new about them.
    pub(crate) changed: Arc<Notify>,
    /// Versions of zones.
    pub(crate) versions: ZoneVersionExchange,
    /// What publishers offer, and are told.
    pub(crate) election: PublisherElection,
    /// What this server sees of the targets of pools.
    pub(crate) ballot: watch::Sender<HealthBallot>,
    /// What the others see of them.
    pub(crate) count: watch::Sender<PeerVotes>,
    /// Who there is.
    pub(crate) members: ArcSwap<Vec<MemberStatus>>,
}

// === impl Shared ===

impl ClusterShared {
    /// The layers, locked.
    pub(crate) fn layers(&self) -> MutexGuard<'_, Vec<Arc<AttachmentState>>> {
        self.layers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Reports why membership does not start.
pub(crate) fn report_not_started(
    reporter: &ProblemReporter,
    config: &ClusterConfig,
    error: &ClusterStartError,
) {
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
