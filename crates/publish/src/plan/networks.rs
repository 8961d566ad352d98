//! Which addresses others are told.

use std::net::IpAddr;

use ipnet::IpNet;
use portolan_proto::is_global_or_documentation;

/// Which addresses others are told.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AddressFilter {
    /// Those in one of these; none for [`Network::Any`].
    pub allowed: Vec<AddressRange>,
    /// But for those in one of these.
    pub excluded: Vec<AddressRange>,
}

/// Some addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AddressRange {
    /// All that another host may use.
    Any,
    /// Those that are reached from everywhere, and those of documentation.
    Public,
    /// Those of a network.
    Net(IpNet),
}

// === impl Networks ===

impl AddressFilter {
    /// Whether others are told an address.
    pub(super) fn allows(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        let is_in =
            |networks: &[AddressRange]| networks.iter().any(|network| network.contains(address));
        is_usable(address)
            && (self.allowed.is_empty() || is_in(&self.allowed))
            && !is_in(&self.excluded)
    }
}

// === impl Network ===

impl AddressRange {
    /// Whether an address is one of them.
    pub(super) fn contains(self, address: IpAddr) -> bool {
        match self {
            Self::Any => true,
            Self::Public => is_global_or_documentation(address),
            Self::Net(network) => network.contains(&address),
        }
    }
}

/// Whether an address means the same at another host.
fn is_usable(address: IpAddr) -> bool {
    let is_link_local = match address {
        IpAddr::V4(v4) => v4.is_link_local() || v4.is_broadcast(),
        IpAddr::V6(v6) => v6.is_unicast_link_local(),
    };
    !(address.is_loopback() || address.is_unspecified() || address.is_multicast() || is_link_local)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn public_addresses_are_the_globally_routable_ones() {
        let public = AddressFilter {
            allowed: vec![AddressRange::Public],
            excluded: vec![AddressRange::Net("203.0.113.128/25".parse().unwrap())],
        };
        let any = AddressFilter::default();
        for (address, is_public, is_any) in [
            ("203.0.113.1", true, true),
            ("203.0.113.129", false, true),
            ("8.8.8.8", true, true),
            ("192.168.0.5", false, true),
            ("100.64.0.1", false, true),
            ("172.31.255.1", false, true),
            ("172.32.0.1", true, true),
            ("198.19.0.1", false, true),
            ("2001:db8::1", true, true),
            ("2a00::1", true, true),
            ("2001::1", false, true),
            ("2002::1", false, true),
            ("fd00::1", false, true),
            ("::ffff:10.0.0.1", false, true),
            ("127.0.0.1", false, false),
            ("169.254.1.1", false, false),
            ("fe80::1", false, false),
            ("224.0.0.1", false, false),
            ("0.0.0.0", false, false),
            ("::1", false, false),
        ] {
            let parsed = address.parse().unwrap();
            assert_eq!(public.allows(parsed), is_public, "{address}");
            assert_eq!(any.allows(parsed), is_any, "{address}");
        }
    }
}
