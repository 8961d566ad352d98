//! Computes the answer of a pool from the states of its targets.

use std::net::IpAddr;
use std::time::Duration;

use portolan_targets::{AllTargetsDownPolicy, PoolDefinition, PublicAddresses, SHORT_TTL};
use tokio::time::Instant;

use crate::status::{PoolTargetStatus, TargetHealthState};

/// The addresses and TTL that a pool currently serves.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PoolAnswer {
    pub(crate) addresses: Vec<IpAddr>,
    /// The TTL in seconds.
    pub(crate) ttl: u32,
    /// Whether no target is up, so that the `all_down` policy chose the addresses.
    pub(crate) is_all_down: bool,
    /// The time until which a short TTL is used because the addresses have changed.
    pub(crate) short_until: Option<Instant>,
}

impl PoolAnswer {
    /// Computes the addresses and TTL to serve next from the current states of the targets, which
    /// must be sorted by failover tier.
    pub(crate) fn next(
        &self,
        pool: &PoolDefinition,
        targets: &[PoolTargetStatus],
        public: &PublicAddresses,
        now: Instant,
    ) -> Self {
        let usable = [TargetHealthState::Up, TargetHealthState::Unknown];
        // Fewer than `min_up` healthy targets are still better than targets that are down.
        let up =
            first_tier(targets, &usable, pool.min_up).or_else(|| first_tier(targets, &usable, 1));
        // A host name that does not resolve is like a target that is down.
        let is_all_down = up.is_none() && (!targets.is_empty() || pool.has_hosts());
        let addresses = if is_all_down {
            self.all_down_addresses(pool, targets, public)
        } else {
            up.unwrap_or_default()
        };
        let is_first = self.addresses.is_empty() && !self.is_all_down;
        let short_until = if addresses == self.addresses || is_first {
            self.short_until.filter(|until| now < *until)
        } else {
            Some(now + Duration::from_secs(pool.ttl.into()))
        };
        let is_short = short_until.is_some() || targets.iter().any(|it| it.is_in_doubt);
        Self {
            addresses,
            ttl: if is_short {
                pool.ttl.min(SHORT_TTL)
            } else {
                pool.ttl
            },
            is_all_down,
            short_until,
        }
    }

    /// Returns the addresses that the `all_down` policy selects when no target is up.
    fn all_down_addresses(
        &self,
        pool: &PoolDefinition,
        targets: &[PoolTargetStatus],
        public: &PublicAddresses,
    ) -> Vec<IpAddr> {
        let mut last = self.addresses.clone();
        last.retain(|address| {
            targets
                .iter()
                .any(|it| it.address == *address && it.state != TargetHealthState::Off)
        });
        match &pool.all_down {
            AllTargetsDownPolicy::Fallback(others) => public.resolve(others),
            AllTargetsDownPolicy::Last if !last.is_empty() => last,
            AllTargetsDownPolicy::All | AllTargetsDownPolicy::Last => {
                first_tier(targets, &[TargetHealthState::Down], 1).unwrap_or_default()
            }
        }
    }
}

/// Returns the addresses of the targets whose state is in `states`, from the first failover tier
/// that has at least `min_count` of them in one address family.
fn first_tier(
    targets: &[PoolTargetStatus],
    states: &[TargetHealthState],
    min_count: u8,
) -> Option<Vec<IpAddr>> {
    targets
        .chunk_by(|one, next| one.tier == next.tier)
        .find_map(|tier| {
            let addresses: Vec<IpAddr> = tier
                .iter()
                .filter(|target| states.contains(&target.state))
                .map(|target| target.address)
                .collect();
            let v4 = addresses.iter().filter(|it| it.is_ipv4()).count();
            (v4.max(addresses.len() - v4) >= min_count.into()).then_some(addresses)
        })
}

#[cfg(test)]
mod tests {
    use portolan_targets::{AddressTarget, HealthVoteTally};

    use super::*;

    /// Three IPv4 targets and one IPv6 target in the first tier, and two in a backup tier.
    const ADDRESSES: [&str; 6] = [
        "192.0.2.0",
        "192.0.2.1",
        "192.0.2.2",
        "2001:db8::3",
        "192.0.2.4",
        "192.0.2.5",
    ];

    #[test]
    fn the_first_tier_with_enough_targets_answers_alone() {
        for (states, min_up, served) in [
            ("??????", 1, "0123"),
            ("-+--++", 1, "1"),
            ("----++", 1, "45"),
            ("+++-++", 1, "012"),
            ("---+++", 1, "3"),
            ("+--+++", 2, "45"),
            ("+----+", 2, "0"),
            ("o+++++", 1, "123"),
            ("oooo--", 1, "45"),
            ("oooooo", 1, ""),
        ] {
            let pool = PoolDefinition {
                min_up,
                ..PoolDefinition::new(Vec::new())
            };
            assert_eq!(after(&pool, &[(0, states)]).0, served, "{states}");
        }
    }

    #[test]
    fn the_all_down_policy_holds_for_hours() {
        let other = AddressTarget::Fixed([192, 0, 2, 9].into());
        for (all_down, served) in [
            (AllTargetsDownPolicy::All, "0123"),
            (AllTargetsDownPolicy::Last, "4"),
            (AllTargetsDownPolicy::Fallback(Vec::new()), ""),
            (AllTargetsDownPolicy::Fallback(vec![other]), "9"),
        ] {
            let pool = PoolDefinition {
                all_down,
                ..PoolDefinition::new(Vec::new())
            };
            let steps = [
                (0, "----+-"),
                (10, "------"),
                (3_600, "------"),
                (36_000, "------"),
            ];
            assert_eq!(after(&pool, &steps), (served.to_owned(), 30));
        }
    }

    #[test]
    fn the_ttl_is_short_while_a_target_is_unstable_and_after_a_change() {
        let steps = [
            (0, "++++++"),
            (1, "~+++++"),
            (2, "++++++"),
            (3, "-+++++"),
            (32, "-+++++"),
            (33, "-+++++"),
        ];
        let ttls = [1, 2, 3, 4, 5, 6]
            .map(|count| after(&PoolDefinition::new(Vec::new()), &steps[..count]).1);
        assert_eq!(ttls, [30, 5, 30, 5, 5, 30]);
    }

    /// Applies the target states of each step at its time in seconds. Returns the last digit of
    /// each served address, and the TTL.
    fn after(pool: &PoolDefinition, steps: &[(u64, &str)]) -> (String, u32) {
        let start = Instant::now();
        let mut answer = PoolAnswer::default();
        for (second, states) in steps {
            let targets = states
                .chars()
                .enumerate()
                .map(|(index, state)| PoolTargetStatus {
                    address: ADDRESSES[index].parse().unwrap(),
                    tier: u8::from(index > 3),
                    state: match state {
                        '?' => TargetHealthState::Unknown,
                        '-' => TargetHealthState::Down,
                        'o' => TargetHealthState::Off,
                        _ => TargetHealthState::Up,
                    },
                    votes: HealthVoteTally::default(),
                    is_in_doubt: state == '~',
                });
            answer = answer.next(
                pool,
                &targets.collect::<Vec<_>>(),
                &PublicAddresses::default(),
                start + Duration::from_secs(*second),
            );
        }
        (
            answer
                .addresses
                .iter()
                .filter_map(|it| it.to_string().pop())
                .collect(),
            answer.ttl,
        )
    }
}
