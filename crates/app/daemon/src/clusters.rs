//! The cluster members that a configuration runs, kept across reloads where possible.
//!
//! A `docker-cluster` directive with clustering enabled makes this process a cluster member. Its
//! sources may change with each reload, but the member keeps running as long as its identity (bind
//! address, advertised address and name) is unchanged. All other cluster settings are updated in
//! place.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use portolan_cluster as cluster;
use portolan_config::ServerBlock;
use portolan_corefile::location::ConfigLocation;
use portolan_runtime::readiness::Readiness;
use portolan_runtime::{Tasks, wait_for_any};
use tokio::sync::watch;

use crate::source::RunningRecordSource;

/// A running cluster member and the configuration that it was requested with.
#[derive(Clone, Debug)]
pub(crate) struct RunningClusterMember {
    /// The name of the directive that requested the member.
    plugin: &'static str,
    /// The member's configuration without its reloadable settings, used to recognize it across
    /// reloads.
    identity: cluster::ClusterConfig,
    /// The reloadable settings, applied when this configuration becomes active.
    settings: cluster::ClusterSettings,
    /// The layers that the other sources of its server blocks share.
    shared_layers: cluster::SharedLayers,
    pub(crate) cluster: Arc<cluster::ClusterHandle>,
}

/// The time that startup waits for the records of other members.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(1);

/// Adds the server block's cluster member to `next`, reusing one from the previous configuration
/// (`before`) or starting a new one. Does nothing if the block has no clustering.
pub(crate) async fn add_member(
    block: &ServerBlock,
    before: &[RunningClusterMember],
    next: &mut Vec<RunningClusterMember>,
    metrics: &cluster::ClusterMetrics,
    services: cluster::MemberServices,
) -> anyhow::Result<()> {
    let Some(directive) = block.docker_cluster() else {
        return Ok(());
    };
    let Some(wanted) = directive.member() else {
        return Ok(());
    };
    if running_member(block, next).is_some() {
        return Ok(());
    }

    let plugin = portolan_docker_cluster::directive::FORM.name();
    let member = RunningClusterMember::reuse_or_start(plugin, wanted, before, metrics, services)
        .await
        .with_context(|| ConfigLocation::directive(plugin, directive).to_string())?;
    next.push(member);
    Ok(())
}

/// Returns the member of a block, or `None` if the block has no cluster or its member is not in `running`.
pub(crate) fn running_member<'a>(
    block: &ServerBlock,
    running: &'a [RunningClusterMember],
) -> Option<&'a cluster::ClusterHandle> {
    Some(&running.get(member_index(block, running)?)?.cluster)
}

fn member_index(block: &ServerBlock, members: &[RunningClusterMember]) -> Option<usize> {
    let identity = block.docker_cluster()?.member_identity()?;
    members
        .iter()
        .position(|member| member.identity == identity)
}

/// Has the member of a block in `next` announce the shared layers of the block's `sources`, once its
/// configuration is served.
pub(crate) fn add_shared_layers(
    block: &ServerBlock,
    sources: &[&RunningRecordSource],
    next: &mut [RunningClusterMember],
) {
    if let Some(member) = member_index(block, next).and_then(|index| next.get_mut(index)) {
        let layers = sources.iter().flat_map(|source| source.shared_layers());
        member
            .shared_layers
            .add_block(block.zones(), block.view.is_some(), layers.collect());
    }
}

impl RunningClusterMember {
    /// Reuses the member in `before` that has the same identity, or starts a new one. Fails if a
    /// different member is bound to the same port.
    async fn reuse_or_start(
        plugin: &'static str,
        wanted: cluster::ClusterConfig,
        before: &[Self],
        metrics: &cluster::ClusterMetrics,
        services: cluster::MemberServices,
    ) -> anyhow::Result<Self> {
        let identity = wanted.identity();
        let settings = wanted.settings.clone();
        let kept = before.iter().find(|running| running.identity == identity);
        let cluster = match kept {
            Some(running) => Arc::clone(&running.cluster),
            None => {
                let port = identity.bind.port();
                let is_port_taken = before
                    .iter()
                    .any(|running| running.identity.bind.port() == port);
                anyhow::ensure!(
                    !is_port_taken,
                    "the cluster member at port {port} is running with a different node_name, \
                     cluster_bind_addr, cluster_advertise_addr, cluster_label, cluster_networks \
                     or discovery_port: changing these requires a restart"
                );
                let starting = cluster::ClusterHandle::start(wanted, metrics.clone(), services);
                Arc::new(Box::pin(starting).await?)
            }
        };
        Ok(Self {
            plugin,
            identity,
            settings,
            shared_layers: cluster::SharedLayers::default(),
            cluster,
        })
    }

    /// Returns whether one of `others` refers to the same running cluster.
    fn is_among(&self, others: &[Self]) -> bool {
        others
            .iter()
            .any(|other| Arc::ptr_eq(&other.cluster, &self.cluster))
    }
}

impl AsRef<Arc<cluster::ClusterHandle>> for RunningClusterMember {
    fn as_ref(&self) -> &Arc<cluster::ClusterHandle> {
        &self.cluster
    }
}

/// Waits up to `SETTLE_TIMEOUT` for newly started members to receive their peers' records. Until
/// then, names of other hosts would be unknown.
pub(crate) async fn wait_until_settled(
    next: &[RunningClusterMember],
    before: &[RunningClusterMember],
) {
    let settling = async {
        for running in next.iter().filter(|running| !running.is_among(before)) {
            drop(running.cluster.settled().wait_for(|settled| *settled).await);
        }
    };
    // Records that miss the timeout are served once they arrive.
    drop(tokio::time::timeout(SETTLE_TIMEOUT, settling).await);
}

/// Waits until any of the members stops unexpectedly.
pub(crate) async fn wait_for_failure(running: &[RunningClusterMember]) {
    let endings = running
        .iter()
        .map(|running| running.cluster.ended())
        .collect();
    wait_for_any(endings).await;
}

/// Delays readiness until newly started members have received their peers' records.
pub(crate) fn gate_readiness(
    next: &[RunningClusterMember],
    before: &[RunningClusterMember],
    readiness: &Readiness,
    tasks: &Tasks,
) {
    for running in next.iter().filter(|running| !running.is_among(before)) {
        let settled = running.cluster.settled();
        // Losing contact with peers later does not affect readiness.
        let always = watch::channel(true).1;
        readiness.hold(running.plugin, &settled, true, always, tasks);
    }
}

/// Switches from `before` to `next`: retained members get their new settings, and the others leave
/// their clusters.
pub(crate) fn hand_over(
    before: Vec<RunningClusterMember>,
    next: &[RunningClusterMember],
    tasks: &Tasks,
) {
    for running in next {
        running.cluster.reconfigure(running.settings.clone());
        running.cluster.share(running.shared_layers.clone());
    }
    for running in before {
        if !running.is_among(next) {
            tasks.spawn_to_end(async move { running.cluster.leave_permanently().await });
        }
    }
}

/// Stops the cluster members in `next` that are not in `before`, when the new configuration will
/// not be activated.
pub(crate) async fn discard(next: Vec<RunningClusterMember>, before: &[RunningClusterMember]) {
    for running in next {
        if !running.is_among(before) {
            running.cluster.leave_permanently().await;
        }
    }
}
