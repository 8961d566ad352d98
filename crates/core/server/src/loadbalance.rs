//! The `loadbalance` directive: reorders the addresses in answers.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use arc_swap::ArcSwap;
use ipnet::IpNet;
use portolan_proto::Message;
use portolan_proto::Name;
use portolan_proto::Rcode;
use portolan_proto::rotated;
use rand::RngExt as _;

use crate::DnsRequest;
use crate::ResponseFilter;
use crate::local::rotation::RotationCounters;

/// A response filter that reorders addresses by round robin or by weight.
#[derive(Debug, Default)]
pub struct LoadBalanceFilter {
    /// The address weights by name; `None` for round robin.
    weights: Option<Arc<ArcSwap<AddressWeights>>>,
    /// Addresses in these ranges come first.
    prefer: Vec<IpNet>,
    /// The round-robin counters.
    rotation: RotationCounters,
}

/// The weights of addresses by name, as read from one `weighted` file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AddressWeights(BTreeMap<Name, BTreeMap<IpAddr, u8>>);

/// A syntax error in a weights file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: expected {expected}, found {found:?}")]
pub struct WeightsError {
    /// The line number, starting at 1.
    pub line: usize,
    /// A description of the expected content.
    pub expected: &'static str,
    /// The actual content of the line.
    pub found: String,
}

impl LoadBalanceFilter {
    /// Creates a filter that orders addresses by `weights`, or round robin without them. Addresses
    /// in the `prefer` ranges always come first.
    pub fn new(weights: Option<Arc<ArcSwap<AddressWeights>>>, prefer: Vec<IpNet>) -> Self {
        Self {
            weights,
            prefer,
            rotation: RotationCounters::default(),
        }
    }

    /// Returns the order of the addresses of one RRset, as indices into `addresses`.
    fn order(&self, owner: &Name, addresses: &[IpAddr], rotation: usize) -> Vec<usize> {
        let mut order: Vec<usize> = rotated(addresses.len(), rotation).collect();
        if let Some(weights) = &self.weights {
            let weights = weights.load();
            if let Some(first) = weights.choose(owner, addresses, rand::rng().random()) {
                // One address moves to the front, and the others keep their order.
                order = (0..addresses.len())
                    .filter(|index| *index != first)
                    .collect();
                order.insert(0, first);
            }
        }
        if !self.prefer.is_empty() {
            order.sort_by_key(|index| {
                !addresses
                    .get(*index)
                    .is_some_and(|a| self.prefer.iter().any(|n| n.contains(a)))
            });
        }
        order
    }
}

impl ResponseFilter for LoadBalanceFilter {
    fn finish(&self, request: &DnsRequest<'_>, response: &mut Message) {
        if response.rcode() == Rcode::NOERROR {
            let turn = self
                .rotation
                .next_offset(&request.query.qname, request.query.qtype);
            response.reorder_addresses(|owner, addresses| self.order(owner, addresses, turn));
        }
    }

    fn orders_addresses(&self) -> bool {
        true
    }
}

impl AddressWeights {
    /// Parses a weights file: a name on a line of its own, followed by one line with an address and
    /// a weight (1 to 255) for each address whose weight is not 1.
    ///
    /// # Errors
    ///
    /// [`WeightsError`] for the first invalid line.
    pub fn parse(text: &str) -> Result<Self, WeightsError> {
        let mut names: BTreeMap<Name, BTreeMap<IpAddr, u8>> = BTreeMap::new();
        let mut current: Option<Name> = None;
        for (index, line) in text.lines().enumerate() {
            let content = line.split('#').next().unwrap_or_default();
            let fields: Vec<&str> = content.split_whitespace().collect();
            let error = |expected| WeightsError {
                line: index + 1,
                expected,
                found: content.trim().to_owned(),
            };
            match fields.as_slice() {
                [] => {}
                [name] => {
                    let name: Name = name.parse().map_err(|_| error("a domain name"))?;
                    names.entry(name.clone()).or_default();
                    current = Some(name);
                }
                [address, weight] => {
                    let address = address.parse().map_err(|_| error("an IP address"))?;
                    let weight: u8 = weight.parse().map_err(|_| error("a weight of 1 to 255"))?;
                    if weight == 0 {
                        return Err(error("a weight of 1 to 255"));
                    }
                    let name = current
                        .as_ref()
                        .ok_or_else(|| error("a domain name first"))?;
                    names
                        .entry(name.clone())
                        .or_default()
                        .insert(address, weight);
                }
                _ => return Err(error("a name, or an address and its weight")),
            }
        }
        Ok(Self(names))
    }

    /// Picks the index of the address that goes first, with a probability proportional to its
    /// weight. Returns `None` if `owner` has no weights.
    fn choose(&self, owner: &Name, addresses: &[IpAddr], random: u32) -> Option<usize> {
        let weights = self.0.get(owner)?;
        let weight = |address| u32::from(weights.get(address).copied().unwrap_or(1));
        let total: u32 = addresses.iter().map(weight).sum();
        let mut rest = random.checked_rem(total)?;
        addresses.iter().position(|address| {
            let weight = weight(address);
            let found = rest < weight;
            rest = rest.saturating_sub(weight);
            found
        })
    }
}

#[cfg(test)]
mod tests {
    use portolan_proto::Class;
    use portolan_proto::DecodedReply;
    use portolan_proto::Query;
    use portolan_proto::ReplyRecord;
    use portolan_proto::Rtype;
    use portolan_proto::Section;

    use super::*;
    use crate::Transport;
    use crate::testing::name;
    use crate::testing::query;
    use crate::testing::received;

    fn addresses() -> Vec<IpAddr> {
        ["192.0.2.1", "192.0.2.2", "198.51.100.1"]
            .map(|a| a.parse().unwrap())
            .to_vec()
    }

    #[test]
    fn the_order_rotates_without_weights() {
        let owner = "a.example".parse().unwrap();
        let plain = LoadBalanceFilter::default();
        assert_eq!(plain.order(&owner, &addresses(), 0), [0, 1, 2]);
        assert_eq!(plain.order(&owner, &addresses(), 1), [1, 2, 0]);
    }

    #[test]
    fn preferred_ranges_come_first() {
        let owner = "a.example".parse().unwrap();
        let prefer = vec!["198.51.100.0/24".parse().unwrap()];
        let balance = LoadBalanceFilter::new(None, prefer);
        assert_eq!(balance.order(&owner, &addresses(), 0), [2, 0, 1]);
        assert_eq!(balance.order(&owner, &addresses(), 1), [2, 1, 0]);
    }

    #[test]
    fn addresses_rotate_in_positive_answers() {
        let octets = query("x.test", Rtype::A);
        let received = received(&octets, Transport::Udp);
        let query = Query::read(&octets).unwrap();
        let request = received.request(&query);
        let balance = LoadBalanceFilter::default();
        for (rcode, firsts) in [(Rcode::NOERROR, [1, 2, 3, 1]), (Rcode::SERVFAIL, [1; 4])] {
            let records = [1, 2, 3].map(|last| ReplyRecord {
                section: Section::Answer,
                owner: name("x.test"),
                rtype: Rtype::A,
                class: Class::IN,
                ttl: 60,
                rdata: vec![192, 0, 2, last],
            });
            let reply = DecodedReply {
                rcode,
                records: records.to_vec(),
                ..DecodedReply::default()
            };
            let message = reply.to_message(query.question).unwrap();
            let first = |_| {
                let mut message = message.clone();
                balance.finish(&request, &mut message);
                let record = message.records().next().unwrap();
                *record.rdata().last().unwrap()
            };
            assert_eq!([0; 4].map(first), firsts);
        }
    }

    #[test]
    fn weights_choose_in_proportion() {
        let text = "# shares\na.example\n192.0.2.1 3\n198.51.100.1 2 # third\n\n";
        let weights = AddressWeights::parse(text).unwrap();
        let owner = "A.example.".parse().unwrap();
        let chosen: Vec<_> = (0..6)
            .map(|n| weights.choose(&owner, &addresses(), n).unwrap())
            .collect();
        assert_eq!(chosen, [0, 0, 0, 1, 2, 2]);
        assert_eq!(
            weights.choose(&"b.example".parse().unwrap(), &addresses(), 0),
            None
        );
    }

    #[test]
    fn a_malformed_weight_names_its_line() {
        for (text, line) in [
            ("192.0.2.1 3", 1),
            ("a.example\n192.0.2.1 0", 2),
            ("a.example\nx 1", 2),
            ("a b c", 1),
        ] {
            assert_eq!(
                AddressWeights::parse(text).unwrap_err().line,
                line,
                "{text}"
            );
        }
    }
}
