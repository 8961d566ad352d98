//! The filter for addresses that may be published.

use std::net::IpAddr;

use ipnet::IpNet;
use portolan_proto::is_global_or_documentation;

/// A filter that selects the addresses that may be published.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AddressFilter {
    /// The ranges whose addresses are published. An empty list means [`AddressRange::Any`].
    pub allowed: Vec<AddressRange>,
    /// The ranges whose addresses are never published, even if allowed.
    pub excluded: Vec<AddressRange>,
}

/// A range of addresses in an `AddressFilter`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AddressRange {
    /// Every address that another host can use.
    Any,
    /// Globally routable addresses, and those reserved for documentation.
    Public,
    /// The addresses of one subnet.
    Net(IpNet),
}

impl AddressFilter {
    /// Returns whether `address` may be published.
    pub(super) fn allows(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        let is_in =
            |networks: &[AddressRange]| networks.iter().any(|network| network.contains(address));
        let is_allowed = self.allowed.is_empty() || is_in(&self.allowed);
        is_usable(address) && is_allowed && !is_in(&self.excluded)
    }
}

impl AddressRange {
    pub(super) fn contains(self, address: IpAddr) -> bool {
        match self {
            Self::Any => true,
            Self::Public => is_global_or_documentation(address),
            Self::Net(network) => network.contains(&address),
        }
    }
}

/// Returns whether an address is meaningful to other hosts.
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
