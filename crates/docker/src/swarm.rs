//! The answers of a Swarm manager to `/services`, `/tasks` and `/nodes`, put together.
//!
//! The variables of services are never read: they hold passwords.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::net::SocketAddr;

use serde::Deserialize;

use crate::model::HealthStatus;
use crate::model::Labels;
use crate::model::ObservedContainer;
use crate::model::ProcessState;
use crate::network::ContainerNetworks;
use crate::pattern::project;

/// A service, and where its tasks run.
#[derive(Debug)]
pub(crate) struct SwarmService {
    /// Its id, name and labels. It has a process while one of its tasks runs.
    pub(crate) observed: ObservedContainer,
    /// Whether only the nodes of its tasks reach it: it publishes a port with `mode=host`,
    /// or is in the network of the host.
    pub(crate) is_bound_to_nodes: bool,
    /// The tasks that run.
    pub(crate) tasks: Vec<SwarmTask>,
}

/// A task that runs.
#[derive(Debug)]
pub(crate) struct SwarmTask {
    /// The address of its node, if the manager knows one.
    pub(crate) node: Option<IpAddr>,
    /// Its networks, without that of the routing mesh.
    pub(crate) networks: ContainerNetworks,
}

/// A service, a task, a node or a network, as far as it matters. The four have one shape,
/// and each leaves out the fields of the others.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct SwarmObjectJson {
    /// Its id.
    #[serde(rename = "ID")]
    id: String,
    /// What was asked for.
    #[serde(default)]
    spec: SwarmSpecJson,
    /// How a task or a node is.
    #[serde(default)]
    status: SwarmStatusJson,
    /// How a node is as a manager.
    manager_status: Option<SwarmStatusJson>,
    /// How a service is reached.
    endpoint: Option<ServiceEndpointJson>,
    /// The service of a task.
    #[serde(default, rename = "ServiceID")]
    service: String,
    /// The node of a task.
    #[serde(default, rename = "NodeID")]
    node: String,
    /// The networks of a task.
    networks_attachments: Option<Vec<TaskAttachmentJson>>,
}

/// What was asked for.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct SwarmSpecJson {
    /// The name; in a stack, `STACK_NAME`.
    name: String,
    /// The labels.
    labels: Option<Labels>,
    /// Whether a network is that of the routing mesh.
    ingress: bool,
}

/// How a task or a node is.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct SwarmStatusJson {
    /// Its state, in one word.
    state: String,
    /// The address of a node; of a manager, with its port.
    addr: String,
}

/// How a service is reached.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ServiceEndpointJson {
    /// The ports that it publishes.
    ports: Option<Vec<PublishedPortJson>>,
}

/// A published port.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct PublishedPortJson {
    /// `ingress` if every node has it, `host` if those with a task have.
    publish_mode: Option<String>,
}

/// A task in a network.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct TaskAttachmentJson {
    /// The network.
    network: SwarmObjectJson,
    /// The addresses of the task, each with the length of its prefix.
    addresses: Option<Vec<String>>,
}

/// Reads the three answers. They are of three moments: a task of an unknown service or
/// node is left out.
///
/// # Errors
///
/// If one is not the list that was asked for.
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

// === impl Service ===

impl SwarmService {
    /// A service without tasks.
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

    /// Adds a task that runs on the node with that address.
    fn add_task(&mut self, task: SwarmObjectJson, node: Option<IpAddr>) {
        let mut networks =
            ContainerNetworks::default().with_project(project(&self.observed.labels));
        for TaskAttachmentJson { network, addresses } in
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

/// The address of a node. A manager may say `0.0.0.0` or a loopback address of itself: then
/// the one counts at which other managers reach it.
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
