//! Which addresses are in the network of a client.
//!
//! A host that is in the LAN and in an overlay network has an address in each, and a client
//! reaches just one of them, or that one faster. So it gets the addresses of its own network
//! alone, if the name has any there.

use std::net::IpAddr;
use std::net::Ipv4Addr;
use std::net::Ipv6Addr;
use std::sync::Arc;

use arc_swap::ArcSwap;
use ipnet::IpNet;
use portolan_proto::DecodedReply;
use portolan_proto::Rdata;
use portolan_proto::ReplyRecord;
use portolan_proto::Rrset;
use portolan_proto::RrsetRef;
use portolan_proto::Rtype;
use portolan_proto::Section;

/// Networks, each with hosts that reach one another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientNetworks {
    /// These.
    Configured(Vec<IpNet>),
    /// Those of this host, those of overlays that many use, and around each client the
    /// smallest that is common.
    Detected(HostNetworks),
}

/// The networks that this host is in, as they change. Clones are the same.
#[derive(Clone, Debug, Default)]
pub struct HostNetworks(Arc<ArcSwap<Vec<IpNet>>>);

// === impl HostNetworks ===

impl HostNetworks {
    /// The host is in these from now on.
    pub fn set(&self, networks: Vec<IpNet>) {
        if **self.0.load() != networks {
            self.0.store(Arc::new(networks));
        }
    }
}

impl PartialEq for HostNetworks {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for HostNetworks {}

// === impl Networks ===

impl ClientNetworks {
    /// The addresses of a set that are in the network of a client; `None` if that is all
    /// of them, or none.
    pub(crate) fn select_for_client(&self, client: IpAddr, set: RrsetRef<'_>) -> Option<Rrset> {
        let addresses: Vec<IpAddr> = set.rdata().filter_map(address).collect();
        let is_own = |address: &&IpAddr| self.share_network(client, **address);
        let own: Vec<Rdata> = addresses.iter().filter(is_own).map(rdata).collect();
        if own.is_empty() || own.len() == set.len() {
            return None;
        }
        Rrset::encode(&own, set.ttl())
    }

    /// Leaves out the addresses of an answer that are in another network than a client, if
    /// there is one in its own.
    pub(crate) fn retain_for_client(&self, client: IpAddr, reply: &mut DecodedReply) {
        let is_own = |record: &ReplyRecord| {
            let address = answer_address(record)?;
            Some(self.share_network(client, address))
        };
        if reply
            .records
            .iter()
            .any(|record| is_own(record) == Some(true))
        {
            reply.records.retain(|record| is_own(record) != Some(false));
        }
    }

    /// Whether two addresses are in one network.
    fn share_network(&self, one: IpAddr, other: IpAddr) -> bool {
        let has_both = |network: &IpNet| network.contains(&one) && network.contains(&other);
        match self {
            Self::Configured(networks) => networks.iter().any(has_both),
            Self::Detected(HostNetworks(networks)) => {
                let prefix = if one.is_ipv4() { 24 } else { 64 };
                let around = IpNet::new(one, prefix);
                around.is_ok_and(|network| has_both(&network))
                    || OVERLAYS.iter().any(has_both)
                    || networks.load().iter().any(has_both)
            }
        }
    }
}

/// The address that a record of an answer says.
fn answer_address(record: &ReplyRecord) -> Option<IpAddr> {
    let is_one = record.section == Section::Answer && is_address_type(record.rtype);
    is_one.then(|| address(&record.rdata))?
}

/// The address in the data of a record.
fn address(rdata: &[u8]) -> Option<IpAddr> {
    let v4 = || <[u8; 4]>::try_from(rdata).ok().map(IpAddr::from);
    v4().or_else(|| <[u8; 16]>::try_from(rdata).ok().map(IpAddr::from))
}

/// The data of an address record.
fn rdata(address: &IpAddr) -> Rdata {
    match address {
        IpAddr::V4(v4) => Rdata::A(*v4),
        IpAddr::V6(v6) => Rdata::Aaaa(*v6),
    }
}

/// Whether records of a type are addresses.
pub(crate) fn is_address_type(rtype: Rtype) -> bool {
    matches!(rtype, Rtype::A | Rtype::AAAA)
}

/// What Tailscale's hosts have (RFC 6598, RFC 4193): their interfaces show no network.
const OVERLAYS: [IpNet; 2] = [
    IpNet::V4(ipnet::Ipv4Net::new_assert(Ipv4Addr::new(100, 64, 0, 0), 10)),
    IpNet::V6(ipnet::Ipv6Net::new_assert(
        Ipv6Addr::new(0xfd7a, 0x115c, 0xa1e0, 0, 0, 0, 0, 0),
        48,
    )),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_gets_the_addresses_of_its_own_network() {
        let host = HostNetworks::default();
        host.set(vec!["10.1.0.0/16".parse().unwrap()]);
        let detected = ClientNetworks::Detected(host.clone());
        let configured = ClientNetworks::Configured(vec!["192.168.0.0/16".parse().unwrap()]);
        let addresses = ["192.168.1.10", "100.70.1.2", "10.1.2.3", "10.8.0.1"];
        for (networks, client, expected) in [
            (&detected, "192.168.1.77", &["192.168.1.10"][..]),
            (&detected, "100.101.102.103", &["100.70.1.2"]),
            (&detected, "10.1.200.1", &["10.1.2.3"]),
            (&detected, "10.8.0.9", &["10.8.0.1"]),
            // It may reach any.
            (&detected, "192.168.2.77", &addresses),
            (&detected, "127.0.0.1", &addresses),
            (&detected, "fd00::1", &addresses),
            (&configured, "192.168.2.77", &["192.168.1.10"]),
            (&configured, "100.101.102.103", &addresses),
        ] {
            assert_eq!(
                selected_addresses(networks, client, &addresses),
                expected,
                "{client}"
            );
        }
        host.set(Vec::new());
        assert_eq!(
            selected_addresses(&detected, "10.1.200.1", &addresses),
            addresses
        );
        let addresses = ["2001:db8::1", "fd7a:115c:a1e0::7"];
        let client = "fd7a:115c:a1e0:1::8";
        assert_eq!(
            selected_addresses(&detected, client, &addresses),
            ["fd7a:115c:a1e0::7"]
        );
    }

    /// The addresses that a client gets.
    fn selected_addresses(
        networks: &ClientNetworks,
        client: &str,
        addresses: &[&str],
    ) -> Vec<String> {
        let records: Vec<Rdata> = addresses
            .iter()
            .map(|a| rdata(&a.parse().unwrap()))
            .collect();
        let set = Rrset::encode(&records, 60).unwrap();
        let own = networks.select_for_client(client.parse().unwrap(), set.borrowed());
        let own = own.unwrap_or(set);
        let found = own.borrowed().rdata().filter_map(address);
        found.map(|address| address.to_string()).collect()
    }
}
