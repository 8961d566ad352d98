//! Upstream selection: the order of the attempts for one query.
//!
//! Each query gets a [`UpstreamAttemptPlan`]. It goes through the upstreams in the order of the policy,
//! healthier ones first, and starts over until the attempts are used up. An upstream whose response
//! triggered a failover is not tried again.

use std::time::Duration;

use rand::Rng;
use rand::seq::SliceRandom as _;
use smallvec::SmallVec;

use crate::upstream::health::UpstreamCondition;
use crate::{MAX_UPSTREAMS, UpstreamSelectionPolicy};

/// Maximum number of times that one query is sent to one upstream over one transport (RFC 9520
/// §3.1).
pub(crate) const MAX_SENDS: u8 = 3;

/// The number of attempts at each upstream: `MAX_SENDS`, plus one over TCP. With 28 % of round
/// trips lost, all six datagrams to two upstreams are lost once in 2,190 queries, whereas TCP
/// retransmits.
const ROUNDS: u8 = MAX_SENDS + 1;

/// The condition and round-trip time of an upstream, as input for planning a query.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UpstreamCandidate {
    pub(crate) condition: UpstreamCondition,
    /// The smoothed round-trip time, or `None` before the first response.
    pub(crate) round_trip: Option<Duration>,
}

/// The sequence of upstream attempts for one query, and its failure budget.
#[derive(Clone, Debug)]
pub(crate) struct UpstreamAttemptPlan {
    /// The upstream indexes, in the order in which they are tried.
    order: UpstreamOrder,
    /// The number of attempts that each upstream has left.
    remaining: [u8; MAX_UPSTREAMS],
    /// The position in `order` at which the search for the next attempt starts.
    cursor: usize,
    /// The number of attempts that failed.
    failures: usize,
    /// Maximum number of attempts that may fail.
    max_failures: usize,
    /// Whether a slow attempt counts as a failure.
    counts_slow: bool,
    all_down: bool,
    /// Whether the first two upstreams are queried at once.
    pub(crate) starts_with_two: bool,
}

/// A short list of upstream indexes.
type UpstreamOrder = SmallVec<usize, 4>;

/// One attempt to send a query to an upstream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PlannedUpstreamAttempt {
    /// Index of the upstream.
    pub(crate) upstream: usize,
    /// The number of earlier attempts at this upstream.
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

    /// Returns the key by which upstreams in this condition are sorted. One that responds keeps its
    /// position, because the others may not know its names. With `sequential`, so does a suspect one.
    fn rank(self, condition: UpstreamCondition) -> u8 {
        match condition {
            UpstreamCondition::Down => 3,
            UpstreamCondition::Silent => 2,
            UpstreamCondition::Suspect if self != Self::Sequential => 1,
            _ => 0,
        }
    }
}

impl UpstreamAttemptPlan {
    /// Plans a query. A `configured_limit` on failures of 0 leaves only the limit of
    /// [`ROUNDS`], and `None` means twice the number of upstreams, not counting slow attempts,
    /// since under packet loss the next datagram may get through. If all upstreams are down, each
    /// is tried once in case one has recovered.
    pub(crate) fn new(
        policy: UpstreamSelectionPolicy,
        candidates: &[UpstreamCandidate],
        turn: usize,
        configured_limit: Option<usize>,
        rng: &mut impl Rng,
    ) -> Self {
        let count = candidates.len();
        let all_down = candidates
            .iter()
            .all(|candidate| candidate.condition == UpstreamCondition::Down);
        let policy = if all_down && policy != UpstreamSelectionPolicy::Sequential {
            UpstreamSelectionPolicy::Random
        } else {
            policy
        };
        let mut order = policy.order(candidates, turn, rng);
        order.sort_by_key(|&index| {
            candidates
                .get(index)
                .map(|candidate| policy.rank(candidate.condition))
        });

        let counts_slow = all_down || configured_limit.is_some();
        let mut max_failures = match configured_limit {
            None => 2 * count,
            Some(0) => usize::from(ROUNDS) * count,
            Some(bound) => bound,
        };
        // Each upstream is tried once, in case one has recovered.
        if all_down {
            max_failures = max_failures.min(count);
        }

        Self {
            starts_with_two: policy == UpstreamSelectionPolicy::Fastest
                && is_second_much_faster(&order, candidates),
            order,
            remaining: [ROUNDS; MAX_UPSTREAMS],
            cursor: 0,
            failures: 0,
            max_failures,
            counts_slow,
            all_down,
        }
    }

    pub(crate) fn all_down(&self) -> bool {
        self.all_down
    }

    /// Returns the next attempt, or `None` if the attempts are used up.
    pub(crate) fn next(&mut self) -> Option<PlannedUpstreamAttempt> {
        (0..self.order.len()).find_map(|_| {
            let upstream = *self.order.get(self.cursor)?;
            self.cursor = (self.cursor + 1) % self.order.len();
            self.next_at(upstream)
        })
    }

    /// Returns the next attempt at one upstream, or `None` if its attempts are used up.
    pub(crate) fn next_at(&mut self, upstream: usize) -> Option<PlannedUpstreamAttempt> {
        if self.failures >= self.max_failures {
            return None;
        }
        let remaining = self.remaining.get_mut(upstream)?;
        let round = u32::from(ROUNDS - *remaining);
        *remaining = remaining.checked_sub(1)?;
        Some(PlannedUpstreamAttempt { upstream, round })
    }

    /// Returns whether every upstream has had an attempt, so that the next one is a repeat.
    pub(crate) fn has_tried_all(&self) -> bool {
        self.remaining
            .iter()
            .take(self.order.len())
            .all(|&remaining| remaining < ROUNDS)
    }

    pub(crate) fn has_next(&self) -> bool {
        let mut ahead = self.clone();
        ahead.next().is_some()
    }

    /// Records that the latest attempt has exceeded its hedge delay.
    pub(crate) fn record_slow(&mut self) {
        self.failures += usize::from(self.counts_slow);
    }

    /// Records that an attempt failed. `was_slow` is set if [`Self::record_slow`] was already
    /// called for it.
    pub(crate) fn record_failure(&mut self, was_slow: bool) {
        self.failures += usize::from(!(was_slow && self.counts_slow));
    }

    /// Records that an upstream has responded and need not be tried again.
    pub(crate) fn record_response(&mut self, upstream: usize) {
        if let Some(remaining) = self.remaining.get_mut(upstream) {
            *remaining = 0;
        }
    }
}

/// Returns whether the second upstream works and needs less than half the time of the first. With
/// `fastest`, the first is then only being measured, or stands in until a probe has returned, and no
/// client should wait for that.
fn is_second_much_faster(order: &[usize], candidates: &[UpstreamCandidate]) -> bool {
    let round_trip = |position: usize| {
        let candidate = candidates.get(*order.get(position)?)?;
        if !candidate.condition.works() {
            return None;
        }
        candidate.round_trip
    };
    round_trip(0)
        .zip(round_trip(1))
        .is_some_and(|(first, second)| first > (2 * second).max(NOTICEABLE_WAIT))
}

/// The round-trip time up to which a second query would save no time worth having.
const NOTICEABLE_WAIT: Duration = Duration::from_millis(20);

/// With the `fastest` policy, one in this many queries uses a random order.
pub(crate) const EXPLORE_EVERY: usize = 32;

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::UpstreamCondition::{Down, Good, Silent, Suspect};
    use super::*;
    use crate::UpstreamSelectionPolicy::{Fastest, Random, RoundRobin, Sequential};
    use crate::upstream::hedge_delay::HedgeDelay;
    use crate::upstream::round_trip::RttEstimate;

    #[test]
    fn sequential_keeps_the_order_and_starts_over() {
        let mut plan = plan(Sequential, &[Good, Good, Good], 0, None);
        assert_eq!(all_failing(&mut plan), [0, 1, 2, 0, 1, 2]);
    }

    #[test]
    fn round_robin_begins_one_further_each_time() {
        let firsts: Vec<usize> = (0..5)
            .map(|turn| {
                let mut plan = plan(RoundRobin, &[Good, Good, Good], turn, None);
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
            let mut plan =
                UpstreamAttemptPlan::new(Random, &candidates(&[Good; 3]), 0, None, &mut rng);
            counts[plan.next().unwrap().upstream] += 1;
        }
        assert!(
            counts.iter().all(|count| (900..1100).contains(count)),
            "{counts:?}"
        );
    }

    #[test]
    fn upstreams_are_ordered_by_health() {
        for policy in [Random, RoundRobin, Sequential] {
            let mut plan = plan(policy, &[Down, Silent, Good], 0, None);
            let order = all_failing(&mut plan);
            assert_eq!(order[..3], [2, 1, 0], "{policy:?}");
        }
    }

    #[test]
    fn a_fixed_order_is_kept_until_a_probe_has_failed() {
        for (policy, condition, first) in [
            (Sequential, Suspect, 0),
            (Sequential, Silent, 1),
            (RoundRobin, Suspect, 1),
            (Random, Suspect, 1),
        ] {
            let mut plan = plan(policy, &[condition, Good], 0, None);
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
            let mut plan = plan(Sequential, &[Good, Good], 0, setting);
            assert_eq!(all_failing(&mut plan).len(), expected, "{setting:?}");
        }
    }

    #[test]
    fn slow_attempts_count_where_a_number_is_set() {
        for (setting, expected) in [(None, 8), (Some(1), 1), (Some(3), 3), (Some(0), 8)] {
            let mut plan = plan(Sequential, &[Good, Good], 0, setting);
            let mut sent = 0;
            while plan.next().is_some() {
                sent += 1;
                plan.record_slow();
            }
            assert_eq!(sent, expected, "{setting:?}");
        }
    }

    #[test]
    fn a_slow_attempt_that_fails_counts_once() {
        for (setting, expected) in [(None, 4), (Some(3), 3)] {
            let mut plan = plan(Sequential, &[Good, Good], 0, setting);
            let mut sent = 0;
            while plan.next().is_some() {
                sent += 1;
                plan.record_slow();
                plan.record_failure(true);
            }
            assert_eq!(sent, expected, "{setting:?}");
        }
    }

    #[test]
    fn heavy_packet_loss_fails_no_query_and_adds_little_latency() {
        let mut rng = StdRng::seed_from_u64(3);
        let mut latencies = Vec::new();
        for turn in 0..650 {
            let mut plan =
                UpstreamAttemptPlan::new(RoundRobin, &candidates(&[Good; 2]), turn, None, &mut rng);
            let mut now = Duration::ZERO;
            while let Some(attempt) = plan.next() {
                // A query or its response gets lost.
                if rng.random_range(0..100) >= 28 {
                    latencies.push(now + Duration::from_millis(1));
                    break;
                }
                now += HedgeDelay::new(Some(KNOWN), attempt.round, true).over_budget;
                plan.record_slow();
            }
        }
        latencies.sort_unstable();
        assert_eq!(latencies.len(), 650, "none is lost");
        assert!(latencies[643] <= Duration::from_millis(350), "99 of 100");
    }

    #[test]
    fn all_down_tries_each_once() {
        let mut plan = plan(Sequential, &[Down, Down, Down], 0, None);
        assert!(plan.all_down());
        let mut order = all_failing(&mut plan);
        order.sort_unstable();
        assert_eq!(order, [0, 1, 2]);
        let mut plan = self::plan(Sequential, &[Down, Down], 0, None);
        plan.next();
        plan.record_slow();
        plan.next();
        plan.record_slow();
        assert_eq!(plan.next(), None, "slow or not");
        assert!(!self::plan(Sequential, &[Down, Suspect], 0, None).all_down());
    }

    #[test]
    fn an_upstream_that_answered_is_not_tried_again() {
        let mut plan = plan(Sequential, &[Good, Good], 0, None);
        let first = plan.next().unwrap();
        plan.record_response(first.upstream);
        assert_eq!(all_failing(&mut plan), [1, 1, 1, 1]);
    }

    #[test]
    fn failover_responses_do_not_use_up_attempts() {
        let mut plan = plan(Sequential, &[Good; 4], 0, Some(1));
        for expected in 0..4 {
            let attempt = plan.next().unwrap();
            assert_eq!(attempt.upstream, expected);
            plan.record_response(attempt.upstream);
        }
        assert_eq!(plan.next(), None);
    }

    #[test]
    fn a_plan_without_upstreams_is_empty() {
        assert_eq!(plan(RoundRobin, &[], 7, None).next(), None);
    }

    #[test]
    fn fastest_tries_unmeasured_upstreams_first_and_then_by_round_trip() {
        let with = |millis: Option<u64>| UpstreamCandidate {
            condition: Good,
            round_trip: millis.map(Duration::from_millis),
        };
        let candidates = [with(Some(30)), with(Some(10)), with(None), with(Some(20))];
        let mut rng = StdRng::seed_from_u64(1);
        let mut plan = UpstreamAttemptPlan::new(Fastest, &candidates, 0, None, &mut rng);
        assert_eq!(all_failing(&mut plan)[..4], [2, 1, 3, 0]);
        let mut candidates = candidates;
        candidates[2].condition = Suspect;
        let mut plan = UpstreamAttemptPlan::new(Fastest, &candidates, 0, None, &mut rng);
        assert_eq!(all_failing(&mut plan)[..4], [1, 3, 0, 2]);
    }

    #[test]
    fn fastest_occasionally_tries_other_upstreams() {
        let with = |millis| UpstreamCandidate {
            condition: Good,
            round_trip: Some(Duration::from_millis(millis)),
        };
        let mut rng = StdRng::seed_from_u64(1);
        let others = (0..3200)
            .filter(|&turn| {
                let candidates = [with(10), with(20)];
                let mut plan = UpstreamAttemptPlan::new(Fastest, &candidates, turn, None, &mut rng);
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

    /// Builds candidates with these conditions and no round-trip time.
    fn candidates(conditions: &[UpstreamCondition]) -> Vec<UpstreamCandidate> {
        let candidate = |&condition| UpstreamCandidate {
            condition,
            round_trip: None,
        };
        conditions.iter().map(candidate).collect()
    }

    /// Builds a plan with a fixed seed.
    fn plan(
        policy: UpstreamSelectionPolicy,
        conditions: &[UpstreamCondition],
        turn: usize,
        max_failures: Option<usize>,
    ) -> UpstreamAttemptPlan {
        let mut rng = StdRng::seed_from_u64(7);
        UpstreamAttemptPlan::new(
            policy,
            &candidates(conditions),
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
            plan.record_failure(false);
        }
        tried
    }
}
