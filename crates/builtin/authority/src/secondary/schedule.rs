//! The refresh, retry and expiry timers of a secondary zone (RFC 1035 §3.3.13).

use std::time::Duration;

use portolan_zone::SoaTimes;
use tokio::time::Instant;

/// The times at which a secondary zone is next refreshed and at which it expires.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ZoneRefreshSchedule {
    /// The time of the next refresh.
    next: Instant,
    /// The time at which the zone expires, or `None` if it is not loaded or has expired.
    expires: Option<Instant>,
    /// The number of consecutive failed refreshes.
    failures: u32,
}

impl ZoneRefreshSchedule {
    /// Creates the schedule of a zone that is not loaded. A refresh is due immediately.
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            next: now,
            expires: None,
            failures: 0,
        }
    }

    /// Creates the schedule of a zone that a primary confirmed `age` ago. A refresh is due
    /// immediately.
    pub(crate) fn resumed(times: &SoaTimes, age: Duration, now: Instant) -> Self {
        let left = seconds(times.expire).saturating_sub(age);
        Self::until(now + left, now)
    }

    /// Creates the schedule of a zone that expires at `expires`. A refresh is due immediately.
    pub(crate) fn until(expires: Instant, now: Instant) -> Self {
        Self {
            expires: Some(expires),
            ..Self::new(now)
        }
    }

    /// Returns the time of the next refresh.
    pub(crate) fn next(&self) -> Instant {
        self.next
    }

    /// Returns the time at which the zone expires, or `None` if it is not loaded or has expired.
    pub(crate) fn expires(&self) -> Option<Instant> {
        self.expires
    }

    /// Makes a refresh due immediately, in response to a NOTIFY.
    pub(crate) fn notified(&mut self, now: Instant) {
        self.next = now;
    }

    /// Restarts both timers from `times`, after a primary has confirmed or replaced the zone.
    pub(crate) fn confirmed(&mut self, times: &SoaTimes, now: Instant) {
        self.failures = 0;
        // If EXPIRE is shorter than REFRESH, the zone would otherwise expire between refreshes.
        let before_end = (seconds(times.expire) / 2).max(INITIAL_BACKOFF);
        self.next = now
            + seconds(times.refresh)
                .max(MIN_REFRESH_INTERVAL)
                .min(before_end);
        self.expires = Some(now + seconds(times.expire));
    }

    /// Schedules a retry after a failed refresh. `times` are the SOA timers of the local zone;
    /// without them, the retry uses exponential backoff.
    pub(crate) fn failed(&mut self, times: Option<&SoaTimes>, now: Instant) {
        let pause = match times {
            Some(times) => seconds(times.retry).max(MIN_REFRESH_INTERVAL),
            None => (INITIAL_BACKOFF * 2_u32.pow(self.failures.min(6))).min(MAX_BACKOFF),
        };
        self.failures = self.failures.saturating_add(1);
        self.next = now + pause;
    }

    /// Brings the next refresh forward, so that the end of a problem does not go unnoticed for the
    /// whole SOA REFRESH or RETRY time.
    pub(crate) fn check_again_soon(&mut self, now: Instant) {
        self.next = self.next.min(now + MAX_BACKOFF);
    }

    /// Stops the expiry timer after the zone has expired. Refreshes continue.
    pub(crate) fn expired(&mut self) {
        self.expires = None;
    }
}

fn seconds(seconds: u32) -> Duration {
    Duration::from_secs(seconds.into())
}

/// The lower limit for REFRESH and RETRY, which are zero in some zones.
const MIN_REFRESH_INTERVAL: Duration = Duration::from_secs(10);

/// The first retry delay for a zone that is not loaded. It doubles with each failure.
const INITIAL_BACKOFF: Duration = Duration::from_secs(1);

/// The maximum retry delay for a zone that is not loaded.
const MAX_BACKOFF: Duration = Duration::from_secs(60);

#[cfg(test)]
mod tests {
    use super::*;

    const TIMES: SoaTimes = SoaTimes {
        serial: 1,
        refresh: 3600,
        retry: 600,
        expire: 86400,
        minimum: 60,
    };

    fn seconds_between(begin: Instant, then: Instant) -> u64 {
        then.saturating_duration_since(begin).as_secs()
    }

    #[test]
    fn retries_back_off_while_the_zone_is_not_loaded() {
        let now = Instant::now();
        let mut schedule = ZoneRefreshSchedule::new(now);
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
        let mut schedule = ZoneRefreshSchedule::new(begin);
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
        let mut schedule = ZoneRefreshSchedule::new(begin);
        schedule.confirmed(&TIMES, begin);
        let later = begin + Duration::from_secs(5);
        schedule.notified(later);
        assert_eq!(schedule.next(), later);
        schedule.failed(Some(&TIMES), later);
        assert_eq!(seconds_between(later, schedule.next()), 600);
        // A failure does not change the expiry.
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
            let schedule = ZoneRefreshSchedule::resumed(&TIMES, Duration::from_secs(age), now);
            assert_eq!(schedule.next(), now);
            assert_eq!(
                schedule.expires().map(|end| seconds_between(now, end)),
                Some(left)
            );
        }
    }
}
