//! The addresses and networks of this machine.

use std::io;
use std::net::{IpAddr, Ipv4Addr};

use ipnet::IpNet;
use nix::ifaddrs::getifaddrs;
use nix::net::if_::InterfaceFlags;
use nix::sys::socket::{SockaddrLike as _, SockaddrStorage};

/// One address of a network interface of this machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LocalInterface {
    pub(crate) name: String,
    pub(crate) address: IpAddr,
    /// The directly connected network.
    pub(crate) network: IpNet,
    /// Whether the interface is point-to-point, as VPN interfaces are.
    pub(crate) is_tunnel: bool,
    /// Whether the interface is up and supports broadcast.
    pub(crate) can_broadcast: bool,
}

/// Lists the interface addresses of this machine.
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

/// Returns whether an interface name belongs to a container network.
pub(crate) fn is_bridge(name: &str) -> bool {
    name == "docker0" || name.starts_with("br-") || name.starts_with("veth")
}

impl LocalInterface {
    /// Returns the broadcast address if the interface is on a LAN, rather than a tunnel or
    /// container network.
    ///
    /// The address is computed from the network (RFC 919 §7), because getifaddrs(3) returns the
    /// machine's own address if none was configured.
    pub(crate) fn broadcast(&self) -> Option<Ipv4Addr> {
        let IpNet::V4(network) = self.network else {
            return None;
        };
        let is_lan = self.can_broadcast && !self.is_tunnel && !is_bridge(&self.name);
        // Point-to-point /31 networks have no broadcast address (RFC 3021 §2.1).
        (is_lan && network.prefix_len() < 31).then(|| network.broadcast())
    }
}

/// Extracts the IP address from a socket address of any family.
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
