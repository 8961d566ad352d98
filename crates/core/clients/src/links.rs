//! The networks in which this host can learn MAC addresses, and how it makes the kernel ask for one.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6, UdpSocket};

use ipnet::IpNet;
use nix::net::if_::if_nametoindex;
use portolan_host_network::HostInterfaceAddress;
use portolan_server::bind::is_link_local;

/// The networks of this host's interfaces that have neighbors, which excludes loopback and tunnels.
#[derive(Debug, Default)]
pub(crate) struct HostLinks {
    /// The networks, each with this host's address in it.
    pub(crate) networks: Vec<IpNet>,
    /// The indexes of the interfaces that have more than a link-local address.
    interfaces: BTreeSet<u32>,
}

/// The port of the discard service (RFC 863).
const DISCARD_PORT: u16 = 9;

/// The prefix length of an IPv6 link. An address from DHCP has 128, but is on such a link too.
const IPV6_LINK_PREFIX: u8 = 64;

impl HostLinks {
    pub(crate) fn new(interfaces: &[HostInterfaceAddress]) -> Self {
        let mut links = Self::default();
        for own in interfaces.iter().filter(|own| own.has_neighbors) {
            let prefix = own.network.prefix_len().min(IPV6_LINK_PREFIX);
            links.networks.extend(IpNet::new(own.address, prefix));
            if !is_link_local(own.address) {
                links
                    .interfaces
                    .extend(if_nametoindex(own.interface.as_str()));
            }
        }
        links
    }

    /// Returns whether `address` belongs to another host in one of the networks.
    pub(crate) fn has_neighbor(&self, address: IpAddr) -> bool {
        let networks = || self.networks.iter();
        networks().any(|network| network.contains(&address))
            && networks().all(|network| network.addr() != address)
    }

    /// Sends an empty datagram to `address`, for which the kernel must find the MAC address. Asking
    /// it directly would need a privilege. After a failure, the address just stays unknown.
    pub(crate) fn solicit(&self, address: IpAddr) {
        let any: IpAddr = match address {
            IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
            IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
        };
        let socket = UdpSocket::bind(SocketAddr::new(any, 0)).ok();
        let Some(socket) = socket.filter(|socket| socket.set_nonblocking(true).is_ok()) else {
            return;
        };
        match address {
            // A query does not say on which link it arrived.
            IpAddr::V6(address) if address.is_unicast_link_local() => {
                for index in &self.interfaces {
                    drop(socket.send_to(&[], SocketAddrV6::new(address, DISCARD_PORT, 0, *index)));
                }
            }
            _ => drop(socket.send_to(&[], SocketAddr::new(address, DISCARD_PORT))),
        }
    }
}
