//! The server fixture: a running server with its ports, clients, log and admin endpoints.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use hickory_proto::op::Message;
use hickory_proto::rr::{RData, RecordType};
use portolan_testkit::client::DnsClient;
use portolan_testkit::process::{ProcessBuilder, Signal, TestProcess, free_port};
use portolan_testkit::wait::eventually;
use portolan_testkit::{exposition, http};

use crate::cli::fixture::run;
use crate::support::portolan;

/// The start of the error that a server prints if it cannot bind its DNS port. Admin ports are
/// retried instead, with a different message.
const LISTEN_ERROR: &str = "Listen: listen ";

/// The ports of one test server, which were free when they were chosen.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ServerPorts {
    pub(crate) dns: u16,
    pub(crate) health: u16,
    pub(crate) ready: u16,
    pub(crate) metrics: u16,
}

/// A running server process under test, with its ports.
#[derive(Debug)]
pub(crate) struct TestServer {
    pub(crate) ports: ServerPorts,
    pub(crate) process: TestProcess,
}

impl ServerPorts {
    pub(crate) fn choose() -> Self {
        Self {
            dns: free_port(),
            health: free_port(),
            ready: free_port(),
            metrics: free_port(),
        }
    }

    /// Replaces `@dns`, `@health`, `@ready` and `@metrics` in `text` with the port numbers.
    pub(crate) fn fill(self, text: &str) -> String {
        text.replace("@dns", &self.dns.to_string())
            .replace("@health", &self.health.to_string())
            .replace("@ready", &self.ready.to_string())
            .replace("@metrics", &self.metrics.to_string())
    }

    pub(crate) fn server(self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.dns).into()
    }

    /// Returns a UDP client for the DNS port, with the default timeout.
    pub(crate) fn client(self) -> DnsClient {
        DnsClient::udp(self.server())
    }

    /// Queries a name and returns its first IPv4 address, if any.
    pub(crate) fn address(self, name: &str) -> anyhow::Result<Option<Ipv4Addr>> {
        let response = self.client().query(name, RecordType::A)?;
        Ok(response
            .answers
            .iter()
            .find_map(|record| match record.data {
                RData::A(address) => Some(address.0),
                _ => None,
            }))
    }

    /// Queries the A records of a name. Returns `None` unless a response arrives within 300 ms.
    pub(crate) fn try_query(self, name: &str) -> Option<Message> {
        let client = self.client().timeout(Duration::from_millis(300));
        client.query(name, RecordType::A).ok()
    }

    /// Waits until the first address of a name is `expected`.
    pub(crate) fn await_address(self, name: &str, expected: [u8; 4]) -> anyhow::Result<()> {
        let expected = Some(Ipv4Addr::from(expected));
        eventually(|| (self.address(name).ok()? == expected).then_some(()))
            .with_context(|| format!("{name} does not become {expected:?}"))
    }
}

impl TestServer {
    /// Starts a server that logs in text format. Port placeholders in the Corefile are replaced by
    /// [`ServerPorts::fill`].
    pub(crate) fn start(corefile: &str) -> anyhow::Result<Self> {
        Self::start_with(corefile, |launch, _| launch.args(["-log-format", "text"]))
    }

    /// Starts a server customized by `prepare` and waits for its banner. Retries with other ports
    /// if another process takes the DNS port first.
    pub(crate) fn start_with(
        corefile: &str,
        prepare: impl Fn(ProcessBuilder, ServerPorts) -> ProcessBuilder,
    ) -> anyhow::Result<Self> {
        for _ in 0..5 {
            let ports = ServerPorts::choose();
            let server = Self::spawn(prepare(portolan(), ports), ports, corefile)?;
            let line = server.process.eventually(|| {
                server
                    .line("Portolan-")
                    .or_else(|| server.line(LISTEN_ERROR))
            });
            match line {
                Some(line) if line.contains(LISTEN_ERROR) => {}
                Some(_) => {
                    server.process.must_keep_running();
                    return Ok(server);
                }
                None => bail!("does not start:\n{}", server.output()),
            }
        }
        bail!("no port stays free")
    }

    /// Starts a server like [`Self::start_with`], from a prepared command.
    pub(crate) fn launch(command: ProcessBuilder, corefile: &str) -> anyhow::Result<Self> {
        Self::start_with(corefile, move |_, _| command.clone())
    }

    /// Starts a server from a prepared command, without waiting until it serves.
    pub(crate) fn spawn(
        command: ProcessBuilder,
        ports: ServerPorts,
        corefile: &str,
    ) -> anyhow::Result<Self> {
        let process = command.corefile(&ports.fill(corefile)).start()?;
        Ok(Self { ports, process })
    }

    /// Starts a server like [`Self::launch`], with a hosts file named `hosts`.
    pub(crate) fn with_hosts(corefile: &str, hosts: &str) -> anyhow::Result<Self> {
        Self::launch(portolan().file("hosts", hosts), corefile)
    }

    pub(crate) fn addr(&self) -> SocketAddr {
        self.ports.server()
    }

    /// Returns the server's port combined with another local address.
    pub(crate) fn at(&self, ip: &str) -> anyhow::Result<SocketAddr> {
        let ip = ip
            .parse()
            .with_context(|| format!("not an address: {ip}"))?;
        Ok(SocketAddr::new(ip, self.ports.dns))
    }

    /// Returns a UDP client.
    pub(crate) fn udp(&self) -> DnsClient {
        DnsClient::udp(self.addr())
    }

    /// Returns a TCP client.
    pub(crate) fn tcp(&self) -> DnsClient {
        DnsClient::tcp(self.addr())
    }

    /// Returns a UDP client and a TCP client.
    pub(crate) fn both(&self) -> [DnsClient; 2] {
        [self.udp(), self.tcp()]
    }

    /// Returns the CPU time that all threads of the server have used, in seconds.
    pub(crate) fn cpu_seconds(&self) -> anyhow::Result<f64> {
        let stat = fs::read_to_string(format!("/proc/{}/stat", self.process.pid()))?;
        // After the name in parentheses: state is field 3, utime 14, stime 15.
        let (_, rest) = stat.rsplit_once(')').context("no name in stat")?;
        let ticks: f64 = rest
            .split_whitespace()
            .skip(11)
            .take(2)
            .map(|field| field.parse::<f64>().unwrap_or_default())
            .sum();
        // `USER_HZ` is 100 on Linux.
        Ok(ticks / 100.0)
    }

    /// Returns the first output line that contains `text`.
    pub(crate) fn line(&self, text: &str) -> Option<String> {
        self.process
            .lines()
            .into_iter()
            .find(|line| line.contains(text))
    }

    /// Counts the output lines that contain `text`.
    pub(crate) fn count(&self, text: &str) -> usize {
        self.process
            .lines()
            .iter()
            .filter(|line| line.contains(text))
            .count()
    }

    /// Waits until `count` lines contain `text`.
    pub(crate) fn await_count(&self, text: &str, count: usize) -> anyhow::Result<()> {
        self.process
            .eventually(|| (self.count(text) >= count).then_some(()))
            .with_context(|| format!("not {count} lines with {text:?}:\n{}", self.output()))
    }

    /// Returns all output so far.
    pub(crate) fn output(&self) -> String {
        self.process.lines().join("\n")
    }

    /// Atomically replaces the Corefile, filling in this server's ports.
    pub(crate) fn rewrite(&self, corefile: &str) -> anyhow::Result<()> {
        let text = self.ports.fill(corefile);
        let path = self.process.directory().join("Corefile");
        let draft = self.process.directory().join("Corefile.new");
        fs::write(&draft, text)?;
        fs::rename(draft, path).context("cannot replace the Corefile")
    }

    /// Replaces the Corefile, signals a reload and waits until it is complete.
    pub(crate) fn reload(&self, corefile: &str) -> anyhow::Result<()> {
        let before = self.count("Reloading complete");
        self.rewrite(corefile)?;
        self.process.signal(Signal::SIGUSR1)?;
        self.await_count("Reloading complete", before + 1)
    }

    /// Waits until the output of a subcommand such as `status` contains all `texts`, after
    /// collapsing whitespace. Returns its exit code.
    pub(crate) fn await_output(
        &self,
        command: &str,
        texts: &[&str],
    ) -> anyhow::Result<Option<i32>> {
        let line = format!("{command} --at 127.0.0.1:{}", self.ports.health);
        eventually(|| {
            let ended = run(&line.split(' ').collect::<Vec<_>>(), &[])?;
            let output = ended
                .stdout
                .split_whitespace()
                .collect::<Vec<_>>()
                .join(" ");
            ensure!(
                texts.iter().all(|text| output.contains(text)),
                "no {texts:?} in {ended:?}"
            );
            Ok(ended.code)
        })
    }

    /// Fetches the status and body of `/ready`.
    pub(crate) fn ready(&self) -> anyhow::Result<(u16, String)> {
        http::get(self.ports.ready, "/ready")
    }

    /// Fetches the status and body of `/health`.
    pub(crate) fn health(&self) -> anyhow::Result<(u16, String)> {
        http::get(self.ports.health, "/health")
    }

    pub(crate) fn metrics(&self) -> anyhow::Result<String> {
        let (status, body) = http::get(self.ports.metrics, "/metrics")?;
        ensure!(status == 200, "/metrics answers {status}");
        Ok(body)
    }

    /// Sums the metric series that start with `series`. Returns zero if there are none.
    pub(crate) fn metric(&self, series: &str) -> anyhow::Result<f64> {
        sum_series(&self.metrics()?, series)
    }

    /// Sums the series of the metric `name` that have all of `labels`.
    pub(crate) fn metric_with(&self, name: &str, labels: &[&str]) -> anyhow::Result<f64> {
        exposition::sum(&self.metrics()?, name, labels)
    }

    /// Stops the server with SIGTERM and checks that it exits with 0.
    pub(crate) fn end(&mut self) -> anyhow::Result<()> {
        self.process.signal(Signal::SIGTERM)?;
        let status = self.process.wait()?;
        ensure!(status.code() == Some(0), "{status}\n{}", self.output());
        Ok(())
    }
}

/// Sums the series in the scraped `metrics` that start with `series`.
pub(crate) fn sum_series(metrics: &str, series: &str) -> anyhow::Result<f64> {
    let mut sum = 0.0;
    for line in metrics.lines() {
        if let Some((name, value)) = line.rsplit_once(' ')
            && name.starts_with(series)
        {
            sum += value.parse::<f64>()?;
        }
    }
    Ok(sum)
}
