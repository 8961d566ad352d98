//! The recent refusals and deletions of a zone, which `portolan explain` reports.

use std::collections::VecDeque;
use std::sync::Arc;

use portolan_proto::{Name, Rtype};

use crate::limits::{MAX_DELETIONS, MAX_REFUSALS};
use crate::records::ChangeOrigin;
use crate::refusal::Refusal;

/// A correctly signed update that was refused, or whose prerequisites failed.
#[derive(Clone, Debug)]
pub struct RefusedUpdate {
    /// The name that the refusal is about, or else the first name of the update.
    pub name: Name,
    /// The type of the record at `name`.
    pub rtype: Rtype,
    /// The reason.
    pub refusal: Refusal,
    /// The key, time and client of the update.
    pub origin: Arc<ChangeOrigin>,
}

/// A dynamic RRset that was deleted.
#[derive(Clone, Debug)]
pub struct DeletedRrset {
    /// The owner name.
    pub name: Name,
    /// The record type.
    pub rtype: Rtype,
    /// The author, time and client of the deletion.
    pub origin: Arc<ChangeOrigin>,
}

/// The recent refusals and deletions of a zone, newest first.
#[derive(Debug, Default)]
pub(crate) struct ZoneHistory {
    pub(crate) refusals: VecDeque<RefusedUpdate>,
    pub(crate) deletions: VecDeque<DeletedRrset>,
}

impl ZoneHistory {
    pub(crate) fn add_refusal(&mut self, refusal: RefusedUpdate) {
        self.refusals.truncate(MAX_REFUSALS - 1);
        self.refusals.push_front(refusal);
    }

    pub(crate) fn add_deletion(&mut self, deletion: DeletedRrset) {
        self.deletions.truncate(MAX_DELETIONS - 1);
        self.deletions.push_front(deletion);
    }
}
