//! The state that the cluster task shares with its handle, and the report of a failed start.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use arc_swap::ArcSwap;
use parking_lot::{Mutex, MutexGuard};
use portolan_problems::ProblemReporter;
use portolan_replication::MemberStatus;
use portolan_table::PublisherElection;
use portolan_targets::{HealthBallot, PeerHealthVotes};
use tokio::sync::{Notify, mpsc, oneshot, watch};

use crate::attachment::TableAttachmentState;
use crate::config::ClusterConfig;
use crate::messaging::MemberServices;
use crate::start_error::ClusterStartError;
use crate::versions::ZoneVersionExchange;
use crate::{AbsentHost, SharedLayers, problems};

/// The state that the cluster task shares with its handle.
#[derive(Debug)]
pub(crate) struct SharedClusterState {
    /// The record table layers that are connected to the cluster, in the order in which they were
    /// connected.
    pub(crate) layers: Mutex<Vec<Arc<TableAttachmentState>>>,
    /// The layers of other directives whose names are announced too.
    pub(crate) shared_layers: Mutex<Arc<SharedLayers>>,
    /// Notifies the cluster task that a record table layer or its sources have changed.
    pub(crate) changed: Arc<Notify>,
    pub(crate) versions: ZoneVersionExchange,
    /// The channels through which `publish` directives offer to run publishing jobs and learn which
    /// member was elected for each.
    pub(crate) election: PublisherElection,
    /// This server's health check results for `pool` targets, to be sent to the other members.
    pub(crate) ballot: watch::Sender<HealthBallot>,
    /// The tally of the other members' health check results for `pool` targets.
    pub(crate) count: watch::Sender<PeerHealthVotes>,
    pub(crate) services: MemberServices,
    /// Whether the member leaves although its server keeps running, so that it will not return.
    pub(crate) leaves_for_good: AtomicBool,
    /// The current status of all members.
    pub(crate) members: ArcSwap<Vec<MemberStatus>>,
    /// The known hosts that are absent. Their last processes may still be among `members`.
    pub(crate) absent: ArcSwap<Vec<AbsentHost>>,
    /// The way to the cluster task, once that runs.
    pub(crate) forget_requests: OnceLock<mpsc::Sender<ForgetRequest>>,
}

/// A request to forget the absent hosts that have a name.
#[derive(Debug)]
pub(crate) struct ForgetRequest {
    pub(crate) name: String,
    pub(crate) was_absent: oneshot::Sender<bool>,
}

impl SharedClusterState {
    pub(crate) fn new(services: MemberServices) -> Self {
        Self {
            layers: Mutex::default(),
            shared_layers: Mutex::default(),
            changed: Arc::new(Notify::new()),
            versions: ZoneVersionExchange::default(),
            election: PublisherElection::default(),
            ballot: watch::Sender::default(),
            count: watch::Sender::default(),
            services,
            leaves_for_good: AtomicBool::new(false),
            members: ArcSwap::default(),
            absent: ArcSwap::default(),
            forget_requests: OnceLock::new(),
        }
    }

    pub(crate) fn layers(&self) -> MutexGuard<'_, Vec<Arc<TableAttachmentState>>> {
        self.layers.lock()
    }
}

/// Reports the reason why the cluster member cannot start.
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
