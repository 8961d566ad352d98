//! The echo server, and the code that all benchmarked servers share. For a fair comparison all have
//! the same workers and names, no rate limit, and no query log unless that is what is measured.

#[path = "servers/coredns.rs"]
mod coredns;
#[path = "servers/etcd.rs"]
mod etcd;
#[path = "servers/peers.rs"]
mod peers;
#[path = "servers/portolan.rs"]
mod portolan;
#[path = "servers/updates.rs"]
mod updates;

use std::io::{Read as _, Write as _};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream};
use std::time::Duration;

use anyhow::Context as _;
pub(crate) use coredns::{COREDNS, USUAL_COREDNS, coredns};
pub(crate) use etcd::{ETCD_READERS, etcd, etcd_reader};
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::{RData, RecordType};
pub(crate) use peers::{
    DNSDIST, DNSMASQ, HICKORY, KNOT, NAMED, NSD, RECURSOR, UNBOUND, dnsdist, dnsmasq, hickory,
    knot, named, nsd, recursor, unbound,
};
pub(crate) use portolan::{PortolanVariant, portolan};
use portolan_testkit::client::DnsClient;
use portolan_testkit::process::{ProcessBuilder, TestProcess};
use portolan_testkit::wait::{eventually, pause};
use portolan_testkit::{exposition, process};
pub(crate) use updates::{KEY_ALGORITHM, KEY_NAME, KEY_SECRET, update_servers};

use crate::churn::ContainerChurn;
use crate::encrypted::EncryptedTransport;
use crate::features::{ForwarderFeature, LOG_FILE};
use crate::machine::CpuAffinity;
use crate::names::{NameSet, ZONE};
use crate::{account, encrypted, machine};

/// A running server that the query benchmark measures.
pub(crate) struct BenchServer {
    /// The name in reports.
    name: String,
    address: SocketAddr,
    pub(crate) process: TestProcess,
    /// The feature that was added to its configuration, if any.
    pub(crate) feature: Option<ForwarderFeature>,
    /// The address of Portolan's metrics, if it exports them.
    metrics: Option<SocketAddr>,
    /// The container churn, if this server has a fake engine.
    churn: Option<ContainerChurn>,
}

/// The core, address family, worker count, encryption and extra feature of a benchmarked server.
#[derive(Clone, Copy)]
pub(crate) struct ServerPlacement {
    pub(crate) core: CpuAffinity,
    /// Whether the server listens on `::1` instead of 127.0.0.1.
    pub(crate) v6: bool,
    /// The number of worker threads.
    pub(crate) workers: u32,
    /// The encrypted transport to offer in addition to plain DNS, with `cert.pem` and `key.pem`.
    pub(crate) encryption: Option<EncryptedTransport>,
    /// The feature to add to the configuration of a forwarder.
    pub(crate) feature: Option<ForwarderFeature>,
}

/// The role of a benchmarked server: serving names locally or forwarding.
#[derive(Clone, Copy)]
pub(crate) enum ServerRole<'a> {
    /// Serves these names locally.
    Local(&'a NameSet),
    /// Serves these names from a zone file, if the server reads such files.
    Zone(&'a NameSet),
    /// Forwards to this port and caches at most this many answers. Unbound's cache cannot be
    /// disabled.
    Forwarder(u16, u32),
}

/// The program, arguments, files and address with which a server is started.
struct ServerCommand {
    name: String,
    program: String,
    arguments: String,
    /// The names and contents of its configuration files.
    files: Vec<(&'static str, String)>,
    address: SocketAddr,
}

impl BenchServer {
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns whether the server has an engine for container churn.
    pub(crate) fn has_churn(&self) -> bool {
        self.churn.is_some()
    }

    /// Enables or disables container churn, if the server has an engine.
    pub(crate) fn set_churn(&self, is_on: bool) {
        if let Some(churn) = &self.churn {
            churn.set(is_on);
        }
    }

    /// Returns whether this is the echo server.
    pub(crate) fn is_echo(&self) -> bool {
        self.name == ECHO
    }

    pub(crate) fn pid(&self) -> u32 {
        self.process.pid()
    }

    /// Returns the resident memory of the server's processes, in KiB.
    pub(crate) fn resident_kib(&self) -> anyhow::Result<u64> {
        account::resident_kib(self.pid())
    }

    /// Returns the value of one of Portolan's metrics.
    pub(crate) fn metric(&self, family: &str) -> anyhow::Result<f64> {
        let mut stream = TcpStream::connect(self.metrics.context("no metrics")?)?;
        stream.write_all(b"GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n")?;
        let mut text = String::new();
        stream.read_to_string(&mut text)?;
        exposition::sum(&text, family, &[])
    }

    /// Gives a server that records queries the time to finish, so that this work is counted.
    pub(crate) fn await_deferred_work(&self) {
        if let Some(ForwarderFeature::Log | ForwarderFeature::QueryHistory) = self.feature {
            pause(DEFERRED_WORK_TIME);
        }
    }

    /// Waits until the server answers `name` with NXDOMAIN.
    pub(crate) fn await_blocked(&self, name: &str) -> anyhow::Result<()> {
        let blocked = eventually(|| self.is_blocked(name).then_some(()));
        blocked.with_context(|| {
            let output = self.process.lines().join("\n");
            format!("{} does not block {name}: {output}", self.name)
        })
    }

    /// Returns whether the server answers `name` with NXDOMAIN. The upstream refuses listed names.
    pub(crate) fn is_blocked(&self, name: &str) -> bool {
        let client = DnsClient::udp(self.address).timeout(Duration::from_millis(200));
        let response = client.query(name, RecordType::A);
        response.is_ok_and(|it| it.metadata.response_code == ResponseCode::NXDomain)
    }

    /// Waits until the server resolves `name` to `address`.
    pub(crate) fn await_answer(&self, name: &str, address: Ipv4Addr) -> anyhow::Result<()> {
        let client = DnsClient::udp(self.address).timeout(Duration::from_millis(200));
        let answered = eventually(|| {
            let response = client.query(name, RecordType::A).ok()?;
            let expected = |data: &RData| matches!(data, RData::A(a) if a.0 == address);
            response
                .answers
                .iter()
                .any(|record| expected(&record.data))
                .then_some(())
        });
        answered.with_context(|| {
            format!(
                "{} does not answer: {}",
                self.name,
                self.process.lines().join("\n")
            )
        })
    }
}

/// Starts this program as the echo server.
pub(crate) fn echo(placement: ServerPlacement) -> anyhow::Result<Option<BenchServer>> {
    let program = std::env::current_exe().context("where this program is")?;
    let program = program.to_str().context("a path in UTF-8")?;
    let address = placement.address();
    let text = address.to_string();
    let words = machine::pinned_command(placement.core, program);
    let (first, rest) = words.split_first().context("no program")?;
    let process = ProcessBuilder::new(first)
        .args(rest.iter().map(String::as_str))
        .args(["--echo", &text, &placement.workers.to_string()])
        .start()?;
    let server = BenchServer {
        name: ECHO.to_owned(),
        address,
        process,
        feature: None,
        metrics: None,
        churn: None,
    };
    let client = DnsClient::udp(address).timeout(Duration::from_millis(200));
    eventually(|| client.query(ZONE, RecordType::A).ok()).context("echo does not answer")?;
    Ok(Some(server))
}

impl ServerPlacement {
    /// Returns a placement for an IPv4 server with one worker on `core`.
    pub(crate) fn on(core: CpuAffinity) -> Self {
        Self {
            core,
            v6: false,
            workers: 1,
            encryption: None,
            feature: None,
        }
    }

    /// Returns the configuration text that `render` makes for the feature, if there is one.
    fn feature_text(self, render: impl FnOnce(ForwarderFeature) -> String) -> String {
        self.feature.map(render).unwrap_or_default()
    }

    /// Returns the server blocks that follow the main one in a Corefile.
    fn blocks(self, role: ServerRole<'_>, address: SocketAddr) -> String {
        match role {
            ServerRole::Forwarder(upstream, _) => {
                self.feature_text(|it| it.blocks(address, upstream))
            }
            ServerRole::Local(_) | ServerRole::Zone(_) => String::new(),
        }
    }

    /// Returns the shell syntax that sends a query log from standard output to its file.
    fn log_redirection(self) -> String {
        match self.feature {
            Some(ForwarderFeature::Log) => format!(">{LOG_FILE}"),
            _ => String::new(),
        }
    }

    /// Returns a loopback address of the right family with a free port.
    fn address(self) -> SocketAddr {
        let ip: IpAddr = if self.v6 {
            Ipv6Addr::LOCALHOST.into()
        } else {
            Ipv4Addr::LOCALHOST.into()
        };
        SocketAddr::new(ip, process::free_port())
    }
}

impl ServerCommand {
    /// Starts the server, or returns `None` if it is not installed.
    fn start_if_installed(self, placement: ServerPlacement) -> anyhow::Result<Option<BenchServer>> {
        let Some(path) = machine::find_program(&self.program) else {
            return Ok(None);
        };
        let program = path.to_str().context("a path in UTF-8")?.to_owned();
        Self { program, ..self }.start(placement).map(Some)
    }

    /// Starts the server in a directory with its files. It is started through a shell, so that
    /// arguments may use `$PWD`.
    fn start(self, placement: ServerPlacement) -> anyhow::Result<BenchServer> {
        let words = machine::pinned_command(placement.core, "sh");
        let (first, rest) = words.split_first().context("no program")?;
        let command = format!("exec '{}' {}", self.program, self.arguments);
        let identity = &*encrypted::IDENTITY;
        let launch = ProcessBuilder::new(first)
            .file("cert.pem", &identity.certificate)
            .file("key.pem", &identity.key)
            .args(rest.iter().map(String::as_str))
            .args(["-c", &command]);
        let launch = self
            .files
            .iter()
            .fold(launch, |launch, (name, text)| launch.file(name, text));
        Ok(BenchServer {
            name: match placement.feature {
                Some(feature) => format!("{}, {}", self.name, feature.label()),
                None => self.name,
            },
            feature: placement.feature,
            metrics: None,
            address: self.address,
            process: launch.start()?,
            churn: None,
        })
    }
}

/// The time that a server gets after a load to write what it has queued.
const DEFERRED_WORK_TIME: Duration = Duration::from_millis(250);

/// The report name of the echo server.
pub(crate) const ECHO: &str = "echo";

/// The report name of Portolan with the default configuration.
pub(crate) const PORTOLAN: &str = "portolan";

/// The report name of Portolan without metrics.
pub(crate) const NO_METRICS: &str = "portolan, no metrics";

/// The report name of Portolan without GRO and GSO.
pub(crate) const NO_SEGMENTS: &str = "portolan, no GSO";

/// The report names of the other servers.
pub(crate) const PEERS: [&str; 10] = [
    KNOT, NSD, UNBOUND, DNSMASQ, NAMED, DNSDIST, RECURSOR, HICKORY, COREDNS, ECHO,
];
