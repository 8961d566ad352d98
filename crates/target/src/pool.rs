//! A pool as it is configured.

use std::net::IpAddr;
use std::sync::Arc;

use portolan_proto::Name;

use crate::check::{Check, Timing};
use crate::target::Target;

/// Names, and the addresses that they may have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pool {
    /// The names; the pool is called by the first.
    pub names: Vec<Name>,
    /// The targets, by tier.
    pub targets: Vec<PoolTarget>,
    /// What each has to pass.
    pub checks: Vec<Arc<Check>>,
    /// How often.
    pub timing: Timing,
    /// TTL in seconds. Default 30.
    pub ttl: u32,
    /// How many addresses an answer has at most. Default all.
    pub answer: Option<u8>,
    /// How many targets of one family a tier needs. Default 1.
    pub min_up: u8,
    /// What is answered when no target is up.
    pub all_down: AllDown,
    /// What percentage of the votes keeps a target up; none to do without votes. Default 50.
    pub agree: Option<u8>,
}

/// One target of a pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PoolTarget {
    /// The address.
    pub target: Target,
    /// 0 for `target`, and one more for each `backup`.
    pub tier: u8,
    /// How often it is first, compared with the others.
    pub weight: u8,
    /// Whether it was taken out by hand.
    pub is_off: bool,
}

/// What is answered when no target is up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AllDown {
    /// The whole first tier.
    All,
    /// What was up last.
    Last,
    /// These addresses; `nodata` has none.
    Instead(Vec<Target>),
}

/// The TTL of answers that may soon be others, in seconds.
pub const SHORT_TTL: u32 = 5;

// === impl Pool ===

impl Pool {
    /// A pool without targets.
    pub fn new(names: Vec<Name>) -> Self {
        Self {
            names,
            targets: Vec::new(),
            checks: Vec::new(),
            timing: Timing::default(),
            ttl: 30,
            answer: None,
            min_up: 1,
            all_down: AllDown::All,
            agree: Some(50),
        }
    }

    /// Whether it depends on the public address.
    pub fn is_public(&self) -> bool {
        self.weights().any(|(target, _)| target.is_public())
    }

    /// Whether the addresses of each answer have to be drawn.
    pub fn draws(&self) -> bool {
        let mut weights = self.targets.iter().map(|it| it.weight);
        let first = weights.next();
        self.answer.is_some() || weights.any(|weight| Some(weight) != first)
    }

    /// The addresses of one answer: one that is drawn by weight, and those that follow it in
    /// the list. `None` if they are not addresses of this pool.
    pub fn draw(&self, addresses: &[IpAddr], random: u32) -> Option<Vec<IpAddr>> {
        let mut listed: Vec<(usize, IpAddr, u32)> = Vec::with_capacity(addresses.len());
        for &address in addresses {
            let fitting = self.weights().enumerate();
            let fitting = fitting.filter_map(|(place, (target, weight))| {
                Some((target.fit(address)?, place, weight))
            });
            let (_, place, weight) = fitting.min_by_key(|(fit, ..)| !fit)?;
            let index = listed.partition_point(|(other, ..)| *other < place);
            listed.insert(index, (place, address, u32::from(weight)));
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
    fn weights(&self) -> impl Iterator<Item = (Target, u8)> {
        let instead = match &self.all_down {
            AllDown::Instead(targets) => &targets[..],
            AllDown::All | AllDown::Last => &[],
        };
        let listed = self.targets.iter().map(|it| (it.target, it.weight));
        listed.chain(instead.iter().map(|target| (*target, 1)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_address_is_drawn_by_weight_and_the_others_follow_it() {
        let address = |last: u8| IpAddr::from([192, 0, 2, last]);
        let target = |(last, weight)| PoolTarget {
            target: Target::Fixed(address(last)),
            tier: 0,
            weight,
            is_off: false,
        };
        let pool = Pool {
            targets: [(3, 2), (4, 9), (1, 1), (2, 1)].map(target).into(),
            answer: Some(2),
            ..Pool::new(Vec::new())
        };

        for (random, drawn) in (0..).zip([[3, 1], [3, 1], [1, 2], [2, 3], [3, 1]]) {
            assert_eq!(
                pool.draw(&[1, 2, 3].map(address), random).unwrap(),
                drawn.map(address)
            );
        }
        assert_eq!(pool.draw(&[1, 9].map(address), 0), None);
    }
}
