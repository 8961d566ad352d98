//! Schedules retries of refused inspections.
//!
//! A proxy that refuses one inspection usually refuses all of them, for as long as it runs. So only
//! one container is retried at a time, in rotation and with exponential backoff. The others follow
//! once a retry succeeds.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::facts::ContainerId;

/// The delay before the first retry. It doubles with each retry.
const MIN_RETRY_DELAY: Duration = Duration::from_secs(1);

const MAX_RETRY_DELAY: Duration = Duration::from_mins(5);

/// The retry schedule for refused inspections, with exponential backoff.
#[derive(Debug, Default)]
pub(super) struct RefusedInspectionBackoff {
    /// The time of the next retry and the current delay, or `None` while nothing is refused.
    next: Option<(Instant, Duration)>,
    /// The container that was retried last.
    last: Option<ContainerId>,
}

impl RefusedInspectionBackoff {
    /// Schedules a retry after a refused inspection, unless one is scheduled.
    pub(super) fn note(&mut self, now: Instant) {
        let first = (now + MIN_RETRY_DELAY, MIN_RETRY_DELAY);
        self.next.get_or_insert(first);
    }

    /// Returns the time of the next retry, if any.
    pub(super) fn due(&self) -> Option<Instant> {
        self.next.map(|(due, _)| due)
    }

    /// Returns the container to retry if a retry is due: the next one in `refused` after the
    /// previous retry, wrapping around.
    pub(super) fn retry<'a>(
        &mut self,
        now: Instant,
        refused: impl Iterator<Item = &'a ContainerId> + Clone,
    ) -> Option<ContainerId> {
        let (_, last_delay) = self.next.filter(|(due, _)| *due <= now)?;
        let is_after_last = |id: &&ContainerId| self.last.as_ref().is_some_and(|last| *id > last);
        let container = refused
            .clone()
            .find(is_after_last)
            .or_else(|| refused.clone().next())
            .map(Arc::clone);
        let delay = (last_delay * 2).min(MAX_RETRY_DELAY);
        self.next = container.is_some().then_some((now + delay, delay));
        self.last.clone_from(&container);
        container
    }

    /// Records a successful inspection. Returns `true` and resets the backoff only if it was the
    /// retried one, since other containers may have been allowed all along.
    pub(super) fn on_success(&mut self, id: &ContainerId) -> bool {
        let is_last = self.last.as_ref() == Some(id);
        if is_last {
            *self = Self::default();
        }
        is_last
    }
}
