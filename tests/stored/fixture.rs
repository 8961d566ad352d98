//! The samples, and a server that runs on a copy of one.

use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_runtime::clock::unix_time;
use portolan_testkit::process::free_port;
use portolan_testkit::program;
use portolan_testkit::wait::eventually;
use serde_json::Value;
use tempfile::TempDir;

use crate::cli::fixture::{run, run_with_input};
use crate::faults::clock::ShiftedClock;
use crate::server::{ServerPorts, TestServer};
use crate::support::portolan;

/// The commits whose binaries have written a sample, oldest first.
const COMMITS: &[&str] = &[
    "e739f92", "c3a6b2ba", "4f1e10cf", "6689257f", "ae601188", "31ff54d8", "0bcc4c2f",
];

/// The problems of a server whose engine, members, primary and list server are away.
const PROBLEMS_OF_ABSENCE: &[&str] = &[
    "admin_port_unavailable",
    "alone",
    "docker_away",
    "list_stale",
    "member_missing",
    "primary_fails",
    "zone_stale",
];

/// The answer for a blocked name.
pub(super) const BLOCKED: &str = "0.0.0.0";

/// The upstream's answer for every name.
pub(super) const FORWARDED: &str = "192.0.2.53";

/// A copy of the files of one server in a sample.
pub(super) struct Sample {
    /// The Corefile, with placeholders for ports and paths.
    pub(super) corefile: String,
    /// The clock of the server, which goes on from the time at which the files were written.
    pub(super) clock: ShiftedClock,
    /// The shift of that clock, in seconds.
    pub(super) offset: i64,
    ports: ServerPorts,
    cluster_port: u16,
    directory: PathBuf,
    root: TempDir,
}

/// The binary under test, running on a [`Sample`].
pub(super) struct SampleServer {
    pub(super) server: TestServer,
    _upstream: TestServer,
}

/// Runs `test` on the directory `part` in the sample of the commit `first`, and in each later one.
pub(super) fn with_samples_since(
    first: &str,
    part: &str,
    test: impl Fn(Sample) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let position = COMMITS
        .iter()
        .position(|commit| *commit == first)
        .with_context(|| format!("{first} has no sample"))?;
    COMMITS[position..].iter().try_for_each(|commit| {
        Sample::unpack(commit, part)
            .and_then(&test)
            .with_context(|| format!("with the sample of {commit}"))
    })
}

impl Sample {
    /// Unpacks the sample of `commit`, and selects its directory `part`.
    pub(super) fn unpack(commit: &str, part: &str) -> anyhow::Result<Self> {
        let archive = format!(
            "{}/tests/stored/{commit}.tar.gz",
            env!("CARGO_MANIFEST_DIR")
        );
        let root = TempDir::new()?;
        let tar = program::command("tar")
            .args(["-xzf", &archive])
            .current_dir(&root)
            .output()?;
        ensure!(tar.status.success(), "{tar:?}");

        let directory = root.path().join(part);
        let written: i64 = fs::read_to_string(directory.join("time"))?.parse()?;
        let offset = written - i64::try_from(unix_time().as_secs())?;
        let clock = ShiftedClock::new()?;
        clock.shift(offset)?;
        let corefile = fs::read_to_string(directory.join("Corefile"))?
            .replace("@sample", &root.path().to_string_lossy());
        let sample = Self {
            corefile,
            clock,
            offset,
            ports: ServerPorts::choose(),
            cluster_port: free_port(),
            directory,
            root,
        };
        sample.move_to_free_ports()?;
        Ok(sample)
    }

    /// Replaces the fixed ports of `make_sample.py` in the files that name them.
    fn move_to_free_ports(&self) -> anyhow::Result<()> {
        for (name, old, new) in [
            ("containers", ":15353", self.ports.dns),
            ("ports", ":19153", self.ports.metrics),
        ] {
            let path = self.path("state/recovery").join(name);
            if path.exists() {
                replace_in_recovery_file(&path, old, &format!(":{new}"))?;
            }
        }
        let hosts = self.path("state/recovery/cluster-17946.hosts");
        if hosts.exists() {
            let name = format!("cluster-{}.hosts", self.cluster_port);
            fs::rename(&hosts, hosts.with_file_name(name))?;
        }
        Ok(())
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    pub(super) fn read(&self, name: &str) -> anyhow::Result<String> {
        fs::read_to_string(self.path(name)).with_context(|| format!("cannot read {name}"))
    }

    pub(super) fn read_json(&self, name: &str) -> anyhow::Result<Value> {
        Ok(serde_json::from_str(&self.read(name)?)?)
    }

    /// Starts a server, runs `test`, and checks that the server has found no fault in its files.
    pub(super) fn serve(
        &self,
        test: impl FnOnce(&SampleServer) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let mut host = self.start()?;
        test(&host)
            .and_then(|()| host.ensure_no_fault())
            .with_context(|| format!("log:\n{}", host.server.output()))?;
        host.server.end()?;
        let damaged = program::command("find")
            .arg(self.root.path())
            .args(["-name", "*.damaged-*"])
            .output()?;
        ensure!(
            damaged.status.success() && damaged.stdout.is_empty(),
            "{damaged:?}"
        );
        Ok(())
    }

    fn start(&self) -> anyhow::Result<SampleServer> {
        let upstream = TestServer::start(".:@dns {\nerratic {\ndrop 0\n}\n}\n")?;
        let corefile = self
            .corefile
            .replace("@upstream", &upstream.addr().to_string())
            .replace("@cluster", &self.cluster_port.to_string());
        let command = portolan().env("STATE_DIRECTORY", &self.path("state").to_string_lossy());
        let server = TestServer::spawn(self.clock.apply(command)?, self.ports, &corefile)?;
        server.process.wait_for_line("Portolan-")?;
        Ok(SampleServer {
            server,
            _upstream: upstream,
        })
    }
}

impl SampleServer {
    /// Runs a command that must succeed, and returns its output.
    pub(super) fn output(&self, line: &str, input: &str) -> anyhow::Result<String> {
        let line = format!("{line} --at portolan/{}", self.server.ports.dns);
        let ended = run_with_input(&line.split(' ').collect::<Vec<_>>(), &[], input)?;
        ended.ensure_code(0).map(|()| ended.stdout)
    }

    pub(super) fn json(&self, line: &str) -> anyhow::Result<Value> {
        Ok(serde_json::from_str(&self.output(line, "")?)?)
    }

    /// Waits until the client at 127.0.0.`client` gets `expected` as the address of a name.
    pub(super) fn await_answer(
        &self,
        client: u8,
        name: &str,
        expected: &str,
    ) -> anyhow::Result<()> {
        let source = Ipv4Addr::new(127, 0, 0, client);
        eventually(|| {
            let client = self.server.udp().source(source.into());
            let response = client.query(name, RecordType::A)?;
            let found = response.answers.last().map(|it| it.data.to_string());
            ensure!(
                found.as_deref() == Some(expected),
                "{source} gets {found:?} for {name}, not {expected}"
            );
            Ok(())
        })
    }

    /// Waits for a problem with this code that mentions `text`.
    pub(super) fn await_problem(&self, code: &str, text: &str) -> anyhow::Result<()> {
        eventually(|| {
            let problems = self.problems()?;
            let matches = |it: &Value| it["code"] == code && it.to_string().contains(text);
            ensure!(problems.iter().any(matches), "no {code} in {problems:#?}");
            Ok(())
        })
    }

    /// Fails for a problem that the absence of the server's peers does not explain.
    fn ensure_no_fault(&self) -> anyhow::Result<()> {
        for problem in self.problems()? {
            let code = problem["code"].as_str().context("no code")?;
            ensure!(PROBLEMS_OF_ABSENCE.contains(&code), "{problem:#}");
        }
        Ok(())
    }

    /// Returns the current problems, which the API would hide behind the password.
    fn problems(&self) -> anyhow::Result<Vec<Value>> {
        let at = format!("portolan/{}", self.server.ports.dns);
        let ended = run(&["status", "--json", "--at", &at], &[])?;
        let mut status: Value = serde_json::from_str(&ended.stdout)?;
        Ok(serde_json::from_value(status["problems"].take())?)
    }
}

fn replace_in_recovery_file(path: &Path, old: &str, new: &str) -> anyhow::Result<()> {
    let text = fs::read_to_string(path)?;
    let (header, json) = text.split_once('\n').context("no header")?;
    let checksum = |json: &str| format!("{:08x}", crc32fast::hash(json.as_bytes()));
    let new_json = json.replace(old, new);
    let new_header = header.replace(&checksum(json), &checksum(&new_json));
    Ok(fs::write(path, format!("{new_header}\n{new_json}"))?)
}
