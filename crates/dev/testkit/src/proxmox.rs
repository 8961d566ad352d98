//! A fake Proxmox VE cluster that serves the guests a test provides and can inject faults.
//!
//! It has the peculiarities of versions 8 and 9: status 200 for many failures, numbers as strings,
//! contradictory `Connection` headers, and errors that end with an unannounced close.
//!
//! ```no_run
//! # use portolan_testkit::proxmox::{FakeGuest, FakeProxmox};
//! let proxmox = FakeProxmox::start()?;
//! proxmox.add_container(104, "wiki", "192.0.2.104");
//! proxmox.put(FakeGuest::vm(100, "mail").address("192.0.2.100"));
//! let environment = proxmox.variables();
//! # anyhow::Ok(())
//! ```

mod connection;
mod guest;
mod node;
mod routes;

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use serde_json::Value;

pub use self::guest::{FakeAgent, FakeGuest};
use self::node::FakeNode;
pub use self::node::{NodeEndpoint, NodeState};
use crate::tls::TestAuthority;

/// The API token that the fake cluster accepts.
pub const TOKEN: &str = "portolan@pve!dns=5f0c7a1e-93b4-4d26-8e57-c1a9d3b6f042";

/// The name of the node that every fake cluster has.
pub const FIRST_NODE: &str = "pve1";

/// A fake Proxmox VE cluster whose nodes listen with TLS. It stops when dropped.
#[derive(Debug)]
pub struct FakeProxmox {
    addr: SocketAddr,
    authority: TestAuthority,
    shared: Arc<SharedCluster>,
}

/// The major version that a fake cluster imitates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ProxmoxVersion {
    /// Version 8, which has no right that only reads from agents. It refuses all requests for them.
    Eight,
    /// Version 9.
    #[default]
    Nine,
}

/// The rights of the token.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TokenRights {
    /// The token can read guests and nodes.
    #[default]
    All,
    /// The token can read guests, but neither their agents nor the nodes' addresses.
    GuestsOnly,
    /// The token is valid but has no right, so the list has no guests.
    Nothing,
    /// The token has expired.
    Expired,
}

/// The times for which a fake cluster delays its replies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProxmoxDelays {
    /// The delay of every reply that has no other.
    pub reply: Duration,
    /// The delay of a running container's interfaces.
    pub interfaces: Duration,
    /// The delay of status 401.
    pub refused_token: Duration,
    /// The delay of the error for a silent agent.
    pub silent_agent: Duration,
    /// The delay of status 595.
    pub unreachable_node: Duration,
    /// The delay of status 596.
    pub hung_node: Duration,
}

impl ProxmoxDelays {
    /// The delays of a real cluster. A fake cluster starts without any.
    pub const REAL: Self = Self {
        reply: Duration::from_millis(40),
        interfaces: Duration::from_millis(150),
        refused_token: Duration::from_secs(3),
        silent_agent: Duration::from_secs(3),
        unreachable_node: Duration::from_secs(3),
        hung_node: Duration::from_secs(30),
    };
}

/// A request that a fake cluster has received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProxmoxRequest {
    /// The node to which the client has connected.
    pub node: String,
    /// The method and the target without `/api2/json`, such as `GET /cluster/status`.
    pub line: String,
}

#[derive(Debug, Default)]
struct SharedCluster {
    state: Mutex<ClusterState>,
    /// Ends the delays when the cluster stops.
    stopped: Condvar,
}

#[derive(Debug, Default)]
struct ClusterState {
    version: ProxmoxVersion,
    rights: TokenRights,
    delays: ProxmoxDelays,
    authority_pem: String,
    nodes: BTreeMap<String, FakeNode>,
    guests: BTreeMap<u32, FakeGuest>,
    extra_resources: Vec<Value>,
    /// The bodies that replace the usual replies, by path.
    bodies: BTreeMap<String, String>,
    requests: Vec<ProxmoxRequest>,
    connections: usize,
    agent_requests: usize,
    most_agent_requests: usize,
    is_stopped: bool,
}

impl FakeProxmox {
    /// The API token that the fake cluster accepts.
    pub const TOKEN: &'static str = TOKEN;

    /// Starts a cluster on loopback, without guests. Its only node is `pve1`, which reports the
    /// address 192.0.2.11.
    ///
    /// # Errors
    ///
    /// Fails if no port can be bound.
    pub fn start() -> anyhow::Result<Self> {
        Self::start_at((Ipv4Addr::LOCALHOST, 0).into())
    }

    /// Starts a cluster as [`Self::start`] does, but at `addr`.
    ///
    /// # Errors
    ///
    /// Fails if the address cannot be bound.
    pub fn start_at(addr: SocketAddr) -> anyhow::Result<Self> {
        let listener = TcpListener::bind(addr)?;
        let fake = Self {
            addr: listener.local_addr()?,
            authority: TestAuthority::new()?,
            shared: Arc::default(),
        };
        fake.shared.state.lock().authority_pem = fake.authority.pem().to_owned();
        fake.listen(FIRST_NODE, "192.0.2.11", listener)?;
        Ok(fake)
    }

    /// Adds a node that reports `address`. It listens on another port, with its own certificate.
    ///
    /// # Errors
    ///
    /// Fails if no port can be bound.
    pub fn add_node(&self, name: &str, address: &str) -> anyhow::Result<NodeEndpoint> {
        self.listen(name, address, TcpListener::bind((self.addr.ip(), 0))?)
    }

    /// Returns the URL of the first node.
    pub fn url(&self) -> String {
        format!("https://{}", self.addr)
    }

    /// Returns the fingerprint of the first node's current certificate, as Proxmox shows it.
    pub fn fingerprint(&self) -> String {
        let state = self.shared.state.lock();
        state
            .nodes
            .get(FIRST_NODE)
            .map(|node| node.certificate.fingerprint.clone())
            .unwrap_or_default()
    }

    /// Returns the certificate of the cluster's CA in PEM format.
    pub fn ca_pem(&self) -> &str {
        self.authority.pem()
    }

    /// Returns the environment variables that make Portolan poll the first node.
    pub fn variables(&self) -> [(&'static str, String); 3] {
        [
            ("PROXMOX_URL", self.url()),
            ("PROXMOX_TOKEN", TOKEN.to_owned()),
            ("PROXMOX_FINGERPRINT", self.fingerprint()),
        ]
    }

    /// Gives every node a new certificate from the same CA.
    ///
    /// # Errors
    ///
    /// Fails if key generation fails.
    pub fn renew_certificates(&self) -> anyhow::Result<()> {
        self.issue_certificates(&self.authority)
    }

    /// Gives every node a certificate from another CA, until [`Self::renew_certificates`].
    ///
    /// # Errors
    ///
    /// Fails if key generation fails.
    pub fn serve_foreign_certificates(&self) -> anyhow::Result<()> {
        self.issue_certificates(&TestAuthority::new()?)
    }

    /// Gives every node its first certificate again.
    pub fn restore_certificates(&self) {
        for node in self.shared.state.lock().nodes.values_mut() {
            node.certificate = node.first_certificate.clone();
        }
    }

    /// Adds or replaces a running container on the first node.
    pub fn add_container(&self, id: u32, name: &str, address: &str) {
        self.put(FakeGuest::container(id, name).address(address));
    }

    /// Adds or replaces a guest.
    pub fn put(&self, guest: FakeGuest) {
        self.shared.state.lock().guests.insert(guest.id, guest);
    }

    /// Deletes a guest.
    pub fn remove(&self, id: u32) {
        self.shared.state.lock().guests.remove(&id);
    }

    /// Adds an entry to the list of resources, exactly as given.
    pub fn add_resource(&self, entry: Value) {
        self.shared.state.lock().extra_resources.push(entry);
    }

    /// Answers requests for `path`, such as `/cluster/resources`, with status 200 and `body`.
    /// `None` restores the usual reply.
    pub fn set_body(&self, path: &str, body: Option<&str>) {
        let bodies = &mut self.shared.state.lock().bodies;
        match body {
            Some(body) => bodies.insert(path.to_owned(), body.to_owned()),
            None => bodies.remove(path),
        };
    }

    /// Sets the state of a node. An unknown name has no effect.
    pub fn set_node(&self, name: &str, state: NodeState) {
        if let Some(node) = self.shared.state.lock().nodes.get_mut(name) {
            node.state = state;
        }
    }

    /// Sets the version to imitate.
    pub fn set_version(&self, version: ProxmoxVersion) {
        self.shared.state.lock().version = version;
    }

    /// Sets the rights of the token.
    pub fn set_rights(&self, rights: TokenRights) {
        self.shared.state.lock().rights = rights;
    }

    /// Sets the delays of later replies.
    pub fn set_delays(&self, delays: ProxmoxDelays) {
        self.shared.state.lock().delays = delays;
    }

    /// Returns the requests so far whose line contains `text`, in the order of their arrival.
    pub fn requests(&self, text: &str) -> Vec<ProxmoxRequest> {
        self.shared
            .state
            .lock()
            .requests
            .iter()
            .filter(|request| request.line.contains(text))
            .cloned()
            .collect()
    }

    /// Returns the number of connections so far, including those without a request.
    pub fn connections(&self) -> usize {
        self.shared.state.lock().connections
    }

    /// Returns the largest number of requests for agents that were in progress at once.
    pub fn most_concurrent_agent_requests(&self) -> usize {
        self.shared.state.lock().most_agent_requests
    }

    fn issue_certificates(&self, authority: &TestAuthority) -> anyhow::Result<()> {
        for (name, node) in &mut self.shared.state.lock().nodes {
            node.renew(name, authority)?;
        }
        Ok(())
    }

    fn listen(
        &self,
        name: &str,
        address: &str,
        listener: TcpListener,
    ) -> anyhow::Result<NodeEndpoint> {
        let node = FakeNode::new(name, address, listener.local_addr()?, &self.authority)?;
        let endpoint = node.endpoint();
        self.shared.state.lock().nodes.insert(name.to_owned(), node);

        let shared = Arc::clone(&self.shared);
        let name = name.to_owned();
        thread::spawn(move || {
            for stream in listener
                .incoming()
                .flatten()
                .take_while(|_| !shared.state.lock().is_stopped)
            {
                let shared = Arc::clone(&shared);
                let name = name.clone();
                thread::spawn(move || connection::serve(stream, &name, &shared));
            }
        });
        Ok(endpoint)
    }
}

impl Drop for FakeProxmox {
    fn drop(&mut self) {
        let mut state = self.shared.state.lock();
        state.is_stopped = true;
        let listeners: Vec<_> = state.nodes.values().map(|node| node.listener).collect();
        drop(state);
        self.shared.stopped.notify_all();
        // Wake the accept threads.
        for addr in listeners {
            drop(TcpStream::connect_timeout(&addr, Duration::from_secs(1)));
        }
    }
}
