//! Portolan, the echo server, and the code that all benchmarked servers share. For a fair
//! comparison all have the same workers and names, no rate limit and no query log.

#[path = "servers/peers.rs"]
mod peers;

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use anyhow::Context as _;
use hickory_proto::rr::{RData, RecordType};
pub(crate) use peers::{
    COREDNS, DNSDIST, DNSMASQ, HICKORY, KNOT, NAMED, NSD, RECURSOR, UNBOUND, USUAL_COREDNS,
    coredns, dnsdist, dnsmasq, hickory, knot, named, nsd, recursor, unbound,
};
use portolan_testkit::client::DnsClient;
use portolan_testkit::process;
use portolan_testkit::process::{ProcessBuilder, TestProcess};
use portolan_testkit::wait::eventually;

use crate::churn::ContainerChurn;
use crate::encrypted::EncryptedTransport;
use crate::machine::CpuAffinity;
use crate::names::{NameSet, ZONE};
use crate::options::PortolanBuild;
use crate::{account, encrypted, machine};

/// A running DNS server that the query benchmark measures.
pub(crate) struct BenchServer {
    /// The name in reports.
    name: String,
    address: SocketAddr,
    process: TestProcess,
    /// The container churn, if this server has a fake engine.
    churn: Option<ContainerChurn>,
}

/// The core, address family, worker count and encryption of a benchmarked server.
#[derive(Clone, Copy)]
pub(crate) struct ServerPlacement {
    pub(crate) core: CpuAffinity,
    /// Whether the server listens on `::1` instead of 127.0.0.1.
    pub(crate) v6: bool,
    /// The number of worker threads.
    pub(crate) workers: u32,
    /// The encrypted transport to offer in addition to plain DNS, with `cert.pem` and `key.pem`.
    pub(crate) encryption: Option<EncryptedTransport>,
}

/// A configuration variant of Portolan in the query benchmark.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum PortolanVariant {
    /// The default configuration, with metrics.
    Default,
    /// Without metrics.
    NoMetrics,
    /// Without GRO and GSO.
    NoSegments,
    /// With a fake engine for container churn.
    Churn,
}

/// The role of a benchmarked server: serving names locally or forwarding.
#[derive(Clone, Copy)]
pub(crate) enum ServerRole<'a> {
    /// Serves these names locally.
    Local(&'a NameSet),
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

/// Starts Portolan with its default features, modified by `variant`.
pub(crate) fn portolan(
    build: &PortolanBuild,
    role: ServerRole<'_>,
    placement: ServerPlacement,
    variant: PortolanVariant,
) -> anyhow::Result<BenchServer> {
    let address = placement.address();
    let (ip, port) = (address.ip(), address.port());
    let (stage, files) = match role {
        ServerRole::Local(names) => (
            match variant {
                // Names that are not in the file may belong to containers.
                PortolanVariant::Churn => "hosts hosts.txt {\n fallthrough\n }".to_owned(),
                _ => "hosts hosts.txt".to_owned(),
            },
            vec![("hosts.txt", names.hosts())],
        ),
        ServerRole::Forwarder(upstream, cache_size) => {
            let cache = match cache_size {
                0 => String::new(),
                cache_size => format!("cache 3600 {{\n success {cache_size}\n }}"),
            };
            (
                format!("forward . 127.0.0.1:{upstream}\n {cache}"),
                Vec::new(),
            )
        }
    };
    let socket = std::env::temp_dir().join(format!("portolan-bench-{port}.sock"));
    let metrics = match variant {
        PortolanVariant::NoMetrics => String::new(),
        _ => format!("prometheus 127.0.0.1:{}", process::free_port()),
    };
    let segmentation = match variant {
        PortolanVariant::NoSegments => "off",
        _ => "on",
    };
    let containers = match variant {
        // Lingering names would expire while another server is being measured.
        PortolanVariant::Churn => format!(
            "docker-cluster {{\n docker_socket unix://{}\n host_ip 192.0.2.7\n linger 0\n }}",
            socket.display()
        ),
        _ => String::new(),
    };
    let churn = (variant == PortolanVariant::Churn).then(|| ContainerChurn::start(&socket));
    let other = encrypted::address(address).port();
    let (key, tls) = match placement.encryption {
        None => (String::new(), ""),
        Some(EncryptedTransport::Tls) => (format!("tls://.:{other}"), "tls cert.pem key.pem"),
        Some(EncryptedTransport::Https) => (format!("https://.:{other}"), "tls cert.pem key.pem"),
    };
    let corefile = format!(
        ".:{port} {key} {{\n {tls}\n bind {ip}\n errors\n {metrics}\n multisocket {} {{\n segmentation \
         {segmentation}\n }}\n {containers}\n {stage}\n}}\n",
        placement.workers
    );
    let server = ServerCommand {
        name: match variant {
            PortolanVariant::Default | PortolanVariant::Churn => build.label.clone(),
            PortolanVariant::NoMetrics => variant_of(NO_METRICS, build),
            PortolanVariant::NoSegments => variant_of(NO_SEGMENTS, build),
        },
        program: build.path.to_str().context("a path in UTF-8")?.to_owned(),
        arguments: String::new(),
        files: [files, vec![("Corefile", corefile)]].concat(),
        address,
    }
    .start(placement)?;
    Ok(BenchServer {
        churn: churn.transpose()?,
        ..server
    })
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
            name: self.name,
            address: self.address,
            process: launch.start()?,
            churn: None,
        })
    }
}

/// The report name of the echo server.
pub(crate) const ECHO: &str = "echo";

/// The report name of Portolan with the default configuration.
pub(crate) const PORTOLAN: &str = "portolan";

/// The report name of Portolan without metrics.
pub(crate) const NO_METRICS: &str = "portolan, no metrics";

/// The report name of Portolan without GRO and GSO.
pub(crate) const NO_SEGMENTS: &str = "portolan, no GSO";

/// The report name of Portolan during container churn.
pub(crate) const CHURNING: &str = "portolan, 100 changes/s";

/// Returns the report name of the build `label` during container churn.
pub(crate) fn churning(label: &str) -> String {
    CHURNING.replace(PORTOLAN, label)
}

/// Returns the report name of a variant of `build`.
fn variant_of(variant: &str, build: &PortolanBuild) -> String {
    variant.replace(PORTOLAN, &build.label)
}

/// The report names of the other servers.
pub(crate) const PEERS: [&str; 10] = [
    KNOT, NSD, UNBOUND, DNSMASQ, NAMED, DNSDIST, RECURSOR, HICKORY, COREDNS, ECHO,
];
