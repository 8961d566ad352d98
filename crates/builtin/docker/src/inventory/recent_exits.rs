//! Remembers containers that have just exited.
//!
//! An engine sends the `die` event before it has cleaned up. Until then, for some milliseconds or
//! longer on a busy machine, its list still shows the container as running, so such a list is
//! ignored for that container.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use super::limits::MAX_CONTAINERS;
use crate::facts::ContainerId;

/// The time that an engine may take to clean up after a container exits.
pub(super) const CLEANUP_WINDOW: Duration = Duration::from_secs(10);

/// The containers that exited recently, with the time of each exit.
#[derive(Debug, Default)]
pub(super) struct RecentContainerExits(BTreeMap<ContainerId, Instant>);

impl RecentContainerExits {
    /// Records that a container has exited.
    pub(super) fn note(&mut self, id: &ContainerId, now: Instant) {
        if self.0.len() >= MAX_CONTAINERS {
            self.0.retain(|_, at| now < *at + CLEANUP_WINDOW);
        }
        if self.0.len() < MAX_CONTAINERS {
            self.0.insert(ContainerId::clone(id), now);
        }
    }

    /// Forgets a container that is running again.
    pub(super) fn forget(&mut self, id: &ContainerId) {
        self.0.remove(id);
    }

    /// Returns the exited containers that a list requested now may still show as running.
    pub(super) fn recent(&mut self, now: Instant) -> BTreeSet<ContainerId> {
        self.0.retain(|_, at| now < *at + CLEANUP_WINDOW);
        self.0.keys().cloned().collect()
    }
}
