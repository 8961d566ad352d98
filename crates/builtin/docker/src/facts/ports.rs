//! The addresses of the host at which a container's ports are published.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use bollard::models::{HostConfig, PortMap, PortSummary, PortSummaryTypeEnum};

/// The addresses at which other hosts reach a container's ports.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum PublishedPorts {
    /// The container publishes no port.
    None,
    /// The container listens on all addresses, or nothing is known about its ports.
    #[default]
    Everywhere,
    /// All of the container's ports are published at these addresses of the host, or at all of its IPv4
    /// addresses if they include 0.0.0.0.
    At(Box<[IpAddr]>),
    /// The container has these addresses in the LAN, and is in no network of the host.
    Own(Arc<[IpAddr]>),
}

const ALL_ADDRESSES: IpAddr = IpAddr::V6(Ipv6Addr::UNSPECIFIED);

impl PublishedPorts {
    pub(crate) fn new(ports: &[PortMapping]) -> Self {
        let mut addresses: Vec<_> = ports.iter().map(|port| port.host.ip()).collect();
        addresses.sort_unstable();
        addresses.dedup();
        if addresses.is_empty() {
            Self::None
        } else if addresses.contains(&ALL_ADDRESSES) {
            Self::Everywhere
        } else {
            Self::At(addresses.into())
        }
    }

    /// Returns the host addresses to which the ports are restricted.
    pub(crate) fn addresses(&self) -> &[IpAddr] {
        match self {
            Self::At(addresses) => addresses,
            Self::None | Self::Everywhere | Self::Own(_) => &[],
        }
    }
}

/// The way in which a container's settings let TCP connections from the host's network in.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Exposure {
    /// Only an inspection shows the settings.
    #[default]
    Uninspected,
    /// It uses the host's network.
    Host,
    /// It asks for no published port.
    Closed,
    /// It asks for a published port, or may get connections in another way.
    Open,
}

impl Exposure {
    pub(crate) fn new(config: &HostConfig) -> Self {
        if config.network_mode.as_deref() == Some("host") {
            return Self::Host;
        }
        let mut ports = config.port_bindings.iter().flat_map(|ports| ports.keys());
        if config.publish_all_ports == Some(true) || ports.any(|port| !port.ends_with("/udp")) {
            Self::Open
        } else {
            Self::Closed
        }
    }
}

/// A port of the host that leads to a port of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PortMapping {
    pub(crate) host: SocketAddr,
    pub(crate) container: u16,
    pub(crate) protocol: PortSummaryTypeEnum,
}

impl PortMapping {
    pub(crate) fn is_tcp(&self) -> bool {
        self.protocol == PortSummaryTypeEnum::TCP
    }
}

/// Returns the published ones among the ports in an entry of the container list.
pub(crate) fn from_list(ports: &[PortSummary]) -> Vec<PortMapping> {
    let mapping = |port: &PortSummary| {
        Some(PortMapping {
            host: SocketAddr::new(host_address(port.ip.as_deref()), port.public_port?),
            container: port.private_port,
            protocol: port.typ.unwrap_or(PortSummaryTypeEnum::TCP),
        })
    };
    // Engines list them in a random order.
    let sorted: BTreeSet<_> = ports.iter().filter_map(mapping).collect();
    sorted.into_iter().collect()
}

/// Converts the ports in an inspection. A host port is zero if the engine chooses it at the start.
pub(crate) fn from_inspection(ports: Option<PortMap>) -> Vec<PortMapping> {
    let mut mappings = BTreeSet::new();
    for (port, bindings) in ports.into_iter().flatten() {
        let (container, protocol) = port.split_once('/').unwrap_or((&port, "tcp"));
        mappings.extend(bindings.into_iter().flatten().filter_map(|binding| {
            let port = binding.host_port.and_then(|port| port.parse().ok());
            Some(PortMapping {
                host: SocketAddr::new(
                    host_address(binding.host_ip.as_deref()),
                    port.unwrap_or_default(),
                ),
                container: container.parse().ok()?,
                protocol: protocol.parse().ok()?,
            })
        }));
    }
    mappings.into_iter().collect()
}

/// Returns the TCP ports of the host among `ports`.
pub(crate) fn tcp_bindings(ports: &[PortMapping]) -> Vec<SocketAddr> {
    ports
        .iter()
        .filter(|port| port.is_tcp() && port.host.port() != 0)
        .map(|port| port.host)
        .collect()
}

/// Parses the host address of a port, which may be left empty for all addresses.
fn host_address(text: Option<&str>) -> IpAddr {
    text.and_then(|text| text.parse().ok())
        .unwrap_or(ALL_ADDRESSES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_and_inspections_give_the_same_addresses() {
        let second = PublishedPorts::At(["192.0.2.2".parse().unwrap()].into());
        for (listed, inspected, expected) in [
            ("null", "null", PublishedPorts::None),
            (
                r#"[{"Type": "tcp", "PrivatePort": 80}]"#,
                r#"{"80/tcp": null}"#,
                PublishedPorts::None,
            ),
            (
                r#"[{"IP": "192.0.2.2", "Type": "tcp", "PrivatePort": 80, "PublicPort": 80}, {"Type": "tcp", "PrivatePort": 9}]"#,
                r#"{"80/tcp": [{"HostIp": "192.0.2.2", "HostPort": "80"}], "9/tcp": null}"#,
                second,
            ),
            (
                r#"[{"IP": "192.0.2.2", "Type": "tcp", "PrivatePort": 80, "PublicPort": 80},
                    {"Type": "tcp", "PrivatePort": 9, "PublicPort": 9}]"#,
                r#"{"80/tcp": [{"HostIp": "192.0.2.2"}], "9/tcp": [{"HostIp": ""}]}"#,
                PublishedPorts::Everywhere,
            ),
        ] {
            let listed: Option<Vec<_>> = serde_json::from_str(listed).unwrap();
            let inspected = serde_json::from_str(inspected).unwrap();
            for ports in [
                from_list(&listed.unwrap_or_default()),
                from_inspection(inspected),
            ] {
                assert_eq!(PublishedPorts::new(&ports), expected);
            }
        }
    }
}
