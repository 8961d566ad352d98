//! The `loadbalance` directive: reorders the addresses in answers.

mod setup;
mod weights;

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use arc_swap::ArcSwap;
use ipnet::IpNet;
use portolan_corefile::location::ConfigLocation;
use portolan_corefile::position::Located;
use portolan_proto::{Message, Name, Rcode, rotated};
use portolan_server::{DnsRequest, ResponseFilter, RoundRobinCounters};
use rand::RngExt as _;

pub(crate) use self::setup::{FORM, setup};
use self::weights::AddressWeights;
use crate::install::{DirectiveInstallContext, ResponseFilterPhase, ServerBlockHandlers};

/// The settings of the `loadbalance` directive, which orders the addresses in an answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoadBalanceSettings {
    /// The policy that selects the first address.
    pub policy: LoadBalancePolicy,
    /// Addresses within these ranges come before the others.
    pub prefer: Vec<IpNet>,
}

/// The policy that selects the first address of an answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LoadBalancePolicy {
    /// The order varies from answer to answer.
    RoundRobin,
    /// The first address is chosen at random according to its weight.
    Weighted {
        /// The file with the weights.
        file: PathBuf,
        /// The interval at which the file is reloaded, or `None` for never. Default 30 s.
        reload: Option<Duration>,
    },
}

pub(crate) fn note(_: &LoadBalanceSettings) -> String {
    "reorders the addresses in each answer".to_owned()
}

pub(crate) fn install(
    balance: &Located<LoadBalanceSettings>,
    context: &DirectiveInstallContext<'_>,
    handlers: &mut ServerBlockHandlers,
) -> anyhow::Result<()> {
    let weights = match &balance.policy {
        LoadBalancePolicy::RoundRobin => None,
        LoadBalancePolicy::Weighted { file, reload } => {
            let weights = weights::load(file, *reload, context)
                .with_context(|| ConfigLocation::directive(FORM.name(), balance).to_string())?;
            Some(weights)
        }
    };
    let filter = LoadBalanceFilter::new(weights, balance.prefer.clone());
    handlers.add_response_filter(ResponseFilterPhase::Edit, filter);
    Ok(())
}

/// A response filter that reorders addresses by round robin or by weight.
#[derive(Debug, Default)]
struct LoadBalanceFilter {
    /// The address weights by name; `None` for round robin.
    weights: Option<Arc<ArcSwap<AddressWeights>>>,
    /// Addresses in these ranges come first.
    prefer: Vec<IpNet>,
    /// The round-robin counters.
    rotation: RoundRobinCounters,
}

impl LoadBalanceFilter {
    /// Creates a filter that orders addresses by `weights`, or round robin without them. Addresses
    /// in the `prefer` ranges always come first.
    fn new(weights: Option<Arc<ArcSwap<AddressWeights>>>, prefer: Vec<IpNet>) -> Self {
        Self {
            weights,
            prefer,
            rotation: RoundRobinCounters::default(),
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

    fn only_rotates(&self) -> bool {
        self.weights.is_none() && self.prefer.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use portolan_proto::{Class, DecodedReply, Query, ReplyRecord, Rtype, Section};

    use super::*;
    use crate::testing::{name, query, request};

    pub(super) fn addresses() -> Vec<IpAddr> {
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
        let query = Query::read(&octets).unwrap();
        let request = request(&query);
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
}
