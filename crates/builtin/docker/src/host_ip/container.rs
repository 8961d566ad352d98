//! Detects whether an address of this host belongs to a container that this process runs in.

use std::collections::BTreeMap;
use std::net::IpAddr;

use portolan_runtime::Tasks;
use serde::Deserialize;

use super::system;
use crate::client::EngineClient;
use crate::endpoint::EngineEndpoint;
use crate::model::strip_leading_slash;

/// The names and addresses of a container in the engine's container list.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct ListedContainerJson {
    names: Option<Vec<String>>,
    network_settings: Option<NetworkSettingsJson>,
}

/// The networks of a container.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct NetworkSettingsJson {
    networks: Option<BTreeMap<String, Option<NetworkAddressesJson>>>,
}

/// A container's addresses in one network.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct NetworkAddressesJson {
    /// The IPv4 address, which may be empty.
    #[serde(rename = "IPAddress")]
    v4: Option<String>,
    /// The IPv6 address, which may be empty.
    #[serde(rename = "GlobalIPv6Address")]
    v6: Option<String>,
}

/// Returns the name of the container that owns `address`, if the engine lists one and the address
/// is on a veth interface. This process then runs in that container, and other hosts cannot reach
/// it at the address. A macvlan address is reachable, so it gives `None`.
pub(super) async fn container_owning_address(
    endpoint: &EngineEndpoint,
    address: IpAddr,
) -> Option<String> {
    if !system::is_veth(address) {
        return None;
    }
    let tasks = Tasks::default();
    let client = EngineClient::new(endpoint, &tasks).ok()?;
    let list = client.list(false).await.ok();
    tasks.cancel();
    find_container_name(list?.octets(), address)
}

/// Returns the name of the container that has `address` in the JSON container list.
fn find_container_name(list: &[u8], address: IpAddr) -> Option<String> {
    let containers: Vec<ListedContainerJson> = serde_json::from_slice(list).ok()?;
    let has_it = |container: &ListedContainerJson| {
        let settings = container.network_settings.as_ref();
        let networks = settings.and_then(|settings| settings.networks.as_ref());
        let mut networks = networks.into_iter().flat_map(BTreeMap::values).flatten();
        let is_it = |text: &Option<String>| {
            let parsed = text.as_ref().and_then(|text| text.parse().ok());
            parsed == Some(address)
        };
        networks.any(|network| is_it(&network.v4) || is_it(&network.v6))
    };
    let container = containers.into_iter().find(has_it)?;
    let names = container.names.unwrap_or_default();
    Some(
        names
            .first()
            .map(|name| strip_leading_slash(name))
            .unwrap_or_default(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_is_found_by_its_address_in_any_network() {
        let list = br#"[
            {"Names": ["/none"]},
            {"Names": null, "NetworkSettings": {"Networks": {"host": null}}},
            {"Names": ["/dns"], "NetworkSettings": {"Networks": {
                "other": {"IPAddress": "", "GlobalIPv6Address": ""},
                "podman": {"IPAddress": "10.88.0.5", "GlobalIPv6Address": "2001:db8::5"}}}}
        ]"#;
        for (address, expected) in [
            ("10.88.0.5", Some("dns")),
            ("2001:db8::5", Some("dns")),
            ("10.88.0.6", None),
        ] {
            let found = find_container_name(list, address.parse().unwrap());
            assert_eq!(found.as_deref(), expected, "{address}");
        }
        assert_eq!(
            find_container_name(b"{}", "10.88.0.5".parse().unwrap()),
            None
        );
    }
}
