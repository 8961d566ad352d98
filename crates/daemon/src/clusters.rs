//! The clusters of a configuration, kept across reloads where they can be.
//!
//! A `docker-cluster` directive that shares its names is a member of a
//! cluster. Its sources may come and go with reloads; the member stays for as
//! long as what it is known by stays: where it listens, where it is reached,
//! its name. What else the directive says of the cluster is changed in place.

mod translate;

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use anyhow::Context as _;
use arc_swap::ArcSwap;
use portolan_cluster as cluster;
use portolan_config::{DockerCluster, ServerBlock};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub(crate) use self::translate::identity;
use crate::location::ConfigLocation;
use crate::readiness::ReadinessGate;

/// A member that is at work.
#[derive(Clone, Debug)]
pub(crate) struct RunningMember {
    /// What it is known by: its configuration without the settings.
    identity: cluster::ClusterConfig,
    /// The settings it is to have.
    settings: cluster::ClusterSettings,
    /// The member.
    pub(crate) cluster: Arc<cluster::ClusterHandle>,
}

/// The members at work, for whoever wants to see them.
#[derive(Clone, Debug, Default)]
pub(crate) struct ActiveClusters(Arc<ArcSwap<Vec<Arc<cluster::ClusterHandle>>>>);

/// The directive that has a cluster.
const PLUGIN: &str = "docker-cluster";

/// How long a start waits for the records of other members.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(1);

/// Adds the member of a block to `next`, if the block shares its names: one of `before`, or
/// a new one.
pub(crate) async fn add_member(
    block: &ServerBlock,
    before: &[RunningMember],
    next: &mut Vec<RunningMember>,
    metrics: &cluster::ClusterMetrics,
) -> anyhow::Result<()> {
    let Some(directive) = &block.docker_cluster else {
        return Ok(());
    };
    let Some(identity) = identity(directive) else {
        return Ok(());
    };
    if running_member(directive, next).is_none() {
        let running = RunningMember::reuse_or_start(identity, directive, before, metrics).await;
        next.push(
            running.with_context(|| ConfigLocation::directive(PLUGIN, directive).to_string())?,
        );
    }
    Ok(())
}

/// The member of a directive, if the directive shares its names.
pub(crate) fn running_member<'a>(
    directive: &DockerCluster,
    running: &'a [RunningMember],
) -> Option<&'a cluster::ClusterHandle> {
    let identity = identity(directive)?;
    let mut running = running.iter();
    let member = running.find(|running| running.identity == identity)?;
    Some(&member.cluster)
}

// === impl Running ===

impl RunningMember {
    /// The member with an identity: one of `before`, or a new one.
    async fn reuse_or_start(
        identity: cluster::ClusterConfig,
        directive: &DockerCluster,
        before: &[Self],
        metrics: &cluster::ClusterMetrics,
    ) -> anyhow::Result<Self> {
        let wanted = translate::member_config(directive);
        let settings = wanted.settings.clone();
        let kept = before.iter().find(|running| running.identity == identity);
        let cluster = match kept {
            Some(running) => Arc::clone(&running.cluster),
            None => {
                let port = identity.bind.port();
                anyhow::ensure!(
                    !before
                        .iter()
                        .any(|running| running.identity.bind.port() == port),
                    "the cluster member at port {port} is running with a different node_name, \
                     cluster_bind_addr, cluster_advertise_addr, cluster_label, cluster_networks \
                     or discovery_port: changing these requires a restart"
                );
                let starting = Box::pin(cluster::ClusterHandle::start(wanted, metrics.clone()));
                Arc::new(starting.await?)
            }
        };
        Ok(Self {
            identity,
            settings,
            cluster,
        })
    }

    /// Whether it is among `others`.
    fn is_among(&self, others: &[Self]) -> bool {
        others
            .iter()
            .any(|other| Arc::ptr_eq(&other.cluster, &self.cluster))
    }
}

/// Waits until the members that `before` did not have know the others'
/// records: without them a name of another host would be unknown.
pub(crate) async fn wait_until_settled(next: &[RunningMember], before: &[RunningMember]) {
    let all = async {
        for running in next.iter().filter(|running| !running.is_among(before)) {
            drop(running.cluster.settled().wait_for(|settled| *settled).await);
        }
    };
    // What has not come by then is served when it has.
    drop(tokio::time::timeout(SETTLE_TIMEOUT, all).await);
}

/// Waits until one of these members ends, although nobody told it to.
pub(crate) async fn wait_for_failure(running: &[RunningMember]) {
    let mut all: Vec<_> = running
        .iter()
        .map(|running| Box::pin(running.cluster.ended()))
        .collect();
    poll_fn(|context| {
        let over = all
            .iter_mut()
            .any(|one| one.as_mut().poll(context).is_ready());
        if over { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
}

/// Makes readiness wait until the members that `before` did not have know the
/// others' records.
pub(crate) fn gate_readiness(
    next: &[RunningMember],
    before: &[RunningMember],
    readiness: &ReadinessGate,
    stop: &CancellationToken,
) {
    for running in next.iter().filter(|running| !running.is_among(before)) {
        let settled = running.cluster.settled();
        // Whom it reaches later is not a matter of being ready.
        let always = watch::channel(true).1;
        readiness.hold(PLUGIN, &settled, always, stop.clone());
    }
}

/// Hands over from `before` to `next`: members that stay get their settings,
/// the others leave.
pub(crate) fn hand_over(before: Vec<RunningMember>, next: &[RunningMember], tasks: &TaskTracker) {
    for running in next {
        running.cluster.reconfigure(running.settings.clone());
    }
    for running in before {
        if !running.is_among(next) {
            tasks.spawn(async move { running.cluster.leave().await });
        }
    }
}

/// Ends members that only `next` has.
pub(crate) async fn discard(next: Vec<RunningMember>, before: &[RunningMember]) {
    for running in next {
        if !running.is_among(before) {
            running.cluster.leave().await;
        }
    }
}

// === impl Shown ===

impl ActiveClusters {
    /// Shows these from now on.
    pub(crate) fn replace(&self, running: &[RunningMember]) {
        let clusters = running.iter().map(|running| Arc::clone(&running.cluster));
        self.0.store(Arc::new(clusters.collect()));
    }

    /// Who is in them.
    pub(crate) fn members(&self) -> Vec<cluster::MemberStatus> {
        let clusters = self.0.load();
        let members = clusters.iter().map(|cluster| cluster.members());
        members.flat_map(|members| members.to_vec()).collect()
    }
}
