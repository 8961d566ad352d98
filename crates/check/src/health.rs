//! From the results of probes to the state of an address.
//!
//! ```text
//!             a success          `fall` failures, without `rise`
//!   unknown ------------> up --- successes in a row between them ---> down
//!      |                   ^------------ `rise` successes in a row ----+ ^
//!      +------------------------- `fall` failures -----------------------+
//! ```

use std::time::Duration;

use portolan_target::CheckTiming;

/// What the probes of an address have shown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProbeHealth {
    /// Whether it is up, once that is known.
    pub is_up: Option<bool>,
    /// Failures that `rise` successes have not made good.
    failures: u8,
    /// Successes in a row.
    successes: u8,
}

// === impl Health ===

impl ProbeHealth {
    /// Whether results contradict the state.
    pub fn is_transitioning(self) -> bool {
        match self.is_up {
            Some(false) => self.successes > 0,
            Some(true) | None => self.failures > 0,
        }
    }

    /// Takes a result.
    pub(crate) fn record_result(&mut self, has_passed: bool, timing: &CheckTiming) {
        if has_passed {
            self.successes = self.successes.saturating_add(1).min(timing.rise);
            self.is_up.get_or_insert(true);
            if self.successes == timing.rise {
                (self.is_up, self.failures) = (Some(true), 0);
            }
        } else {
            self.successes = 0;
            self.failures = self.failures.saturating_add(1).min(timing.fall);
            if self.failures == timing.fall {
                self.is_up = Some(false);
            }
        }
    }

    /// The time from the end of a probe that `took` so long to the next. `chance` is 0 to 1.
    pub(crate) fn next_delay(self, timing: &CheckTiming, took: Duration, random: f64) -> Duration {
        let interval = timing.interval;
        if self.is_transitioning() {
            return (interval / 5).max(Duration::from_secs(1)).min(interval);
        }
        // Always a little early, which pays for the time until a result is in the answers.
        interval.mul_f64(0.97 - 0.07 * random).saturating_sub(took)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_that_fails_every_other_probe_goes_down() {
        assert_eq!(states("+-+-+-+-"), "UuuuuDdD");
    }

    #[test]
    fn single_failures_change_nothing() {
        assert_eq!(states("+-++-++-++"), "UuuUuuUuuU");
    }

    #[test]
    fn recovery_needs_rise_successes() {
        assert_eq!(states("---++"), "??DdU");
    }

    #[test]
    fn by_default_a_refusal_is_detected_within_14_seconds_and_a_timeout_within_20() {
        let timing = CheckTiming::default();
        for (took, max_seconds) in [(Duration::ZERO, 13.75), (timing.timeout, 19.75)] {
            let mut health = ProbeHealth::default();
            health.record_result(true, &timing);
            let mut time = Duration::ZERO;
            while health.is_up == Some(true) {
                time += health.next_delay(&timing, Duration::ZERO, 0.0) + took;
                health.record_result(false, &timing);
            }
            assert!(time.as_secs_f64() < max_seconds, "{time:?}");
        }
    }

    /// The state after each result; in lower case while it is in doubt.
    fn states(results: &str) -> String {
        let mut health = ProbeHealth::default();
        let states = results.chars().map(|result| {
            health.record_result(result == '+', &CheckTiming::default());
            let state = health
                .is_up
                .map_or('?', |is_up| if is_up { 'U' } else { 'D' });
            if health.is_transitioning() {
                state.to_ascii_lowercase()
            } else {
                state
            }
        });
        states.collect()
    }
}
