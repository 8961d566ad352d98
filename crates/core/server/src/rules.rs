//! Finds the first rule of an ordered list that applies to a name and a client.
//!
//! Server blocks, views, `acl` policies and templates are all lists in which the first match wins.
//! Indexing them when the configuration is loaded keeps the cost of a query independent of their
//! length.

pub(crate) mod network_map;

use std::net::IpAddr;

use ipnet::IpNet;
use portolan_proto::{Name, Qname, SuffixMap};
use smallvec::SmallVec;

use crate::NetworkMap;

/// An index of numbered rules by the zones and client networks that they apply to.
#[derive(Clone, Debug, Default)]
pub struct RuleIndex {
    zones: SuffixMap<ZoneRules>,
}

/// The rules for one zone.
#[derive(Clone, Debug, Default)]
struct ZoneRules {
    for_all_clients: RuleNumbers,
    /// Boxed because few zones have such rules, and an index may have 100,000 zones.
    by_network: Option<Box<NetworkMap<RuleNumbers>>>,
}

/// The numbers of some rules, in ascending order.
type RuleNumbers = SmallVec<usize, 2>;

impl RuleIndex {
    /// Records that a rule applies to names within `zone`, for the clients in `networks` or for all
    /// clients if that is empty. Rules must be inserted in ascending order.
    pub fn insert(&mut self, rule: usize, zone: &Name, networks: &[IpNet]) {
        let rules = self.zones.get_or_insert_with(zone, ZoneRules::default);
        if networks.is_empty() {
            rules.for_all_clients.push(rule);
        }
        for network in networks {
            let by_network = rules.by_network.get_or_insert_default();
            by_network
                .get_or_insert_with(*network, RuleNumbers::new)
                .push(rule);
        }
    }

    /// Returns the lowest rule that applies to `qname` and `client` and that `accepts` agrees to.
    /// If `client` is `None`, the rules for all networks are considered.
    ///
    /// `accepts` must have no side effects, because it sees the candidates in no particular order.
    #[inline]
    pub fn first(
        &self,
        qname: &Qname,
        client: Option<IpAddr>,
        accepts: impl Fn(usize) -> bool,
    ) -> Option<usize> {
        let mut lowest: Option<usize> = None;
        // Each list is in ascending order, so its search ends at the lowest rule found so far.
        let mut search = |rules: &RuleNumbers| {
            let limit = lowest.unwrap_or(usize::MAX);
            lowest = rules
                .iter()
                .copied()
                .take_while(|rule| *rule < limit)
                .find(|rule| accepts(*rule))
                .or(lowest);
        };
        for zone in self.zones.enclosing(qname.as_wire()) {
            search(&zone.for_all_clients);
            match (&zone.by_network, client) {
                (None, _) => {}
                (Some(networks), Some(client)) => networks.containing(client).for_each(&mut search),
                (Some(networks), None) => networks.values().for_each(&mut search),
            }
        }
        lowest
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;
    use crate::testing::name;

    const NAMES: &[&str] = &[
        ".",
        "org",
        "example.org",
        "a.example.org",
        "b.example.org",
        "net",
    ];
    const NETWORKS: &[&str] = &[
        "0.0.0.0/0",
        "10.0.0.0/8",
        "10.1.0.0/16",
        "10.1.0.1/32",
        "fd00::/8",
    ];
    const CLIENTS: &[&str] = &[
        "10.1.0.1",
        "10.1.0.2",
        "10.2.0.1",
        "192.0.2.1",
        "fd00::1",
        "::1",
    ];

    proptest! {
        #[test]
        fn the_index_finds_the_same_rule_as_a_linear_search(
            rules in vec((select(NAMES), vec(select(NETWORKS), 0..3), any::<bool>()), 0..12),
            qname in select(NAMES),
            client in prop::option::of(select(CLIENTS)),
        ) {
            let parse = |texts: &[&str]| texts.iter().map(|it| it.parse().unwrap()).collect();
            let mut index = RuleIndex::default();
            let qname = Qname::from(&name(qname));
            let client: Option<IpAddr> = client.map(|it| it.parse().unwrap());
            let mut expected = None;
            for (number, (zone, networks, is_accepted)) in rules.iter().enumerate() {
                let networks: Vec<IpNet> = parse(networks);
                index.insert(number, &name(zone), &networks);
                let has_client = networks.is_empty()
                    || client.is_none_or(|client| networks.iter().any(|it| it.contains(&client)));
                if *is_accepted && has_client && qname.is_within(&name(zone)) {
                    expected.get_or_insert(number);
                }
            }
            prop_assert_eq!(index.first(&qname, client, |number| rules[number].2), expected);
        }
    }

    #[test]
    fn rules_for_other_zones_and_clients_are_not_examined() {
        let mut index = RuleIndex::default();
        for number in 0..250 {
            index.insert(2 * number, &name(&format!("zone{number}.test")), &[]);
            let network = format!("10.{number}.0.0/16").parse().unwrap();
            index.insert(2 * number + 1, &Name::root(), &[network]);
        }
        let examined = Cell::new(0);
        let qname = Qname::from(&name("www.zone7.test"));
        index.first(&qname, Some([10, 9, 0, 1].into()), |_| {
            examined.set(examined.get() + 1);
            false
        });
        assert_eq!(examined.get(), 2);
    }
}
