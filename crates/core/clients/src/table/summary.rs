//! Groups addresses into clients, for display.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::{Duration, Instant};

use super::ClientTable;
use crate::identity::ClientNameSource;
use crate::mac::MacAddress;
use crate::name::ClientName;

/// A client with all of its addresses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientSummary {
    /// The name, if the client has one.
    pub name: Option<ClientName>,
    /// The origin of the name.
    pub source: Option<ClientNameSource>,
    /// The MAC address, if it is known.
    pub mac: Option<MacAddress>,
    /// The addresses, IPv4 first. Empty for a configured client that has not been seen.
    pub addresses: Vec<IpAddr>,
    /// The address that has sent a query last, of which IPv4 is preferred.
    pub current: Option<IpAddr>,
    /// The time since the last query, accurate to about a second, or `None` if there was none.
    pub idle: Option<Duration>,
}

/// The information that all addresses of one client share.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ClientGroupKey {
    name: Option<ClientName>,
    mac: Option<MacAddress>,
    /// The address of a client that has neither a name nor a MAC address.
    address: Option<IpAddr>,
}

impl ClientTable {
    /// Returns the clients that have sent queries or are configured: the named ones by name, and
    /// then the others by address.
    pub(crate) fn summaries(&self, now: Instant) -> Vec<ClientSummary> {
        let clients = self.name_clients(now).clients;
        let mut groups: BTreeMap<ClientGroupKey, ClientSummary> = BTreeMap::new();
        for client in self.addresses.keys().filter_map(|it| clients.get(it)) {
            let name = client.name;
            let mac = client.mac;
            let address = match (name, mac) {
                (None, None) => Some(client.address),
                _ => None,
            };
            let group = groups
                .entry(ClientGroupKey { name, mac, address })
                .or_default();
            group.name = name;
            group.mac = mac;
            group.source = group
                .source
                .into_iter()
                .chain(client.source)
                .min_by_key(|source| (*source == ClientNameSource::SameMac, *source));
            group.addresses.push(client.address);
            group.current = [client.address]
                .into_iter()
                .chain(group.current)
                .max_by_key(|address| (address.is_ipv4(), self.last_query(*address)));
            let idle = self
                .last_query(client.address)
                .map(|last| now.saturating_duration_since(last));
            group.idle = group.idle.into_iter().chain(idle).min();
        }

        let is_assigned = |it: &ClientSummary| it.source.is_some_and(ClientNameSource::is_assigned);
        let mut summaries: Vec<ClientSummary> = groups.into_values().collect();
        summaries.retain(|it| it.idle.is_some() || is_assigned(it));
        let mut listed: BTreeSet<ClientName> = summaries
            .iter()
            .filter(|summary| is_assigned(summary))
            .filter_map(|summary| summary.name)
            .collect();
        let unseen = self
            .configured
            .rules()
            .iter()
            .filter(|(rule, _)| listed.insert(rule.name));
        summaries.extend(unseen.map(|(rule, source)| ClientSummary {
            name: Some(rule.name),
            source: Some(*source),
            ..ClientSummary::default()
        }));
        summaries.sort_by_key(|it| (it.name.is_none(), it.name, it.addresses.first().copied()));
        summaries
    }
}
