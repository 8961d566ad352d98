//! A pool as it is configured.

use std::net::IpAddr;
use std::str::FromStr;
use std::sync::Arc;

use portolan_proto::Name;

use crate::check::{CheckTiming, HealthCheck};
use crate::target::{AddressTarget, alias};

/// Names, and the addresses that they may have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PoolDefinition {
    /// The names; the pool is called by the first.
    pub names: Vec<Name>,
    /// The targets, by tier.
    pub targets: Vec<PoolTarget>,
    /// What each has to pass.
    pub checks: Vec<Arc<HealthCheck>>,
    /// How often.
    pub timing: CheckTiming,
    /// TTL in seconds. Default 30.
    pub ttl: u32,
    /// How many addresses an answer has at most. Default all.
    pub answer: Option<u8>,
    /// How many targets of one family a tier needs. Default 1.
    pub min_up: u8,
    /// What is answered when no target is up.
    pub all_down: AllDownPolicy,
    /// What percentage of the votes keeps a target up; none to do without votes. Default 50.
    pub agree: Option<u8>,
}

/// One target of a pool.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PoolTarget {
    /// Where its addresses come from.
    pub source: AddressSource,
    /// 0 for `target`, and one more for each `backup`.
    pub tier: u8,
    /// How often it is first, compared with the others.
    pub weight: u8,
    /// Whether it was taken out by hand.
    pub is_off: bool,
}

/// The source of the addresses of a pool target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AddressSource {
    /// An IP address, or a word for the public address.
    Address(AddressTarget),
    /// A host name in lower case. It ends in a dot only if it was written with one.
    Host(Arc<str>),
}

/// What is answered when no target is up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AllDownPolicy {
    /// The whole first tier.
    All,
    /// What was up last.
    Last,
    /// These addresses; `nodata` has none.
    Fallback(Vec<AddressTarget>),
}

/// The TTL of answers that may soon be others, in seconds.
pub const SHORT_TTL: u32 = 5;

/// The maximum number of targets in a pool, both as written and after host names are resolved.
pub const MAX_POOL_TARGETS: u8 = 128;

/// The maximum number of addresses that a pool takes from one host name.
pub const MAX_HOST_ADDRESSES: usize = 32;

// === impl Pool ===

impl PoolDefinition {
    /// A pool without targets.
    pub fn new(names: Vec<Name>) -> Self {
        Self {
            names,
            targets: Vec::new(),
            checks: Vec::new(),
            timing: CheckTiming::default(),
            ttl: 30,
            answer: None,
            min_up: 1,
            all_down: AllDownPolicy::All,
            agree: Some(50),
        }
    }

    /// Whether it depends on the public address.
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

    /// Whether the addresses of each answer have to be drawn.
    pub fn needs_selection(&self) -> bool {
        let mut weights = self.targets.iter().map(|it| it.weight);
        let first = weights.next();
        self.answer.is_some() || weights.any(|weight| Some(weight) != first)
    }

    /// The addresses of one answer: one that is drawn by weight, and those that follow it in
    /// the list. `None` if they are not addresses of this pool. Host names match no address, so
    /// they have to be replaced by their addresses first.
    pub fn select_addresses(&self, addresses: &[IpAddr], random: u32) -> Option<Vec<IpAddr>> {
        let mut listed: Vec<(usize, IpAddr, u32)> = Vec::with_capacity(addresses.len());
        for &address in addresses {
            let fitting = self.weights().enumerate();
            let fitting = fitting.filter_map(|(position, (target, weight))| {
                Some((target.match_score(address)?, position, weight))
            });
            let (_, position, weight) = fitting.min_by_key(|(fit, ..)| !fit)?;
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

    /// All that may be answered, with weights.
    fn weights(&self) -> impl Iterator<Item = (AddressTarget, u8)> {
        let fallback = match &self.all_down {
            AllDownPolicy::Fallback(targets) => &targets[..],
            AllDownPolicy::All | AllDownPolicy::Last => &[],
        };
        let listed = self
            .targets
            .iter()
            .filter_map(|it| Some((it.source.address()?, it.weight)));
        listed.chain(fallback.iter().map(|target| (*target, 1)))
    }
}

// === impl AddressSource ===

impl AddressSource {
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

impl FromStr for AddressSource {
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
            source: AddressSource::Address(AddressTarget::Fixed(address(last))),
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
