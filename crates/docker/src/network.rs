//! The addresses that a container has of its own.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::net::Ipv4Addr;
use std::net::Ipv6Addr;
use std::sync::Arc;

use serde::Deserialize;

use crate::escape::escape_list_for_log;

/// The networks that a container is in, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct ContainerNetworks {
    /// What it has in each of them.
    networks: Option<BTreeMap<String, Option<NetworkAttachment>>>,
    /// The project of the container, which Compose puts before the names of its networks.
    #[serde(skip)]
    project: Option<String>,
    /// The other container whose networks these are, if they are shared.
    #[serde(skip)]
    host: Option<Arc<str>>,
}

/// What a container has in a network.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
struct NetworkAttachment {
    /// Its IPv4 address; empty for none.
    #[serde(rename = "IPAddress")]
    ipv4: Option<String>,
    /// Its IPv6 address; empty for none.
    #[serde(rename = "GlobalIPv6Address")]
    ipv6: Option<String>,
    /// How much it wants to be the way out.
    #[serde(rename = "GwPriority")]
    priority: Option<i64>,
    /// What others call it there; a list has none.
    #[serde(rename = "Aliases")]
    aliases: Option<Vec<String>>,
}

/// How the network of a container was asked for.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct NetworkModeJson {
    /// In one word.
    network_mode: Option<String>,
}

// === impl Networks ===

impl ContainerNetworks {
    /// The same, as those of a container of this project.
    pub(crate) fn with_project(self, project: Option<&str>) -> Self {
        Self {
            project: project.map(str::to_owned),
            ..self
        }
    }

    /// The same, as those that a container shares with `host`, whose they are.
    pub(crate) fn shared_by(self, host: Arc<str>) -> Self {
        Self {
            host: Some(host),
            ..self
        }
    }

    /// Adds a network with addresses as Swarm writes them: `10.0.1.5/24`.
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

    /// The other container whose networks these are, if they are shared.
    pub(crate) fn host(&self) -> Option<&Arc<str>> {
        self.host.as_ref()
    }

    /// Whether the container is in none.
    pub(crate) fn is_empty(&self) -> bool {
        self.networks.as_ref().is_none_or(BTreeMap::is_empty)
    }

    /// Whether the container is in a network, which may go by the name that it has in a
    /// compose file.
    pub(crate) fn has(&self, network: &str) -> bool {
        self.find(network).is_some()
    }

    /// Their names, fit for a log.
    pub(crate) fn names_for_log(&self) -> String {
        escape_list_for_log(
            self.networks
                .iter()
                .flatten()
                .map(|(name, _)| name.as_str()),
        )
    }

    /// The addresses in the first of the networks `wanted` that the container is in, or
    /// in the one that is its way out if none is wanted: one a family.
    pub(crate) fn addresses(&self, wanted: &[String]) -> Vec<IpAddr> {
        let endpoint = self.chosen(wanted).and_then(|(_, endpoint)| endpoint);
        endpoint
            .map(NetworkAttachment::addresses)
            .unwrap_or_default()
    }

    /// All addresses that the container has.
    pub(crate) fn all_addresses(&self) -> Vec<IpAddr> {
        let endpoints = self.networks.iter().flatten();
        let endpoints = endpoints.filter_map(|(_, endpoint)| endpoint.as_ref());
        endpoints.flat_map(NetworkAttachment::addresses).collect()
    }

    /// Whether the container should have an address there: each has, but in the network
    /// of the host and in none.
    pub(crate) fn expects_address(&self, wanted: &[String]) -> bool {
        let chosen = self.chosen(wanted);
        chosen.is_some_and(|(name, _)| !matches!(name, "host" | "none"))
    }

    /// Takes the names out that the container has in all of them.
    pub(crate) fn take_aliases(&mut self) -> Vec<String> {
        let endpoints = self.networks.iter_mut().flatten();
        let endpoints = endpoints.filter_map(|(_, endpoint)| endpoint.as_mut());
        let aliases = endpoints.filter_map(|endpoint| endpoint.aliases.take());
        aliases.flatten().collect()
    }

    /// The network whose addresses count.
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

    /// The network of that name, else the one that the project of the container calls so.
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

// === impl Endpoint ===

impl NetworkAttachment {
    /// The addresses, as far as there are any.
    fn addresses(&self) -> Vec<IpAddr> {
        let ipv4 = self.ipv4.as_deref().and_then(|text| text.parse().ok());
        let ipv6 = self.ipv6.as_deref().and_then(|text| text.parse().ok());
        let ipv4 = ipv4.filter(|it: &Ipv4Addr| !it.is_unspecified());
        let ipv6 = ipv6.filter(|it: &Ipv6Addr| !it.is_unspecified());
        let ipv4 = ipv4.map(IpAddr::V4).into_iter();
        ipv4.chain(ipv6.map(IpAddr::V6)).collect()
    }
}

// === impl Mode ===

impl NetworkModeJson {
    /// The container whose network this one shares.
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
