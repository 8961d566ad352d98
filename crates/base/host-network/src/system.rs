//! Reads this host's addresses and routes from the kernel.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

use nix::net::if_::{if_nameindex, if_nametoindex};

use crate::address::{HostInterfaceAddress, interfaces, is_reachable};
use crate::netlink::{NetlinkSocket, find_attribute};
use crate::routes;

/// A snapshot of this host's addresses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct HostAddressSnapshot {
    pub(crate) addresses: Vec<HostInterfaceAddress>,
    /// The source addresses of the IPv4 and IPv6 default routes. A temporary one is replaced by a
    /// stable address on the same interface.
    pub(crate) routed: Vec<IpAddr>,
    /// The interfaces of the IPv4 default routes in the main table, best first. VPN clients leave
    /// those routes in place, and override them with rules or with more specific routes. The
    /// list is empty unless a tunnel has a default route.
    pub(crate) uplinks: Vec<String>,
}

/// Destinations for looking up the default route; no packet is sent to them. Documentation
/// addresses (RFC 5737, RFC 3849) come first, then public ones in case those are filtered.
const ROUTE_PROBES: [[IpAddr; 2]; 2] = [
    [
        IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)),
        IpAddr::V4(Ipv4Addr::new(9, 9, 9, 9)),
    ],
    [
        IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)),
        IpAddr::V6(Ipv6Addr::new(0x2620, 0xfe, 0, 0, 0, 0, 0, 0xfe)),
    ],
];

/// The netlink message type that requests interface information (rtnetlink(7)).
const RTM_GETLINK: u16 = 18;

/// The size of `ifinfomsg` in octets.
const LINK_HEADER_LEN: usize = 16;

/// The netlink attribute that contains an interface's type-specific information.
const IFLA_LINKINFO: u16 = 18;

/// The attribute within `IFLA_LINKINFO` that contains the interface type.
const IFLA_INFO_KIND: u16 = 1;

/// The attribute with the index of the bridge to which an interface is attached.
const IFLA_MASTER: u16 = 10;

impl HostAddressSnapshot {
    pub(crate) fn read() -> Self {
        let source = |probes: &[IpAddr; 2]| {
            probes
                .iter()
                .find_map(|probe| source_address_for(*probe).ok())
        };
        let sources: Vec<IpAddr> = ROUTE_PROBES.iter().filter_map(source).collect();
        // In a sandbox without netlink, only the source addresses are known.
        let addresses = interfaces().unwrap_or_else(|_| {
            sources
                .iter()
                .map(|&source| HostInterfaceAddress::new("", source.into()))
                .collect()
        });
        let mut host = Self {
            addresses,
            routed: Vec::new(),
            uplinks: Vec::new(),
        };
        host.routed = sources
            .into_iter()
            .filter_map(|source| host.stable_equivalent(source))
            .collect();
        // This runs every second, and a router may have a large table.
        if host
            .routed
            .iter()
            .filter_map(|it| host.find(*it))
            .any(|it| it.is_tunnel)
        {
            host.uplinks = routes::uplinks(routes::read_ipv4());
        }
        host
    }

    /// Returns the addresses that names should point to: the routed ones, each replaced by that of
    /// the LAN if it belongs to a tunnel.
    pub(crate) fn preferred(&self) -> impl Iterator<Item = &HostInterfaceAddress> + Clone {
        self.routed
            .iter()
            .filter_map(|address| self.find(*address))
            .map(|routed| {
                if !routed.is_tunnel {
                    return routed;
                }
                let on_uplink = |uplink: &String| {
                    self.addresses.iter().find(|it| {
                        it.interface == *uplink
                            && it.address.is_ipv4() == routed.address.is_ipv4()
                            && !it.is_tunnel
                            && it.is_stable
                            && is_reachable(it.address)
                    })
                };
                self.uplinks.iter().find_map(on_uplink).unwrap_or(routed)
            })
    }

    /// Returns the entry for `address`, if the host has that address.
    pub(crate) fn find(&self, address: IpAddr) -> Option<&HostInterfaceAddress> {
        self.addresses.iter().find(|found| found.address == address)
    }

    /// Returns `address` if it is stable, or else a stable address on the same interface. Outgoing
    /// packets prefer temporary addresses (RFC 8981), which are unsuitable as a target.
    fn stable_equivalent(&self, address: IpAddr) -> Option<IpAddr> {
        let own = self.find(address)?;
        if own.is_stable {
            return Some(address);
        }
        let is_neighbor = |found: &&HostInterfaceAddress| {
            found.interface == own.interface
                && found.address.is_ipv6()
                && found.is_stable
                && is_reachable(found.address)
        };
        self.addresses
            .iter()
            .find(is_neighbor)
            .map(|found| found.address)
    }
}

/// Returns whether `address` is on a veth interface of this host.
pub fn is_veth(address: IpAddr) -> bool {
    let host = HostAddressSnapshot::read();
    let found = host
        .find(address)
        .and_then(|found| interface_kind(&found.interface));
    found.as_deref() == Some("veth")
}

/// Returns whether `interface` is a bridge to which Docker has attached a container, whatever its name.
pub fn has_docker_port(interface: &str) -> bool {
    let (Ok(bridge), Ok(all)) = (if_nametoindex(interface), if_nameindex()) else {
        return false;
    };
    all.iter()
        .filter(|port| is_docker_port_name(port.name().to_bytes()))
        .filter_map(|port| link_attributes(port.index()))
        .any(|attributes| find_attribute(&attributes, IFLA_MASTER) == Some(&bridge.to_ne_bytes()))
}

/// Returns whether `name` is `veth` with seven hexadecimal digits. The guests of LXC, Incus and
/// Proxmox, which are hosts of their own, have ports with other names.
fn is_docker_port_name(name: &[u8]) -> bool {
    name.strip_prefix(b"veth")
        .is_some_and(|id| id.len() == 7 && id.iter().all(u8::is_ascii_hexdigit))
}

/// Returns the source address that the kernel would use for packets to `probe`.
fn source_address_for(probe: IpAddr) -> io::Result<IpAddr> {
    let local: IpAddr = match probe {
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind(SocketAddr::new(local, 0))?;
    socket.connect(SocketAddr::new(probe, 53))?;
    Ok(socket.local_addr()?.ip())
}

/// Returns the kernel's type of an interface, such as `veth` or `macvlan`, or `None` for a physical
/// one.
fn interface_kind(interface: &str) -> Option<String> {
    let attributes = link_attributes(if_nametoindex(interface).ok()?)?;
    let kind = find_attribute(find_attribute(&attributes, IFLA_LINKINFO)?, IFLA_INFO_KIND)?;
    let text = String::from_utf8_lossy(kind);
    Some(text.trim_end_matches('\0').to_owned())
}

/// Returns the attributes of the interface with this index. Uses netlink because `/sys` describes the
/// network namespace that it was mounted in.
fn link_attributes(index: u32) -> Option<Vec<u8>> {
    // `ifinfomsg`: family and type, index, flags, mask of flags.
    let mut request = [0; LINK_HEADER_LEN];
    request[4..8].copy_from_slice(&index.to_ne_bytes());
    let mut socket = NetlinkSocket::open().ok()?;
    let link = socket.get(RTM_GETLINK, &request).ok()?;
    link.get(LINK_HEADER_LEN..).map(<[u8]>::to_vec)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loopback_is_not_veth() {
        assert_ne!(interface_kind("lo").as_deref(), Some("veth"));
        assert_eq!(interface_kind("no such interface"), None);
    }

    #[test]
    fn temporary_address_is_replaced_by_a_stable_one_on_its_interface() {
        let address = |text: &str, interface: &str, is_stable| HostInterfaceAddress {
            is_stable,
            ..HostInterfaceAddress::new(interface, text.parse::<IpAddr>().unwrap().into())
        };
        let host = HostAddressSnapshot {
            uplinks: Vec::new(),
            addresses: vec![
                address("192.0.2.1", "eth0", true),
                address("fe80::1", "eth0", true),
                address("2001:db8::99", "eth0", false),
                address("2001:db8::1", "eth0", true),
                address("2001:db8::98", "eth1", false),
            ],
            routed: Vec::new(),
        };
        for (routed, expected) in [
            ("2001:db8::99", Some("2001:db8::1")),
            ("2001:db8::1", Some("2001:db8::1")),
            ("2001:db8::98", None),
            ("192.0.2.1", Some("192.0.2.1")),
        ] {
            let expected: Option<IpAddr> = expected.map(|text| text.parse().unwrap());
            assert_eq!(
                host.stable_equivalent(routed.parse().unwrap()),
                expected,
                "{routed}"
            );
        }
    }
}
