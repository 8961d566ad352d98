//! The configuration of a test node.

use std::fmt::Write as _;
use std::net::Ipv4Addr;

use super::NodeHost;
use crate::process::ProcessBuilder;

/// The configuration and environment that a test node is started with.
#[derive(Clone, Debug)]
pub struct NodeSettings {
    /// The value of `node_name`.
    pub name: String,
    /// The address that the node's names resolve to.
    pub host_ip: Ipv4Addr,
    /// The value of `cluster_seeds`. If empty, discovery is used.
    pub seeds: Vec<String>,
    /// The value of `cluster_port`.
    pub gossip_port: u16,
    /// Additional properties of `docker-cluster`, one per line.
    pub properties: Vec<String>,
    /// Additional directives of the server block, one per line.
    pub directives: Vec<String>,
    /// The environment variables, as names and values.
    pub environment: Vec<(String, String)>,
    /// A Corefile to use instead of the generated one. [`Self::DOCKER_SOCKET`] and
    /// [`Self::HOST_IP`] are substituted in it.
    pub corefile: Option<String>,
}

impl NodeSettings {
    /// The Corefile placeholder for the address of the node's Docker Engine.
    pub const DOCKER_SOCKET: &str = "DOCKER_SOCKET";
    /// The Corefile placeholder for the address that the node's names resolve to.
    pub const HOST_IP: &str = "HOST_IP";

    /// Creates the default settings for node `number`.
    pub fn new(number: usize) -> Self {
        let last = u8::try_from(number + 1).unwrap_or(u8::MAX);
        Self {
            name: format!("node{}", number + 1),
            host_ip: Ipv4Addr::new(192, 0, 2, last),
            seeds: Vec::new(),
            gossip_port: DEFAULT_GOSSIP_PORT,
            properties: Vec::new(),
            directives: Vec::new(),
            environment: Vec::new(),
            corefile: None,
        }
    }

    /// Adds a property of `docker-cluster`.
    pub fn property(&mut self, line: &str) {
        self.properties.push(line.to_owned());
    }

    /// Sets an environment variable, replacing any earlier value.
    pub fn set(&mut self, name: &str, value: &str) {
        self.environment.retain(|(other, _)| other != name);
        self.environment.push((name.to_owned(), value.to_owned()));
    }

    /// Adds the Corefile and the environment to a launch command.
    pub(super) fn apply(
        &self,
        launch: ProcessBuilder,
        host: &NodeHost,
        socket: &str,
    ) -> ProcessBuilder {
        let corefile = self.text(host, socket);
        self.environment
            .iter()
            .fold(launch.corefile(&corefile), |launch, (name, value)| {
                launch.env(name, value)
            })
    }

    /// Returns the node's Corefile, either custom or generated.
    pub(super) fn text(&self, host: &NodeHost, socket: &str) -> String {
        match &self.corefile {
            Some(text) => text
                .replace(Self::DOCKER_SOCKET, socket)
                .replace(Self::HOST_IP, &self.host_ip.to_string()),
            None => self.generate(host, socket),
        }
    }

    /// Generates a Corefile from the settings.
    fn generate(&self, host: &NodeHost, socket: &str) -> String {
        let mut text = format!(".:{} {{\n", host.dns.port());
        if host.namespace.is_none() {
            let _ = writeln!(text, "    bind {}", host.ip);
        }
        let _ = writeln!(text, "    docker-cluster {{");
        let mut property = |line: &str| {
            let _ = writeln!(text, "        {line}");
        };
        property(&format!("docker_socket {socket}"));
        property(&format!("host_ip {}", self.host_ip));
        property("ttl 60\n        linger 0s\n        unknown_action nxdomain");
        property("cluster_enabled true");
        property(&format!("cluster_port {}", self.gossip_port));
        if host.namespace.is_none() {
            property(&format!("cluster_bind_addr {}", host.ip));
        }
        if !self.seeds.is_empty() {
            property(&format!("cluster_seeds {}", self.seeds.join(",")));
        }
        property(&format!("node_name {}", self.name));
        for line in &self.properties {
            property(line);
        }
        text.push_str("    }\n    errors\n");
        for line in &self.directives {
            let _ = writeln!(text, "    {line}");
        }
        for endpoint in ["health", "ready", "prometheus"] {
            let _ = writeln!(text, "    {endpoint} {}", host.admin);
        }
        text.push_str("}\n");
        text
    }
}

const DEFAULT_GOSSIP_PORT: u16 = 7946;
