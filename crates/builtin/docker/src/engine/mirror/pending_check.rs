//! Waits for the result of a health check that Podman has announced.
//!
//! Podman 4.3 sends `health_status` when a check begins, with the status from before it, and
//! sends nothing when the check ends. So the container is inspected until its health log has the
//! result.

use std::time::{Duration, Instant};

/// The maximum wait for the result of a container's health check: twice the default timeout of such
/// a check.
const MAX_WAIT: Duration = Duration::from_mins(1);

const MIN_POLL_DELAY: Duration = Duration::from_millis(200);

const MAX_POLL_DELAY: Duration = Duration::from_secs(2);

/// The time in nanoseconds by which a health check may have ended before the event that announces
/// it. This avoids polling an engine that sends the event after the check.
const EVENT_LAG: i64 = 500_000_000;

/// A health check whose result has not been seen yet.
#[derive(Debug)]
pub(super) struct PendingHealthCheck {
    /// The time of the event that announced the health check, in Unix nanoseconds on the engine's
    /// clock.
    announced: i64,
    since: Instant,
    /// The time of the next inspection.
    pub(super) due: Instant,
}

impl PendingHealthCheck {
    pub(super) fn new(announced: i64, now: Instant) -> Self {
        Self {
            announced,
            since: now,
            due: now,
        }
    }

    /// Handles an inspection whose latest check ended at `checked_at`. Returns the time of the next
    /// inspection, or `None` if the wait is over.
    pub(super) fn handle_inspection(
        &mut self,
        checked_at: Option<i64>,
        now: Instant,
    ) -> Option<Instant> {
        let waited = now.saturating_duration_since(self.since);
        let has_ended =
            checked_at.is_some_and(|end| end.saturating_add(EVENT_LAG) >= self.announced);
        self.due = now + (waited / 2).clamp(MIN_POLL_DELAY, MAX_POLL_DELAY);
        (!has_ended && waited < MAX_WAIT).then_some(self.due)
    }
}

#[cfg(test)]
mod tests {
    use portolan_runtime::clock::now;

    use super::*;

    const SECOND: i64 = 1_000_000_000;

    #[test]
    fn the_wait_ends_with_the_result_or_after_a_minute() {
        let start = now();
        let mut check = PendingHealthCheck::new(100 * SECOND, start);
        assert!(check.handle_inspection(Some(99 * SECOND), start).is_some());
        assert!(
            check
                .handle_inspection(Some(100 * SECOND - 1), start)
                .is_none()
        );
        assert!(check.handle_inspection(Some(102 * SECOND), start).is_none());
        let polls = std::iter::successors(Some(start), |at| check.handle_inspection(None, *at));
        assert!((30..40).contains(&polls.count()));
    }
}
