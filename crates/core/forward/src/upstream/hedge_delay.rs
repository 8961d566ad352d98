//! Computes how long to wait for an upstream before hedging.

use std::time::Duration;

use crate::upstream::round_trip::RttEstimate;

/// The time to wait for an upstream before the query is also sent to the next one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct HedgeDelay {
    /// The normal delay before the next upstream is queried too: twice the smoothed round-trip
    /// time, from 50 to 250 ms. If the next upstream has been tried before, a repeat would not be
    /// faster, so the limit is 1 s. Doubled in the last passes over the upstreams.
    pub(crate) within_budget: Duration,
    /// The delay while the hedge budget is used up: the retransmission timeout of RFC 6298 §2.3,
    /// from 75 ms to 1 s.
    pub(crate) over_budget: Duration,
}

impl HedgeDelay {
    /// Computes the hedge delays for an upstream that has had `round` earlier attempts.
    /// `is_repeat` is set if every upstream has been tried.
    pub(crate) fn new(round_trip: Option<RttEstimate>, round: u32, is_repeat: bool) -> Self {
        let limit = if is_repeat {
            MAX_REPEAT_DELAY
        } else {
            MAX_DELAY
        };
        let unmeasured_delay = if is_repeat {
            DEFAULT_REPEAT_DELAY
        } else {
            MAX_DELAY
        };
        let within_budget = round_trip.map_or(unmeasured_delay, |estimate| {
            (2 * estimate.smoothed).clamp(MIN_DELAY, limit)
        });
        let over_budget = round_trip.map_or(unmeasured_delay, |estimate| {
            retransmission_timeout(estimate)
                .clamp(MIN_THROTTLED_DELAY, MAX_THROTTLED_DELAY)
                .max(within_budget)
        });
        let backoff_factor = if round < LAST_ROUND { 1 } else { 2 };
        Self {
            within_budget: backoff_factor * within_budget,
            over_budget: backoff_factor * over_budget,
        }
    }

    /// Raises both delays to at least `least`.
    pub(crate) fn at_least(self, least: Duration) -> Self {
        Self {
            within_budget: self.within_budget.max(least),
            over_budget: self.over_budget.max(least),
        }
    }
}

/// Returns the time after which a response is overdue: the retransmission timeout of RFC 6298 §2.3,
/// but at least [`MIN_OVERDUE`]. A probe is then worthwhile, because an upstream that has exited
/// refuses it immediately, which saves the rest of the [`HedgeDelay`].
pub(crate) fn overdue(round_trip: RttEstimate) -> Duration {
    retransmission_timeout(round_trip).max(MIN_OVERDUE)
}

/// Returns the longest normal response time, computed like the retransmission timeout of RFC 6298
/// §2.3.
fn retransmission_timeout(round_trip: RttEstimate) -> Duration {
    round_trip.smoothed + 4 * round_trip.variation
}

/// The attempt at one upstream, counted from 0, from which the hedge delays are doubled.
const LAST_ROUND: u32 = 2;

/// Minimum hedge delay, which is too short for a client to notice.
const MIN_DELAY: Duration = Duration::from_millis(50);

/// Minimum time before a response is overdue.
const MIN_OVERDUE: Duration = Duration::from_millis(20);

/// Maximum hedge delay while untried upstreams remain, and the delay for an upstream that has never
/// answered.
const MAX_DELAY: Duration = Duration::from_millis(250);

/// Maximum delay before a query is repeated to the same upstream.
const MAX_REPEAT_DELAY: Duration = Duration::from_secs(1);

/// The delay before a query is repeated to an upstream that has never answered. One second (RFC
/// 6298 §2.1) would leave too few attempts.
const DEFAULT_REPEAT_DELAY: Duration = Duration::from_millis(500);

/// Lower limit of the hedge delay while the hedge budget is used up.
const MIN_THROTTLED_DELAY: Duration = Duration::from_millis(75);

/// Upper limit of the hedge delay while the hedge budget is used up.
const MAX_THROTTLED_DELAY: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hedge_delay_follows_the_round_trip_within_bounds() {
        for (round_trip, round, is_repeat, within_budget, over_budget) in [
            (None, 0, false, 250, 250),
            (None, 0, true, 500, 500),
            (Some((1, 0)), 0, false, 50, 75),
            (Some((40, 100)), 0, false, 80, 440),
            (Some((30, 50)), 0, false, 60, 230),
            (Some((3000, 0)), 0, false, 250, 1000),
            (Some((1, 0)), 1, true, 50, 75),
            (Some((1, 0)), 2, true, 100, 150),
            (Some((300, 0)), 0, true, 600, 600),
            (Some((3000, 0)), 0, true, 1000, 1000),
        ] {
            let round_trip = round_trip.map(|(smoothed, variation)| known(smoothed, variation));
            let delay = HedgeDelay::new(round_trip, round, is_repeat);
            assert_eq!(
                (
                    delay.within_budget.as_millis(),
                    delay.over_budget.as_millis()
                ),
                (within_budget, over_budget),
                "{round_trip:?} {round} {is_repeat}"
            );
        }
    }

    #[test]
    fn a_response_is_overdue_after_the_retransmission_timeout_but_not_immediately() {
        for (smoothed, variation, expected) in [(1, 0, 20), (1, 4, 20), (10, 5, 30)] {
            assert_eq!(
                overdue(known(smoothed, variation)).as_millis(),
                expected,
                "{smoothed} {variation}"
            );
        }
    }

    /// Builds a round-trip estimate from milliseconds.
    fn known(smoothed: u64, variation: u64) -> RttEstimate {
        RttEstimate {
            smoothed: Duration::from_millis(smoothed),
            variation: Duration::from_millis(variation),
        }
    }
}
