//! The addresses of the host at which a container's ports are published.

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
    /// Converts the ports in an entry of the container list.
    pub(crate) fn from_list(ports: Option<Vec<PortSummary>>) -> Self {
        let published = ports.iter().flatten().filter(|it| it.public_port.is_some());
        Self::new(published.map(|port| port.ip.as_deref()))
    }

    /// Converts the ports in an inspection.
    pub(crate) fn from_inspection(ports: Option<&PortMap>) -> Self {
        let bindings = ports
            .into_iter()
            .flat_map(PortMap::values)
            .flatten()
            .flatten();
        Self::new(bindings.map(|binding| binding.host_ip.as_deref()))
    }

    fn new<'a>(texts: impl Iterator<Item = Option<&'a str>>) -> Self {
        let mut addresses: Vec<IpAddr> = texts.map(host_address).collect();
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

/// A port of the host that leads to a port of a container.
#[derive(Clone, Copy, Debug)]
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
pub(crate) fn port_mappings(ports: &[PortSummary]) -> Vec<PortMapping> {
    let mapping = |port: &PortSummary| {
        Some(PortMapping {
            host: SocketAddr::new(host_address(port.ip.as_deref()), port.public_port?),
            container: port.private_port,
            protocol: port.typ?,
        })
    };
    ports.iter().filter_map(mapping).collect()
}

/// Returns the TCP ports of the host that a container is configured to publish. They have no effect
/// in the host's network, and of a range the engine takes any port that is free.
pub(crate) fn tcp_bindings(config: HostConfig) -> Vec<SocketAddr> {
    let ports = config
        .port_bindings
        .filter(|_| config.network_mode.as_deref() != Some("host"));
    ports
        .into_iter()
        .flatten()
        .filter(|(port, _)| {
            port.split_once('/')
                .is_none_or(|(_, protocol)| protocol == "tcp")
        })
        .flat_map(|(_, bindings)| bindings.unwrap_or_default())
        .filter_map(|binding| {
            Some(SocketAddr::new(
                host_address(binding.host_ip.as_deref()),
                binding.host_port?.parse().ok()?,
            ))
        })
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
            let ports = serde_json::from_str(listed).unwrap();
            assert_eq!(PublishedPorts::from_list(ports), expected);
            let ports: Option<PortMap> = serde_json::from_str(inspected).unwrap();
            assert_eq!(PublishedPorts::from_inspection(ports.as_ref()), expected);
        }
    }
}
