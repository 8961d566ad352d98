//! Finds the prefix of an IPv6 address that was assigned without one.
//!
//! DHCP assigns single addresses. The prefix of the link comes from router advertisements, and
//! exists only as a route (RFC 5942 §4).

use ipnet::IpNet;

use crate::HostInterfaceAddress;
use crate::routes::{self, Route};

/// The number of octets that are read from the table, which is enough for 1,700 routes. It is read
/// every second, and a router may have far more.
const MAX_TABLE_SIZE: u64 = 256 << 10;

/// The prefix length of a whole site. A wider route, such as a default route without a gateway,
/// does not say who the neighbors are.
const MIN_PREFIX_LENGTH: u8 = 48;

/// Gives each single IPv6 address on a LAN the prefix length of its link.
pub(crate) fn add_prefixes(addresses: &mut [HostInterfaceAddress]) {
    if addresses.iter().any(lacks_prefix) {
        add_prefixes_from(&routes::read_ipv6(MAX_TABLE_SIZE), addresses);
    }
}

fn add_prefixes_from(routes: &[Route], addresses: &mut [HostInterfaceAddress]) {
    for own in addresses.iter_mut().filter(|own| lacks_prefix(own)) {
        let length = routes
            .iter()
            .filter(|route| route.is_on_link() && route.interface == own.interface)
            .filter(|route| route.destination.contains(&own.address))
            .map(|route| route.destination.prefix_len())
            .filter(|length| (MIN_PREFIX_LENGTH..128).contains(length))
            .max();
        if let Some(length) = length {
            own.network = IpNet::new_assert(own.address, length);
        }
    }
}

fn lacks_prefix(own: &HostInterfaceAddress) -> bool {
    own.network.prefix_len() == 128 && own.has_neighbors && !own.is_tunnel
}

#[cfg(test)]
mod tests {
    use ipnet::Ipv6Net;

    use super::*;

    const ON_LINK: u32 = 0x0004_0001;
    const VIA_GATEWAY: u32 = 0x0003;

    #[test]
    fn a_single_address_gets_the_closest_prefix_that_is_on_its_link() {
        let host = route("2001:db8:1::10/128", ON_LINK, "eth0");
        let link = route("2001:db8:1::/64", ON_LINK, "eth0");
        let site = route("2001:db8:1::/56", ON_LINK, "eth0");
        for (table, expected) in [
            (format!("{host}{site}{link}junk\n"), 64),
            (site, 56),
            (host, 128),
            (route("2001:db8:1::/64", VIA_GATEWAY, "eth0"), 128),
            (route("2001:db8:1::/64", ON_LINK, "eth1"), 128),
            (route("2001:db8:2::/64", ON_LINK, "eth0"), 128),
            (route("2001:db8::/32", ON_LINK, "eth0"), 128),
            (route("::/0", ON_LINK, "eth0"), 128),
        ] {
            let mut addresses = [address("2001:db8:1::10/128")];
            add_prefixes_from(&parse(&table), &mut addresses);
            let expected = address(&format!("2001:db8:1::10/{expected}"));
            assert_eq!(addresses, [expected], "{table}");
        }
    }

    #[test]
    fn tunnels_and_addresses_with_a_prefix_stay_as_they_are() {
        let tunnel = HostInterfaceAddress {
            is_tunnel: true,
            ..address("2001:db8:1::10/128")
        };
        let before = [tunnel, address("2001:db8:1::11/112")];
        let mut addresses = before.clone();
        let table = route("2001:db8:1::/64", ON_LINK, "eth0");
        add_prefixes_from(&parse(&table), &mut addresses);
        assert_eq!(addresses, before);
    }

    fn parse(table: &str) -> Vec<Route> {
        table.lines().filter_map(Route::parse_ipv6).collect()
    }

    fn address(network: &str) -> HostInterfaceAddress {
        HostInterfaceAddress::new("eth0", network.parse().unwrap())
    }

    /// Builds a line of the kernel's table.
    fn route(prefix: &str, flags: u32, interface: &str) -> String {
        let prefix: Ipv6Net = prefix.parse().unwrap();
        let destination = u128::from(prefix.addr());
        let length = prefix.prefix_len();
        let any = "0".repeat(32);
        format!(
            "{destination:032x} {length:02x} {any} 00 {any} 00000400 00000001 00000000 \
             {flags:08x} {interface:>8}\n"
        )
    }
}
