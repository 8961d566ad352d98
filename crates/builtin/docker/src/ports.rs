//! The addresses of the host at which a container's ports are published.

use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use bollard::models::{PortMap, PortSummary};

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

    /// Parses the host address of each port. Podman leaves it empty for all addresses.
    fn new<'a>(texts: impl Iterator<Item = Option<&'a str>>) -> Self {
        let parse = |text: Option<&str>| text.and_then(|text| text.parse().ok());
        let all = IpAddr::V6(Ipv6Addr::UNSPECIFIED);
        let addresses = texts.map(|text| parse(text).unwrap_or(all));
        let mut addresses: Vec<IpAddr> = addresses.collect();
        addresses.sort_unstable();
        addresses.dedup();
        if addresses.is_empty() {
            Self::None
        } else if addresses.contains(&all) {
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
