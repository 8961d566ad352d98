//! Layers of the table that have the records of all members.

use std::sync::Arc;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;

use portolan_feed::Feed;
use portolan_feed::Wishes;
use portolan_table::Batch;
use portolan_table::LayerId;
use tokio::sync::Notify;
use tokio::sync::mpsc;

/// A layer of the table that has the records of all members: what its sources
/// say goes to the others, and what the others say comes to it.
///
/// Dropping it ends both; rows of others are left in the layer as they are.
#[derive(Debug)]
pub struct Attachment(Arc<SharedLayer>);

/// A layer of the table, and what its sources say.
#[derive(Clone, Debug)]
pub struct LayerFeed {
    /// The layer.
    pub layer: LayerId,
    /// What its sources say.
    pub feed: Feed,
}

/// An attached layer, as the cluster sees it.
#[derive(Debug)]
pub(crate) struct SharedLayer {
    /// The layer of names that somebody wrote out.
    pub(crate) written: LayerFeed,
    /// The layer of names that the sources derived.
    pub(crate) derived: LayerFeed,
    /// The table, which is told what others say.
    pub(crate) table: mpsc::Sender<Batch>,
    /// What its sources want other DNS servers to be told.
    pub(crate) wishes: Wishes,
    /// How far the attachment has come.
    stage: Mutex<Stage>,
    /// Tells the cluster that it has come further.
    changed: Arc<Notify>,
}

/// How far an attachment has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stage {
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

impl Attachment {
    /// Attaches a layer, and that of the names which its sources derived.
    pub(crate) fn new(
        written: LayerFeed,
        derived: LayerFeed,
        table: mpsc::Sender<Batch>,
        changed: Arc<Notify>,
    ) -> Self {
        Self(Arc::new(SharedLayer {
            written,
            derived,
            table,
            wishes: Wishes::default(),
            stage: Mutex::default(),
            changed,
        }))
    }

    /// Makes its records what this member says, instead of those of the
    /// attachment that was published before.
    pub fn publish(&self) {
        self.0.advance(Stage::Published);
    }

    /// Where its sources note what they want other DNS servers to be told.
    pub fn wishes(&self) -> Wishes {
        self.0.wishes.clone()
    }

    /// Says that the first sync of all sources is over.
    pub fn complete(&self) {
        self.0.advance(Stage::Complete);
    }

    /// The layer.
    pub(crate) fn shared(&self) -> Arc<SharedLayer> {
        Arc::clone(&self.0)
    }
}

impl Drop for Attachment {
    fn drop(&mut self) {
        self.0.advance(Stage::Detached);
    }
}

// === impl SharedLayer ===

impl SharedLayer {
    /// How far the attachment has come.
    pub(crate) fn stage(&self) -> Stage {
        *self.lock()
    }

    /// Goes on to a stage; never back.
    fn advance(&self, stage: Stage) {
        let mut current = self.lock();
        *current = stage.max(*current);
        drop(current);
        self.changed.notify_one();
    }

    /// The stage, locked.
    fn lock(&self) -> MutexGuard<'_, Stage> {
        self.stage.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stage_is_never_taken_back() {
        let (table, _incoming) = mpsc::channel(1);
        let layer = |id| LayerFeed {
            layer: LayerId(id),
            feed: Feed::default(),
        };
        let attachment = Attachment::new(layer(2), layer(3), table, Arc::default());
        let layer = attachment.shared();
        assert_eq!(layer.stage(), Stage::Preparing);
        attachment.complete();
        attachment.publish();
        assert_eq!(layer.stage(), Stage::Complete);
        drop(attachment);
        assert_eq!(layer.stage(), Stage::Detached);
    }
}
