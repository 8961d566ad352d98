//! An Unbound fixture, used as a real resolver that supports UDP, TCP, TLS and HTTPS.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use anyhow::Context as _;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::{DnsClient, Query};
use portolan_testkit::process::{ProcessBuilder, Signal, TestProcess, free_port};
use portolan_testkit::tls::PemIdentity;
use portolan_testkit::wait::eventually;

/// A running Unbound resolver.
#[derive(Debug)]
pub(super) struct Unbound {
    process: TestProcess,
    ports: UnboundPorts,
}

/// The listening ports of an Unbound resolver.
#[derive(Clone, Copy, Debug)]
pub(super) struct UnboundPorts {
    /// The port for UDP and TCP.
    plain: u16,
    tls: u16,
    https: u16,
}

/// The template of `unbound.conf`. Words in capitals are placeholders.
const CONFIGURATION: &str = "\
server:
    directory: \".\"
    chroot: \"\"
    username: \"\"
    pidfile: \"\"
    use-syslog: no
    verbosity: 1
    do-daemonize: no
    num-threads: 1
    interface: 127.0.0.1@PORT
    module-config: \"MODULES\"
    do-not-query-localhost: no
    rrset-roundrobin: no
    minimal-responses: no
    local-zone: \"test.\" nodefault
    do-ip6: no
FURTHER
remote-control:
    control-enable: no
forward-zone:
    name: \".\"
    forward-addr: BEHIND
";

/// Additional settings for TLS and HTTPS. `TLS` and `HTTPS` are port placeholders.
const ENCRYPTED: &str = "\
    interface: 127.0.0.1@TLS
    interface: 127.0.0.1@HTTPS
    tls-port: TLS
    https-port: HTTPS
    tls-service-pem: \"server.pem\"
    tls-service-key: \"server.key\"
";

impl Unbound {
    /// Starts a resolver that presents the certificate `identity` and forwards to `behind`.
    pub(super) fn start(identity: &PemIdentity, behind: SocketAddr) -> anyhow::Result<Self> {
        Self::start_at(UnboundPorts::new(), identity, behind)
    }

    /// Starts a resolver like `start`, on the given ports.
    pub(super) fn start_at(
        ports: UnboundPorts,
        identity: &PemIdentity,
        behind: SocketAddr,
    ) -> anyhow::Result<Self> {
        let encrypted = ENCRYPTED
            .replace("HTTPS", &ports.https.to_string())
            .replace("TLS", &ports.tls.to_string());
        let configuration = configuration(ports.plain, behind, "iterator", &encrypted);
        let launch = launch(&configuration)
            .file("server.pem", &identity.certificate)
            .file("server.key", &identity.key);
        Self::run(launch, ports)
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
        let ports = UnboundPorts::new();
        let anchors: String = keys
            .iter()
            .map(|key| format!("    trust-anchor: \"{key}\"\n"))
            .collect();
        let further = format!("    ede: yes\n{anchors}{options}");
        let configuration = configuration(ports.plain, behind, "validator iterator", &further);
        Self::run(launch(&configuration), ports)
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
    fn run(launch: ProcessBuilder, ports: UnboundPorts) -> anyhow::Result<Self> {
        let process = launch.start()?;
        process.wait_for_line("start of service")?;
        Ok(Self { process, ports })
    }

    pub(super) fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        self.process.signal(signal)
    }

    pub(super) fn ports(&self) -> UnboundPorts {
        self.ports
    }

    /// Returns the address for UDP and TCP.
    pub(super) fn addr(&self) -> SocketAddr {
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
    pub(super) fn tls_upstream(self, name: &str) -> String {
        format!("tls://127.0.0.1%{name}:{}", self.tls)
    }

    /// Returns the `https://` upstream address, with `name` as the expected server name.
    pub(super) fn https_upstream(self, name: &str) -> String {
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

/// Returns the command that starts Unbound with `configuration`.
fn launch(configuration: &str) -> ProcessBuilder {
    ProcessBuilder::new(
        portolan_testkit::program::tools_directory()
            .join("bin")
            .join("unbound"),
    )
    .unconfined()
    .args(["-d", "-c", "unbound.conf"])
    .file("unbound.conf", configuration)
}

/// Fills in the configuration template.
fn configuration(port: u16, behind: SocketAddr, modules: &str, further: &str) -> String {
    CONFIGURATION
        .replace("PORT", &port.to_string())
        .replace("BEHIND", &format!("{}@{}", behind.ip(), behind.port()))
        .replace("MODULES", modules)
        .replace("FURTHER", further)
}

/// Returns a Corefile that forwards to encrypted `upstreams` and trusts the CA certificate in
/// `authority`.
pub(super) fn corefile(upstreams: &str, authority: &Path) -> String {
    format!(
        ".:@dns {{\n forward . {upstreams} {{\n  tls {}\n }}\n errors\n}}\n",
        authority.display()
    )
}
