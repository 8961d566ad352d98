//! The configuration of address pools, and weighted selection from them.

use std::net::IpAddr;
use std::str::FromStr;
use std::sync::Arc;

use portolan_proto::Name;

use crate::check::{HealthCheck, HealthCheckTiming};
use crate::target::{AddressTarget, alias};

/// The configuration of a pool: a set of names that resolve to whichever of its targets are
/// healthy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PoolDefinition {
    /// The names that the pool answers for. The first one identifies the pool.
    pub names: Vec<Name>,
    /// The pool's targets in failover order: the primary tier first, then each backup tier.
    pub targets: Vec<PoolTarget>,
    /// The health checks that each target must pass.
    pub checks: Vec<Arc<HealthCheck>>,
    /// The interval, timeout and thresholds of the checks.
    pub timing: HealthCheckTiming,
    /// TTL in seconds. Default 30.
    pub ttl: u32,
    /// The maximum number of addresses in an answer; `None`, the default, means all.
    pub answer: Option<u8>,
    /// The number of targets of one address family that must be up for their failover tier to be
    /// used. Default 1.
    pub min_up: u8,
    /// The answer to give when no target is up.
    pub all_down: AllTargetsDownPolicy,
    /// The percentage of voting cluster members that must see a target up for it to count as up;
    /// `None` uses only this server's own checks. Default 50.
    pub agree: Option<u8>,
}

/// An address or host name that a pool's names resolve to while it is healthy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PoolTarget {
    /// The source of the target's addresses.
    pub source: TargetAddressSource,
    /// The failover tier: 0 for a `target` line, and one more for each `backup` line. Lower tiers
    /// are preferred.
    pub tier: u8,
    /// The relative frequency with which the target is listed first in DNS answers.
    pub weight: u8,
    /// Whether the operator has disabled the target.
    pub is_off: bool,
}

/// The source of the addresses of a pool target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TargetAddressSource {
    /// An IP address, or a `wan` keyword for the public address.
    Address(AddressTarget),
    /// A host name in lower case. It ends in a dot only if it was written with one.
    Host(Arc<str>),
}

/// The policy for answering when all targets of a pool are down.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AllTargetsDownPolicy {
    /// Answer with all targets of the primary failover tier, although they are down.
    All,
    /// Answer with the targets that were most recently up.
    Last,
    /// Answer with these addresses. The list is empty for `nodata`.
    Fallback(Vec<AddressTarget>),
}

/// The TTL in seconds for answers that are likely to change soon.
pub const SHORT_TTL: u32 = 5;

/// The maximum number of targets in a pool, both as written and after host names are resolved.
pub const MAX_POOL_TARGETS: u8 = 128;

/// The maximum number of addresses that a pool takes from one host name.
pub const MAX_HOST_ADDRESSES: usize = 32;

impl PoolDefinition {
    /// Creates a pool with default settings and no targets.
    pub fn new(names: Vec<Name>) -> Self {
        Self {
            names,
            targets: Vec::new(),
            checks: Vec::new(),
            timing: HealthCheckTiming::default(),
            ttl: 30,
            answer: None,
            min_up: 1,
            all_down: AllTargetsDownPolicy::All,
            agree: Some(50),
        }
    }

    /// Returns whether any target depends on this host's public address.
    pub fn is_public(&self) -> bool {
        self.weights().any(|(target, _)| target.is_public())
    }

    /// Returns the host names among the targets.
    pub fn hosts(&self) -> impl Iterator<Item = &Arc<str>> + Clone {
        self.targets.iter().filter_map(|it| it.source.host())
    }

    /// Returns whether any target is a host name.
    pub fn has_hosts(&self) -> bool {
        self.hosts().next().is_some()
    }

    /// Returns the number of targets, counting each host name as [`MAX_HOST_ADDRESSES`].
    pub fn capacity(&self) -> usize {
        self.targets.len() + self.hosts().count() * (MAX_HOST_ADDRESSES - 1)
    }

    /// Returns whether addresses must be selected for each answer, because weights differ or the
    /// answer size is limited.
    pub fn needs_selection(&self) -> bool {
        let mut weights = self.targets.iter().map(|it| it.weight);
        let first = weights.next();
        self.answer.is_some() || weights.any(|weight| Some(weight) != first)
    }

    /// Selects the addresses of one answer: one chosen at random by weight, then those that follow
    /// it in configuration order. Returns `None` if an address does not belong to this pool. Host
    /// name targets match no address, so they must be resolved first.
    pub fn select_addresses(&self, addresses: &[IpAddr], random: u32) -> Option<Vec<IpAddr>> {
        let mut listed: Vec<(usize, IpAddr, u32)> = Vec::with_capacity(addresses.len());
        for &address in addresses {
            let (_, position, weight) = self
                .weights()
                .enumerate()
                .filter_map(|(position, (target, weight))| {
                    Some((target.match_score(address)?, position, weight))
                })
                .min_by_key(|(fit, ..)| !fit)?;
            let index = listed.partition_point(|(other, ..)| *other < position);
            listed.insert(index, (position, address, u32::from(weight)));
        }
        let drawn = random.checked_rem(listed.iter().map(|(.., weight)| weight).sum())?;
        let mut sum = 0;
        let first = listed.iter().position(|(.., weight)| {
            sum += weight;
            drawn < sum
        })?;
        let count = self
            .answer
            .map_or(usize::MAX, usize::from)
            .min(listed.len());
        Some(
            listed
                .iter()
                .cycle()
                .skip(first)
                .take(count)
                .map(|(_, address, _)| *address)
                .collect(),
        )
    }

    /// Iterates over all address targets with their weights, including the fallback addresses.
    fn weights(&self) -> impl Iterator<Item = (AddressTarget, u8)> {
        let fallback = match &self.all_down {
            AllTargetsDownPolicy::Fallback(targets) => &targets[..],
            AllTargetsDownPolicy::All | AllTargetsDownPolicy::Last => &[],
        };
        self.targets
            .iter()
            .filter_map(|target| Some((target.source.address()?, target.weight)))
            .chain(fallback.iter().map(|target| (*target, 1)))
    }
}

impl TargetAddressSource {
    /// Returns the address, unless this is a host name.
    pub fn address(&self) -> Option<AddressTarget> {
        match self {
            Self::Address(target) => Some(*target),
            Self::Host(_) => None,
        }
    }

    /// Returns the host name, if this is one.
    pub fn host(&self) -> Option<&Arc<str>> {
        match self {
            Self::Address(_) => None,
            Self::Host(host) => Some(host),
        }
    }
}

impl FromStr for TargetAddressSource {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if let Ok(target) = text.parse() {
            return Ok(Self::Address(target));
        }
        let mut host = alias(text)
            .ok_or(
                "expected an IP address or a host name without a port, wan, wan4, wan6 or \
                 wan6+::53",
            )?
            .to_string();
        // A final dot makes the system's resolver skip its search list.
        if !text.ends_with('.') {
            host.pop();
        }
        Ok(Self::Host(host.into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_address_is_drawn_by_weight_and_the_others_follow_it() {
        let address = |last: u8| IpAddr::from([192, 0, 2, last]);
        let target = |(last, weight)| PoolTarget {
            source: TargetAddressSource::Address(AddressTarget::Fixed(address(last))),
            tier: 0,
            weight,
            is_off: false,
        };
        let pool = PoolDefinition {
            targets: [(3, 2), (4, 9), (1, 1), (2, 1)].map(target).into(),
            answer: Some(2),
            ..PoolDefinition::new(Vec::new())
        };

        for (random, drawn) in (0..).zip([[3, 1], [3, 1], [1, 2], [2, 3], [3, 1]]) {
            assert_eq!(
                pool.select_addresses(&[1, 2, 3].map(address), random)
                    .unwrap(),
                drawn.map(address)
            );
        }
        assert_eq!(pool.select_addresses(&[1, 9].map(address), 0), None);
    }
}
