//! A container's networks and its addresses in them.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use serde::Deserialize;

use crate::escape::escape_list_for_log;

/// The networks that a container is in, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct ContainerNetworks {
    networks: Option<BTreeMap<String, Option<NetworkAttachment>>>,
    /// The container's Compose project, which prefixes the names of its networks.
    #[serde(skip)]
    project: Option<String>,
    /// The container that owns these networks, if they are shared.
    #[serde(skip)]
    host: Option<Arc<str>>,
}

/// A container's addresses and aliases in one network.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
struct NetworkAttachment {
    /// The IPv4 address, which may be empty.
    #[serde(rename = "IPAddress")]
    ipv4: Option<String>,
    /// The IPv6 address, which may be empty.
    #[serde(rename = "GlobalIPv6Address")]
    ipv6: Option<String>,
    /// The gateway priority. The network with the highest one provides the default route.
    #[serde(rename = "GwPriority")]
    priority: Option<i64>,
    /// The container's aliases in the network. Lists omit them.
    #[serde(rename = "Aliases")]
    aliases: Option<Vec<String>>,
}

/// The network mode that a container was created with.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct NetworkModeJson {
    /// A value such as `bridge`, `host` or `container:NAME`.
    network_mode: Option<String>,
}

impl ContainerNetworks {
    /// Sets the Compose project of the container.
    pub(crate) fn with_project(self, project: Option<&str>) -> Self {
        Self {
            project: project.map(str::to_owned),
            ..self
        }
    }

    /// Marks the networks as shared from the container `host`.
    pub(crate) fn shared_by(self, host: Arc<str>) -> Self {
        Self {
            host: Some(host),
            ..self
        }
    }

    /// Adds a network with addresses in Swarm's format, such as `10.0.1.5/24`.
    pub(crate) fn attach(&mut self, network: String, addresses: &[String]) {
        let first = |is_v6: bool| {
            let address = addresses.iter().find(|it| it.contains(':') == is_v6)?;
            address.split('/').next().map(str::to_owned)
        };
        let endpoint = NetworkAttachment {
            ipv4: first(false),
            ipv6: first(true),
            ..NetworkAttachment::default()
        };
        self.networks
            .get_or_insert_default()
            .insert(network, Some(endpoint));
    }

    /// Returns the container that owns these networks, if they are shared.
    pub(crate) fn host(&self) -> Option<&Arc<str>> {
        self.host.as_ref()
    }

    /// Returns whether the container is in no network.
    pub(crate) fn is_empty(&self) -> bool {
        self.networks.as_ref().is_none_or(BTreeMap::is_empty)
    }

    /// Returns whether the container is in `network`, given by its full name or its name in the
    /// Compose file.
    pub(crate) fn has(&self, network: &str) -> bool {
        self.find(network).is_some()
    }

    /// Returns the network names, escaped for logging.
    pub(crate) fn names_for_log(&self) -> String {
        escape_list_for_log(
            self.networks
                .iter()
                .flatten()
                .map(|(name, _)| name.as_str()),
        )
    }

    /// Returns at most one address per family from the first of the `wanted` networks that the
    /// container is in. If `wanted` is empty, uses the network of the default route.
    pub(crate) fn addresses(&self, wanted: &[String]) -> Vec<IpAddr> {
        let endpoint = self.chosen(wanted).and_then(|(_, endpoint)| endpoint);
        endpoint
            .map(NetworkAttachment::addresses)
            .unwrap_or_default()
    }

    pub(crate) fn all_addresses(&self) -> Vec<IpAddr> {
        let endpoints = self.networks.iter().flatten();
        let endpoints = endpoints.filter_map(|(_, endpoint)| endpoint.as_ref());
        endpoints.flat_map(NetworkAttachment::addresses).collect()
    }

    /// Returns whether the container should have an address in the selected network. That holds for
    /// all networks except `host` and `none`.
    pub(crate) fn expects_address(&self, wanted: &[String]) -> bool {
        let chosen = self.chosen(wanted);
        chosen.is_some_and(|(name, _)| !matches!(name, "host" | "none"))
    }

    /// Removes and returns the container's aliases in all networks.
    pub(crate) fn take_aliases(&mut self) -> Vec<String> {
        let endpoints = self.networks.iter_mut().flatten();
        let endpoints = endpoints.filter_map(|(_, endpoint)| endpoint.as_mut());
        let aliases = endpoints.filter_map(|endpoint| endpoint.aliases.take());
        aliases.flatten().collect()
    }

    /// Selects the first of the `wanted` networks that the container is in, or the network of the
    /// default route if `wanted` is empty.
    fn chosen(&self, wanted: &[String]) -> Option<(&str, Option<&NetworkAttachment>)> {
        if !wanted.is_empty() {
            return wanted.iter().find_map(|network| self.find(network));
        }
        let networks = self.networks.iter().flatten();
        let chosen = networks.min_by_key(|(name, endpoint)| {
            let priority = endpoint.as_ref().and_then(|endpoint| endpoint.priority);
            (std::cmp::Reverse(priority.unwrap_or_default()), *name)
        });
        chosen.map(|(name, endpoint)| (name.as_str(), endpoint.as_ref()))
    }

    /// Finds a network by its exact name, or else with the Compose project as prefix.
    fn find(&self, network: &str) -> Option<(&str, Option<&NetworkAttachment>)> {
        let networks = self.networks.as_ref()?;
        let of_project = || {
            let project = self.project.as_deref()?;
            networks.get_key_value(&format!("{project}_{network}"))
        };
        let found = networks.get_key_value(network).or_else(of_project);
        found.map(|(name, endpoint)| (name.as_str(), endpoint.as_ref()))
    }
}

impl NetworkAttachment {
    fn addresses(&self) -> Vec<IpAddr> {
        let ipv4 = self.ipv4.as_deref().and_then(|text| text.parse().ok());
        let ipv6 = self.ipv6.as_deref().and_then(|text| text.parse().ok());
        let ipv4 = ipv4.filter(|it: &Ipv4Addr| !it.is_unspecified());
        let ipv6 = ipv6.filter(|it: &Ipv6Addr| !it.is_unspecified());
        let ipv4 = ipv4.map(IpAddr::V4).into_iter();
        ipv4.chain(ipv6.map(IpAddr::V6)).collect()
    }
}

impl NetworkModeJson {
    /// Returns the container whose network this one shares, if any.
    pub(crate) fn host(&self) -> Option<&str> {
        let mode = self.network_mode.as_deref()?;
        let name = mode.strip_prefix("container:")?;
        Some(name.strip_prefix('/').unwrap_or(name)).filter(|name| !name.is_empty())
    }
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
            let networks: ContainerNetworks = serde_json::from_str(networks).unwrap();
            let wanted: Vec<String> = wanted.iter().map(|&name| name.to_owned()).collect();
            let found = networks.addresses(&wanted);
            let found: Vec<String> = found.iter().map(ToString::to_string).collect();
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
            let network_mode = Some(mode.to_owned());
            assert_eq!(NetworkModeJson { network_mode }.host(), expected);
        }
    }
}
