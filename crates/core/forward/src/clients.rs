//! Access control: the clients that may use a `forward` stanza.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use arc_swap::ArcSwap;
use ipnet::IpNet;
use portolan_host_network::HostInterfaceAddress;
use portolan_proto::is_private;

/// An `allow_from` property: the clients that may use the upstreams or the console.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AllowFrom {
    /// Every client. For `forward`, this is an open resolver unless something else restricts
    /// access.
    Any,
    /// Clients within these networks.
    Networks(Vec<IpNet>),
    /// Clients within these networks, in addition to this host and its local networks.
    Local(Vec<IpNet>),
}

/// The client address ranges that may use a forwarder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AllowedClients {
    /// Whether all [private](is_private) addresses are allowed.
    has_private: bool,
    ranges: Vec<IpNet>,
    /// This host's local networks, whose hosts are allowed too; `None` if they are not included.
    neighbors: Option<NeighborNetworks>,
}

/// The trusted networks that this host is attached to, updated as its addresses change. Clones
/// share their state.
#[derive(Clone, Debug, Default)]
pub struct NeighborNetworks(Arc<ArcSwap<Vec<IpNet>>>);

impl AllowedClients {
    /// Returns the clients that an `allow_from` property admits. The default is this host and its
    /// local networks.
    pub fn new(allow_from: Option<&AllowFrom>, neighbors: NeighborNetworks) -> Self {
        match allow_from {
            None => Self::local(neighbors),
            Some(AllowFrom::Local(networks)) => {
                let mut clients = Self::local(neighbors);
                clients.extend(networks.iter().copied());
                clients
            }
            Some(AllowFrom::Networks(networks)) => networks.iter().copied().collect(),
            Some(AllowFrom::Any) => {
                let everywhere = [IpAddr::from([0_u8; 4]), IpAddr::from([0_u8; 16])];
                everywhere
                    .iter()
                    .filter_map(|ip| IpNet::new(*ip, 0).ok())
                    .collect()
            }
        }
    }

    /// Returns whether `client` is allowed. An IPv4-mapped IPv6 address is treated as the IPv4
    /// address.
    #[inline]
    pub fn contains(&self, client: IpAddr) -> bool {
        (self.has_private && is_private(client)) || self.lists(client.to_canonical())
    }

    fn lists(&self, client: IpAddr) -> bool {
        self.ranges.iter().any(|range| range.contains(&client))
            || self
                .neighbors
                .as_ref()
                .is_some_and(|neighbors| neighbors.contains(client))
    }

    /// Allows the default ranges and every host in this host's local networks.
    pub fn local(neighbors: NeighborNetworks) -> Self {
        Self {
            neighbors: Some(neighbors),
            ..Self::default()
        }
    }

    /// Returns the `allow_from` line that would admit `client`. It keeps `local` if that is in
    /// effect.
    pub fn remedy(&self, client: IpAddr) -> String {
        let local = self.neighbors.as_ref().map_or("", |_| "local ");
        format!("allow_from {local}{}", client_network(client))
    }
}

/// Returns the network that identifies a client. For IPv6 that is the /64, because the lower half
/// changes daily (RFC 8981).
pub fn client_network(client: IpAddr) -> IpNet {
    let client = client.to_canonical();
    let prefix = if client.is_ipv4() { 32 } else { 64 };
    IpNet::new(client, prefix).map_or_else(|_| client.into(), |network| network.trunc())
}

impl Default for AllowedClients {
    /// Allows this host and private networks. Port 54 is open on every address, and an open
    /// resolver can be abused for amplification attacks (RFC 5358).
    fn default() -> Self {
        Self {
            has_private: true,
            ranges: Vec::new(),
            neighbors: None,
        }
    }
}

impl FromIterator<IpNet> for AllowedClients {
    fn from_iter<T: IntoIterator<Item = IpNet>>(ranges: T) -> Self {
        Self {
            has_private: false,
            ranges: ranges.into_iter().collect(),
            neighbors: None,
        }
    }
}

impl Extend<IpNet> for AllowedClients {
    fn extend<T: IntoIterator<Item = IpNet>>(&mut self, ranges: T) {
        self.ranges.extend(ranges);
    }
}

impl NeighborNetworks {
    /// Recomputes the networks from this host's current addresses.
    pub fn set(&self, addresses: &[HostInterfaceAddress]) {
        let networks = trusted_networks(addresses);
        if **self.0.load() != networks {
            self.0.store(Arc::new(networks));
        }
    }

    fn contains(&self, address: IpAddr) -> bool {
        let networks = self.0.load();
        networks.iter().any(|network| network.contains(&address))
    }
}

impl PartialEq for NeighborNetworks {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for NeighborNetworks {}

/// Returns those of this host's networks that can be trusted.
///
/// At home and in an office, an interface has private IPv4 addresses in addition to its global IPv6
/// ones. If it has a public or shared IPv4 address, or none, the network may be a hosting
/// provider's, which other customers share.
fn trusted_networks(addresses: &[HostInterfaceAddress]) -> Vec<IpNet> {
    // Whether all IPv4 addresses of an interface that has any are private.
    let mut is_trusted: BTreeMap<&str, bool> = BTreeMap::new();
    for own in addresses {
        if let IpAddr::V4(v4) = own.address {
            *is_trusted.entry(&own.interface).or_insert(true) &=
                v4.is_private() || v4.is_link_local();
        }
    }
    let networks: BTreeSet<IpNet> = addresses
        .iter()
        .filter(|own| is_trusted.get(&*own.interface) == Some(&true))
        .map(|own| own.network.trunc())
        .collect();
    networks.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbors_are_allowed_only_while_their_network_is_attached() {
        let neighbors = NeighborNetworks::default();
        let clients = AllowedClients::local(neighbors.clone());
        let written: AllowedClients = ["10.0.0.0/8".parse().unwrap()].into_iter().collect();
        let neighbor = "2001:db8:1::20".parse().unwrap();
        for (network, expected) in [("2001:db8:1::/64", true), ("2001:db8:2::/64", false)] {
            neighbors.set(&own(&["192.168.1.10/24", network]));
            assert_eq!(clients.contains(neighbor), expected, "{network}");
            assert!(!written.contains(neighbor), "what is written is all");
        }
        assert!(clients.contains("::ffff:192.168.1.2".parse().unwrap()));
    }

    #[test]
    fn private_addresses_are_local() {
        let local = AllowedClients::local(NeighborNetworks::default());
        for (address, expected) in [
            ("192.168.1.1", true),
            ("127.0.0.53", true),
            ("100.64.0.1", true),
            ("fd00::1", true),
            ("fe80::1", true),
            ("::ffff:10.0.0.1", true),
            ("9.9.9.9", false),
            ("100.128.0.1", false),
            ("2620:fe::fe", false),
        ] {
            let is_local = local.contains(address.parse().unwrap());
            assert_eq!(is_local, expected, "{address}");
        }
    }

    #[test]
    fn the_remedy_adds_the_client_and_keeps_local() {
        let local = AllowedClients::local(NeighborNetworks::default());
        let written: AllowedClients = ["10.0.0.0/8".parse().unwrap()].into_iter().collect();
        for (clients, client, expected) in [
            (&local, "2001:db8::1:2", "allow_from local 2001:db8::/64"),
            (
                &local,
                "::ffff:203.0.113.7",
                "allow_from local 203.0.113.7/32",
            ),
            (&written, "192.168.1.2", "allow_from 192.168.1.2/32"),
        ] {
            assert_eq!(clients.remedy(client.parse().unwrap()), expected);
        }
    }

    #[test]
    fn a_shared_provider_network_is_not_trusted() {
        for (what, addresses, expected) in [
            (
                "at home",
                &["192.168.1.10/24", "2001:db8:1::10/64"][..],
                &["192.168.1.0/24", "2001:db8:1::/64"][..],
            ),
            (
                "a rented server",
                &["203.0.113.7/20", "2001:db8:2::7/64"],
                &[],
            ),
            (
                "one that has a private network on the same card",
                &["10.0.0.7/16", "203.0.113.7/20", "2001:db8:2::7/64"],
                &[],
            ),
            (
                "behind the NAT of a carrier",
                &["100.64.0.7/10", "2001:db8:2::7/64"],
                &[],
            ),
            ("without IPv4", &["2001:db8:2::7/64"], &[]),
        ] {
            let found: Vec<String> = trusted_networks(&own(addresses))
                .iter()
                .map(ToString::to_string)
                .collect();
            assert_eq!(found, expected, "{what}");
        }
    }

    /// Builds the addresses of one interface.
    fn own(addresses: &[&str]) -> Vec<HostInterfaceAddress> {
        addresses
            .iter()
            .map(|text| HostInterfaceAddress::new("eth0", text.parse().unwrap()))
            .collect()
    }
}
