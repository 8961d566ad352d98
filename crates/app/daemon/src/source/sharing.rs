//! Connects the layers of a source to the cluster.

use std::sync::Arc;

use portolan_cluster::{ClusterHandle, ReceivingLayers, TableAttachment, TableLayerFeed};
use portolan_runtime::Tasks;
use portolan_source::LayerRole;
use portolan_table::writer::TableBuilderHandle;
use portolan_table::{LoadState, PublishedRecordSource, PublisherElection, SourceLoad, all_named};
use tokio::sync::watch;

use super::running::RunningLayer;

/// The connection of a source whose layers are merged with those of other members.
pub(super) struct ClusterConnection {
    pub(super) attachment: Arc<TableAttachment>,
    /// Decides which member publishes to other DNS servers.
    pub(super) election: PublisherElection,
    /// Whether the records of the other members have arrived.
    pub(super) settled: watch::Receiver<bool>,
}

impl ClusterConnection {
    /// Attaches `layers` to `member`. Returns `None` if they are not merged with those of other members.
    pub(super) fn attach(
        member: &ClusterHandle,
        layers: &[RunningLayer],
        builder: &TableBuilderHandle,
    ) -> Option<Self> {
        let with_role = |role| {
            let layer = layers.iter().find(|layer| layer.role == role)?;
            Some(TableLayerFeed {
                layer: layer.id,
                feed: layer.feed.clone()?,
            })
        };
        let received = ReceivingLayers::new(|sharing, depth| {
            let layer = layers.iter().find(|layer| {
                layer.role == LayerRole::Received(sharing) && layer.wildcard_depth == depth
            })?;
            Some(layer.id)
        })?;
        let attachment = member.attach(
            with_role(LayerRole::Merged)?,
            with_role(LayerRole::Derived)?,
            received,
            builder.batches(),
        );
        Some(Self {
            attachment: Arc::new(attachment),
            election: member.election(),
            settled: member.settled(),
        })
    }

    /// Starts to announce the source's names, and tells the other members once they are complete. They
    /// then drop the names of the former process, so the shared layers must have been read too.
    pub(super) fn announce(
        &self,
        loads: &[SourceLoad],
        shared_loads: Vec<SourceLoad>,
        publish_input: Option<&PublishedRecordSource>,
        tasks: &Tasks,
    ) {
        self.attachment.publish();
        let attachment = Arc::clone(&self.attachment);
        let loads = loads.to_vec();
        let is_collected = publish_input.map(|input| input.collected.is_collected().subscribe());
        tasks.spawn(async move {
            for load in shared_loads {
                load.reach(LoadState::Unlisted).await;
            }
            if all_named(&loads, is_collected).await {
                attachment.complete();
            }
        });
    }
}
