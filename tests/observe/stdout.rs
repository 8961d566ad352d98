//! Tests that queries never wait for a stalled, failing or closed standard output.

use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use portolan_testkit::client::{DnsClient, LoadGenerator, LoadPlan};
use portolan_testkit::http;
use portolan_testkit::wait::eventually;
use tempfile::TempDir;

use crate::cli::fixture::BINARY;
use crate::server::ServerPorts;

/// A server whose standard output is controlled by the test instead of being captured.
struct UncapturedServer {
    child: Child,
    ports: ServerPorts,
    _directory: TempDir,
}

impl UncapturedServer {
    /// Starts a server that logs every query to `stdout`.
    fn start(stdout: Stdio) -> anyhow::Result<Self> {
        let ports = ServerPorts::choose();
        let corefile = format!(
            ".:@dns {{
    bind 127.0.0.1
    log
    health 127.0.0.1:@health
    prometheus 127.0.0.1:@metrics
    hosts {{
        192.0.2.1 {}
    }}
}}
",
            long_name()
        );
        let directory = TempDir::new()?;
        std::fs::write(directory.path().join("Corefile"), ports.fill(&corefile))?;
        let child = Command::new(BINARY)
            .current_dir(directory.path())
            .stdin(Stdio::null())
            .stdout(stdout)
            .stderr(Stdio::null())
            .spawn()?;
        let server = Self {
            child,
            ports,
            _directory: directory,
        };
        let client = DnsClient::udp(ports.server()).timeout(Duration::from_millis(200));
        eventually(|| client.query(&long_name(), RecordType::A).ok()).context("does not start")?;
        Ok(server)
    }

    /// Sends `rate` queries per second for `seconds`, and checks that none is lost.
    fn run_load(&self, rate: u32, seconds: u64) -> anyhow::Result<()> {
        let plan = LoadPlan::new(&long_name(), rate, Duration::from_secs(seconds));
        let report = LoadGenerator::start(self.ports.server(), &plan, |_, _| Ok(()))?.wait();
        ensure!(report.lost == 0, "{} of {} lost", report.lost, report.sent);
        Ok(())
    }

    /// Returns the number of dropped log lines.
    fn dropped(&self) -> anyhow::Result<u64> {
        let (_, metrics) = http::get(self.ports.metrics, "/metrics")?;
        let prefix = "portolan_log_lines_dropped_total ";
        let line = metrics.lines().find_map(|line| line.strip_prefix(prefix));
        Ok(line.context("no figure")?.parse()?)
    }

    /// Sends SIGTERM and checks that the server still exits cleanly.
    fn end(&mut self) -> anyhow::Result<()> {
        kill(Pid::from_raw(self.child.id().try_into()?), Signal::SIGTERM)?;
        let status = eventually(|| self.child.try_wait().ok().flatten()).context("does not end")?;
        ensure!(status.code() == Some(0), "{status}");
        Ok(())
    }
}

impl Drop for UncapturedServer {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

/// Returns a name that produces long log lines.
fn long_name() -> String {
    let label = "a".repeat(60);
    format!("{label}.{label}.{label}.{label}.example")
}

#[test]
#[ignore = "needs idle-cores"]
fn timing_a_reader_that_stalls_does_not_block_queries() -> anyhow::Result<()> {
    // The pipe stays open and is never read.
    let mut server = UncapturedServer::start(Stdio::piped())?;
    ensure!(server.dropped()? == 0, "dropped already");
    server.run_load(3_000, 5)?;
    ensure!(server.dropped()? > 0, "nothing was dropped, or not counted");
    let (status, _) = http::get(server.ports.health, "/health")?;
    ensure!(status == 200, "{status}");
    server.end()
}

#[test]
fn an_output_that_is_full_is_counted() -> anyhow::Result<()> {
    let full = std::fs::OpenOptions::new().write(true).open("/dev/full")?;
    let mut server = UncapturedServer::start(Stdio::from(full))?;
    server.run_load(200, 1)?;
    eventually(|| server.dropped().ok().filter(|count| *count >= 200))
        .context("lost lines are not counted")?;
    server.end()
}

#[test]
fn an_output_that_is_closed_is_counted() -> anyhow::Result<()> {
    let mut server = UncapturedServer::start(Stdio::piped())?;
    drop(server.child.stdout.take());
    server.run_load(200, 1)?;
    eventually(|| server.dropped().ok().filter(|count| *count >= 190))
        .context("lost lines are not counted")?;
    server.end()
}
