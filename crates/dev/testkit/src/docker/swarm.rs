//! The swarm managed by the fake Docker Engine.

use std::collections::BTreeMap;

use serde_json::{Value, json};

/// The status and message with which an engine that is in no swarm refuses swarm requests.
pub const NOT_IN_SWARM: (u16, &str) = (
    503,
    "This node is not a swarm manager. Use \"docker swarm init\" or \"docker swarm join\" to \
     connect this node to swarm and try again.",
);

/// A service of the fake swarm. Node N has the address 192.0.2.N, and a task on it has
/// 10.0.1.N in the network `web_lan`.
#[derive(Clone, Debug)]
pub struct FakeService {
    /// The service name, which is also its ID.
    pub(super) name: String,
    labels: BTreeMap<String, String>,
    /// The publish mode of the service's port: `ingress` or `host`.
    mode: &'static str,
    /// The numbers of the nodes that run the service's tasks.
    nodes: Vec<u8>,
}

/// The services of the fake Docker Engine's swarm.
#[derive(Debug, Default)]
pub(super) struct FakeSwarm {
    /// Services by name.
    pub(super) services: BTreeMap<String, FakeService>,
    /// The status and message with which swarm requests fail, if set.
    pub(super) refusal: Option<(u16, &'static str)>,
}

impl FakeService {
    /// Creates a service with one label, a port in the routing mesh and a task on node 1.
    pub fn new(name: &str, label: &str, value: &str) -> Self {
        Self {
            name: name.to_owned(),
            labels: [(label.to_owned(), value.to_owned())].into(),
            mode: "ingress",
            nodes: vec![1],
        }
    }

    /// Adds a label.
    #[must_use]
    pub fn with(mut self, label: &str, value: &str) -> Self {
        self.labels.insert(label.to_owned(), value.to_owned());
        self
    }

    /// Publishes the service's port with `mode=host`.
    #[must_use]
    pub fn with_host_port(self) -> Self {
        Self {
            mode: "host",
            ..self
        }
    }

    /// Places the service's tasks on these nodes.
    #[must_use]
    pub fn on(self, nodes: &[u8]) -> Self {
        Self {
            nodes: nodes.to_vec(),
            ..self
        }
    }

    fn to_json(&self) -> Value {
        json!({
            "ID": self.name,
            "Spec": { "Name": self.name, "Labels": self.labels },
            "Endpoint": { "Ports": [{ "PublishMode": self.mode }] },
        })
    }

    fn tasks(&self) -> impl Iterator<Item = Value> {
        self.nodes.iter().map(|node| {
            let network = |name: &str, subnet: u8| {
                json!({
                    "Network": {
                        "ID": name,
                        "Spec": { "Name": name, "Ingress": name == "ingress" },
                    },
                    "Addresses": [format!("10.0.{subnet}.{node}/24")],
                })
            };
            json!({
                "ID": format!("{}.{node}", self.name),
                "ServiceID": self.name,
                "NodeID": node.to_string(),
                "Status": { "State": "running" },
                "DesiredState": "running",
                "NetworksAttachments": [network("ingress", 0), network("web_lan", 1)],
            })
        })
    }
}

impl FakeSwarm {
    /// Returns the status and body of the response to `/services`, `/tasks` or `/nodes`.
    pub(super) fn answer(&self, path: &str) -> (u16, Value) {
        let node = |node: u8| {
            let status = json!({ "State": "ready", "Addr": format!("192.0.2.{node}") });
            json!({ "ID": node.to_string(), "Status": status })
        };
        let services = self.services.values();
        match (self.refusal, path) {
            (Some((status, message)), _) => (status, json!({ "message": message })),
            (None, "/services") => (200, services.map(FakeService::to_json).collect()),
            (None, "/tasks") => (200, services.flat_map(FakeService::tasks).collect()),
            (None, _) => (200, (1..=9).map(node).collect()),
        }
    }
}
