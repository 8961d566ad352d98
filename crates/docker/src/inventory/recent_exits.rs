//! Containers that have just ended.
//!
//! An engine says that a process has ended before it has cleaned up after it. Until then, for
//! some milliseconds or on a busy machine for longer, its list still has the container among
//! those that run: such a list has no say about it.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::time::Duration;
use std::time::Instant;

use super::limits::MAX_CONTAINERS;
use crate::model::ContainerId;

/// How long an engine may take to clean up.
pub(super) const CLEANUP_WINDOW: Duration = Duration::from_secs(10);

/// The containers, and when they ended.
#[derive(Debug, Default)]
pub(super) struct RecentExits(BTreeMap<ContainerId, Instant>);

// === impl Ended ===

impl RecentExits {
    /// An event says that a container has ended.
    pub(super) fn note(&mut self, id: &ContainerId, now: Instant) {
        if self.0.len() >= MAX_CONTAINERS {
            self.0.retain(|_, at| now < *at + CLEANUP_WINDOW);
        }
        if self.0.len() < MAX_CONTAINERS {
            self.0.insert(ContainerId::clone(id), now);
        }
    }

    /// An event says that a container runs.
    pub(super) fn forget(&mut self, id: &ContainerId) {
        self.0.remove(id);
    }

    /// Those that a list which is asked for now may still have.
    pub(super) fn recent(&mut self, now: Instant) -> BTreeSet<ContainerId> {
        self.0.retain(|_, at| now < *at + CLEANUP_WINDOW);
        self.0.keys().cloned().collect()
    }
}
