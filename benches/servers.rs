//! Starts and observes the servers that are measured. For a fair comparison all have the same
//! workers and names, no rate limit, and no query log unless that is what is measured.

mod churn;
pub(crate) mod echo;
pub(crate) mod engine;
pub(crate) mod etcd;
pub(crate) mod features;
mod home;
mod peers;
mod portolan;
pub(crate) mod updates;

use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::{RData, RecordType};
use portolan_testkit::client::DnsClient;
use portolan_testkit::exposition;
use portolan_testkit::http::HttpRequest;
use portolan_testkit::process::{ProcessBuilder, TestProcess, free_port};
use portolan_testkit::wait::{TEST_TIMEOUT, clock, pause};

use self::churn::ContainerChurn;
use self::engine::ContainerEngine;
use self::features::{ForwarderFeature, LOG_FILE};
pub(crate) use self::peers::{
    COREDNS, DNSDIST, DNSMASQ, ECHO, HICKORY, KNOT, NAMED, NSD, PEERS, RECURSOR, UNBOUND,
    USUAL_COREDNS, start_peer,
};
pub(crate) use self::portolan::{
    NO_METRICS, NO_SEGMENTS, PORTOLAN, PortolanVariant, start_portolan,
};
use crate::load::encrypted::{EncryptedTransport, IDENTITY};
use crate::machine::CpuAffinity;
use crate::names::NameSet;
use crate::options::PortolanBuild;
use crate::{account, machine};

/// A running server that is measured. It is killed when dropped.
pub(crate) struct MeasuredServer {
    /// The name in reports.
    pub(crate) name: String,
    pub(crate) address: SocketAddr,
    pub(crate) process: TestProcess,
    /// The feature that was added to its configuration, if any.
    pub(crate) feature: Option<ForwarderFeature>,
    /// The address of Portolan's metrics and console, if its Corefile has them.
    pub(crate) http: SocketAddr,
    /// The engine that changes containers while the server is under load, if it has one.
    pub(crate) churn: Option<ContainerChurn>,
    /// The engine of its containers, if it has one that does not change.
    _engine: Option<ContainerEngine>,
}

/// A builder for a [`MeasuredServer`].
#[must_use]
pub(crate) struct ServerCommand {
    name: String,
    program: PathBuf,
    /// The arguments, in the syntax of the shell.
    arguments: String,
    /// The shell, with the server's files and environment.
    shell: ProcessBuilder,
    placement: ServerPlacement,
    address: SocketAddr,
    http: SocketAddr,
}

/// The core, address family, worker count, encryption and extra feature of a server.
#[derive(Clone, Copy)]
pub(crate) struct ServerPlacement {
    pub(crate) core: CpuAffinity,
    /// Whether the server listens on `::1` instead of 127.0.0.1.
    pub(crate) v6: bool,
    /// The number of worker threads.
    pub(crate) workers: u32,
    /// The encrypted transport to offer in addition to plain DNS, with `cert.pem` and `key.pem`.
    pub(crate) encryption: Option<EncryptedTransport>,
    /// Whether a server of a zone rotates the addresses of a name.
    pub(crate) rotates: bool,
    /// The feature to add to the configuration of a forwarder.
    pub(crate) feature: Option<ForwarderFeature>,
    /// The connections over which a forwarder asks its upstream, unless it uses UDP.
    pub(crate) upstream_transport: Option<UpstreamTransport>,
}

/// A transport with connections, between a forwarder and its upstream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UpstreamTransport {
    Tcp,
    Tls,
    Https,
}

/// The role of a server: serving names locally or forwarding.
#[derive(Clone, Copy)]
pub(crate) enum ServerRole<'a> {
    /// Serves these names locally.
    Local(&'a NameSet),
    /// Serves these names from a zone file, if the server reads such files.
    Zone(&'a NameSet),
    /// Like `Zone`, and allows transfers.
    Primary(&'a NameSet),
    /// Transfers the zone from this port, and keeps it only in memory.
    Secondary(u16),
    /// Forwards to this port and caches at most this many answers. The caches of Unbound and BIND
    /// cannot be disabled.
    Forwarder(u16, u32),
}

impl MeasuredServer {
    /// Returns the CPU time of the server's processes so far.
    pub(crate) fn processor_time(&self) -> anyhow::Result<Duration> {
        account::processor_time(self.process.pid())
    }

    /// Returns the resident memory of the server's processes, in KiB.
    pub(crate) fn resident_kib(&self) -> anyhow::Result<u64> {
        account::resident_kib(self.process.pid())
    }

    /// Resets the peak of the resident memory to its current value (`proc_pid_clear_refs(5)`).
    pub(crate) fn reset_peak(&self) -> anyhow::Result<()> {
        let path = format!("/proc/{}/clear_refs", self.process.pid());
        fs::write(path, "5").context("the kernel does not reset the peak")
    }

    /// Returns the body of one of Portolan's pages.
    pub(crate) fn get(&self, path: &str) -> anyhow::Result<String> {
        HttpRequest::get(path).send_to(self.http)?.success()
    }

    /// Returns the value of one of Portolan's metrics.
    pub(crate) fn metric(&self, family: &str) -> anyhow::Result<f64> {
        exposition::sum(&self.get("/metrics")?, family, &[])
    }

    /// Returns a UDP socket that is connected to the server.
    pub(crate) fn connect(&self) -> anyhow::Result<UdpSocket> {
        let socket = UdpSocket::bind((self.address.ip(), 0))?;
        socket.connect(self.address)?;
        socket.set_read_timeout(Some(TEST_TIMEOUT))?;
        Ok(socket)
    }

    /// Returns the response to an A query, if it arrives soon.
    pub(crate) fn look_up(&self, name: &str) -> Option<Message> {
        let client = DnsClient::udp(self.address).timeout(Duration::from_millis(200));
        client.query(name, RecordType::A).ok()
    }

    /// Returns whether the server resolves `name` to `address`.
    pub(crate) fn resolves(&self, name: &str, address: Ipv4Addr) -> bool {
        let expected = RData::A(address.into());
        self.look_up(name)
            .is_some_and(|found| found.answers.iter().any(|record| record.data == expected))
    }

    /// Returns whether the server answers `name` with NXDOMAIN.
    pub(crate) fn denies(&self, name: &str) -> bool {
        let response = self.look_up(name);
        response.is_some_and(|response| response.metadata.response_code == ResponseCode::NXDomain)
    }

    /// Waits until the server resolves `name` to `address`.
    pub(crate) fn await_answer(&self, name: &str, address: Ipv4Addr) -> anyhow::Result<()> {
        let what = format!("the address of {name}");
        self.poll(&what, POLL_INTERVAL, || self.resolves(name, address))
    }

    /// Waits until the server answers `name` with NXDOMAIN.
    pub(crate) fn await_denial(&self, name: &str) -> anyhow::Result<()> {
        let what = format!("the denial of {name}");
        self.poll(&what, POLL_INTERVAL, || self.denies(name))
    }

    /// Waits until `holds` returns true. Unlike `eventually`, it keeps its interval, so the wait
    /// can be timed. It fails with the server's last output after two minutes, or if the server
    /// has exited.
    pub(crate) fn poll(
        &self,
        what: &str,
        interval: Duration,
        holds: impl Fn() -> bool,
    ) -> anyhow::Result<()> {
        let start = clock();
        while !holds() {
            let is_running = self.process.resident_kib().is_ok();
            if !is_running || start.elapsed() > 2 * TEST_TIMEOUT {
                let lines = self.process.lines();
                let output = lines[lines.len().saturating_sub(20)..].join("\n");
                bail!("{}: still waiting for {what}:\n{output}", self.name);
            }
            pause(interval);
        }
        Ok(())
    }

    /// Runs a command of Portolan, which must succeed.
    fn command(&self, build: &PortolanBuild, line: &str) -> anyhow::Result<()> {
        let output = Command::new(&build.path)
            .args(line.split(' '))
            .args(["--at", &format!("portolan/{}", self.address.port())])
            .output()?;
        ensure!(output.status.success(), "{line}: {output:?}");
        Ok(())
    }

    /// Gives a server that records queries the time to finish, so that this work is counted.
    pub(crate) fn await_deferred_work(&self) {
        if let Some(
            ForwarderFeature::Log
            | ForwarderFeature::QueryHistory
            | ForwarderFeature::Household
            | ForwarderFeature::Home,
        ) = self.feature
        {
            pause(DEFERRED_WORK_TIME);
        }
    }
}

impl ServerCommand {
    /// Creates a command for `program`, and chooses its loopback ports.
    fn new(name: &str, program: &Path, placement: ServerPlacement) -> Self {
        let ip: IpAddr = if placement.v6 {
            Ipv6Addr::LOCALHOST.into()
        } else {
            Ipv4Addr::LOCALHOST.into()
        };
        let (shell, arguments) = placement.core.command_line("sh");
        Self {
            name: name.to_owned(),
            program: program.to_owned(),
            arguments: String::new(),
            shell: ProcessBuilder::new(shell).args(arguments.iter().map(String::as_str)),
            placement,
            address: SocketAddr::new(ip, free_port()),
            http: SocketAddr::from((Ipv4Addr::LOCALHOST, free_port())),
        }
    }

    /// Creates a command for an outside program, or fails if that is missing.
    fn outside(name: &str, program: &str, placement: ServerPlacement) -> anyhow::Result<Self> {
        Ok(Self::new(name, &machine::find_program(program)?, placement))
    }

    /// Returns the IP address and the port on which the server must listen.
    fn endpoint(&self) -> (IpAddr, u16) {
        (self.address.ip(), self.address.port())
    }

    /// Sets the arguments, which may use `$PWD` and redirections.
    fn arguments(mut self, arguments: &str) -> Self {
        arguments.clone_into(&mut self.arguments);
        self
    }

    /// Adds a file to the server's directory.
    pub(crate) fn file(mut self, name: &str, text: &str) -> Self {
        self.shell = self.shell.file(name, text);
        self
    }

    /// Sets an environment variable.
    pub(crate) fn env(mut self, name: &str, value: &str) -> Self {
        self.shell = self.shell.env(name, value);
        self
    }

    /// Runs the server under `tool`, which takes `options` before the server's command line.
    pub(crate) fn under(mut self, tool: &str, options: &str) -> anyhow::Result<Self> {
        self.arguments = format!("{options} '{}' {}", self.program.display(), self.arguments);
        self.program = machine::find_program(tool)?;
        Ok(self)
    }

    /// Starts the server, without waiting for it to answer.
    pub(crate) fn start(mut self) -> anyhow::Result<MeasuredServer> {
        if self.placement.encryption.is_some() || self.placement.upstream_transport.is_some() {
            self = self.file("cert.pem", &IDENTITY.certificate);
            self = self.file("key.pem", &IDENTITY.key);
        }
        let command = format!("exec '{}' {}", self.program.display(), self.arguments);
        Ok(MeasuredServer {
            name: match self.placement.feature {
                Some(feature) => format!("{}, {}", self.name, feature.label()),
                None => self.name,
            },
            address: self.address,
            process: self.shell.args(["-c", &command]).start()?,
            feature: self.placement.feature,
            http: self.http,
            churn: None,
            _engine: None,
        })
    }
}

impl ServerPlacement {
    /// Returns a placement for an IPv4 server with one worker on `core`.
    pub(crate) fn on(core: CpuAffinity) -> Self {
        Self {
            core,
            v6: false,
            workers: 1,
            encryption: None,
            rotates: false,
            feature: None,
            upstream_transport: None,
        }
    }

    /// Returns the configuration text that `render` makes for the feature, if there is one.
    fn feature_text(self, render: impl FnOnce(ForwarderFeature) -> String) -> String {
        self.feature.map(render).unwrap_or_default()
    }

    /// Returns the shell syntax that sends a query log from standard output to its file.
    fn log_redirection(self) -> String {
        match self.feature {
            Some(ForwarderFeature::Log) => format!(">{LOG_FILE}"),
            _ => String::new(),
        }
    }
}

impl UpstreamTransport {
    /// Returns the encrypted transport that the upstream has to offer, if any.
    pub(crate) fn encryption(self) -> Option<EncryptedTransport> {
        match self {
            Self::Tcp => None,
            Self::Tls => Some(EncryptedTransport::Tls),
            Self::Https => Some(EncryptedTransport::Https),
        }
    }
}

/// The interval of polling, unless a measurement needs a finer one.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The time that a server gets after a load to write what it has queued.
const DEFERRED_WORK_TIME: Duration = Duration::from_millis(250);
