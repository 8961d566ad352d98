//! Whether an address of this host is that of a container.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::Deserialize;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::system;
use crate::client::EngineClient;
use crate::endpoint::EngineEndpoint;
use crate::model::strip_leading_slash;

/// A container in an engine's list, as far as its addresses go.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct ListedContainerJson {
    /// Its names.
    names: Option<Vec<String>>,
    /// Its networks.
    network_settings: Option<NetworkSettingsJson>,
}

/// The networks of a container.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct NetworkSettingsJson {
    /// By name.
    networks: Option<BTreeMap<String, Option<NetworkAddressesJson>>>,
}

/// What a container has in a network.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct NetworkAddressesJson {
    /// Its IPv4 address, or nothing.
    #[serde(rename = "IPAddress")]
    v4: Option<String>,
    /// Its IPv6 address, or nothing.
    #[serde(rename = "GlobalIPv6Address")]
    v6: Option<String>,
}

/// The name of the container that an address of this host belongs to, if an
/// engine says that there is one and the address is at one end of a veth pair:
/// then this process is in that container, and other hosts do not reach it
/// there. Of a macvlan, they would.
pub async fn container_owning_address(
    endpoint: &EngineEndpoint,
    address: IpAddr,
) -> Option<String> {
    if !system::is_veth(address) {
        return None;
    }
    let (tracker, cancel) = (TaskTracker::new(), CancellationToken::new());
    let client = EngineClient::new(endpoint, &tracker, &cancel).ok()?;
    let list = client.list(false).await.ok();
    cancel.cancel();
    find_container_name(list?.octets(), address)
}

/// The name of the container in a list that has an address.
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
