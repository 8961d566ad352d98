//! A container's networks and its addresses in them.

use std::collections::{BTreeSet, HashMap};
use std::net::IpAddr;

use bollard::models::EndpointSettings;

use crate::escape::escape_list_for_log;
use crate::facts::ports::PublishedPorts;

/// The networks that a container is in, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ContainerNetworks {
    /// Sorted by name. A tree would take 900 bytes for the usual single network.
    networks: Vec<(String, NetworkAttachment)>,
    ports: PublishedPorts,
    /// The container's Compose project, which prefixes the names of its networks.
    project: Option<String>,
}

/// A container's place in one network.
#[derive(Clone, Debug, PartialEq, Eq)]
struct NetworkAttachment {
    /// At most one address of each family, IPv4 first.
    addresses: Vec<IpAddr>,
    /// The gateway priority. The network with the highest one provides the default route.
    priority: i64,
    /// The ID of the network, if the engine reports it.
    id: Option<String>,
}

/// The IDs of an engine's networks in which a container has an address of its own in the LAN.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LanNetworks(BTreeSet<String>);

const MAX_LAN_NETWORKS: usize = 4_096;

impl LanNetworks {
    /// Returns whether the networks of this driver are part of the LAN.
    pub(crate) fn is_driver(driver: &str) -> bool {
        matches!(driver, "macvlan" | "ipvlan")
    }

    /// Adds networks. They are never removed, because IDs are not reused.
    pub(crate) fn add(&mut self, ids: impl IntoIterator<Item = String>) {
        for id in ids {
            if self.0.len() < MAX_LAN_NETWORKS {
                self.0.insert(id);
            }
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn has(&self, attachment: &NetworkAttachment) -> bool {
        attachment.id.as_ref().is_some_and(|id| self.0.contains(id))
    }
}

impl ContainerNetworks {
    /// Converts bollard's models of a container's networks.
    pub(crate) fn new(endpoints: Option<HashMap<String, EndpointSettings>>) -> Self {
        let networks = endpoints.into_iter().flatten().map(|(name, endpoint)| {
            let texts = [&endpoint.ip_address, &endpoint.global_ipv6_address];
            let priority = endpoint.gw_priority.unwrap_or_default();
            (
                name,
                NetworkAttachment {
                    id: endpoint.network_id,
                    ..NetworkAttachment::new(texts.map(Option::as_deref), priority)
                },
            )
        });
        let mut networks: Vec<_> = networks.collect();
        networks.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
        networks.shrink_to_fit();
        Self {
            networks,
            ..Self::default()
        }
    }

    /// Converts the `NetworkSettings` of an inspection that are given as JSON.
    #[cfg(test)]
    pub(crate) fn parse(json: &str) -> Self {
        let settings: bollard::models::NetworkSettings =
            crate::engine::lenient::object(json).unwrap();
        Self::new(settings.networks)
    }

    /// Sets the Compose project of the container.
    pub(crate) fn with_project(self, project: Option<&str>) -> Self {
        Self {
            project: project.map(str::to_owned),
            ..self
        }
    }

    /// Sets the published ports. A container in the host's network needs none to be reachable.
    pub(crate) fn with_ports(self, ports: PublishedPorts) -> Self {
        if self.is_host() {
            self
        } else {
            Self { ports, ..self }
        }
    }

    /// Makes ports at 0.0.0.0 count as published in both families, unless the container's networks have
    /// only IPv4. With pasta, the engine reports no network.
    pub(crate) fn extend_ipv4_wildcard(&mut self) {
        let own = self.all_addresses();
        let has_ipv6 = own.is_empty() || own.iter().any(IpAddr::is_ipv6);
        if has_ipv6 && self.ports.addresses().iter().any(IpAddr::is_unspecified) {
            self.ports = PublishedPorts::Everywhere;
        }
    }

    /// Returns the addresses at which other hosts reach the container's ports.
    pub(crate) fn ports(&self, lan: &LanNetworks) -> PublishedPorts {
        let own = self.addresses(&[]);
        if !own.is_empty()
            && self
                .networks
                .iter()
                .all(|(_, attachment)| lan.has(attachment))
        {
            PublishedPorts::Own(own.into())
        } else {
            self.ports.clone()
        }
    }

    /// Returns the name of a network in which the container has an address in the LAN, and that address.
    pub(crate) fn lan_address(&self, lan: &LanNetworks) -> Option<(String, IpAddr)> {
        self.networks
            .iter()
            .filter(|(_, attachment)| lan.has(attachment))
            .find_map(|(name, attachment)| Some((name.clone(), *attachment.addresses.first()?)))
    }

    /// Adds a network with addresses in Swarm's format, such as `10.0.1.5/24`.
    pub(crate) fn attach(&mut self, network: String, addresses: &[String]) {
        let first = |is_v6: bool| {
            let address = addresses.iter().find(|it| it.contains(':') == is_v6)?;
            address.split('/').next()
        };
        let attachment = NetworkAttachment::new([first(false), first(true)], 0);
        match self.position(&network) {
            Ok(index) => self.networks[index].1 = attachment,
            Err(index) => self.networks.insert(index, (network, attachment)),
        }
    }

    /// Returns whether the container is in no network.
    pub(crate) fn is_empty(&self) -> bool {
        self.networks.is_empty()
    }

    /// Returns whether the container is in the host's network.
    pub(crate) fn is_host(&self) -> bool {
        self.get("host").is_some()
    }

    /// Returns whether the container has no address in a network that gives one, as while it stops.
    pub(crate) fn lacks_address(&self) -> bool {
        self.networks
            .iter()
            .any(|(name, attachment)| gives_address(name) && attachment.addresses.is_empty())
    }

    /// Iterates over the ID of each network, or else its name, with the container's addresses in it.
    pub(crate) fn attachments(&self) -> impl Iterator<Item = (&str, &[IpAddr])> {
        self.networks.iter().map(|(name, attachment)| {
            let id = attachment.id.as_deref().filter(|id| !id.is_empty());
            (id.unwrap_or(name), &*attachment.addresses)
        })
    }

    /// Returns whether the container is in `network`, given by its full name or its name in the
    /// Compose file.
    pub(crate) fn has(&self, network: &str) -> bool {
        self.find(network).is_some()
    }

    /// Returns the network names, escaped for logging.
    pub(crate) fn names_for_log(&self) -> String {
        escape_list_for_log(self.networks.iter().map(|(name, _)| name.as_str()))
    }

    /// Returns at most one address per family from the first of the `wanted` networks that the
    /// container is in. If `wanted` is empty, uses the network of the default route.
    pub(crate) fn addresses(&self, wanted: &[String]) -> Vec<IpAddr> {
        let chosen = self.chosen(wanted);
        chosen.map_or_else(Vec::new, |(_, attachment)| attachment.addresses.clone())
    }

    pub(crate) fn all_addresses(&self) -> Vec<IpAddr> {
        self.networks
            .iter()
            .flat_map(|(_, attachment)| &attachment.addresses)
            .copied()
            .collect()
    }

    /// Returns whether the container should have an address in the selected network. That holds for
    /// all networks except `host` and `none`.
    pub(crate) fn expects_address(&self, wanted: &[String]) -> bool {
        let chosen = self.chosen(wanted);
        chosen.is_some_and(|(name, _)| gives_address(name))
    }

    /// Selects the first of the `wanted` networks that the container is in, or the network of the
    /// default route if `wanted` is empty.
    fn chosen(&self, wanted: &[String]) -> Option<&(String, NetworkAttachment)> {
        if !wanted.is_empty() {
            return wanted.iter().find_map(|network| self.find(network));
        }
        self.networks
            .iter()
            .min_by_key(|(name, attachment)| (std::cmp::Reverse(attachment.priority), name))
    }

    /// Finds a network by its exact name, or else with the Compose project as prefix.
    fn find(&self, network: &str) -> Option<&(String, NetworkAttachment)> {
        let of_project = || {
            let project = self.project.as_deref()?;
            self.get(&format!("{project}_{network}"))
        };
        self.get(network).or_else(of_project)
    }

    fn get(&self, name: &str) -> Option<&(String, NetworkAttachment)> {
        self.networks.get(self.position(name).ok()?)
    }

    /// Returns the index of a network, or the index at which to insert it.
    fn position(&self, name: &str) -> Result<usize, usize> {
        self.networks
            .binary_search_by(|(other, _)| other.as_str().cmp(name))
    }
}

impl NetworkAttachment {
    /// Parses the IPv4 and the IPv6 address, which an engine may leave empty.
    fn new(texts: [Option<&str>; 2], priority: i64) -> Self {
        let addresses = texts
            .into_iter()
            .filter_map(|text| text?.parse().ok())
            .filter(|address: &IpAddr| !address.is_unspecified())
            .collect();
        Self {
            addresses,
            priority,
            id: None,
        }
    }
}

fn gives_address(network: &str) -> bool {
    !matches!(network, "host" | "none")
}

/// Returns the other container whose network is shared in a network mode such as `container:NAME`.
pub(crate) fn network_host(mode: Option<&str>) -> Option<&str> {
    let name = mode?.strip_prefix("container:")?;
    Some(name.trim_prefix('/')).filter(|name| !name.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_network_is_chosen_with_one_address_per_family() {
        let networks = r#"{"Networks": {
            "b": {"IPAddress": "192.0.2.2", "GlobalIPv6Address": ""},
            "a": {"IPAddress": "192.0.2.1", "GlobalIPv6Address": "2001:db8::1"},
            "lan": {"IPAddress": "", "GlobalIPv6Address": null},
            "odd": null
        }}"#;
        let with_priority = networks.replace("192.0.2.2\"", "192.0.2.2\", \"GwPriority\": 1");
        for (networks, wanted, expected) in [
            (networks, &[][..], &["192.0.2.1", "2001:db8::1"][..]),
            (&with_priority, &[], &["192.0.2.2"]),
            (networks, &["x", "b", "a"], &["192.0.2.2"]),
            (networks, &["lan", "a"], &[]),
            (networks, &["odd"], &[]),
            (networks, &["x"], &[]),
            ("{}", &[], &[]),
            (r#"{"Networks": null}"#, &[], &[]),
        ] {
            let networks = ContainerNetworks::parse(networks);
            let wanted: Vec<String> = wanted.iter().map(|&name| name.to_owned()).collect();
            let found: Vec<String> = networks
                .addresses(&wanted)
                .iter()
                .map(ToString::to_string)
                .collect();
            assert_eq!(found, expected, "{wanted:?}");
        }
    }

    #[test]
    fn a_container_may_share_the_network_of_another() {
        for (mode, expected) in [
            ("container:c1", Some("c1")),
            ("container:/media-vpn", Some("media-vpn")),
            ("host", None),
            ("container:", None),
        ] {
            assert_eq!(network_host(Some(mode)), expected);
        }
    }
}
