//! Inspections that are refused.
//!
//! A proxy that refuses one refuses all of them, mostly for as long as it runs. So one
//! container is asked for again, another one each time and ever more seldom, and the others
//! once that is answered.

use std::sync::Arc;
use std::time::Duration;
use std::time::Instant;

use crate::model::ContainerId;

/// Delay before a container is asked for again, doubled each time.
const MIN_RETRY_DELAY: Duration = Duration::from_secs(1);

/// Longest such delay.
const MAX_RETRY_DELAY: Duration = Duration::from_mins(5);

/// When to ask again.
#[derive(Debug, Default)]
pub(super) struct RefusalBackoff {
    /// When that is, and the delay before; none while nothing is refused.
    next: Option<(Instant, Duration)>,
    /// The container that was asked for last.
    last: Option<ContainerId>,
}

// === impl Refusals ===

impl RefusalBackoff {
    /// Notes that an inspection was refused.
    pub(super) fn note(&mut self, now: Instant) {
        let first = (now + MIN_RETRY_DELAY, MIN_RETRY_DELAY);
        self.next.get_or_insert(first);
    }

    /// When to ask again.
    pub(super) fn due(&self) -> Option<Instant> {
        self.next.map(|(due, _)| due)
    }

    /// The container to ask for now, if that is due: of those that are `refused`, in their
    /// order, the one behind the last.
    pub(super) fn retry<'a>(
        &mut self,
        now: Instant,
        refused: impl Iterator<Item = &'a ContainerId> + Clone,
    ) -> Option<ContainerId> {
        let (_, delay) = self.next.filter(|(due, _)| *due <= now)?;
        let is_after_last = |id: &&ContainerId| self.last.as_ref().is_some_and(|last| *id > last);
        let next = refused.clone().find(is_after_last);
        let next = next.or_else(|| refused.clone().next()).map(Arc::clone);
        let delay = (delay * 2).min(MAX_RETRY_DELAY);
        self.next = next.is_some().then_some((now + delay, delay));
        self.last.clone_from(&next);
        next
    }

    /// Notes that an inspection was answered. Says whether that ends the refusals: others
    /// may have been let pass all the while.
    pub(super) fn on_success(&mut self, id: &ContainerId) -> bool {
        let is_last = self.last.as_ref() == Some(id);
        if is_last {
            *self = Self::default();
        }
        is_last
    }
}
