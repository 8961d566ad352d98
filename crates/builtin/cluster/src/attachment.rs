//! Attaches layers of the record table to the cluster, so that they hold the records of all
//! members.

use std::sync::Arc;

use parking_lot::Mutex;
use portolan_table::{DesiredRecordStore, RecordChangeBatch, RecordChangeFeed, TableLayerId};
use tokio::sync::{Notify, mpsc};

use crate::ReceivingLayers;

/// A handle that connects a directive's record table layers to the cluster: local records are sent
/// to the other members, and their records are added to the layers.
///
/// Dropping the handle stops both directions. Records of other members stay in the layers.
#[derive(Debug)]
pub struct TableAttachment(Arc<TableAttachmentState>);

/// A record table layer (the records of one directive), with a subscription to its local records.
#[derive(Clone, Debug)]
pub struct TableLayerFeed {
    /// The ID of the directive's layer in the record table.
    pub layer: TableLayerId,
    /// The current records that this server's own sources supply to the record table layer.
    pub feed: RecordChangeFeed,
}

/// The state that a `TableAttachment`, which connects record table layers to the cluster, shares
/// with the cluster task.
#[derive(Debug)]
pub(crate) struct TableAttachmentState {
    /// The record table layer that holds explicitly configured names.
    pub(crate) written: TableLayerFeed,
    /// The record table layer that holds names derived from name patterns.
    pub(crate) derived: TableLayerFeed,
    pub(crate) received: ReceivingLayers,
    /// The channel that carries other members' records to the table.
    pub(crate) table: mpsc::Sender<RecordChangeBatch>,
    /// The records that local sources want published to external DNS servers.
    pub(crate) desired: DesiredRecordStore,
    stage: Mutex<TableAttachmentStage>,
    /// Notifies the cluster task when the `TableAttachmentStage` advances.
    changed: Arc<Notify>,
}

/// The lifecycle stage of the connection between a directive's record table layers and the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TableAttachmentStage {
    /// The connection to the cluster may still be discarded, so local records are not yet announced
    /// to other members.
    #[default]
    Preparing,
    /// The records of the attached record table layers are announced to the cluster as this
    /// member's.
    Published,
    /// The records are announced to the cluster, and all local sources have finished their initial
    /// sync.
    Complete,
    /// The `TableAttachment` handle was dropped, so records are no longer exchanged with the
    /// cluster.
    Detached,
}

impl TableAttachment {
    /// Creates the handle that connects the record table layers of explicit and of pattern-derived
    /// names to the cluster.
    pub(crate) fn new(
        written: TableLayerFeed,
        derived: TableLayerFeed,
        received: ReceivingLayers,
        table: mpsc::Sender<RecordChangeBatch>,
        changed: Arc<Notify>,
    ) -> Self {
        Self(Arc::new(TableAttachmentState {
            written,
            derived,
            received,
            table,
            desired: DesiredRecordStore::default(),
            stage: Mutex::default(),
            changed,
        }))
    }

    /// Announces the records of the attached record table layers to the cluster as this member's,
    /// replacing those of the previously published `TableAttachment`.
    pub fn publish(&self) {
        self.0.advance(TableAttachmentStage::Published);
    }

    /// Returns the store in which sources put the records that they want published to external DNS
    /// servers.
    pub fn desired(&self) -> DesiredRecordStore {
        self.0.desired.clone()
    }

    /// Marks the initial sync of all local record sources as finished.
    pub fn complete(&self) {
        self.0.advance(TableAttachmentStage::Complete);
    }

    pub(crate) fn shared(&self) -> Arc<TableAttachmentState> {
        Arc::clone(&self.0)
    }
}

impl Drop for TableAttachment {
    fn drop(&mut self) {
        self.0.advance(TableAttachmentStage::Detached);
    }
}

impl TableAttachmentState {
    pub(crate) fn stage(&self) -> TableAttachmentStage {
        *self.stage.lock()
    }

    /// Advances to `stage` unless the current stage is later.
    fn advance(&self, stage: TableAttachmentStage) {
        let mut current = self.stage.lock();
        *current = stage.max(*current);
        drop(current);
        self.changed.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stage_never_goes_backwards() {
        let (table, _incoming) = mpsc::channel(1);
        let layer = |id| TableLayerFeed {
            layer: TableLayerId(id),
            feed: RecordChangeFeed::default(),
        };
        let received = ReceivingLayers::new(|_, _| Some(TableLayerId(4))).unwrap();
        let attachment = TableAttachment::new(layer(2), layer(3), received, table, Arc::default());
        let layer = attachment.shared();
        assert_eq!(layer.stage(), TableAttachmentStage::Preparing);
        attachment.complete();
        attachment.publish();
        assert_eq!(layer.stage(), TableAttachmentStage::Complete);
        drop(attachment);
        assert_eq!(layer.stage(), TableAttachmentStage::Detached);
    }
}
