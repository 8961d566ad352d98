//! Parses and joins a Swarm manager's responses to `/services`, `/tasks` and `/nodes`.
//!
//! The environment variables of services are never read, because they hold passwords.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use serde::Deserialize;

use crate::model::{HealthStatus, Labels, ObservedContainer, ProcessState};
use crate::network::ContainerNetworks;
use crate::pattern::project;

/// A Swarm service with its running tasks.
#[derive(Debug)]
pub(crate) struct SwarmService {
    /// The service's ID, name and labels. It counts as running while one of its tasks runs.
    pub(crate) observed: ObservedContainer,
    /// Whether the service is reachable only on the nodes of its tasks, because it publishes a port
    /// with `mode=host` or uses the host network.
    pub(crate) is_bound_to_nodes: bool,
    /// The tasks that run.
    pub(crate) tasks: Vec<SwarmTask>,
}

/// A running task of a Swarm service.
#[derive(Debug)]
pub(crate) struct SwarmTask {
    /// The address of the task's node, if the manager knows one.
    pub(crate) node: Option<IpAddr>,
    /// The task's networks, excluding the ingress network.
    pub(crate) networks: ContainerNetworks,
}

/// The relevant fields of a Swarm service, task, node or network. All four share this struct, and
/// each omits the fields of the others.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct SwarmObjectJson {
    #[serde(rename = "ID")]
    id: String,
    #[serde(default)]
    spec: SwarmSpecJson,
    /// The status of a task or node.
    #[serde(default)]
    status: SwarmStatusJson,
    /// The status of a node in its role as a manager.
    manager_status: Option<SwarmStatusJson>,
    /// The published ports of a service.
    endpoint: Option<ServiceEndpointJson>,
    /// The service of a task.
    #[serde(default, rename = "ServiceID")]
    service: String,
    /// The node of a task.
    #[serde(default, rename = "NodeID")]
    node: String,
    /// The networks of a task.
    networks_attachments: Option<Vec<TaskNetworkAttachmentJson>>,
}

/// The `Spec` field of a Swarm object: its user-defined settings.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct SwarmSpecJson {
    /// The object's name. In a stack, it is prefixed with the stack's name and an underscore.
    name: String,
    labels: Option<Labels>,
    /// Whether a network is the ingress network of the routing mesh.
    ingress: bool,
}

/// The status of a Swarm task or node.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct SwarmStatusJson {
    /// The state as a word, such as `running` or `down`.
    state: String,
    /// The address of a node. In a manager status it includes the port.
    addr: String,
}

/// The published ports of a Swarm service.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ServiceEndpointJson {
    ports: Option<Vec<PublishedPortJson>>,
}

/// A published port.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct PublishedPortJson {
    /// `ingress` if every node publishes the port, `host` if only nodes with a task do.
    publish_mode: Option<String>,
}

/// A Swarm task's attachment to a network.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct TaskNetworkAttachmentJson {
    network: SwarmObjectJson,
    /// The task's addresses in CIDR notation.
    addresses: Option<Vec<String>>,
}

/// Parses the responses that list Swarm services, tasks and nodes, and joins them. They are not one
/// atomic snapshot, so tasks of unknown services or nodes are skipped.
///
/// # Errors
///
/// Fails if a response is not the expected JSON list.
pub(crate) fn parse_services(
    services: &[u8],
    tasks: &[u8],
    nodes: &[u8],
) -> Result<Vec<SwarmService>, serde_json::Error> {
    let objects = |answer| {
        serde_json::from_slice::<Option<Vec<SwarmObjectJson>>>(answer)
            .map(Option::unwrap_or_default)
    };
    let mut found = BTreeMap::new();
    for service in objects(services)? {
        found.insert(service.id.clone(), SwarmService::new(service));
    }
    let mut addresses = BTreeMap::new();
    // The tasks of a node that is down are listed as running until they are replaced.
    for node in objects(nodes)?
        .iter()
        .filter(|node| node.status.state != "down")
    {
        addresses.insert(node.id.clone(), node_address(node));
    }
    for task in objects(tasks)? {
        if task.status.state == "running"
            && let Some(service) = found.get_mut(&task.service)
            && let Some(node) = addresses.get(&task.node)
        {
            service.add_task(task, *node);
        }
    }
    Ok(found.into_values().collect())
}

impl SwarmService {
    /// Creates a service without tasks.
    fn new(object: SwarmObjectJson) -> Self {
        let ports = object.endpoint.and_then(|it| it.ports).unwrap_or_default();
        Self {
            observed: ObservedContainer {
                id: object.id.into(),
                name: object.spec.name,
                labels: object.spec.labels.unwrap_or_default(),
                image: String::new(),
                details: None,
                checked_at: None,
                networks: None,
                process: ProcessState::Stopped,
                // Swarm calls a task running only once it is healthy.
                health: HealthStatus::Unchecked,
            },
            is_bound_to_nodes: ports
                .iter()
                .any(|it| it.publish_mode.as_deref() == Some("host")),
            tasks: Vec::new(),
        }
    }

    /// Adds a running task whose node has the address `node`.
    fn add_task(&mut self, task: SwarmObjectJson, node: Option<IpAddr>) {
        let mut networks =
            ContainerNetworks::default().with_project(project(&self.observed.labels));
        for TaskNetworkAttachmentJson { network, addresses } in
            task.networks_attachments.unwrap_or_default()
        {
            self.is_bound_to_nodes |= network.spec.name == "host";
            if !network.spec.ingress {
                networks.attach(network.spec.name, &addresses.unwrap_or_default());
            }
        }
        self.observed.process = ProcessState::Running;
        self.tasks.push(SwarmTask { node, networks });
    }
}

/// Returns a node's address. If a manager reports `0.0.0.0` or a loopback address for itself, uses
/// the address at which other managers reach it.
fn node_address(node: &SwarmObjectJson) -> Option<IpAddr> {
    let as_manager = node
        .manager_status
        .as_ref()
        .and_then(|it| it.addr.parse().ok());
    let addresses = [
        node.status.addr.parse().ok(),
        as_manager.as_ref().map(SocketAddr::ip),
    ];
    addresses
        .into_iter()
        .flatten()
        .find(|it| !it.is_unspecified() && !it.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_running_tasks_on_nodes_that_are_up_count() {
        let nodes = br#"[
            {"ID":"a","Status":{"State":"ready","Addr":"0.0.0.0"},"ManagerStatus":{"Addr":"192.0.2.1:2377"}},
            {"ID":"b","Status":{"State":"unknown","Addr":"2001:db8::2"}},
            {"ID":"c","Status":{"State":"down","Addr":"192.0.2.3"}}]"#;
        let tasks = br#"[
            {"ID":"1","ServiceID":"s","NodeID":"a","Status":{"State":"running"}},
            {"ID":"2","ServiceID":"s","NodeID":"a","Status":{"State":"starting"}},
            {"ID":"3","ServiceID":"s","NodeID":"b","Status":{"State":"running"}},
            {"ID":"4","ServiceID":"s","NodeID":"c","Status":{"State":"running"}},
            {"ID":"5","ServiceID":"s","Status":{"State":"pending"}},
            {"ID":"6","ServiceID":"gone","NodeID":"a","Status":{"State":"running"}}]"#;
        let services =
            parse_services(br#"[{"ID":"s","Spec":{"Labels":null}}]"#, tasks, nodes).unwrap();
        let nodes: Vec<_> = services[0]
            .tasks
            .iter()
            .map(|it| it.node.unwrap().to_string())
            .collect();
        assert_eq!(nodes, ["192.0.2.1", "2001:db8::2"]);
    }

    #[test]
    fn invalid_response_is_not_treated_as_an_empty_swarm() {
        for answer in ["", "{}", "[{}]", "<html>", r#"[{"ID":"s"}"#] {
            assert!(
                parse_services(b"[]", answer.as_bytes(), b"[]").is_err(),
                "{answer}"
            );
        }
    }
}
