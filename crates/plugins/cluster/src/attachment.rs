//! Attaches layers of the record table to the cluster, so that they hold the records of all
//! members.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use portolan_table::{ChangeBatch, DesiredState, LayerId, SourceFeed};
use tokio::sync::{Notify, mpsc};

/// A handle that connects a directive's record table layers to the cluster: local records are sent
/// to the other members, and their records are added to the layers.
///
/// Dropping the handle stops both directions. Records of other members stay in the layers.
#[derive(Debug)]
pub struct LayerAttachment(Arc<AttachmentState>);

/// A record table layer (the records of one directive), with a subscription to its local records.
#[derive(Clone, Debug)]
pub struct LayerFeed {
    /// The ID of the directive's layer in the record table.
    pub layer: LayerId,
    /// The current records that this server's own sources supply to the record table layer.
    pub feed: SourceFeed,
}

/// The state that a `LayerAttachment`, which connects record table layers to the cluster, shares
/// with the cluster task.
#[derive(Debug)]
pub(crate) struct AttachmentState {
    /// The record table layer that holds explicitly configured names.
    pub(crate) written: LayerFeed,
    /// The record table layer that holds names derived from name patterns.
    pub(crate) derived: LayerFeed,
    /// The channel that carries other members' records to the table.
    pub(crate) table: mpsc::Sender<ChangeBatch>,
    /// The records that local sources want published to external DNS servers.
    pub(crate) desired: DesiredState,
    stage: Mutex<AttachmentStage>,
    /// Notifies the cluster task when the `AttachmentStage` advances.
    changed: Arc<Notify>,
}

/// The lifecycle stage of the connection between a directive's record table layers and the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum AttachmentStage {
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
    /// The `LayerAttachment` handle was dropped, so records are no longer exchanged with the
    /// cluster.
    Detached,
}

impl LayerAttachment {
    /// Creates the handle that connects the record table layers of explicit and of pattern-derived
    /// names to the cluster.
    pub(crate) fn new(
        written: LayerFeed,
        derived: LayerFeed,
        table: mpsc::Sender<ChangeBatch>,
        changed: Arc<Notify>,
    ) -> Self {
        Self(Arc::new(AttachmentState {
            written,
            derived,
            table,
            desired: DesiredState::default(),
            stage: Mutex::default(),
            changed,
        }))
    }

    /// Announces the records of the attached record table layers to the cluster as this member's,
    /// replacing those of the previously published `LayerAttachment`.
    pub fn publish(&self) {
        self.0.advance(AttachmentStage::Published);
    }

    /// Returns the store in which sources put the records that they want published to external DNS
    /// servers.
    pub fn desired(&self) -> DesiredState {
        self.0.desired.clone()
    }

    /// Marks the initial sync of all local record sources as finished.
    pub fn complete(&self) {
        self.0.advance(AttachmentStage::Complete);
    }

    pub(crate) fn shared(&self) -> Arc<AttachmentState> {
        Arc::clone(&self.0)
    }
}

impl Drop for LayerAttachment {
    fn drop(&mut self) {
        self.0.advance(AttachmentStage::Detached);
    }
}

impl AttachmentState {
    pub(crate) fn stage(&self) -> AttachmentStage {
        *self.lock()
    }

    /// Advances to `stage` unless the current stage is later.
    fn advance(&self, stage: AttachmentStage) {
        let mut current = self.lock();
        *current = stage.max(*current);
        drop(current);
        self.changed.notify_one();
    }

    fn lock(&self) -> MutexGuard<'_, AttachmentStage> {
        self.stage.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stage_never_goes_backwards() {
        let (table, _incoming) = mpsc::channel(1);
        let layer = |id| LayerFeed {
            layer: LayerId(id),
            feed: SourceFeed::default(),
        };
        let attachment = LayerAttachment::new(layer(2), layer(3), table, Arc::default());
        let layer = attachment.shared();
        assert_eq!(layer.stage(), AttachmentStage::Preparing);
        attachment.complete();
        attachment.publish();
        assert_eq!(layer.stage(), AttachmentStage::Complete);
        drop(attachment);
        assert_eq!(layer.stage(), AttachmentStage::Detached);
    }
}
