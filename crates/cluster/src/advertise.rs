//! The address that other members reach this one by.
//!
//! Nobody notices a wrong one at once: members join, and fall out again when
//! the answers to their probes go elsewhere. So it is derived from whom we want
//! to reach, and never from what an interface happens to be called first.

use std::io;
use std::net::IpAddr;
use std::net::Ipv4Addr;
use std::net::Ipv6Addr;
use std::net::SocketAddr;
use std::net::UdpSocket;
use std::path::Path;

use portolan_proto::{is_documentation, is_private};

use crate::config::ClusterConfig;
use crate::interfaces::LocalInterface;
use crate::interfaces::interfaces;
use crate::interfaces::is_bridge;
use crate::seeds::SeedResolver;

#[cfg(test)]
mod tests;

/// The address, and why it is that.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AdvertisedAddress {
    /// The address.
    pub(crate) address: SocketAddr,
    /// Why, for people.
    pub(crate) reason: String,
    /// The interface that has it, if the address was found out: it is followed.
    pub(crate) interface: Option<String>,
}

/// There is no address that others could reach.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}: set cluster_advertise_addr or CLUSTER_ADVERTISE_ADDR")]
pub struct AdvertiseError {
    /// What is missing.
    reason: &'static str,
    /// Whether there may be an address later.
    pub(crate) is_transient: bool,
}

/// What the decision is made from.
#[derive(Clone, Debug)]
struct AdvertiseInputs {
    /// Address that is bound.
    bind: SocketAddr,
    /// What was configured.
    configured: Option<(IpAddr, Option<u16>)>,
    /// Where the names of this member point.
    host_ips: Vec<IpAddr>,
    /// The addresses of this machine.
    interfaces: Vec<LocalInterface>,
    /// Whether this is a container.
    container: bool,
    /// The first seed that there is a route to.
    seed: Option<SeedRoute>,
    /// What the default routes send from.
    default: Vec<IpAddr>,
}

/// The way to somebody.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct SeedRoute {
    /// Who it is.
    to: IpAddr,
    /// What we send from.
    source: IpAddr,
}

/// Addresses behind the default route, to which nothing is sent: for
/// documentation (RFC 5737, RFC 3849).
const ROUTE_PROBES: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)),
    IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)),
];

/// What tells a process that it is in a container: Docker's file, and Podman's.
const CONTAINER_FILES: [&str; 2] = ["/.dockerenv", "/run/.containerenv"];

/// Finds the address. Looks up seeds, if it takes them to know.
pub(crate) async fn decide(
    config: &ClusterConfig,
    seeds: &SeedResolver,
) -> Result<AdvertisedAddress, AdvertiseError> {
    let mut facts = AdvertiseInputs {
        bind: config.bind,
        configured: config.advertise,
        host_ips: config.host_ips.clone(),
        interfaces: interfaces().unwrap_or_default(),
        container: CONTAINER_FILES.iter().any(|file| Path::new(file).exists()),
        seed: None,
        default: ROUTE_PROBES
            .iter()
            .filter_map(|probe| source_address_for(*probe).ok())
            .collect(),
    };
    if let Some(known) = facts.without_seeds() {
        return known;
    }
    let found = seeds.resolve(&config.settings.seeds).await;
    let fitting = found
        .iter()
        .map(SocketAddr::ip)
        .filter(|ip| facts.is_supported(*ip));
    let mut routes = fitting.filter_map(|to| {
        source_address_for(to)
            .ok()
            .map(|source| SeedRoute { to, source })
    });
    facts.seed = routes.next();
    facts.choose()
}

/// Returns whether the detected address is public. The configuration warns about a configured one.
pub(crate) fn is_exposed(config: &ClusterConfig, advertised: &AdvertisedAddress) -> bool {
    let configured = config.advertise.is_some() || !config.bind.ip().is_unspecified();
    !configured && is_public(advertised.address.ip())
}

/// The address after `current`, if the machine has lost that one; `None` as long
/// as there is nothing better. Another interface is considered once it is gone
/// `for_long`, and a tunnel never: a VPN that takes the default route does not lead
/// to the other members.
pub(crate) async fn find_replacement(
    current: &AdvertisedAddress,
    for_long: bool,
    config: &ClusterConfig,
    seeds: &SeedResolver,
) -> Option<AdvertisedAddress> {
    let interfaces = interfaces().ok()?;
    if let Some(ip) = successor(current, &interfaces) {
        let address = SocketAddr::new(ip, current.address.port());
        return Some(AdvertisedAddress {
            address,
            reason: "the current address of its interface".to_owned(),
            interface: current.interface.clone(),
        });
    }
    if !for_long {
        return None;
    }
    let next = decide(config, seeds).await.ok()?;
    let is_tunnel = |name: &Option<String>| {
        let mut named = interfaces
            .iter()
            .filter(|it| Some(&it.name) == name.as_ref());
        named.any(|interface| interface.is_tunnel)
    };
    let is_better = next.address != current.address && !is_tunnel(&next.interface);
    is_better.then_some(next)
}

/// Whether this machine has lost an address that was found out.
pub(crate) fn is_lost(current: &AdvertisedAddress) -> bool {
    // Where the system does not tell, nothing is known to have changed.
    let has = |interfaces: Vec<LocalInterface>| {
        let mut addresses = interfaces.iter().map(|interface| interface.address);
        addresses.any(|address| address == current.address.ip())
    };
    current.interface.is_some() && interfaces().is_ok_and(|interfaces| !has(interfaces))
}

/// The address that an interface has in the place of the one it had.
fn successor(current: &AdvertisedAddress, interfaces: &[LocalInterface]) -> Option<IpAddr> {
    let before = current.address.ip();
    let is_replacement = |it: &&LocalInterface| {
        Some(&it.name) == current.interface.as_ref()
            && it.address.is_ipv4() == before.is_ipv4()
            && !is_link_local(it.address)
    };
    interfaces.iter().find(is_replacement).map(|it| it.address)
}

/// Whether an address means something on its own link only.
fn is_link_local(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    }
}

/// Whether an address may be reached from anywhere: neither loopback,
/// link-local, for private use (RFC 1918, RFC 4193), shared (RFC 6598) nor for
/// documentation.
fn is_public(address: IpAddr) -> bool {
    let address = address.to_canonical();
    !(is_private(address) || address.is_unspecified() || is_documentation(address))
}

// === impl Facts ===

impl AdvertiseInputs {
    /// The address, if it takes no seed to know it.
    fn without_seeds(&self) -> Option<Result<AdvertisedAddress, AdvertiseError>> {
        if let Some((ip, port)) = self.configured {
            if ip.is_unspecified() {
                return Some(Err(AdvertiseError {
                    reason: "the advertised address cannot be 0.0.0.0 or ::",
                    is_transient: false,
                }));
            }
            let address = SocketAddr::new(ip, port.unwrap_or_else(|| self.bind.port()));
            let reason = "configured".to_owned();
            return Some(Ok(AdvertisedAddress {
                address,
                reason,
                interface: None,
            }));
        }
        if !self.bind.ip().is_unspecified() {
            let bound = self.advertise(self.bind.ip(), "the bind address".to_owned());
            return Some(bound.map(|bound| AdvertisedAddress {
                interface: None,
                ..bound
            }));
        }
        let ours = |ip: &&IpAddr| self.interface(**ip).is_some_and(|i| !is_bridge(&i.name));
        let host_ip = self
            .host_ips
            .iter()
            .filter(|ip| self.is_supported(**ip))
            .find(ours)?;
        Some(self.advertise(
            *host_ip,
            "host_ip, which is an address of this host".to_owned(),
        ))
    }

    /// The address.
    fn choose(&self) -> Result<AdvertisedAddress, AdvertiseError> {
        if let Some(known) = self.without_seeds() {
            return known;
        }
        if let Some(route) = self.seed
            && let Some((ip, reason)) = self.address_for_seed(route)
        {
            return self.advertise(ip, reason);
        }
        let usable = |ip: &&IpAddr| self.is_supported(**ip) && self.looks_reachable(**ip);
        if let Some(ip) = self.default.iter().find(usable) {
            return self.advertise(*ip, "the source address of the default route".to_owned());
        }
        let mut rest = self
            .interfaces
            .iter()
            .map(|interface| &interface.address)
            .filter(usable);
        match (rest.next(), rest.next()) {
            (Some(ip), None) => {
                self.advertise(*ip, "the only usable address of this host".to_owned())
            }
            (Some(_), Some(_)) => {
                no_address("this host has several addresses that other members might reach")
            }
            (None, _) => no_address("this host has no address that other members can reach"),
        }
    }

    /// The address that a seed reaches us by, if that can be told.
    fn address_for_seed(&self, route: SeedRoute) -> Option<(IpAddr, String)> {
        let SeedRoute { to, source } = route;
        let interface = self.interface(source);
        let on_link = interface.is_some_and(|interface| interface.network.contains(&to));
        if source.is_loopback() {
            let reason = format!("the seed {to} is on this machine");
            return to.is_loopback().then_some((source, reason));
        }
        if on_link {
            return Some((
                source,
                format!("the source address for the seed {to}, which is on the same link"),
            ));
        }
        let published = self.host_ips.iter().find(|ip| self.is_supported(**ip));
        if let Some(host_ip) = published.filter(|_| self.container) {
            // The container's own address means nothing beyond its network.
            let reason =
                format!("host_ip, because the seed {to} is outside the container's network");
            return Some((*host_ip, reason));
        }
        let bridge = interface.is_some_and(|interface| is_bridge(&interface.name));
        (!bridge).then(|| {
            (
                source,
                format!("the source address of the route to the seed {to}"),
            )
        })
    }

    /// Whether an address is of a family that is bound.
    fn is_supported(&self, ip: IpAddr) -> bool {
        (self.bind.is_ipv6() || ip.is_ipv4()) && !ip.is_unspecified() && !ip.is_multicast()
    }

    /// Whether others may reach an address of ours, by what it looks like.
    fn looks_reachable(&self, ip: IpAddr) -> bool {
        let bridge = self
            .interface(ip)
            .is_some_and(|interface| is_bridge(&interface.name));
        !ip.is_loopback() && !is_link_local(ip) && !bridge
    }

    /// The interface that has an address.
    fn interface(&self, ip: IpAddr) -> Option<&LocalInterface> {
        self.interfaces
            .iter()
            .find(|interface| interface.address == ip)
    }

    /// An address with the port that is bound.
    #[expect(
        clippy::unnecessary_wraps,
        reason = "every way of the decision ends in a result"
    )]
    fn advertise(&self, ip: IpAddr, reason: String) -> Result<AdvertisedAddress, AdvertiseError> {
        Ok(AdvertisedAddress {
            address: SocketAddr::new(ip, self.bind.port()),
            reason,
            interface: self.interface(ip).map(|interface| interface.name.clone()),
        })
    }
}

/// No address.
fn no_address(reason: &'static str) -> Result<AdvertisedAddress, AdvertiseError> {
    Err(AdvertiseError {
        reason,
        is_transient: true,
    })
}

/// The address that is sent from on the way to another. Sends nothing.
fn source_address_for(to: IpAddr) -> io::Result<IpAddr> {
    let any: IpAddr = match to {
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((any, 0))?;
    // Any port but none.
    socket.connect((to, 9))?;
    socket.local_addr().map(|address| address.ip())
}
