//! The server under test, with its own ports and helpers to query it.

use std::net::IpAddr;
use std::net::Ipv4Addr;
use std::net::SocketAddr;
use std::net::TcpStream;

use anyhow::Context as _;
use anyhow::ensure;
use hickory_proto::op::Message;
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RData;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::DnsClient;
use portolan_testkit::exposition;
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::process::TestProcess;
use portolan_testkit::process::free_port;
use portolan_testkit::process::wait_for;

use super::engine::names_label;
use crate::observe::http::get;
use crate::support::portolan;

/// The default address of container names.
pub(super) const HOST_IP: Ipv4Addr = Ipv4Addr::new(192, 168, 16, 61);

/// A running Portolan process with its DNS address and admin ports.
#[derive(Debug)]
pub(super) struct ServerUnderTest {
    process: TestProcess,
    dns: SocketAddr,
    admin: AdminPorts,
}

/// The ports of the `health`, `ready` and `prometheus` endpoints.
#[derive(Clone, Copy, Debug)]
struct AdminPorts {
    health: u16,
    ready: u16,
    metrics: u16,
}

impl ServerUnderTest {
    /// Starts a server and waits until it listens. In the Corefile, `DNS_PORT`, `HEALTH_PORT`,
    /// `READY_PORT` and `METRICS_PORT` are replaced with free ports, and `NAMES_LABEL` with this
    /// test's name label.
    pub(super) fn start(corefile: &str) -> anyhow::Result<Self> {
        Self::launch(portolan(), corefile)
    }

    /// Starts a server like [`Self::start`], with the environment and files of `launch`.
    pub(super) fn launch(launch: ProcessBuilder, corefile: &str) -> anyhow::Result<Self> {
        let server = Self::spawn(launch, corefile)?;
        wait_for(|| TcpStream::connect(server.dns).ok())
            .with_context(|| format!("does not listen:\n{}", server.output()))?;
        Ok(server)
    }

    /// Starts a server like [`Self::launch`], without waiting until it listens.
    pub(super) fn spawn(launch: ProcessBuilder, corefile: &str) -> anyhow::Result<Self> {
        let admin = AdminPorts {
            health: free_port(),
            ready: free_port(),
            metrics: free_port(),
        };
        let dns = SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()));
        let corefile = corefile
            .replace("DNS_PORT", &dns.port().to_string())
            .replace("HEALTH_PORT", &admin.health.to_string())
            .replace("READY_PORT", &admin.ready.to_string())
            .replace("METRICS_PORT", &admin.metrics.to_string())
            .replace("NAMES_LABEL", &names_label());
        let process = launch.corefile(&corefile).start()?;
        Ok(Self {
            process,
            dns,
            admin,
        })
    }

    pub(super) fn process(&self) -> &TestProcess {
        &self.process
    }

    pub(super) fn dns(&self) -> SocketAddr {
        self.dns
    }

    /// Returns a UDP client.
    pub(super) fn udp(&self) -> DnsClient {
        DnsClient::udp(self.dns)
    }

    /// Returns a TCP client.
    pub(super) fn tcp(&self) -> DnsClient {
        DnsClient::tcp(self.dns)
    }

    /// Returns the server's output so far.
    pub(super) fn output(&self) -> String {
        self.process.lines().join("\n")
    }

    /// Counts the output lines that contain `text`.
    pub(super) fn count_lines(&self, text: &str) -> usize {
        let lines = self.process.lines();
        lines.iter().filter(|line| line.contains(text)).count()
    }

    /// Returns the sorted IPv4 addresses of `name`, or none if the rcode is not NOERROR.
    pub(super) fn addresses(&self, name: &str) -> anyhow::Result<Vec<IpAddr>> {
        let response = self.udp().query(name, RecordType::A)?;
        if response.metadata.response_code != ResponseCode::NoError {
            return Ok(Vec::new());
        }
        let mut addresses = addresses(&response);
        addresses.sort_unstable();
        Ok(addresses)
    }

    /// Waits until `name` resolves to `expected`.
    pub(super) fn await_addresses(&self, name: &str, expected: &[&str]) -> anyhow::Result<()> {
        let expected = ips(expected)?;
        let mut last = None;
        let found = wait_for(|| {
            let answer = self.addresses(name);
            let is_there = answer.as_ref().is_ok_and(|found| *found == expected);
            last = Some(answer);
            is_there.then_some(())
        });
        found.with_context(|| {
            let output = self.output();
            format!("{name}: expected {expected:?}, last answer {last:?}\n{output}")
        })
    }

    /// Waits until `name` resolves to `HOST_IP`.
    pub(super) fn await_host(&self, name: &str) -> anyhow::Result<()> {
        self.await_addresses(name, &[&HOST_IP.to_string()])
    }

    /// Waits until a query for `name` gets the rcode `expected` and no answer records.
    pub(super) fn await_rcode(&self, name: &str, expected: ResponseCode) -> anyhow::Result<()> {
        let found = wait_for(|| {
            let response = self.udp().query(name, RecordType::A).ok()?;
            let code = response.metadata.response_code;
            (code == expected && response.answers.is_empty()).then_some(())
        });
        found.with_context(|| format!("{name} is not answered {expected}\n{}", self.output()))
    }

    /// Returns the status and body of `/health`.
    pub(super) fn health(&self) -> anyhow::Result<(u16, String)> {
        get(self.admin.health, "/health")
    }

    pub(super) fn health_port(&self) -> u16 {
        self.admin.health
    }

    /// Returns the status and body of `/ready`.
    pub(super) fn ready(&self) -> anyhow::Result<(u16, String)> {
        get(self.admin.ready, "/ready")
    }

    /// Returns the body of `/metrics`.
    pub(super) fn metrics(&self) -> anyhow::Result<String> {
        let (status, body) = get(self.admin.metrics, "/metrics")?;
        ensure!(status == 200, "/metrics: {status}");
        Ok(body)
    }

    /// Returns the sum of the series of a metric that have all of `labels`.
    pub(super) fn metric(&self, name: &str, labels: &[&str]) -> anyhow::Result<f64> {
        exposition::sum(&self.metrics()?, name, labels)
    }
}

/// Returns the addresses in the answer section, in order.
pub(super) fn addresses(response: &Message) -> Vec<IpAddr> {
    let address = |data: &RData| match data {
        RData::A(address) => Some(IpAddr::V4(address.0)),
        RData::AAAA(address) => Some(IpAddr::V6(address.0)),
        _ => None,
    };
    response
        .answers
        .iter()
        .filter_map(|record| address(&record.data))
        .collect()
}

/// Parses and sorts IP addresses.
pub(super) fn ips(texts: &[&str]) -> anyhow::Result<Vec<IpAddr>> {
    let mut ips = texts
        .iter()
        .map(|text| {
            text.parse()
                .with_context(|| format!("not an address: {text}"))
        })
        .collect::<anyhow::Result<Vec<IpAddr>>>()?;
    ips.sort_unstable();
    Ok(ips)
}

/// Checks that a response is an authoritative NODATA with a SOA record (RFC 2308 §2.2).
pub(super) fn ensure_no_data(response: &Message) -> anyhow::Result<()> {
    let [authority] = response.authorities.as_slice() else {
        anyhow::bail!("not one authority record: {response:?}");
    };
    ensure!(
        response.metadata.response_code == ResponseCode::NoError
            && response.metadata.authoritative
            && response.answers.is_empty()
            && matches!(authority.data, RData::SOA(_)),
        "not NODATA: {response:?}"
    );
    Ok(())
}
