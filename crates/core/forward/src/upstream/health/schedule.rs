//! When to send an upstream the next test other than a probe.

use std::time::Duration;

use tokio::time::Instant;

use super::UpstreamTest;

/// The time between a failure and its test, in which an answer can make the test needless.
pub(super) const TEST_DELAY: Duration = Duration::from_millis(400);

/// The shortest time between two tests, and the time between those of a failing upstream.
pub(super) const TEST_INTERVAL: Duration = Duration::from_secs(2);

/// The times of an upstream's last and next test other than a probe.
#[derive(Debug, Default)]
pub(super) struct TestSchedule {
    next_at: Option<Instant>,
    /// The next test, if it continues the previous one.
    follow_up: Option<UpstreamTest>,
    last_at: Option<Instant>,
}

impl TestSchedule {
    /// Schedules a test as soon as the delay and the interval allow, unless one is scheduled.
    pub(super) fn request(&mut self, now: Instant) {
        let earliest = self.last_at.map_or(now, |last| last + TEST_INTERVAL);
        self.next_at
            .get_or_insert_with(|| earliest.max(now + TEST_DELAY));
    }

    /// Schedules a test for `at`, in place of any that is scheduled.
    pub(super) fn schedule_at(&mut self, at: Instant) {
        self.next_at = Some(at);
    }

    pub(super) fn unschedule(&mut self) {
        self.next_at = None;
    }

    /// Returns the time of the next test, if one is scheduled.
    pub(super) fn due(&self) -> Option<Instant> {
        self.next_at
    }

    /// Makes `test` the next one, because the previous one has not decided.
    pub(super) fn set_follow_up(&mut self, test: UpstreamTest) {
        self.follow_up = Some(test);
    }

    pub(super) fn has_follow_up(&self) -> bool {
        self.follow_up.is_some()
    }

    pub(super) fn take_follow_up(&mut self) -> Option<UpstreamTest> {
        self.follow_up.take()
    }

    pub(super) fn record_sent(&mut self, now: Instant) {
        self.last_at = Some(now);
    }

    /// Returns the time since the last test was sent, or zero if none was.
    pub(super) fn time_since_last(&self, now: Instant) -> Duration {
        now - self.last_at.unwrap_or(now)
    }
}
