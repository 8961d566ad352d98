//! Decides how the LAN reaches a container.

use std::collections::{BTreeMap, BTreeSet};

use portolan_sites::{ProxyNetwork, PublishedPort};

use crate::engine::client::NetworkDriver;
use crate::engine::error::EngineError;
use crate::facts::ContainerFacts;
use crate::facts::network::{ContainerNetworks, LanNetworks};
use crate::facts::ports::Exposure;
use crate::naming::pattern::is_task;

/// The kinds of the networks that proxies without a published port are in, by ID.
#[derive(Debug, Default)]
pub(super) struct NetworkKinds {
    known: BTreeMap<String, NetworkKind>,
    /// The networks that have been looked up since the last [`take_missing`](Self::take_missing).
    used: BTreeSet<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum NetworkKind {
    /// Its containers have addresses in the LAN.
    Lan,
    /// The LAN reaches its containers only through published ports.
    Isolated,
    /// Its driver is a plugin, or the engine will not tell.
    Other,
    /// The request has failed, and another one may succeed.
    Unanswered,
}

/// Returns the way into the network of `owner`, or `None` if the engine has yet to tell. `last` is the previous
/// result, which stays while the container stops.
pub(super) fn describe(
    owner: &ContainerFacts,
    last: Option<&ProxyNetwork>,
    kinds: &mut NetworkKinds,
) -> Option<ProxyNetwork> {
    // The ports of Swarm's ingress network are not among those of a task.
    if owner.labels.as_deref().is_some_and(is_task) {
        return Some(ProxyNetwork::Unknown);
    }
    let networks = owner.networks.as_ref()?;
    if owner.exposure == Exposure::Host || networks.is_host() {
        return Some(ProxyNetwork::Host);
    }
    let published = tcp_ports(owner);
    if !published.is_empty() {
        return Some(ProxyNetwork::Bridge(published));
    }

    // An engine takes the ports and the addresses from a container before it reports its end.
    let found = without_ports(owner, networks, kinds)?;
    match last {
        Some(last) if networks.lacks_address() => Some(last.clone()),
        Some(last @ ProxyNetwork::Bridge(_)) if found == ProxyNetwork::Unknown => {
            let had_ports = *last != ProxyNetwork::Bridge(Vec::new());
            Some(if had_ports { last.clone() } else { found })
        }
        _ => Some(found),
    }
}

fn tcp_ports(container: &ContainerFacts) -> Vec<PublishedPort> {
    container
        .ports
        .iter()
        .filter(|port| port.is_tcp() && port.host.port() != 0)
        .map(|port| PublishedPort {
            host: port.host,
            container: port.container,
        })
        .collect()
}

/// Returns the way into a container for which the engine shows no TCP port.
fn without_ports(
    container: &ContainerFacts,
    networks: &ContainerNetworks,
    kinds: &mut NetworkKinds,
) -> Option<ProxyNetwork> {
    // All are looked up before the first unknown one ends the search, so that one request is enough.
    let attachments: Vec<_> = networks
        .attachments()
        .map(|(id, addresses)| (kinds.look_up(id), addresses))
        .collect();
    let mut own = Vec::new();
    let mut is_isolated = !networks.is_empty() && !networks.lacks_address();
    for (kind, addresses) in attachments {
        if kind? == NetworkKind::Lan {
            own.extend(addresses);
        }
        is_isolated &= kind? == NetworkKind::Isolated;
    }

    Some(if !own.is_empty() {
        ProxyNetwork::Own(own)
    } else if is_isolated && container.exposure == Exposure::Closed {
        ProxyNetwork::Bridge(Vec::new())
    } else {
        ProxyNetwork::Unknown
    })
}

impl NetworkKinds {
    /// Returns the networks to ask for, if one that was looked up is unknown. They include the known ones that
    /// are still in use, because the response replaces all.
    pub(super) fn take_missing(&mut self) -> Option<BTreeSet<String>> {
        let used = std::mem::take(&mut self.used);
        let is_complete = used.iter().all(|id| self.known.contains_key(id));
        (!is_complete).then_some(used)
    }

    /// Stores what the engine's list of networks says about those that were `asked` for.
    pub(super) fn replace(
        &mut self,
        asked: BTreeSet<String>,
        response: Result<Vec<NetworkDriver>, EngineError>,
    ) {
        let default = match &response {
            Err(error) if !error.is_blocked() => NetworkKind::Unanswered,
            _ => NetworkKind::Other,
        };
        self.known = asked
            .into_iter()
            .map(|id| {
                let kind = self.known.get(&id).copied().unwrap_or(default);
                (id, kind)
            })
            .collect();
        for network in response.unwrap_or_default() {
            if let Some(kind) = self.known.get_mut(&network.id) {
                *kind = NetworkKind::of_driver(&network.driver);
            }
        }
    }

    /// Makes the networks of a failed request unknown, so that they are asked for again.
    pub(super) fn forget_unanswered(&mut self) {
        self.known
            .retain(|_, kind| *kind != NetworkKind::Unanswered);
    }

    fn look_up(&mut self, id: &str) -> Option<NetworkKind> {
        self.used.insert(id.to_owned());
        self.known.get(id).copied()
    }
}

impl NetworkKind {
    fn of_driver(driver: &str) -> Self {
        match driver {
            "bridge" | "overlay" | "null" => Self::Isolated,
            driver if LanNetworks::is_driver(driver) => Self::Lan,
            _ => Self::Other,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::engine::{inspection, lenient};

    /// Describes an inspected container. Each of its networks has the driver that it is named after.
    fn described(
        host_config: &Value,
        settings: &Value,
        last: Option<&ProxyNetwork>,
    ) -> ProxyNetwork {
        let response = json!({ "HostConfig": host_config, "NetworkSettings": settings });
        let facts = inspection::convert("c1", lenient::object(&response.to_string()).unwrap());
        let mut kinds = NetworkKinds::default();
        describe(&facts, last, &mut kinds).unwrap_or_else(|| {
            let asked = kinds.take_missing().unwrap();
            let drivers = asked.iter().map(|id| NetworkDriver {
                id: id.clone(),
                driver: id.replace("none", "null"),
            });
            kinds.replace(asked.clone(), Ok(drivers.collect()));
            describe(&facts, last, &mut kinds).unwrap()
        })
    }

    fn bindings(port: &str) -> Value {
        json!({ port: [{ "HostIp": "0.0.0.0", "HostPort": "80" }] })
    }

    fn published() -> ProxyNetwork {
        ProxyNetwork::Bridge(vec![PublishedPort {
            host: "0.0.0.0:80".parse().unwrap(),
            container: 8080,
        }])
    }

    #[test]
    fn a_container_is_closed_only_if_its_settings_and_all_its_networks_say_so() {
        let address = json!({ "IPAddress": "192.0.2.7" });
        let own = ProxyNetwork::Own(vec!["192.0.2.7".parse().unwrap()]);
        let closed = ProxyNetwork::Bridge(Vec::new());
        let none = json!({});
        let tcp = json!({ "PortBindings": bindings("8080/tcp") });
        let udp = json!({ "PortBindings": bindings("443/udp") });
        let all = json!({ "PublishAllPorts": true });
        let bridge = json!({ "bridge": address });
        let both = json!({ "bridge": { "IPAddress": "172.17.0.2" }, "macvlan": address });
        for (host_config, networks, ports, expected) in [
            (&tcp, &bridge, &tcp["PortBindings"], &published()),
            (&tcp, &both, &tcp["PortBindings"], &published()),
            (&none, &bridge, &none, &closed),
            (&udp, &bridge, &udp["PortBindings"], &closed),
            (&none, &json!({ "none": {} }), &none, &closed),
            (&none, &both, &none, &own),
            (&tcp, &json!({ "ipvlan": address }), &none, &own),
            (&none, &json!({ "host": {} }), &none, &ProxyNetwork::Host),
            (
                &json!({ "NetworkMode": "host" }),
                &none,
                &none,
                &ProxyNetwork::Host,
            ),
            (&tcp, &bridge, &none, &ProxyNetwork::Unknown),
            (&all, &bridge, &none, &ProxyNetwork::Unknown),
            (
                &none,
                &json!({ "qnet": address }),
                &none,
                &ProxyNetwork::Unknown,
            ),
            (
                &json!({ "NetworkMode": "pasta" }),
                &none,
                &none,
                &ProxyNetwork::Unknown,
            ),
        ] {
            let settings = json!({ "Networks": networks, "Ports": ports });
            let found = described(host_config, &settings, None);
            assert_eq!(found, *expected, "{host_config} {settings}");
        }
    }

    #[test]
    fn a_container_that_is_being_stopped_keeps_its_last_network() {
        let tcp = json!({ "PortBindings": bindings("8080/tcp") });
        let own = ProxyNetwork::Own(vec!["192.0.2.7".parse().unwrap()]);
        for (networks, last) in [
            (json!({ "bridge": { "IPAddress": "" } }), published()),
            (
                json!({ "bridge": { "IPAddress": "172.17.0.2" } }),
                published(),
            ),
            (json!({ "macvlan": { "IPAddress": "" } }), own),
        ] {
            let settings = json!({ "Networks": networks });
            assert_eq!(described(&tcp, &settings, Some(&last)), last);
            assert_eq!(described(&tcp, &settings, None), ProxyNetwork::Unknown);
        }
    }

    #[test]
    fn only_a_failed_request_for_networks_is_repeated() {
        let refusal = EngineError::Refused {
            status: 403,
            message: String::new(),
        };
        for (error, is_repeated) in [(EngineError::Timeout, true), (refusal, false)] {
            let mut kinds = NetworkKinds::default();
            kinds.replace(["a".to_owned()].into(), Err(error));
            assert!(kinds.look_up("a").is_some());
            kinds.forget_unanswered();
            assert_eq!(kinds.take_missing().is_some(), is_repeated);
        }
    }
}
