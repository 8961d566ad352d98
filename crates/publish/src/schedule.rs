//! When a zone is looked at.

use std::time::Duration;

use tokio::time::Instant;

/// How often a zone is looked at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CycleTiming {
    /// How long after one cycle the next begins, whatever happens.
    pub interval: Duration,
    /// How long wishes have to stay the same before a cycle.
    pub debounce: Duration,
    /// The longest wait after a first failure; it doubles with each.
    pub backoff: Duration,
    /// The longest wait of all.
    pub max_backoff: Duration,
}

/// When a zone is looked at next.
#[derive(Debug)]
pub(crate) struct CycleSchedule {
    /// How often.
    timing: CycleTiming,
    /// When it is, if nothing happens.
    regular: Instant,
    /// When wishes changed first and last since the last cycle.
    changed: Option<(Instant, Instant)>,
    /// How often it failed one after the other.
    failures: u32,
    /// Whether a change of wishes has to wait for the end of the backoff.
    is_backing_off: bool,
}

/// Wishes that never stay the same are looked at after so many times the time that they
/// should.
const MAX_DEBOUNCE_PERIODS: u32 = 10;

// === impl Pace ===

impl CycleTiming {
    /// Returns the longest wait after a failure that follows this many earlier ones.
    pub(crate) fn wait(&self, failures: u32) -> Duration {
        let factor = 1_u32.checked_shl(failures).unwrap_or(u32::MAX);
        self.backoff.saturating_mul(factor).min(self.max_backoff)
    }
}

// === impl Schedule ===

impl CycleSchedule {
    /// The first cycle is due now.
    pub(crate) fn new(timing: CycleTiming, now: Instant) -> Self {
        Self {
            timing,
            regular: now,
            changed: None,
            failures: 0,
            is_backing_off: false,
        }
    }

    /// When the next cycle is due. What changes does not end the wait after a failure.
    pub(crate) fn due(&self) -> Instant {
        let Some((first, last)) = self.changed.filter(|_| !self.is_backing_off) else {
            return self.regular;
        };
        let debounce = self.timing.debounce;
        let settled = (last + debounce).min(first + debounce * MAX_DEBOUNCE_PERIODS);
        settled.min(self.regular)
    }

    /// How often it failed one after the other.
    pub(crate) fn failures(&self) -> u32 {
        self.failures
    }

    /// Wishes have changed.
    pub(crate) fn changed(&mut self, now: Instant) {
        let first = self.changed.map_or(now, |(first, _)| first);
        self.changed = Some((first, now));
    }

    /// A cycle begins.
    pub(crate) fn begin(&mut self) {
        self.changed = None;
    }

    /// A cycle is over; something is to be done at `next`, if that is earlier than the next
    /// one. `chance` is uniform in `0.0..1.0`.
    pub(crate) fn done(&mut self, next: Option<Instant>, now: Instant, jitter: f64) {
        self.failures = 0;
        self.is_backing_off = false;
        let regular = now + self.timing.interval.mul_f64(0.9 + 0.2 * jitter);
        self.regular = next.map_or(regular, |next| next.min(regular));
    }

    /// A cycle has failed. Gives the time to the next one.
    pub(crate) fn failed(&mut self, now: Instant, jitter: f64) -> Duration {
        let wait = self.timing.wait(self.failures).mul_f64(0.5 + 0.5 * jitter);
        self.failures = self.failures.saturating_add(1);
        self.is_backing_off = true;
        self.regular = now + wait;
        wait
    }

    /// Lets a change of wishes end the wait after a failure that particular names may have caused.
    pub(crate) fn retry_on_change(&mut self) {
        self.is_backing_off = false;
    }

    /// Without changes, or after a failure, it is not looked at before `time`.
    pub(crate) fn postpone(&mut self, time: Instant) {
        self.regular = self.regular.max(time);
    }

    /// It is looked at as soon as possible.
    pub(crate) fn run_now(&mut self, now: Instant) {
        self.regular = self.regular.min(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    const TIMING: CycleTiming = CycleTiming {
        interval: Duration::from_secs(60),
        debounce: SECOND,
        backoff: Duration::from_secs(5),
        max_backoff: Duration::from_secs(300),
    };

    #[test]
    fn a_cycle_is_debounced_but_not_delayed_forever() {
        let start = Instant::now();
        let mut schedule = CycleSchedule::new(TIMING, start);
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
        let mut schedule = CycleSchedule::new(TIMING, start);
        let waits = (0..8).map(|_| schedule.failed(start, 1.0).as_secs());
        assert_eq!(
            waits.collect::<Vec<_>>(),
            [5, 10, 20, 40, 80, 160, 300, 300]
        );
        assert_eq!(schedule.failed(start, 0.0).as_secs(), 150);
        schedule.changed(start);
        assert_eq!((schedule.due() - start).as_secs(), 150);
        // A server that says nothing for ten minutes is asked less than a dozen times.
        let mut schedule = CycleSchedule::new(TIMING, start);
        let (mut now, mut attempts) = (start, 0);
        while now < start + 600 * SECOND {
            attempts += 1;
            now += 10 * SECOND;
            now += schedule.failed(now, 0.0);
        }
        assert!(attempts <= 12, "{attempts}");
    }
}
