//! An Unbound fixture, used as a real resolver that supports UDP, TCP, TLS and HTTPS.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use anyhow::Context as _;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::{DnsClient, Query};
use portolan_testkit::process::{Signal, TestProcess, free_port};
use portolan_testkit::servers::{self, ServerBuilder};
use portolan_testkit::tls::PemIdentity;
use portolan_testkit::wait::eventually;

/// A running Unbound resolver.
#[derive(Debug)]
pub(crate) struct Unbound {
    process: TestProcess,
    ports: UnboundPorts,
}

/// The listening ports of an Unbound resolver.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UnboundPorts {
    /// The port for UDP and TCP.
    plain: u16,
    tls: u16,
    https: u16,
}

impl Unbound {
    /// Starts a resolver that presents the certificate `identity` and forwards to `behind`.
    pub(crate) fn start(identity: &PemIdentity, behind: SocketAddr) -> anyhow::Result<Self> {
        Self::start_at(UnboundPorts::new(), identity, behind)
    }

    /// Starts a resolver like `start`, on the given ports.
    pub(super) fn start_at(
        ports: UnboundPorts,
        identity: &PemIdentity,
        behind: SocketAddr,
    ) -> anyhow::Result<Self> {
        Self::run(with_encryption(forwarder(behind), ports, identity), ports)
    }

    /// Starts a resolver like `start` that serves DNS over HTTPS only at `path`.
    pub(crate) fn with_path(
        identity: &PemIdentity,
        behind: SocketAddr,
        path: &str,
    ) -> anyhow::Result<Self> {
        let ports = UnboundPorts::new();
        let launch = forwarder(behind).options(&format!("http-endpoint: \"{path}\""));
        Self::run(with_encryption(launch, ports, identity), ports)
    }

    /// Starts a resolver like `start` that validates with the trust anchors `keys`.
    pub(super) fn validating_encrypted(
        identity: &PemIdentity,
        behind: SocketAddr,
        keys: &[String],
    ) -> anyhow::Result<Self> {
        let ports = UnboundPorts::new();
        Self::run(
            with_encryption(validator(behind, keys), ports, identity),
            ports,
        )
    }

    /// Starts a resolver that forwards to `behind` and validates with the trust anchors `keys`. It
    /// serves only UDP and TCP.
    pub(super) fn validating(behind: SocketAddr, keys: &[String]) -> anyhow::Result<Self> {
        Self::validating_with(behind, keys, "")
    }

    /// Starts a validating resolver with additional server `options`.
    pub(super) fn validating_with(
        behind: SocketAddr,
        keys: &[String],
        options: &str,
    ) -> anyhow::Result<Self> {
        let launch = validator(behind, keys).options(options);
        Self::run(launch, UnboundPorts::new())
    }

    /// Waits until the resolver returns a validated answer for `name`.
    pub(super) fn await_secure(&self, name: &str) -> anyhow::Result<()> {
        let query = Query::new(name, RecordType::A).dnssec_ok(true);
        let client = DnsClient::udp(self.addr());
        let secure = || {
            let response = client.send_query(&query).ok()?;
            response.metadata.authentic_data.then_some(())
        };
        eventually(secure).with_context(|| self.process.lines().join("\n"))
    }

    /// Starts the process and waits until it is serving.
    fn run(launch: ServerBuilder, ports: UnboundPorts) -> anyhow::Result<Self> {
        let process = launch
            .at((Ipv4Addr::LOCALHOST, ports.plain).into())
            .start()?
            .process;
        Ok(Self { process, ports })
    }

    pub(super) fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        self.process.signal(signal)
    }

    pub(crate) fn ports(&self) -> UnboundPorts {
        self.ports
    }

    /// Returns the address for UDP and TCP.
    pub(crate) fn addr(&self) -> SocketAddr {
        SocketAddr::from((Ipv4Addr::LOCALHOST, self.ports.plain))
    }
}

impl UnboundPorts {
    /// Picks three free ports.
    fn new() -> Self {
        Self {
            plain: free_port(),
            tls: free_port(),
            https: free_port(),
        }
    }

    /// Returns the `tls://` upstream address, with `name` as the expected server name.
    pub(crate) fn tls_upstream(self, name: &str) -> String {
        format!("tls://127.0.0.1%{name}:{}", self.tls)
    }

    /// Returns the `https://` upstream address, with `name` as the expected server name.
    pub(crate) fn https_upstream(self, name: &str) -> String {
        format!("https://127.0.0.1%{name}:{}", self.https)
    }

    /// Returns a Corefile that forwards to this resolver over TLS.
    pub(super) fn over_tls(self, name: &str, authority: &Path) -> String {
        corefile(&self.tls_upstream(name), authority)
    }

    /// Returns a Corefile that forwards to this resolver over HTTPS.
    pub(super) fn over_https(self, name: &str, authority: &Path) -> String {
        corefile(&self.https_upstream(name), authority)
    }
}

/// Prepares a resolver that forwards all queries to `behind`.
fn forwarder(behind: SocketAddr) -> ServerBuilder {
    let ip = behind.ip();
    let port = behind.port();
    servers::unbound()
        .options("rrset-roundrobin: no\nminimal-responses: no\nlocal-zone: test. nodefault")
        .config(&format!(
            "forward-zone:\n name: .\n forward-addr: {ip}@{port}"
        ))
}

/// Prepares a resolver that forwards to `behind` and validates with the trust anchors `keys`.
fn validator(behind: SocketAddr, keys: &[String]) -> ServerBuilder {
    let mut launch = forwarder(behind)
        .options("module-config: \"validator iterator\"\nede: yes")
        // By default, Unbound gives up on a nearby server that stalls for two seconds.
        .options("infra-cache-min-rtt: 5000\nunknown-server-time-limit: 5000")
        .options("discard-timeout: 0");
    for key in keys {
        launch = launch.options(&format!("trust-anchor: \"{key}\""));
    }
    launch
}

/// Adds listeners for TLS and HTTPS that present the certificate `identity`.
fn with_encryption(
    launch: ServerBuilder,
    ports: UnboundPorts,
    identity: &PemIdentity,
) -> ServerBuilder {
    let UnboundPorts { tls, https, .. } = ports;
    launch
        .options(&format!("interface: 127.0.0.1@{tls}\ntls-port: {tls}"))
        .options(&format!(
            "interface: 127.0.0.1@{https}\nhttps-port: {https}"
        ))
        .options("tls-service-pem: server.pem\ntls-service-key: server.key")
        .file("server.pem", &identity.certificate)
        .file("server.key", &identity.key)
}

/// Returns a Corefile that forwards to encrypted `upstreams` and trusts the CA certificate in
/// `authority`.
pub(super) fn corefile(upstreams: &str, authority: &Path) -> String {
    format!(
        ".:@dns {{\n forward . {upstreams} {{\n  tls {}\n }}\n errors\n}}\n",
        authority.display()
    )
}
