//! Upstream selection: the order of the attempts for one query.
//!
//! Each query gets a [`UpstreamAttemptPlan`]. It goes through the upstreams in the order of the policy,
//! healthier ones first, and starts over until the attempts are used up. An upstream whose response
//! triggered a failover is not tried again.

use std::time::Duration;

use rand::Rng;
use rand::seq::SliceRandom as _;
use smallvec::SmallVec;

use crate::upstream::health::UpstreamHealthState;
use crate::{MAX_UPSTREAMS, UpstreamSelectionPolicy};

/// Maximum number of times that one query is sent to one upstream over one transport (RFC 9520
/// §3.1).
pub(crate) const MAX_SENDS: usize = 3;

/// The number of passes over the upstreams: `MAX_SENDS`, plus one over TCP. With 28 % of round
/// trips lost, all six datagrams to two upstreams are lost once in 2,190 queries, whereas TCP
/// retransmits.
const ROUNDS: usize = MAX_SENDS + 1;

/// The health and round-trip time of an upstream, as input for planning a query.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UpstreamCandidate {
    pub(crate) health_state: UpstreamHealthState,
    /// The smoothed round-trip time, or `None` before the first response.
    pub(crate) round_trip: Option<Duration>,
}

/// The sequence of upstream attempts for one query, and its failure budget.
#[derive(Clone, Debug)]
pub(crate) struct UpstreamAttemptPlan {
    /// The upstream indexes, in the order in which they are tried.
    order: UpstreamOrder,
    /// A bit set of the upstreams that are not tried again.
    settled: u32,
    /// The number of attempts consumed, including skipped ones.
    cursor: usize,
    /// The number of attempts that failed.
    failures: usize,
    /// Maximum number of attempts that may fail.
    max_failures: usize,
    /// Whether a slow attempt counts as a failure.
    counts_slow: bool,
    all_down: bool,
}

/// A short list of upstream indexes.
type UpstreamOrder = SmallVec<[usize; 4]>;

/// One attempt to send a query to an upstream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PlannedUpstreamAttempt {
    /// Index of the upstream.
    pub(crate) upstream: usize,
    /// The number of earlier passes over all upstreams.
    pub(crate) round: u32,
}

impl UpstreamSelectionPolicy {
    /// Returns the order of the upstreams for one query. `turn` increases by one with each query.
    fn order(
        self,
        candidates: &[UpstreamCandidate],
        turn: usize,
        rng: &mut impl Rng,
    ) -> UpstreamOrder {
        let count = candidates.len();
        let mut order: UpstreamOrder = (0..count).collect();
        match self {
            Self::Random => order.shuffle(rng),
            Self::Fastest if turn % EXPLORE_EVERY == EXPLORE_EVERY - 1 => order.shuffle(rng),
            // An upstream without a measurement comes first.
            Self::Fastest => order.sort_by_key(|&index| {
                candidates
                    .get(index)
                    .and_then(|candidate| candidate.round_trip)
            }),
            Self::RoundRobin if count > 0 => order.rotate_left(turn % count),
            Self::RoundRobin | Self::Sequential => {}
        }
        order
    }

    /// Returns the key by which upstreams in this health state are sorted. The `sequential` policy
    /// keeps the configured order until a probe fails, because later upstreams may not know the
    /// same names.
    fn rank(self, health_state: Option<UpstreamHealthState>) -> Option<UpstreamHealthState> {
        match (self, health_state) {
            (Self::Sequential, Some(UpstreamHealthState::Suspect)) => {
                Some(UpstreamHealthState::Good)
            }
            _ => health_state,
        }
    }
}

impl UpstreamAttemptPlan {
    /// Plans a query. `max_failures` is the configured limit: 0 leaves only the limit of
    /// [`ROUNDS`], and `None` means twice the number of upstreams, not counting slow attempts,
    /// since under packet loss the next datagram may get through. If all upstreams are down, each
    /// is tried once in case one has recovered.
    pub(crate) fn new(
        policy: UpstreamSelectionPolicy,
        candidates: &[UpstreamCandidate],
        turn: usize,
        max_failures: Option<usize>,
        rng: &mut impl Rng,
    ) -> Self {
        let count = candidates.len();
        let health_state = |index: usize| {
            candidates
                .get(index)
                .map(|candidate| candidate.health_state)
        };
        let all_down = candidates
            .iter()
            .all(|candidate| candidate.health_state == UpstreamHealthState::Down);
        let policy = if all_down {
            UpstreamSelectionPolicy::Random
        } else {
            policy
        };
        let mut order = policy.order(candidates, turn, rng);
        order.sort_by_key(|&index| policy.rank(health_state(index)));
        let counts_slow = all_down || max_failures.is_some();
        let max_failures = match max_failures {
            None => 2 * count,
            Some(0) => ROUNDS * count,
            Some(bound) => bound,
        };
        Self {
            order,
            settled: 0,
            cursor: 0,
            failures: 0,
            max_failures: if all_down {
                max_failures.min(count)
            } else {
                max_failures
            },
            counts_slow,
            all_down,
        }
    }

    pub(crate) fn all_down(&self) -> bool {
        self.all_down
    }

    /// Returns the next attempt, or `None` if the attempts are used up.
    pub(crate) fn next(&mut self) -> Option<PlannedUpstreamAttempt> {
        if self.failures >= self.max_failures {
            return None;
        }
        let count = self.order.len();
        while self.cursor < ROUNDS * count {
            let round = self.cursor / count;
            let upstream = *self.order.get(self.cursor % count)?;
            self.cursor += 1;
            if self.settled & bit(upstream) == 0 {
                return Some(PlannedUpstreamAttempt {
                    upstream,
                    round: u32::try_from(round).unwrap_or(u32::MAX),
                });
            }
        }
        None
    }

    pub(crate) fn has_next(&self) -> bool {
        let mut ahead = self.clone();
        ahead.next().is_some()
    }

    /// Records that the latest attempt has exceeded its hedge delay.
    pub(crate) fn slow(&mut self) {
        self.failures += usize::from(self.counts_slow);
    }

    /// Records that an attempt failed. `was_slow` is set if [`Self::slow`] was already called for
    /// it.
    pub(crate) fn failed(&mut self, was_slow: bool) {
        self.failures += usize::from(!(was_slow && self.counts_slow));
    }

    /// Records that an upstream has responded and need not be tried again.
    pub(crate) fn settle(&mut self, upstream: usize) {
        self.settled |= bit(upstream);
    }
}

/// Returns an upstream's bit in a bit set. There are at most [`MAX_UPSTREAMS`].
fn bit(upstream: usize) -> u32 {
    const { assert!(MAX_UPSTREAMS <= 32) };
    1 << (upstream % 32)
}

/// With the `fastest` policy, one in this many queries uses a random order.
pub(crate) const EXPLORE_EVERY: usize = 32;

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::UpstreamHealthState::{Down, Failing, Good, Suspect};
    use super::*;
    use crate::upstream::hedge_delay::HedgeDelay;
    use crate::upstream::round_trip::RttEstimate;

    #[test]
    fn sequential_keeps_the_order_and_starts_over() {
        let mut plan = plan(
            UpstreamSelectionPolicy::Sequential,
            &[Good, Good, Good],
            0,
            None,
        );
        assert_eq!(all_failing(&mut plan), [0, 1, 2, 0, 1, 2]);
    }

    #[test]
    fn round_robin_begins_one_further_each_time() {
        let firsts: Vec<usize> = (0..5)
            .map(|turn| {
                let mut plan = plan(
                    UpstreamSelectionPolicy::RoundRobin,
                    &[Good, Good, Good],
                    turn,
                    None,
                );
                plan.next().unwrap().upstream
            })
            .collect();
        assert_eq!(firsts, [0, 1, 2, 0, 1]);
    }

    #[test]
    fn random_begins_with_each_about_equally_often() {
        let mut rng = StdRng::seed_from_u64(1);
        let mut counts = [0; 3];
        for _ in 0..3000 {
            let mut plan = UpstreamAttemptPlan::new(
                UpstreamSelectionPolicy::Random,
                &candidates(&[Good; 3]),
                0,
                None,
                &mut rng,
            );
            counts[plan.next().unwrap().upstream] += 1;
        }
        assert!(
            counts.iter().all(|count| (900..1100).contains(count)),
            "{counts:?}"
        );
    }

    #[test]
    fn upstreams_are_ordered_by_health() {
        for policy in [
            UpstreamSelectionPolicy::Random,
            UpstreamSelectionPolicy::RoundRobin,
            UpstreamSelectionPolicy::Sequential,
        ] {
            let mut plan = plan(policy, &[Down, Failing, Good], 0, None);
            let order = all_failing(&mut plan);
            assert_eq!(order[..3], [2, 1, 0], "{policy:?}");
        }
    }

    #[test]
    fn a_fixed_order_is_kept_until_a_probe_has_failed() {
        for (policy, health_state, first) in [
            (UpstreamSelectionPolicy::Sequential, Suspect, 0),
            (UpstreamSelectionPolicy::Sequential, Failing, 1),
            (UpstreamSelectionPolicy::RoundRobin, Suspect, 1),
            (UpstreamSelectionPolicy::Random, Suspect, 1),
        ] {
            let mut plan = plan(policy, &[health_state, Good], 0, None);
            assert_eq!(plan.next().unwrap().upstream, first, "{policy:?}");
        }
    }

    #[test]
    fn attempts_end_at_the_configured_number_of_failures() {
        for (setting, expected) in [
            (None, 4),
            (Some(1), 1),
            (Some(3), 3),
            (Some(0), 8),
            (Some(99), 8),
        ] {
            let mut plan = plan(
                UpstreamSelectionPolicy::Sequential,
                &[Good, Good],
                0,
                setting,
            );
            assert_eq!(all_failing(&mut plan).len(), expected, "{setting:?}");
        }
    }

    #[test]
    fn slow_attempts_count_where_a_number_is_set() {
        for (setting, expected) in [(None, 8), (Some(1), 1), (Some(3), 3), (Some(0), 8)] {
            let mut plan = plan(
                UpstreamSelectionPolicy::Sequential,
                &[Good, Good],
                0,
                setting,
            );
            let mut sent = 0;
            while plan.next().is_some() {
                sent += 1;
                plan.slow();
            }
            assert_eq!(sent, expected, "{setting:?}");
        }
    }

    #[test]
    fn a_slow_attempt_that_fails_counts_once() {
        for (setting, expected) in [(None, 4), (Some(3), 3)] {
            let mut plan = plan(
                UpstreamSelectionPolicy::Sequential,
                &[Good, Good],
                0,
                setting,
            );
            let mut sent = 0;
            while plan.next().is_some() {
                sent += 1;
                plan.slow();
                plan.failed(true);
            }
            assert_eq!(sent, expected, "{setting:?}");
        }
    }

    #[test]
    fn heavy_packet_loss_fails_no_query_and_adds_little_latency() {
        let mut rng = StdRng::seed_from_u64(3);
        let mut latencies = Vec::new();
        for turn in 0..650 {
            let mut plan = UpstreamAttemptPlan::new(
                UpstreamSelectionPolicy::RoundRobin,
                &candidates(&[Good; 2]),
                turn,
                None,
                &mut rng,
            );
            let mut now = Duration::ZERO;
            while let Some(attempt) = plan.next() {
                // A query or its response gets lost.
                if rng.random_range(0..100) >= 28 {
                    latencies.push(now + Duration::from_millis(1));
                    break;
                }
                now += HedgeDelay::new(Some(KNOWN), attempt.round, true).longest;
                plan.slow();
            }
        }
        latencies.sort_unstable();
        assert_eq!(latencies.len(), 650, "none is lost");
        assert!(latencies[643] <= Duration::from_millis(350), "99 of 100");
    }

    #[test]
    fn all_down_tries_each_once() {
        let mut plan = plan(
            UpstreamSelectionPolicy::Sequential,
            &[Down, Down, Down],
            0,
            None,
        );
        assert!(plan.all_down());
        let mut order = all_failing(&mut plan);
        order.sort_unstable();
        assert_eq!(order, [0, 1, 2]);
        let mut plan = self::plan(UpstreamSelectionPolicy::Sequential, &[Down, Down], 0, None);
        plan.next();
        plan.slow();
        plan.next();
        plan.slow();
        assert_eq!(plan.next(), None, "slow or not");
        assert!(
            !self::plan(
                UpstreamSelectionPolicy::Sequential,
                &[Down, Suspect],
                0,
                None
            )
            .all_down()
        );
    }

    #[test]
    fn an_upstream_that_answered_is_not_tried_again() {
        let mut plan = plan(UpstreamSelectionPolicy::Sequential, &[Good, Good], 0, None);
        let first = plan.next().unwrap();
        plan.settle(first.upstream);
        assert_eq!(all_failing(&mut plan), [1, 1, 1, 1]);
    }

    #[test]
    fn failover_responses_do_not_use_up_attempts() {
        let mut plan = plan(UpstreamSelectionPolicy::Sequential, &[Good; 4], 0, Some(1));
        for expected in 0..4 {
            let attempt = plan.next().unwrap();
            assert_eq!(attempt.upstream, expected);
            plan.settle(attempt.upstream);
        }
        assert_eq!(plan.next(), None);
    }

    #[test]
    fn a_plan_without_upstreams_is_empty() {
        assert_eq!(
            plan(UpstreamSelectionPolicy::RoundRobin, &[], 7, None).next(),
            None
        );
    }

    #[test]
    fn fastest_tries_unmeasured_upstreams_first_and_then_by_round_trip() {
        let with = |millis: Option<u64>| UpstreamCandidate {
            health_state: Good,
            round_trip: millis.map(Duration::from_millis),
        };
        let candidates = [with(Some(30)), with(Some(10)), with(None), with(Some(20))];
        let mut rng = StdRng::seed_from_u64(1);
        let mut plan = UpstreamAttemptPlan::new(
            UpstreamSelectionPolicy::Fastest,
            &candidates,
            0,
            None,
            &mut rng,
        );
        assert_eq!(all_failing(&mut plan)[..4], [2, 1, 3, 0]);
        let mut candidates = candidates;
        candidates[2].health_state = Suspect;
        let mut plan = UpstreamAttemptPlan::new(
            UpstreamSelectionPolicy::Fastest,
            &candidates,
            0,
            None,
            &mut rng,
        );
        assert_eq!(all_failing(&mut plan)[..4], [1, 3, 0, 2]);
    }

    #[test]
    fn fastest_occasionally_tries_other_upstreams() {
        let with = |millis| UpstreamCandidate {
            health_state: Good,
            round_trip: Some(Duration::from_millis(millis)),
        };
        let mut rng = StdRng::seed_from_u64(1);
        let others = (0..3200)
            .filter(|&turn| {
                let candidates = [with(10), with(20)];
                let mut plan = UpstreamAttemptPlan::new(
                    UpstreamSelectionPolicy::Fastest,
                    &candidates,
                    turn,
                    None,
                    &mut rng,
                );
                plan.next().unwrap().upstream == 1
            })
            .count();
        assert!((30..70).contains(&others), "{others}");
    }

    /// The round-trip estimate of a nearby upstream.
    const KNOWN: RttEstimate = RttEstimate {
        smoothed: Duration::from_millis(1),
        variation: Duration::ZERO,
    };

    /// Builds candidates with these health states and no round-trip time.
    fn candidates(health_states: &[UpstreamHealthState]) -> Vec<UpstreamCandidate> {
        let candidate = |&health_state| UpstreamCandidate {
            health_state,
            round_trip: None,
        };
        health_states.iter().map(candidate).collect()
    }

    /// Builds a plan with a fixed seed.
    fn plan(
        policy: UpstreamSelectionPolicy,
        health_states: &[UpstreamHealthState],
        turn: usize,
        max_failures: Option<usize>,
    ) -> UpstreamAttemptPlan {
        let mut rng = StdRng::seed_from_u64(7);
        UpstreamAttemptPlan::new(
            policy,
            &candidates(health_states),
            turn,
            max_failures,
            &mut rng,
        )
    }

    /// Returns the upstreams that are tried when every attempt fails.
    fn all_failing(plan: &mut UpstreamAttemptPlan) -> Vec<usize> {
        let mut tried = Vec::new();
        while let Some(attempt) = plan.next() {
            tried.push(attempt.upstream);
            plan.failed(false);
        }
        tried
    }
}
