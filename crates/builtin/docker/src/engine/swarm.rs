//! Joins a Swarm manager's responses to `/services`, `/tasks` and `/nodes`.
//!
//! The environment variables of services are never kept, because they hold passwords.
//!
//! Only a running task shows that a service uses the `host` network. Until such a service has run
//! one, its names point to `host_ip`.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use bollard::models::{EndpointPortConfigPublishModeEnum, Node, NodeState, Service};
use serde::Deserialize;
use serde::de::Error as _;

use crate::facts::image::ContainerImage;
use crate::facts::network::ContainerNetworks;
use crate::facts::{ContainerFacts, ContainerId, HealthStatus, Labels, ProcessState, ServiceFacts};
use crate::naming::pattern::project;

/// The services of a swarm, while its lists are read in batches.
#[derive(Default)]
pub(crate) struct SwarmJoin {
    services: BTreeMap<ContainerId, ContainerFacts>,
    /// The address of each node that is not down, by its ID.
    live_nodes: BTreeMap<String, Option<IpAddr>>,
}

/// The relevant fields of a Swarm task. bollard's model expects the task's networks in the format of
/// `/networks`, and so loses their names.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct TaskJson {
    #[serde(default, rename = "ServiceID")]
    service: String,
    #[serde(default, rename = "NodeID")]
    node: String,
    status: TaskStatusJson,
    networks_attachments: Option<Vec<TaskNetworkJson>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct TaskStatusJson {
    state: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct TaskNetworkJson {
    network: NetworkJson,
    /// The task's addresses in CIDR notation.
    addresses: Option<Vec<String>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct NetworkJson {
    spec: NetworkSpecJson,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct NetworkSpecJson {
    /// The network's name. In a stack, it is prefixed with the stack's name and an underscore.
    name: String,
    /// Whether this is the ingress network of the routing mesh.
    ingress: bool,
}

impl SwarmJoin {
    /// Adds the services for which `is_kept` is true. Fails if one has no ID.
    pub(crate) fn add_services(
        &mut self,
        services: Vec<Service>,
        mut is_kept: impl FnMut(&ContainerFacts) -> bool,
    ) -> Result<(), serde_json::Error> {
        for mut service in services {
            let facts = convert(required(service.id.take())?, service);
            if is_kept(&facts) {
                self.services.insert(Arc::clone(&facts.id), facts);
            }
        }
        Ok(())
    }

    /// Adds nodes. Fails if one has no ID.
    pub(crate) fn add_nodes(&mut self, nodes: Vec<Node>) -> Result<(), serde_json::Error> {
        for node in nodes {
            let address = node_address(&node);
            // The tasks of a node that is down are listed as running until they are replaced.
            if node.status.and_then(|status| status.state) != Some(NodeState::DOWN) {
                self.live_nodes.insert(required(node.id)?, address);
            }
        }
        Ok(())
    }

    /// Adds tasks, after all services and nodes. The lists are not one atomic snapshot, so tasks of unknown
    /// services or nodes are skipped.
    pub(crate) fn add_tasks(&mut self, tasks: Vec<TaskJson>) {
        for task in tasks {
            let Some(service) = self.services.get_mut(task.service.as_str()) else {
                continue;
            };
            match self.live_nodes.get(&task.node) {
                Some(node) if task.status.state == "running" => add_task(service, task, *node),
                // Its node is down or unknown.
                None if !task.node.is_empty() => {}
                // Swarm still wants this task, so it will start it or replace it.
                _ if !service.is_running() => service.process = ProcessState::Created,
                _ => {}
            }
        }
    }

    pub(crate) fn finish(self) -> Vec<ContainerFacts> {
        self.services.into_values().collect()
    }
}

fn required(id: Option<String>) -> Result<String, serde_json::Error> {
    id.ok_or_else(|| serde_json::Error::missing_field("ID"))
}

/// Converts a service, without its tasks.
fn convert(id: String, service: Service) -> ContainerFacts {
    let ports = service
        .endpoint
        .and_then(|endpoint| endpoint.ports)
        .unwrap_or_default();
    let spec = service.spec.unwrap_or_default();
    let labels: Labels = spec.labels.iter().flatten().collect();
    let is_bound_to_nodes = ports
        .iter()
        .any(|port| port.publish_mode == Some(EndpointPortConfigPublishModeEnum::HOST));
    ContainerFacts {
        id: id.into(),
        name: spec.name.unwrap_or_default().into(),
        labels: Some(Arc::new(labels.bounded())),
        // Only the containers of its tasks inherit labels.
        image_id: ContainerImage::None,
        process: ProcessState::Stopped,
        // Swarm calls a task running only once it is healthy.
        health: HealthStatus::Unchecked,
        service: Some(Box::new(ServiceFacts {
            is_bound_to_nodes,
            tasks: Vec::new(),
        })),
        ..ContainerFacts::default()
    }
}

/// Adds a running task whose node has the address `node`.
fn add_task(facts: &mut ContainerFacts, task: TaskJson, node: Option<IpAddr>) {
    let service = facts.service.get_or_insert_default();
    let mut networks =
        ContainerNetworks::default().with_project(facts.labels.as_deref().and_then(project));
    for TaskNetworkJson { network, addresses } in task.networks_attachments.unwrap_or_default() {
        service.is_bound_to_nodes |= network.spec.name == "host";
        if !network.spec.ingress {
            networks.attach(network.spec.name, &addresses.unwrap_or_default());
        }
    }
    facts.process = ProcessState::Running;
    service.tasks.push((node, networks));
}

/// Returns a node's address. If a manager reports `0.0.0.0` or a loopback address for itself, uses
/// the address at which other managers reach it.
fn node_address(node: &Node) -> Option<IpAddr> {
    let reported = node
        .status
        .as_ref()
        .and_then(|status| status.addr.as_ref()?.parse::<IpAddr>().ok());
    let as_manager = node
        .manager_status
        .as_ref()
        .and_then(|status| status.addr.as_ref()?.parse::<SocketAddr>().ok())
        .map(|address| address.ip());
    [reported, as_manager]
        .into_iter()
        .flatten()
        .find(|address| !address.is_unspecified() && !address.is_loopback())
}

/// Joins whole lists. `tasks` is the response to `/tasks`.
#[cfg(test)]
pub(crate) fn join(
    services: Vec<Service>,
    tasks: &[u8],
    nodes: Vec<Node>,
) -> Result<Vec<ContainerFacts>, serde_json::Error> {
    let mut swarm = SwarmJoin::default();
    swarm.add_services(services, |_| true)?;
    swarm.add_nodes(nodes)?;
    swarm.add_tasks(serde_json::from_slice(tasks)?);
    Ok(swarm.finish())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::lenient;

    fn parse_services(
        services: &str,
        tasks: &[u8],
        nodes: &str,
    ) -> Result<Vec<ContainerFacts>, serde_json::Error> {
        join(lenient::list(services)?, tasks, lenient::list(nodes)?)
    }

    #[test]
    fn only_running_tasks_on_nodes_that_are_up_count() {
        let nodes = r#"[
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
            parse_services(r#"[{"ID":"s","Spec":{"Labels":null}}]"#, tasks, nodes).unwrap();
        let nodes: Vec<_> = services[0]
            .service
            .as_ref()
            .unwrap()
            .tasks
            .iter()
            .map(|(node, _)| node.unwrap().to_string())
            .collect();
        assert_eq!(nodes, ["192.0.2.1", "2001:db8::2"]);
    }

    #[test]
    fn a_task_is_about_to_start_unless_its_node_is_down() {
        let nodes = r#"[{"ID":"up"}, {"ID":"down","Status":{"State":"down"}}]"#;
        for (node, state, expected) in [
            ("", "pending", ProcessState::Created),
            ("up", "starting", ProcessState::Created),
            ("down", "running", ProcessState::Stopped),
        ] {
            let tasks = format!(
                r#"[{{"ServiceID":"s","NodeID":"{node}","Status":{{"State":"{state}"}}}}]"#
            );
            let services = parse_services(r#"[{"ID":"s"}]"#, tasks.as_bytes(), nodes).unwrap();
            assert_eq!(services[0].process, expected, "{tasks}");
        }
    }

    #[test]
    fn invalid_response_is_not_treated_as_an_empty_swarm() {
        for answer in ["", "{}", "[{}]", "<html>", r#"[{"ID":"s"}"#] {
            assert!(parse_services(answer, b"[]", "[]").is_err(), "{answer}");
            assert!(
                parse_services("[]", answer.as_bytes(), "[]").is_err(),
                "{answer}"
            );
            assert!(parse_services("[]", b"[]", answer).is_err(), "{answer}");
        }
    }
}
