//! Attaches layers of the record table to the cluster, so that they hold the records of all
//! members.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use portolan_table::{ChangeBatch, DesiredState, LayerId, SourceFeed};
use tokio::sync::{Notify, mpsc};

/// A handle that connects a directive's table layers to the cluster: local records are sent to the
/// other members, and their records are added to the layers.
///
/// Dropping the handle stops both directions. Rows of other members stay in the layers.
#[derive(Debug)]
pub struct LayerAttachment(Arc<AttachmentState>);

/// A table layer together with the feed of its local records.
#[derive(Clone, Debug)]
pub struct LayerFeed {
    /// The ID of the layer in the record table.
    pub layer: LayerId,
    /// The current records of the layer's local sources.
    pub feed: SourceFeed,
}

/// The state of an attachment that is shared with the cluster task.
#[derive(Debug)]
pub(crate) struct AttachmentState {
    /// The layer of explicitly configured names.
    pub(crate) written: LayerFeed,
    /// The layer of names that are derived from patterns.
    pub(crate) derived: LayerFeed,
    /// The channel that carries other members' records to the table.
    pub(crate) table: mpsc::Sender<ChangeBatch>,
    /// The records that local sources want published to external DNS servers.
    pub(crate) desired: DesiredState,
    stage: Mutex<AttachmentStage>,
    /// Notifies the cluster task when the stage advances.
    changed: Arc<Notify>,
}

/// The lifecycle stage of a layer attachment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum AttachmentStage {
    /// The attachment may still be discarded, so its records are not announced.
    #[default]
    Preparing,
    /// The attachment's records are announced as this member's.
    Published,
    /// The records are announced, and the first sync of all sources has finished.
    Complete,
    /// The attachment was dropped.
    Detached,
}

impl LayerAttachment {
    /// Creates an attachment for the layers of explicit and derived names.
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

    /// Announces this attachment's records as this member's, replacing those of the previously
    /// published attachment.
    pub fn publish(&self) {
        self.0.advance(AttachmentStage::Published);
    }

    /// Returns the store in which sources put the records that they want published to external DNS
    /// servers.
    pub fn desired(&self) -> DesiredState {
        self.0.desired.clone()
    }

    /// Marks the first sync of all sources as finished.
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
