//! When a zone is asked for, and when a copy of it has expired (RFC 1035 §3.3.13).

use std::time::Duration;

use portolan_zone::SoaTimes;
use tokio::time::Instant;

/// The times of one copy.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RefreshSchedule {
    /// When the primaries are asked next.
    next: Instant,
    /// When the copy is served no more; `None` if there is none.
    expires: Option<Instant>,
    /// How often the primaries failed one after the other.
    failures: u32,
}

// === impl Schedule ===

impl RefreshSchedule {
    /// Without a copy: the primaries are asked at once.
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            next: now,
            expires: None,
            failures: 0,
        }
    }

    /// With a copy that a primary confirmed some time ago. They are asked at once.
    pub(crate) fn resumed(times: &SoaTimes, age: Duration, now: Instant) -> Self {
        let left = seconds(times.expire).saturating_sub(age);
        Self::until(now + left, now)
    }

    /// With a copy that expires at a known time. The primaries are queried at once.
    pub(crate) fn until(expires: Instant, now: Instant) -> Self {
        Self {
            expires: Some(expires),
            ..Self::new(now)
        }
    }

    /// When the primaries are asked next.
    pub(crate) fn next(&self) -> Instant {
        self.next
    }

    /// When the copy is served no more.
    pub(crate) fn expires(&self) -> Option<Instant> {
        self.expires
    }

    /// A primary has said that the zone has changed.
    pub(crate) fn notified(&mut self, now: Instant) {
        self.next = now;
    }

    /// A primary has confirmed the copy, or given a new one, whose times are these.
    pub(crate) fn confirmed(&mut self, times: &SoaTimes, now: Instant) {
        self.failures = 0;
        // Where EXPIRE is shorter than REFRESH, the copy would expire in between.
        let before_end = (seconds(times.expire) / 2).max(INITIAL_BACKOFF);
        self.next = now
            + seconds(times.refresh)
                .max(MIN_REFRESH_INTERVAL)
                .min(before_end);
        self.expires = Some(now + seconds(times.expire));
    }

    /// No primary has given an answer that is of use. `times` are those of the copy.
    pub(crate) fn failed(&mut self, times: Option<&SoaTimes>, now: Instant) {
        let pause = match times {
            Some(times) => seconds(times.retry).max(MIN_REFRESH_INTERVAL),
            None => (INITIAL_BACKOFF * 2_u32.pow(self.failures.min(6))).min(MAX_BACKOFF),
        };
        self.failures = self.failures.saturating_add(1);
        self.next = now + pause;
    }

    /// Shortens the wait, so that the end of a problem does not go unnoticed for the whole REFRESH
    /// or RETRY time.
    pub(crate) fn check_again_soon(&mut self, now: Instant) {
        self.next = self.next.min(now + MAX_BACKOFF);
    }

    /// The copy is served no more. The primaries are asked on.
    pub(crate) fn expired(&mut self) {
        self.expires = None;
    }
}

/// A time of a SOA.
fn seconds(seconds: u32) -> Duration {
    Duration::from_secs(seconds.into())
}

/// REFRESH and RETRY count as so much at least: some zones have none.
const MIN_REFRESH_INTERVAL: Duration = Duration::from_secs(10);

/// How long a primary is left alone that failed before there is a copy; each time twice as
/// long.
const INITIAL_BACKOFF: Duration = Duration::from_secs(1);

/// The longest such pause.
const MAX_BACKOFF: Duration = Duration::from_secs(60);

#[cfg(test)]
mod tests {
    use super::*;

    /// A SOA with these times.
    const TIMES: SoaTimes = SoaTimes {
        serial: 1,
        refresh: 3600,
        retry: 600,
        expire: 86400,
        minimum: 60,
    };

    /// Seconds between two times.
    fn seconds_between(begin: Instant, then: Instant) -> u64 {
        then.saturating_duration_since(begin).as_secs()
    }

    #[test]
    fn retries_back_off_while_the_zone_is_not_loaded() {
        let now = Instant::now();
        let mut schedule = RefreshSchedule::new(now);
        let pauses = (0..9).map(|_| {
            schedule.failed(None, now);
            seconds_between(now, schedule.next())
        });
        assert_eq!(pauses.collect::<Vec<_>>(), [1, 2, 4, 8, 16, 32, 60, 60, 60]);
        assert_eq!(schedule.expires(), None);
    }

    #[test]
    fn each_confirmation_postpones_the_expiry() {
        let begin = Instant::now();
        let mut schedule = RefreshSchedule::new(begin);
        let mut now = begin;
        for _ in 0..100 {
            schedule.confirmed(&TIMES, now);
            assert_eq!(seconds_between(now, schedule.next()), 3600);
            assert_eq!(
                schedule.expires().map(|end| seconds_between(now, end)),
                Some(86400)
            );
            now = schedule.next();
        }
    }

    #[test]
    fn a_failed_refresh_is_retried_after_the_soa_retry_time() {
        let begin = Instant::now();
        let mut schedule = RefreshSchedule::new(begin);
        schedule.confirmed(&TIMES, begin);
        let later = begin + Duration::from_secs(5);
        schedule.notified(later);
        assert_eq!(schedule.next(), later);
        schedule.failed(Some(&TIMES), later);
        assert_eq!(seconds_between(later, schedule.next()), 600);
        // The end stays where it was.
        assert_eq!(
            schedule.expires().map(|end| seconds_between(begin, end)),
            Some(86400)
        );
        let hasty = SoaTimes {
            refresh: 1,
            retry: 0,
            ..TIMES
        };
        schedule.failed(Some(&hasty), later);
        assert_eq!(seconds_between(later, schedule.next()), 10);
        schedule.confirmed(&hasty, later);
        assert_eq!(seconds_between(later, schedule.next()), 10);
        schedule.confirmed(&SoaTimes { expire: 8, ..TIMES }, later);
        assert_eq!(seconds_between(later, schedule.next()), 4);
    }

    #[test]
    fn a_stored_zone_keeps_its_remaining_lifetime() {
        let now = Instant::now();
        for (age, left) in [(0, 86400), (86000, 400), (90000, 0)] {
            let schedule = RefreshSchedule::resumed(&TIMES, Duration::from_secs(age), now);
            assert_eq!(schedule.next(), now);
            assert_eq!(
                schedule.expires().map(|end| seconds_between(now, end)),
                Some(left)
            );
        }
    }
}
