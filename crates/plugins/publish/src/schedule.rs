//! Scheduling of reconciliation cycles: interval, debounce and backoff.

use std::time::Duration;

use tokio::time::Instant;

/// The intervals that determine when a publisher reconciles a zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ZoneSyncTiming {
    /// The interval between synchronizations of a zone when nothing changes.
    pub interval: Duration,
    /// The time for which the desired records must be stable before a cycle starts.
    pub debounce: Duration,
    /// The maximum delay after the first failure. It doubles with each further failure.
    pub backoff: Duration,
    /// The upper limit of the delay after failures.
    pub max_backoff: Duration,
}

/// Computes when the next reconciliation cycle of one zone is due.
#[derive(Debug)]
pub(crate) struct ZoneSyncSchedule {
    timing: ZoneSyncTiming,
    /// The time of the next cycle if the desired records do not change.
    regular: Instant,
    /// The times of the first and the latest change to the desired records since the last cycle.
    changed: Option<(Instant, Instant)>,
    /// The number of consecutive failed cycles.
    failures: u32,
    /// Whether a change to the desired records has to wait until the backoff ends.
    is_backing_off: bool,
}

/// The number of debounce periods after which a cycle starts even if the desired records keep
/// changing.
const MAX_DEBOUNCE_PERIODS: u32 = 10;

impl ZoneSyncTiming {
    /// Returns the maximum retry delay after a failed cycle, given the number of consecutive
    /// `failures` before it.
    pub(crate) fn wait(&self, failures: u32) -> Duration {
        let factor = 1_u32.checked_shl(failures).unwrap_or(u32::MAX);
        self.backoff.saturating_mul(factor).min(self.max_backoff)
    }
}

impl ZoneSyncSchedule {
    /// Creates a schedule whose first cycle is due at `now`.
    pub(crate) fn new(timing: ZoneSyncTiming, now: Instant) -> Self {
        Self {
            timing,
            regular: now,
            changed: None,
            failures: 0,
            is_backing_off: false,
        }
    }

    /// Returns when the next cycle is due. Changes do not shorten the backoff after a failure.
    pub(crate) fn due(&self) -> Instant {
        if self.is_backing_off {
            return self.regular;
        }
        let Some((first, last)) = self.changed else {
            return self.regular;
        };
        let debounce = self.timing.debounce;
        let settled = (last + debounce).min(first + debounce * MAX_DEBOUNCE_PERIODS);
        settled.min(self.regular)
    }

    /// Returns the number of consecutive failed cycles.
    pub(crate) fn failures(&self) -> u32 {
        self.failures
    }

    /// Records that the desired records have changed.
    pub(crate) fn changed(&mut self, now: Instant) {
        let first = self.changed.map_or(now, |(first, _)| first);
        self.changed = Some((first, now));
    }

    /// Records the start of a reconciliation cycle, which clears the pending changes to the desired
    /// records.
    pub(crate) fn begin(&mut self) {
        self.changed = None;
    }

    /// Records a successful cycle. The next one is due after the interval, or at `next` if that is
    /// earlier. `jitter` is uniform in `0.0..1.0`.
    pub(crate) fn done(&mut self, next: Option<Instant>, now: Instant, jitter: f64) {
        self.failures = 0;
        self.is_backing_off = false;
        let regular = now + self.timing.interval.mul_f64(0.9 + 0.2 * jitter);
        self.regular = next.map_or(regular, |next| next.min(regular));
    }

    /// Records a failed cycle and returns the delay until the next attempt.
    pub(crate) fn failed(&mut self, now: Instant, jitter: f64) -> Duration {
        let wait = self.timing.wait(self.failures).mul_f64(0.5 + 0.5 * jitter);
        self.failures = self.failures.saturating_add(1);
        self.is_backing_off = true;
        self.regular = now + wait;
        wait
    }

    /// Lets a change to the desired records end the backoff, for failures that particular names may
    /// have caused.
    pub(crate) fn retry_on_change(&mut self) {
        self.is_backing_off = false;
    }

    /// Delays the next regular cycle or retry until at least `time`.
    pub(crate) fn postpone(&mut self, time: Instant) {
        self.regular = self.regular.max(time);
    }

    /// Makes the next cycle due immediately.
    pub(crate) fn run_now(&mut self, now: Instant) {
        self.regular = self.regular.min(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    const TIMING: ZoneSyncTiming = ZoneSyncTiming {
        interval: Duration::from_secs(60),
        debounce: SECOND,
        backoff: Duration::from_secs(5),
        max_backoff: Duration::from_secs(300),
    };

    #[test]
    fn a_cycle_is_debounced_but_not_delayed_forever() {
        let start = Instant::now();
        let mut schedule = ZoneSyncSchedule::new(TIMING, start);
        assert_eq!(schedule.due(), start);
        schedule.done(None, start, 0.5);
        assert_eq!(schedule.due() - start, 60 * SECOND);
        schedule.changed(start + 5 * SECOND);
        assert_eq!(schedule.due() - start, 6 * SECOND);
        for step in 0..30 {
            schedule.changed(start + 5 * SECOND + step * SECOND / 2);
        }
        assert_eq!(schedule.due() - start, 15 * SECOND);
        schedule.begin();
        schedule.done(Some(start + 20 * SECOND), start + 15 * SECOND, 0.0);
        assert_eq!(schedule.due() - start, 20 * SECOND);
    }

    #[test]
    fn changes_do_not_shorten_the_backoff() {
        let start = Instant::now();
        let mut schedule = ZoneSyncSchedule::new(TIMING, start);
        let waits = (0..8).map(|_| schedule.failed(start, 1.0).as_secs());
        assert_eq!(
            waits.collect::<Vec<_>>(),
            [5, 10, 20, 40, 80, 160, 300, 300]
        );
        assert_eq!(schedule.failed(start, 0.0).as_secs(), 150);
        schedule.changed(start);
        assert_eq!((schedule.due() - start).as_secs(), 150);
        // A server that is unresponsive for ten minutes gets at most a dozen attempts.
        let mut schedule = ZoneSyncSchedule::new(TIMING, start);
        let mut now = start;
        let mut attempts = 0;
        while now < start + 600 * SECOND {
            attempts += 1;
            now += 10 * SECOND;
            now += schedule.failed(now, 0.0);
        }
        assert!(attempts <= 12, "{attempts}");
    }
}
