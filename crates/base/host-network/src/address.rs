//! The addresses of this host's interfaces.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::{fs, io};

use ipnet::IpNet;
use nix::ifaddrs::getifaddrs;
use nix::net::if_::InterfaceFlags;
use nix::sys::socket::SockaddrStorage;

use crate::on_link;

/// An address on one of this host's network interfaces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostInterfaceAddress {
    /// The name of the interface.
    pub interface: String,
    /// The IP address.
    pub address: IpAddr,
    /// The address with the prefix length of its network. For an IPv6 address from DHCP, that is the
    /// length of the on-link route.
    pub network: IpNet,
    /// The MAC address of the interface, if it has one.
    pub link_address: Option<[u8; 6]>,
    /// Whether the interface is point-to-point, as VPN interfaces are.
    pub is_tunnel: bool,
    /// Whether the interface is up and supports broadcast.
    pub can_broadcast: bool,
    /// Whether other hosts on the link have MAC addresses, unlike on loopback and most tunnels.
    pub has_neighbors: bool,
    /// Whether the address is long-lived: not temporary (RFC 8981), deprecated, tentative or a
    /// duplicate (RFC 4862).
    pub is_stable: bool,
}

/// The kernel's table of IPv6 addresses in this thread's network namespace.
const IF_INET6: &str = "/proc/thread-self/net/if_inet6";

/// The flags that mark an IPv6 address as unstable: temporary, duplicate, deprecated and tentative.
const UNSTABLE_FLAGS: u8 = 0x01 | 0x08 | 0x20 | 0x40;

/// Returns every address of every interface in this thread's network namespace.
///
/// # Errors
///
/// Fails in a sandbox that forbids netlink.
pub fn interfaces() -> io::Result<Vec<HostInterfaceAddress>> {
    // Without IPv6 there is no table.
    let unstable = parse_unstable_addresses(&fs::read_to_string(IF_INET6).unwrap_or_default());
    let entries: Vec<_> = getifaddrs()?.collect();
    let link_addresses: BTreeMap<_, _> = entries
        .iter()
        .filter_map(|entry| {
            Some((
                &entry.interface_name,
                entry.address?.as_link_addr()?.addr()?,
            ))
        })
        .collect();
    let mut addresses: Vec<_> = entries
        .iter()
        .filter_map(|entry| {
            let address = ip(entry.address?)?;
            let flags = entry.flags;
            let network = entry
                .netmask
                .and_then(|mask| IpNet::with_netmask(address, ip(mask)?).ok());
            Some(HostInterfaceAddress {
                interface: entry.interface_name.clone(),
                link_address: link_addresses.get(&entry.interface_name).copied(),
                address,
                network: network.unwrap_or_else(|| address.into()),
                is_tunnel: flags.contains(InterfaceFlags::IFF_POINTOPOINT),
                can_broadcast: flags
                    .contains(InterfaceFlags::IFF_UP | InterfaceFlags::IFF_BROADCAST),
                has_neighbors: !flags
                    .intersects(InterfaceFlags::IFF_LOOPBACK | InterfaceFlags::IFF_NOARP),
                is_stable: !unstable.contains(&address),
            })
        })
        .collect();
    on_link::add_prefixes(&mut addresses);
    Ok(addresses)
}

impl HostInterfaceAddress {
    /// Creates a stable address on an Ethernet interface.
    pub fn new(interface: &str, network: IpNet) -> Self {
        Self {
            interface: interface.to_owned(),
            address: network.addr(),
            network,
            link_address: None,
            is_tunnel: false,
            can_broadcast: true,
            has_neighbors: true,
            is_stable: true,
        }
    }

    /// Returns whether the interface leads only to containers.
    ///
    /// Docker gives its bridges and their ports hexadecimal IDs, and Podman numbers its bridges. Other
    /// names, such as `br-lan`, belong to the host.
    pub fn is_container_bridge(&self) -> bool {
        let name = self.interface.as_str();
        let has_id = |prefix: &str, length: usize| {
            let id = name.strip_prefix(prefix).unwrap_or_default();
            id.len() >= length && id.bytes().all(|digit| digit.is_ascii_hexdigit())
        };
        let stem = name.trim_end_matches(|last: char| last.is_ascii_digit());
        let is_docker = matches!(name, "docker0" | "docker_gwbridge") || has_id("br-", 12);
        let is_podman = stem != name && matches!(stem, "podman" | "cni-podman");
        is_docker || is_podman || has_id("veth", 7)
    }

    /// Returns the broadcast address if the interface is on a LAN, rather than a tunnel or
    /// container network.
    ///
    /// The address is computed from the network (RFC 919 §7), because getifaddrs(3) returns the
    /// machine's own address if none was configured.
    pub fn broadcast(&self) -> Option<Ipv4Addr> {
        let IpNet::V4(network) = self.network else {
            return None;
        };
        let is_lan = self.can_broadcast && !self.is_tunnel && !self.is_container_bridge();
        // Point-to-point /31 networks have no broadcast address (RFC 3021 §2.1).
        (is_lan && network.prefix_len() < 31).then(|| network.broadcast())
    }
}

/// Returns whether other hosts could reach `address` at all.
pub(crate) fn is_reachable(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(v4) => {
            !(v4.is_unspecified()
                || v4.is_loopback()
                || v4.is_link_local()
                || v4.is_multicast()
                || v4.is_broadcast())
        }
        // RFC 4291 §2.4: global unicast is what is not otherwise assigned;
        // unique local addresses (RFC 4193) are not global.
        IpAddr::V6(v6) => v6.segments()[0] & 0xe000 == 0x2000,
    }
}

/// Returns the IP address in a socket address, or `None` for other address families.
fn ip(address: SockaddrStorage) -> Option<IpAddr> {
    address
        .as_sockaddr_in()
        .map(|v4| IpAddr::from(v4.ip()))
        .or_else(|| Some(address.as_sockaddr_in6()?.ip().into()))
}

/// Parses the kernel's table of IPv6 addresses and returns the unstable ones. Each line contains
/// the address, index, prefix length, scope and flags in hexadecimal, then the interface name.
fn parse_unstable_addresses(inet6: &str) -> BTreeSet<IpAddr> {
    let parse_line = |line: &str| {
        let mut fields = line.split_whitespace();
        let digits = fields.next().filter(|digits| digits.len() == 32)?;
        let address = Ipv6Addr::from(u128::from_str_radix(digits, 16).ok()?);
        let flags = u8::from_str_radix(fields.nth(3)?, 16).ok()?;
        (flags & UNSTABLE_FLAGS != 0).then_some(IpAddr::V6(address))
    };
    inet6.lines().filter_map(parse_line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unstable_addresses_are_parsed_from_the_ipv6_table() {
        let unstable = parse_unstable_addresses(
            "20010db8000000000000000000000099 02 40 00 01     eth0\n\
             20010db8000000000000000000000003 02 40 00 20     eth0\n\
             20010db8000000000000000000000001 02 40 00 80     eth0\n\
             junk\n",
        );
        let expected = ["2001:db8::3", "2001:db8::99"].map(|text| text.parse().unwrap());
        assert_eq!(unstable, BTreeSet::from(expected));
    }

    #[test]
    fn only_lans_have_a_broadcast_address() {
        for (name, network, expected) in [
            ("eth0", "10.12.0.1/24", Some("10.12.0.255")),
            ("wlan0", "172.16.5.9/12", Some("172.31.255.255")),
            ("eth0", "10.12.0.1/31", None),
            ("eth0", "10.12.0.1/32", None),
            ("eth0", "2001:db8::7/64", None),
            ("docker0", "172.17.0.1/16", None),
            ("br-0123456789ab", "172.18.0.1/16", None),
            ("podman0", "10.88.0.1/16", None),
            ("veth1a2b3c4", "169.254.7.1/16", None),
            ("br-lan", "10.12.0.1/24", Some("10.12.0.255")),
        ] {
            let interface = interface(name, network);
            let expected = expected.map(|text| text.parse().unwrap());
            assert_eq!(interface.broadcast(), expected, "{name} {network}");
        }
        let down = HostInterfaceAddress {
            can_broadcast: false,
            ..interface("eth0", "10.12.0.1/24")
        };
        let tunnel = HostInterfaceAddress {
            is_tunnel: true,
            ..interface("tun0", "10.12.0.1/24")
        };
        assert_eq!([down.broadcast(), tunnel.broadcast()], [None, None]);
    }

    fn interface(name: &str, network: &str) -> HostInterfaceAddress {
        HostInterfaceAddress::new(name, network.parse().unwrap())
    }
}
