//! What sources are started with.

use portolan_check::Prober;
use portolan_feed::Feed;
use portolan_pool::Pools;
use portolan_table::{LayerId, LayerOptions, WildcardDepth};
use portolan_wan::Wan;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::builder::BuilderHandle;
use crate::clusters::Running;
use crate::network::Network;
use crate::readiness::Holder;

/// What all sources share.
pub(crate) struct SourceParts {
    /// The record table's writer.
    pub(crate) builder: BuilderHandle,
    /// The network of this host.
    pub(crate) network: Network,
    /// Its public address.
    pub(crate) wan: Wan,
    /// Sends the probes of health checks.
    pub(crate) prober: Prober,
    /// The pools.
    pub(crate) pools: Pools,
    /// Makes `/ready` wait.
    pub(crate) readiness: Holder,
    /// The tasks of sources.
    pub(crate) tasks: TaskTracker,
    /// Ends them all.
    pub(crate) stop: CancellationToken,
}

/// What one source is started with.
pub(crate) struct Context<'a> {
    /// The number of its layer.
    pub(crate) layer: LayerId,
    /// The members of clusters that may share its names.
    pub(crate) clusters: &'a [Running],
    /// What all sources share.
    pub(crate) parts: &'a SourceParts,
    /// Ends the source.
    pub(crate) stop: CancellationToken,
}

// === impl Context ===

impl Context<'_> {
    /// Adds the layer; once this returns, changes to it count. What its sources say is noted
    /// in `feed`, if somebody listens.
    pub(crate) async fn add_layer(&self, wildcard_depth: WildcardDepth, feed: Option<Feed>) {
        let options = LayerOptions { wildcard_depth };
        let builder = &self.parts.builder;
        builder.add_layer(self.layer, options, feed).await;
    }
}
