//! What sources are started with.

use portolan_check::HealthProber;
use portolan_feed::SourceFeed;
use portolan_pool::PoolRegistry;
use portolan_table::{LayerId, LayerOptions, WildcardDepth};
use portolan_wan::WanMonitor;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::builder::BuilderHandle;
use crate::clusters::RunningMember;
use crate::network::NetworkMonitor;
use crate::readiness::ReadinessGate;

/// What all sources share.
pub(crate) struct SourceServices {
    /// The record table's writer.
    pub(crate) builder: BuilderHandle,
    /// The network of this host.
    pub(crate) network: NetworkMonitor,
    /// Its public address.
    pub(crate) wan: WanMonitor,
    /// Sends the probes of health checks.
    pub(crate) prober: HealthProber,
    /// The pools.
    pub(crate) pools: PoolRegistry,
    /// Makes `/ready` wait.
    pub(crate) readiness: ReadinessGate,
    /// The tasks of sources.
    pub(crate) tasks: TaskTracker,
    /// Ends them all.
    pub(crate) stop: CancellationToken,
}

/// What one source is started with.
pub(crate) struct SourceContext<'a> {
    /// The number of its layer.
    pub(crate) layer: LayerId,
    /// The members of clusters that may share its names.
    pub(crate) clusters: &'a [RunningMember],
    /// What all sources share.
    pub(crate) parts: &'a SourceServices,
    /// Ends the source.
    pub(crate) stop: CancellationToken,
}

// === impl Context ===

impl SourceContext<'_> {
    /// Adds the layer; once this returns, changes to it count. What its sources say is noted
    /// in `feed`, if somebody listens.
    pub(crate) async fn add_layer(&self, wildcard_depth: WildcardDepth, feed: Option<SourceFeed>) {
        let options = LayerOptions { wildcard_depth };
        let builder = &self.parts.builder;
        builder.add_layer(self.layer, options, feed).await;
    }
}
