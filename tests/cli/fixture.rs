//! Fixtures for CLI tests: a server on its own ports, and commands that run to completion.

use std::fs;
use std::io::Read as _;
use std::io::Write as _;
use std::net::Ipv4Addr;
use std::net::SocketAddr;
use std::process::Command;
use std::process::Stdio;
use std::time::Duration;

use anyhow::Context as _;
use anyhow::bail;
use anyhow::ensure;
use hickory_proto::op::Message;
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RData;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::DnsClient;
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::process::Signal;
use portolan_testkit::process::TestProcess;
use portolan_testkit::process::free_port;
use portolan_testkit::process::wait_for;
use tempfile::TempDir;

use crate::observe::http;
use crate::support::portolan;

/// The program under test.
pub(crate) const BINARY: &str = env!("CARGO_BIN_EXE_portolan");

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
pub(crate) struct ServerFixture {
    pub(crate) ports: ServerPorts,
    pub(crate) process: TestProcess,
}

/// The exit code and output of a command that ran to completion.
#[derive(Debug)]
pub(crate) struct CommandOutput {
    /// The exit code, or `None` if a signal killed the process.
    pub(crate) code: Option<i32>,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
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
        wait_for(|| (self.address(name).ok()? == expected).then_some(()))
            .with_context(|| format!("{name} does not become {expected:?}"))
    }
}

impl ServerFixture {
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
            let launch = prepare(portolan(), ports).corefile(&ports.fill(corefile));
            let server = Self {
                ports,
                process: launch.start()?,
            };
            let line = wait_for(|| {
                server
                    .line("Portolan-")
                    .or_else(|| server.line(LISTEN_ERROR))
            });
            match line {
                Some(line) if line.contains(LISTEN_ERROR) => {}
                Some(_) => return Ok(server),
                None => bail!("does not start:\n{}", server.output()),
            }
        }
        bail!("no port stays free")
    }

    /// Returns the first output line that contains `text`.
    pub(crate) fn line(&self, text: &str) -> Option<String> {
        let mut lines = self.process.lines().into_iter();
        lines.find(|line| line.contains(text))
    }

    /// Counts the output lines that contain `text`.
    pub(crate) fn count(&self, text: &str) -> usize {
        let lines = self.process.lines();
        lines.iter().filter(|line| line.contains(text)).count()
    }

    /// Waits until `count` lines contain `text`.
    pub(crate) fn await_count(&self, text: &str, count: usize) -> anyhow::Result<()> {
        wait_for(|| (self.count(text) >= count).then_some(()))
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
        let mut sum = 0.0;
        for line in self.metrics()?.lines() {
            if let Some((name, value)) = line.rsplit_once(' ')
                && name.starts_with(series)
            {
                sum += value.parse::<f64>()?;
            }
        }
        Ok(sum)
    }

    /// Stops the server with SIGTERM and checks that it exits with 0.
    pub(crate) fn end(&mut self) -> anyhow::Result<()> {
        self.process.signal(Signal::SIGTERM)?;
        let status = self.process.wait()?;
        ensure!(status.code() == Some(0), "{status}\n{}", self.output());
        Ok(())
    }
}

impl CommandOutput {
    pub(crate) fn ensure_code(&self, code: i32) -> anyhow::Result<()> {
        ensure!(self.code == Some(code), "not exit code {code}: {self:?}");
        Ok(())
    }
}

/// Runs the binary under test to completion in a temporary directory that contains `files`.
pub(crate) fn run(arguments: &[&str], files: &[(&str, &str)]) -> anyhow::Result<CommandOutput> {
    run_with_input(arguments, files, "")
}

/// Like [`run`], but pipes `input` to stdin.
pub(crate) fn run_with_input(
    arguments: &[&str],
    files: &[(&str, &str)],
    input: &str,
) -> anyhow::Result<CommandOutput> {
    let directory = TempDir::new()?;
    for (name, text) in files {
        fs::write(directory.path().join(name), text)?;
    }
    let mut command = Command::new(BINARY);
    command.args(arguments).current_dir(directory.path());
    run_to_completion(command, input)
}

/// Runs a command to completion, with `input` on stdin and only `PATH` in its environment.
pub(crate) fn run_to_completion(
    mut command: Command,
    input: &str,
) -> anyhow::Result<CommandOutput> {
    let mut child = command
        .env_clear()
        .env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .context("cannot run a program")?;
    if let Some(mut stdin) = child.stdin.take() {
        // The write fails if the program exits without reading its input.
        drop(stdin.write_all(input.as_bytes()));
    }
    let Some(status) = wait_for(|| child.try_wait().ok().flatten()) else {
        child.kill()?;
        let output = child.wait_with_output()?;
        bail!("does not end: {}", String::from_utf8_lossy(&output.stdout));
    };
    let mut ended = CommandOutput {
        code: status.code(),
        stdout: String::new(),
        stderr: String::new(),
    };
    if let Some(mut stdout) = child.stdout.take() {
        stdout.read_to_string(&mut ended.stdout)?;
    }
    if let Some(mut stderr) = child.stderr.take() {
        stderr.read_to_string(&mut ended.stderr)?;
    }
    Ok(ended)
}

/// Fails unless a response has this code.
pub(crate) fn ensure_rcode(response: &Message, expected: ResponseCode) -> anyhow::Result<()> {
    let found = response.metadata.response_code;
    ensure!(
        found == expected,
        "{found} instead of {expected}: {response:?}"
    );
    Ok(())
}
