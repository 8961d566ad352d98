//! Detects whether an address of this host belongs to a container that this process runs in.

use std::net::IpAddr;

use portolan_host_network::is_veth;
use portolan_runtime::Tasks;

use crate::engine::client::EngineClient;
use crate::engine::endpoint::EngineEndpoint;
use crate::facts::ObservedContainer;

/// Returns the name of the container that owns `address`, if the engine lists one and the address
/// is on a veth interface. This process then runs in that container, and other hosts cannot reach
/// it at the address. A macvlan address is reachable, so it gives `None`.
pub(super) async fn container_owning_address(
    endpoint: &EngineEndpoint,
    address: IpAddr,
) -> Option<String> {
    if !is_veth(address) {
        return None;
    }
    let tasks = Tasks::default();
    let client = EngineClient::new(endpoint, &tasks).ok()?;
    let list = client.list(false).await.ok();
    tasks.cancel();
    find_container_name(&list?, address)
}

/// Returns the name of the container that has `address`.
fn find_container_name(list: &[ObservedContainer], address: IpAddr) -> Option<String> {
    let has_it = |container: &&ObservedContainer| {
        let networks = container.networks.as_ref();
        networks.is_some_and(|networks| networks.all_addresses().contains(&address))
    };
    Some(list.iter().find(has_it)?.name.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_is_found_by_its_address_in_any_network() {
        let list = r#"[
            {"Id": "c1", "Names": ["/none"]},
            {"Id": "c2", "Names": null, "NetworkSettings": {"Networks": {"host": null}}},
            {"Id": "c3", "Names": ["/dns"], "NetworkSettings": {"Networks": {
                "other": {"IPAddress": "", "GlobalIPv6Address": ""},
                "podman": {"IPAddress": "10.88.0.5", "GlobalIPv6Address": "2001:db8::5"}}}}
        ]"#;
        for (address, expected) in [
            ("10.88.0.5", Some("dns")),
            ("2001:db8::5", Some("dns")),
            ("10.88.0.6", None),
        ] {
            let found =
                find_container_name(&crate::engine::list::parse(list), address.parse().unwrap());
            assert_eq!(found.as_deref(), expected, "{address}");
        }
    }
}
