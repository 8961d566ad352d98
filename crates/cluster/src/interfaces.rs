//! The addresses and networks of this machine.

use std::io;
use std::net::IpAddr;
use std::net::Ipv4Addr;

use ipnet::IpNet;
use nix::ifaddrs::getifaddrs;
use nix::net::if_::InterfaceFlags;
use nix::sys::socket::SockaddrLike as _;
use nix::sys::socket::SockaddrStorage;

/// An address of this machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LocalInterface {
    /// What it is called.
    pub(crate) name: String,
    /// Its address.
    pub(crate) address: IpAddr,
    /// The network that is reached without a router.
    pub(crate) network: IpNet,
    /// Whether it leads to one other host only, as those of a VPN do.
    pub(crate) is_tunnel: bool,
    /// Whether it is up, and can send to all hosts of its network at once.
    pub(crate) can_broadcast: bool,
}

/// The addresses of this machine.
pub(crate) fn interfaces() -> io::Result<Vec<LocalInterface>> {
    let interfaces = getifaddrs()?.filter_map(|interface| {
        let address = ip(&interface.address?)?;
        let mask = interface.netmask.as_ref().and_then(ip);
        let network = mask.and_then(|mask| IpNet::with_netmask(address, mask).ok());
        let broadcasts = InterfaceFlags::IFF_UP | InterfaceFlags::IFF_BROADCAST;
        Some(LocalInterface {
            name: interface.interface_name,
            address,
            network: network.unwrap_or_else(|| IpNet::from(address)),
            is_tunnel: interface.flags.contains(InterfaceFlags::IFF_POINTOPOINT),
            can_broadcast: interface.flags.contains(broadcasts),
        })
    });
    Ok(interfaces.collect())
}

/// Whether an interface is a network of containers on this machine.
pub(crate) fn is_bridge(name: &str) -> bool {
    name == "docker0" || name.starts_with("br-") || name.starts_with("veth")
}

// === impl Interface ===

impl LocalInterface {
    /// The address that all hosts of its network listen to, if that is a LAN:
    /// neither a tunnel nor a network of containers.
    ///
    /// It follows from the network (RFC 919 §7). The system's word is of no use:
    /// where nobody has set one, getifaddrs(3) gives the machine's own address.
    pub(crate) fn broadcast(&self) -> Option<Ipv4Addr> {
        let IpNet::V4(network) = self.network else {
            return None;
        };
        let is_lan = self.can_broadcast && !self.is_tunnel && !is_bridge(&self.name);
        // RFC 3021 §2.1: two hosts need no such address.
        (is_lan && network.prefix_len() < 31).then(|| network.broadcast())
    }
}

/// The IP address in an address of any kind.
fn ip(address: &SockaddrStorage) -> Option<IpAddr> {
    // A netmask of IPv6 may come without a family.
    address.family()?;
    let v4 = address
        .as_sockaddr_in()
        .map(|address| IpAddr::V4(address.ip()));
    v4.or_else(|| {
        address
            .as_sockaddr_in6()
            .map(|address| IpAddr::V6(address.ip()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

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
        ] {
            let interface = interface(name, network);
            let expected = expected.map(|text| text.parse().unwrap());
            assert_eq!(interface.broadcast(), expected, "{name} {network}");
        }
        let down = LocalInterface {
            can_broadcast: false,
            ..interface("eth0", "10.12.0.1/24")
        };
        let tunnel = LocalInterface {
            is_tunnel: true,
            ..interface("tun0", "10.12.0.1/24")
        };
        assert_eq!([down.broadcast(), tunnel.broadcast()], [None, None]);
    }

    /// An interface that is up.
    fn interface(name: &str, network: &str) -> LocalInterface {
        let network: IpNet = network.parse().unwrap();
        LocalInterface {
            name: name.to_owned(),
            address: network.addr(),
            network,
            is_tunnel: false,
            can_broadcast: true,
        }
    }
}
