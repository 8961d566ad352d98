//! Layers of the table that have the records of all members.

use std::sync::Arc;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;

use portolan_feed::DesiredState;
use portolan_feed::SourceFeed;
use portolan_table::ChangeBatch;
use portolan_table::LayerId;
use tokio::sync::Notify;
use tokio::sync::mpsc;

/// A layer of the table that has the records of all members: what its sources
/// say goes to the others, and what the others say comes to it.
///
/// Dropping it ends both; rows of others are left in the layer as they are.
#[derive(Debug)]
pub struct LayerAttachment(Arc<AttachmentState>);

/// A layer of the table, and what its sources say.
#[derive(Clone, Debug)]
pub struct LayerFeed {
    /// The layer.
    pub layer: LayerId,
    /// What its sources say.
    pub feed: SourceFeed,
}

/// An attached layer, as the cluster sees it.
#[derive(Debug)]
pub(crate) struct AttachmentState {
    /// The layer of names that somebody wrote out.
    pub(crate) written: LayerFeed,
    /// The layer of names that the sources derived.
    pub(crate) derived: LayerFeed,
    /// The table, which is told what others say.
    pub(crate) table: mpsc::Sender<ChangeBatch>,
    /// What its sources want other DNS servers to be told.
    pub(crate) desired: DesiredState,
    /// How far the attachment has come.
    stage: Mutex<AttachmentStage>,
    /// Tells the cluster that it has come further.
    changed: Arc<Notify>,
}

/// How far an attachment has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum AttachmentStage {
    /// It may yet be discarded: the cluster is told nothing.
    #[default]
    Preparing,
    /// It is what this member says.
    Published,
    /// So it is, and its first sync is over.
    Complete,
    /// It is over.
    Detached,
}

// === impl Attachment ===

impl LayerAttachment {
    /// Attaches a layer, and that of the names which its sources derived.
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

    /// Makes its records what this member says, instead of those of the
    /// attachment that was published before.
    pub fn publish(&self) {
        self.0.advance(AttachmentStage::Published);
    }

    /// Where its sources note what they want other DNS servers to be told.
    pub fn desired(&self) -> DesiredState {
        self.0.desired.clone()
    }

    /// Says that the first sync of all sources is over.
    pub fn complete(&self) {
        self.0.advance(AttachmentStage::Complete);
    }

    /// The layer.
    pub(crate) fn shared(&self) -> Arc<AttachmentState> {
        Arc::clone(&self.0)
    }
}

impl Drop for LayerAttachment {
    fn drop(&mut self) {
        self.0.advance(AttachmentStage::Detached);
    }
}

// === impl SharedLayer ===

impl AttachmentState {
    /// How far the attachment has come.
    pub(crate) fn stage(&self) -> AttachmentStage {
        *self.lock()
    }

    /// Goes on to a stage; never back.
    fn advance(&self, stage: AttachmentStage) {
        let mut current = self.lock();
        *current = stage.max(*current);
        drop(current);
        self.changed.notify_one();
    }

    /// The stage, locked.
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
