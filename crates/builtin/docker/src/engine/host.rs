//! Finds the host on which an engine runs, because the names of its containers point there.
//!
//! A network address does not imply another host: a socket proxy is a container next to this server.

use std::net::IpAddr;

use ipnet::IpNet;
use portolan_client::{LookupError, SshError, look_up};
use portolan_host_network::{
    HostInterfaceAddress, has_docker_port, host_addresses, interfaces, is_veth,
};

use crate::engine::endpoint::EngineEndpoint;

/// The host on which an engine runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum EngineHost {
    /// The host of this server, or the one that `host_ip` describes.
    Default,
    /// Another host, with at least one address.
    Other(Vec<IpAddr>),
    /// The host has not been found yet.
    Unknown,
}

/// The reason why the host of an engine is unknown.
#[derive(Debug, thiserror::Error)]
pub(crate) enum EngineHostError {
    #[error("cannot look up {0}: {1}")]
    Lookup(String, LookupError),
    #[error(transparent)]
    Ssh(#[from] SshError),
    #[error("{0} has only link-local addresses")]
    LinkLocal(String),
    #[error("ssh reaches it through a proxy, as the proxy's own host")]
    BehindProxy,
}

/// A network that this process is attached to.
#[derive(Clone, Copy, Debug)]
struct Link {
    /// The address of this process, with the prefix length of the network.
    network: IpNet,
    has_default_route: bool,
    kind: LinkKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LinkKind {
    /// A network of the containers on this host, seen from the host or from one of them.
    Containers,
    /// A veth interface of a whole system, which may be bridged to the LAN, as in LXC.
    Veth,
    Tunnel,
    Other,
}

/// The domains in which Docker and Podman give their containers a name for the host.
const HOST_DOMAINS: [&str; 2] = [".docker.internal", ".containers.internal"];

impl EngineHost {
    /// Finds the host behind `endpoint`. `is_container` says whether this process has a container to
    /// itself.
    pub(crate) async fn find(
        endpoint: &EngineEndpoint,
        is_container: bool,
    ) -> Result<Self, EngineHostError> {
        let (name, is_proxied) = match endpoint {
            EngineEndpoint::Unix(_) => return Ok(Self::Default),
            EngineEndpoint::Tcp(server) | EngineEndpoint::Tls { server, .. } => {
                (server.host.clone(), false)
            }
            EngineEndpoint::Ssh(engine) => {
                let target = engine.destination().target().await?;
                (target.host, target.is_proxied)
            }
        };
        if HOST_DOMAINS.iter().any(|domain| name.ends_with(domain)) {
            return Ok(Self::Default);
        }

        let found = look_up(&name, 0)
            .await
            .map_err(|error| EngineHostError::Lookup(name.clone(), error))?;
        let addresses = found
            .addresses
            .iter()
            .map(|address| address.ip().to_canonical())
            .collect();
        match Self::at(addresses, &read_links(is_container)) {
            Self::Default if is_proxied => Err(EngineHostError::BehindProxy),
            Self::Unknown => Err(EngineHostError::LinkLocal(name)),
            host => Ok(host),
        }
    }

    /// Decides which host has `addresses`.
    fn at(mut addresses: Vec<IpAddr>, links: &[Link]) -> Self {
        if addresses.iter().any(|address| is_here(*address, links)) {
            return Self::Default;
        }
        // An AAAA record cannot say to which link such an address belongs.
        addresses.retain(|ip| !matches!(ip, IpAddr::V6(v6) if v6.is_unicast_link_local()));
        addresses.sort_unstable();
        addresses.dedup();
        if addresses.is_empty() {
            Self::Unknown
        } else {
            Self::Other(addresses)
        }
    }
}

/// Returns whether `address` belongs to this host or to one of its containers.
fn is_here(address: IpAddr, links: &[Link]) -> bool {
    let is_own = links.iter().any(|link| link.network.addr() == address);
    if is_own || address.is_loopback() || address.is_unspecified() {
        return true;
    }
    // Every link has the same link-local network.
    if matches!(address, IpAddr::V6(v6) if v6.is_unicast_link_local()) {
        return false;
    }

    let on_link = links
        .iter()
        .filter(|link| link.network.contains(&address))
        .max_by_key(|link| link.network.prefix_len());
    let Some(link) = on_link else {
        // A container reaches the host's other bridges through its gateway.
        let is_behind_bridge = links.iter().any(|link| {
            link.has_default_route && matches!(link.kind, LinkKind::Containers | LinkKind::Veth)
        });
        return is_behind_bridge && is_in_default_pool(address);
    };
    match link.kind {
        LinkKind::Containers => true,
        LinkKind::Veth => is_in_default_pool(address),
        LinkKind::Tunnel => false,
        // The owner of a bridge can choose its name.
        LinkKind::Other => !link.has_default_route && is_in_default_pool(address),
    }
}

/// Returns whether `address` is in one of the ranges from which Docker and Podman first take networks.
fn is_in_default_pool(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(v4) => matches!(v4.octets(), [172, 17..=31, ..] | [10, 88 | 89, ..]),
        IpAddr::V6(_) => false,
    }
}

fn read_links(is_container: bool) -> Vec<Link> {
    let routed: Vec<_> = host_addresses()
        .into_iter()
        .filter(|own| own.is_routed)
        .map(|own| own.address)
        .collect();
    // In a sandbox without netlink, only the source addresses of the default routes are known.
    let Ok(interfaces) = interfaces() else {
        return routed
            .into_iter()
            .map(|address| Link {
                network: address.into(),
                has_default_route: true,
                kind: LinkKind::Other,
            })
            .collect();
    };
    let has_own_network = has_own_network(is_container, &interfaces);
    interfaces
        .iter()
        .map(|own| {
            let has_default_route = routed.contains(&own.address);
            // A bridge with the default route is the LAN, even if containers are attached to it.
            let is_renamed_bridge = !has_default_route && has_docker_port(&own.interface);
            let kind = if own.is_container_bridge() || is_renamed_bridge {
                LinkKind::Containers
            } else if own.is_tunnel {
                LinkKind::Tunnel
            } else if !is_veth(own.address) {
                LinkKind::Other
            } else if has_own_network {
                LinkKind::Containers
            } else {
                LinkKind::Veth
            };
            Link {
                network: own.network,
                has_default_route,
                kind,
            }
        })
        .collect()
}

/// Returns whether the process is in a container's network. A container in the host's network sees
/// the engine's bridges, and if that host is in LXC, its veth is on the LAN.
fn has_own_network(is_container: bool, interfaces: &[HostInterfaceAddress]) -> bool {
    is_container
        && !interfaces
            .iter()
            .any(HostInterfaceAddress::is_container_bridge)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns links, of which the first has the default route.
    fn links(networks: &[(&str, LinkKind)]) -> Vec<Link> {
        networks
            .iter()
            .enumerate()
            .map(|(index, (network, kind))| Link {
                network: network.parse().unwrap(),
                has_default_route: index == 0,
                kind: *kind,
            })
            .collect()
    }

    fn ips(texts: &[&str]) -> Vec<IpAddr> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    fn check(links: &[Link], here: &[&str], elsewhere: &[&str]) {
        for address in ips(here) {
            let host = EngineHost::at(vec![address], links);
            assert_eq!(host, EngineHost::Default, "{address}");
        }
        for address in ips(elsewhere) {
            let host = EngineHost::at(vec![address], links);
            assert_eq!(host, EngineHost::Other(vec![address]));
        }
    }

    #[test]
    fn a_host_tells_its_bridges_from_a_lan_in_the_same_range() {
        let links = links(&[
            ("172.20.0.10/24", LinkKind::Other),
            ("192.168.16.1/20", LinkKind::Containers),
            ("172.18.0.1/16", LinkKind::Other),
            ("192.168.122.1/24", LinkKind::Other),
            ("172.30.0.2/24", LinkKind::Tunnel),
        ]);
        check(
            &links,
            &[
                "127.0.1.1",
                "::1",
                "172.20.0.10",
                "192.168.16.5",
                "172.18.0.2",
            ],
            &["172.20.0.20", "172.21.0.20", "192.168.122.7", "172.30.0.3"],
        );
    }

    #[test]
    fn a_container_takes_its_neighbors_and_the_default_bridges_for_its_host() {
        check(
            &links(&[("192.168.16.3/20", LinkKind::Containers)]),
            &["192.168.16.1", "192.168.16.2", "172.17.0.1", "10.88.0.1"],
            &["192.168.1.20", "172.16.0.20", "2001:db8::20"],
        );
    }

    #[test]
    fn the_neighbors_of_a_system_container_are_other_hosts() {
        check(
            &links(&[("192.168.1.10/24", LinkKind::Veth)]),
            &["192.168.1.10"],
            &["192.168.1.20"],
        );
    }

    #[test]
    fn a_container_that_sees_the_bridges_of_its_engine_has_no_network_of_its_own() {
        let interface = |name: &str, network: &str| {
            let network: IpNet = network.parse().unwrap();
            HostInterfaceAddress {
                interface: name.to_owned(),
                address: network.addr(),
                network,
                link_address: None,
                is_tunnel: false,
                can_broadcast: true,
                has_neighbors: true,
                is_stable: true,
            }
        };
        let interfaces = [
            interface("eth0", "192.168.1.10/24"),
            interface("docker0", "172.17.0.1/16"),
        ];
        assert!(!has_own_network(true, &interfaces));
        assert!(has_own_network(true, &interfaces[..1]));
        assert!(!has_own_network(false, &interfaces[..1]));
    }

    #[tokio::test]
    async fn the_host_is_found_for_each_scheme() {
        let remote = EngineHost::Other(ips(&["2001:db8:7::7"]));
        for (url, expected) in [
            ("tcp://[2001:db8:7::7]", &remote),
            ("https://[2001:db8:7::7]", &remote),
            ("ssh://dns@[2001:db8:7::7]:2222", &remote),
            ("tcp://host.docker.internal", &EngineHost::Default),
        ] {
            let endpoint = EngineEndpoint::parse(url, Some("/certs".as_ref())).unwrap();
            let host = EngineHost::find(&endpoint, false).await.unwrap();
            assert_eq!(host, *expected, "{url}");
        }
    }

    #[test]
    fn a_link_local_address_is_left_out() {
        let links = links(&[("fe80::1/64", LinkKind::Containers)]);
        assert_eq!(
            EngineHost::at(ips(&["fe80::2", "2001:db8::2", "192.0.2.2"]), &links),
            EngineHost::Other(ips(&["192.0.2.2", "2001:db8::2"]))
        );
        assert_eq!(
            EngineHost::at(ips(&["fe80::2"]), &links),
            EngineHost::Unknown
        );
    }
}
