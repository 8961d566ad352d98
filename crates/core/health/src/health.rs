//! The state machine that derives the health of an address from probe results.
//!
//! ```text
//!             a success          `fall` failures, without `rise`
//!   unknown ------------> up --- successes in a row between them ---> down
//!      |                   ^------------ `rise` successes in a row ----+ ^
//!      +------------------------- `fall` failures -----------------------+
//! ```

use std::time::Duration;

use portolan_targets::HealthCheckTiming;

/// The health state of one address, derived from its probe results.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AddressHealth {
    /// Whether the address is up, or `None` if that is not yet known.
    pub is_up: Option<bool>,
    /// The number of failed probes since the address last passed the configured number (`rise`) of
    /// probes in a row.
    failures: u8,
    /// The number of consecutive successes.
    successes: u8,
}

impl AddressHealth {
    /// Returns whether recent results contradict the current state.
    pub fn is_transitioning(self) -> bool {
        match self.is_up {
            Some(false) => self.successes > 0,
            Some(true) | None => self.failures > 0,
        }
    }

    /// Updates the state with one probe result.
    pub(crate) fn record_result(&mut self, has_passed: bool, timing: &HealthCheckTiming) {
        if has_passed {
            self.successes = self.successes.saturating_add(1).min(timing.rise);
            self.is_up.get_or_insert(true);
            if self.successes == timing.rise {
                self.is_up = Some(true);
                self.failures = 0;
            }
        } else {
            self.successes = 0;
            self.failures = self.failures.saturating_add(1).min(timing.fall);
            if self.failures == timing.fall {
                self.is_up = Some(false);
            }
        }
    }

    /// Returns the delay until the next probe, after one that ran for `took`. `random` is in 0 to 1
    /// and adds jitter.
    pub(crate) fn next_delay(
        self,
        timing: &HealthCheckTiming,
        took: Duration,
        random: f64,
    ) -> Duration {
        let interval = timing.interval;
        if self.is_transitioning() {
            return (interval / 5).max(Duration::from_secs(1)).min(interval);
        }
        // Probe slightly early, to make up for the delay until a result affects answers.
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
        let timing = HealthCheckTiming::default();
        for (took, max_seconds) in [(Duration::ZERO, 13.75), (timing.timeout, 19.75)] {
            let mut health = AddressHealth::default();
            health.record_result(true, &timing);
            let mut time = Duration::ZERO;
            while health.is_up == Some(true) {
                time += health.next_delay(&timing, Duration::ZERO, 0.0) + took;
                health.record_result(false, &timing);
            }
            assert!(time.as_secs_f64() < max_seconds, "{time:?}");
        }
    }

    /// Returns the state after each result, in lower case while it is transitioning.
    fn states(results: &str) -> String {
        let mut health = AddressHealth::default();
        let states = results.chars().map(|result| {
            health.record_result(result == '+', &HealthCheckTiming::default());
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
