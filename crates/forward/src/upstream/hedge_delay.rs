//! How long an answer of an upstream is waited for.

use std::time::Duration;

use crate::upstream::round_trip::RttEstimate;

/// How long to wait for an upstream before the next one is asked too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct HedgeDelay {
    /// As a rule: twice its smoothed round trip, 50 to 250 ms. Where the next
    /// one has been asked before, what is slow there will not be faster for it:
    /// up to 1 s. Twice that in the last rounds.
    pub(crate) usual: Duration,
    /// Where that has led to many queries more: as long as an answer takes that
    /// is not out of the ordinary (RFC 6298 §2.3), 75 ms to 1 s.
    pub(crate) longest: Duration,
}

// === impl Patience ===

impl HedgeDelay {
    /// The patience with an upstream in a round. `is_repeat` says that all
    /// have been asked.
    pub(crate) fn new(round_trip: Option<RttEstimate>, round: u32, is_repeat: bool) -> Self {
        let limit = if is_repeat {
            MAX_REPEAT_DELAY
        } else {
            MAX_DELAY
        };
        let unknown = if is_repeat {
            DEFAULT_REPEAT_DELAY
        } else {
            MAX_DELAY
        };
        let usual = round_trip.map_or(unknown, |known| {
            (2 * known.smoothed).clamp(MIN_DELAY, limit)
        });
        let longest = round_trip.map_or(unknown, |known| {
            retransmission_timeout(known)
                .clamp(MIN_THROTTLED_DELAY, MAX_THROTTLED_DELAY)
                .max(usual)
        });
        let times = if round < LAST_ROUND { 1 } else { 2 };
        Self {
            usual: times * usual,
            longest: times * longest,
        }
    }

    /// At least so long.
    pub(crate) fn at_least(self, least: Duration) -> Self {
        Self {
            usual: self.usual.max(least),
            longest: self.longest.max(least),
        }
    }
}

/// How long an answer takes that is not out of the ordinary (RFC 6298 §2.3),
/// at least [`MIN_OVERDUE`]. After that it is worth a probe to know whether the
/// upstream is still there: one that has ended refuses the probe at once, and
/// the rest of the [`Patience`] need not be had.
pub(crate) fn overdue(round_trip: RttEstimate) -> Duration {
    retransmission_timeout(round_trip).max(MIN_OVERDUE)
}

/// The longest that an answer takes as a rule (RFC 6298 §2.3).
fn retransmission_timeout(round_trip: RttEstimate) -> Duration {
    round_trip.smoothed + 4 * round_trip.variation
}

/// The round from which on there is no hurry.
const LAST_ROUND: u32 = 2;

/// Least patience: what a client does not notice.
const MIN_DELAY: Duration = Duration::from_millis(50);

/// Least time before an answer is overdue.
const MIN_OVERDUE: Duration = Duration::from_millis(20);

/// Most patience before the last round, and that with an upstream that has
/// never answered.
const MAX_DELAY: Duration = Duration::from_millis(250);

/// Most patience before a query is repeated.
const MAX_REPEAT_DELAY: Duration = Duration::from_secs(1);

/// Patience before a query is repeated to an upstream that has never
/// answered: one second (RFC 6298 §2.1) would leave too few attempts.
const DEFAULT_REPEAT_DELAY: Duration = Duration::from_millis(500);

/// Least patience when queries are to be spared.
const MIN_THROTTLED_DELAY: Duration = Duration::from_millis(75);

/// Most patience when queries are to be spared.
const MAX_THROTTLED_DELAY: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hedge_delay_follows_the_round_trip_within_bounds() {
        for (round_trip, round, is_repeat, usual, longest) in [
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
                (delay.usual.as_millis(), delay.longest.as_millis()),
                (usual, longest),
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

    /// A round trip in milliseconds.
    fn known(smoothed: u64, variation: u64) -> RttEstimate {
        RttEstimate {
            smoothed: Duration::from_millis(smoothed),
            variation: Duration::from_millis(variation),
        }
    }
}
