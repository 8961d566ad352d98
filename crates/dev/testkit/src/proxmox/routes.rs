//! Decides what a node of a fake Proxmox cluster replies to a request.

use std::time::Duration;

use serde_json::{Value, json};

use super::guest::GuestKind;
use super::node::fingerprint;
use super::{ClusterState, FakeAgent, FakeGuest, NodeState, ProxmoxVersion, TOKEN, TokenRights};

/// A reply, and the time for which it is held back.
pub(super) struct Reply {
    pub(super) status: u16,
    pub(super) reason: String,
    pub(super) body: Option<String>,
    /// Whether the privileged daemon has handled the request, which adds `Connection: close`.
    pub(super) is_privileged: bool,
    /// The delay, if it is not the usual one.
    pub(super) delay: Option<Duration>,
}

impl Reply {
    fn body(body: String) -> Self {
        Self {
            body: Some(body),
            ..Self::empty(200, "OK")
        }
    }

    fn data(data: impl Into<Value>) -> Self {
        Self::body(json!({ "data": data.into() }).to_string())
    }

    fn privileged(data: impl Into<Value>) -> Self {
        Self {
            is_privileged: true,
            ..Self::data(data)
        }
    }

    fn error(status: u16, reason: &str) -> Self {
        let body = json!({ "data": null, "message": format!("{reason}\n") });
        Self {
            body: Some(body.to_string()),
            ..Self::empty(status, reason)
        }
    }

    fn forbidden(path: &str, right: &str) -> Self {
        Self::error(403, &format!("Permission check failed ({path}, {right})"))
    }

    fn empty(status: u16, reason: &str) -> Self {
        Self {
            status,
            reason: reason.to_owned(),
            body: None,
            is_privileged: false,
            delay: None,
        }
    }

    fn after(mut self, delay: Duration) -> Self {
        self.delay = Some(delay);
        self
    }
}

/// The cluster as one of its nodes sees it.
pub(super) struct NodeView<'a> {
    pub(super) cluster: &'a ClusterState,
    pub(super) local: &'a str,
}

impl NodeView<'_> {
    /// Returns the reply to a request such as `GET /cluster/status`.
    pub(super) fn reply(&self, line: &str, authorization: Option<&str>) -> Reply {
        let cluster = self.cluster;
        let Some(authorization) = authorization else {
            return Reply::empty(401, "No ticket").after(cluster.delays.refused_token);
        };
        let token = authorization.strip_prefix("PVEAPIToken=");
        if token != Some(TOKEN) || cluster.rights == TokenRights::Expired {
            return Reply::empty(401, "Authentication failed!").after(cluster.delays.refused_token);
        }

        let (route, query) = line.split_once('?').unwrap_or((line, ""));
        let path = route.strip_prefix("GET ").unwrap_or_default();
        if let Some(body) = cluster.bodies.get(path) {
            return Reply::body(body.clone());
        }
        let segments: Vec<_> = path.split('/').skip(1).collect();
        let reply = match segments.as_slice() {
            ["version"] => Some(self.version()),
            ["cluster", "resources"] => Some(self.resources(query)),
            ["cluster", "status"] => Some(self.status()),
            ["access", "permissions"] => Some(self.permissions()),
            ["nodes", "localhost", rest @ ..] => self.node_route(self.local, rest, query),
            ["nodes", node, rest @ ..] => self.node_route(node, rest, query),
            _ => None,
        };
        reply.unwrap_or_else(|| Reply::error(501, &format!("Method '{route}' not implemented")))
    }

    /// Returns the state in which a node appears from here.
    fn state_of(&self, name: &str) -> Option<NodeState> {
        let state = self.cluster.nodes.get(name)?.state;
        if name == self.local {
            return Some(NodeState::Online);
        }
        let is_cut_off = state == NodeState::Isolated || self.is_isolated();
        if is_cut_off && state != NodeState::LongOffline {
            return Some(NodeState::Offline);
        }
        Some(state)
    }

    fn is_isolated(&self) -> bool {
        self.cluster
            .nodes
            .get(self.local)
            .is_some_and(|node| node.state == NodeState::Isolated)
    }

    fn is_online(&self, name: &str) -> bool {
        matches!(
            self.state_of(name),
            Some(NodeState::Online | NodeState::Unreachable | NodeState::Hung)
        )
    }

    fn version(&self) -> Reply {
        let release = match self.cluster.version {
            ProxmoxVersion::Eight => "8.4",
            ProxmoxVersion::Nine => "9.3",
        };
        Reply::data(json!({ "release": release, "version": format!("{release}.0") }))
    }

    fn resources(&self, query: &str) -> Reply {
        let mut entries = Vec::new();
        if self.cluster.rights != TokenRights::Nothing {
            for guest in self.cluster.guests.values() {
                let has_statistics = self.state_of(&guest.node) != Some(NodeState::LongOffline);
                entries.push(guest.resource(has_statistics));
            }
            entries.extend(self.cluster.extra_resources.iter().cloned());
        }
        if query == "type=vm" {
            return Reply::data(entries);
        }
        // A token sees the nodes even if it has no right.
        for name in self.cluster.nodes.keys() {
            entries.push(json!({
                "id": format!("node/{name}"),
                "type": "node",
                "node": name,
                "status": if self.is_online(name) { "online" } else { "offline" },
                "level": "",
            }));
            if self.cluster.rights == TokenRights::All {
                entries.push(json!({
                    "id": format!("storage/{name}/local"),
                    "type": "storage",
                    "node": name,
                    "storage": "local",
                    "status": "available",
                }));
            }
        }
        Reply::data(entries)
    }

    fn status(&self) -> Reply {
        if self.cluster.rights != TokenRights::All {
            return Reply::forbidden("/", "Sys.Audit");
        }
        let nodes = &self.cluster.nodes;
        let mut entries = Vec::new();
        if nodes.len() > 1 {
            entries.push(json!({
                "id": "cluster",
                "type": "cluster",
                "name": "home",
                "nodes": nodes.len(),
                "quorate": u8::from(!self.is_isolated()),
            }));
        }
        for (index, (name, node)) in nodes.iter().enumerate() {
            entries.push(json!({
                "id": format!("node/{name}"),
                "type": "node",
                "name": name,
                "nodeid": index + 1,
                "ip": node.address,
                "online": u8::from(self.is_online(name)),
                "local": u8::from(name == self.local),
            }));
        }
        Reply::privileged(entries)
    }

    fn permissions(&self) -> Reply {
        // A value of 0 means that the right is held but not propagated.
        Reply::data(match (self.cluster.rights, self.cluster.version) {
            (TokenRights::All, ProxmoxVersion::Nine) => json!({
                "/": { "Sys.Audit": 0 },
                "/vms": { "VM.Audit": 1, "VM.GuestAgent.Audit": 1 },
            }),
            (TokenRights::All, ProxmoxVersion::Eight) => json!({
                "/": { "Sys.Audit": 0 },
                "/vms": { "VM.Audit": 1 },
            }),
            (TokenRights::GuestsOnly, _) => json!({ "/vms": { "VM.Audit": 1 } }),
            (TokenRights::Nothing | TokenRights::Expired, _) => json!({}),
        })
    }

    fn node_route(&self, node: &str, segments: &[&str], query: &str) -> Option<Reply> {
        let delays = self.cluster.delays;
        match self.state_of(node) {
            Some(NodeState::Online) => {}
            Some(NodeState::Hung) => {
                return Some(Reply::empty(596, "Connection timed out").after(delays.hung_node));
            }
            Some(_) => {
                return Some(Reply::empty(595, "No route to host").after(delays.unreachable_node));
            }
            None => {
                return Some(Reply::error(
                    500,
                    &format!("hostname lookup '{node}' failed"),
                ));
            }
        }

        let (kind, id, rest) = match segments {
            ["certificates", "info"] => return self.certificates(node),
            ["lxc", id, rest @ ..] => (GuestKind::Container, id, rest),
            ["qemu", id, rest @ ..] => (GuestKind::Vm, id, rest),
            _ => return None,
        };
        let id = id.parse().ok()?;
        if self.cluster.rights == TokenRights::Nothing {
            return Some(Reply::forbidden(&format!("/vms/{id}"), "VM.Audit"));
        }
        let guest = self
            .cluster
            .guests
            .get(&id)
            .filter(|guest| guest.node == node && guest.kind == kind);
        Some(match (kind, rest, guest) {
            (GuestKind::Container, ["interfaces"], Some(guest)) if guest.is_running() => {
                Reply::privileged(guest.container_interfaces()).after(delays.interfaces)
            }
            (GuestKind::Container, ["interfaces"], _) => Reply::privileged(Value::Null),
            (_, ["config"], Some(guest)) => Reply::data(guest.config(query == "current=1")),
            (GuestKind::Vm, ["agent", "network-get-interfaces"], Some(guest)) => self.agent(guest),
            (_, ["config"] | ["agent", "network-get-interfaces"], None) => {
                let directory = match kind {
                    GuestKind::Container => "lxc",
                    GuestKind::Vm => "qemu-server",
                };
                let file = format!("nodes/{node}/{directory}/{id}.conf");
                Reply::error(500, &format!("Configuration file '{file}' does not exist"))
            }
            _ => return None,
        })
    }

    fn agent(&self, guest: &FakeGuest) -> Reply {
        let path = format!("/vms/{}", guest.id);
        if self.cluster.version == ProxmoxVersion::Eight {
            return Reply::forbidden(&path, "VM.Monitor");
        }
        if self.cluster.rights != TokenRights::All {
            return Reply::forbidden(&path, "VM.GuestAgent.Audit|VM.GuestAgent.Unrestricted");
        }
        if guest.agent == FakeAgent::Absent {
            return Reply::error(500, "No QEMU guest agent configured");
        }
        if !guest.is_running() {
            return Reply::error(500, &format!("VM {} is not running", guest.id));
        }
        let not_running = Reply::error(500, "QEMU guest agent is not running");
        match guest.agent {
            FakeAgent::Absent | FakeAgent::Disabled => not_running,
            FakeAgent::Silent => not_running.after(self.cluster.delays.silent_agent),
            FakeAgent::Refusing => {
                let error = json!({ "class": "CommandNotFound", "desc": "The command is blocked" });
                Reply::privileged(json!({ "result": { "error": error } }))
            }
            FakeAgent::Linux | FakeAgent::Windows => {
                Reply::privileged(json!({ "result": guest.agent_interfaces() }))
            }
        }
    }

    fn certificates(&self, node: &str) -> Option<Reply> {
        let authority = &self.cluster.authority_pem;
        let own = &self.cluster.nodes.get(node)?.certificate;
        Some(Reply::data(json!([
            {
                "filename": "pve-root-ca.pem",
                "fingerprint": fingerprint(authority).ok()?,
                "pem": authority,
                "san": [],
            },
            {
                "filename": "pve-ssl.pem",
                "fingerprint": own.fingerprint,
                "pem": own.pem,
                "san": ["localhost", node],
            },
        ])))
    }
}
