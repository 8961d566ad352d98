//! A cluster member of the soak test, with its own Docker Engine and a simulated one.

use std::io::Write as _;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use anyhow::{Context as _, ensure};
use portolan_testkit::http::get;
use portolan_testkit::process::{ProcessBuilder, Signal, TestProcess};
use portolan_testkit::wait::eventually;
use tempfile::NamedTempFile;

use crate::cli::fixture::BINARY;
use crate::dns::dnssec::keys::run;
use crate::docker::dockerd::Dockerd;
use crate::docker::fake::FakeEngine;
use crate::publish::mock::TOKEN;

/// The member numbers, which form the last digit of each member's ports and addresses.
pub(super) const NUMBERS: [u16; 2] = [1, 2];

/// The Corefile of both members.
pub(super) const COREFILE: &str = include_str!("Corefile");

/// The environment variable that selects another binary to test, such as the static one.
pub(super) const CHOSEN_BINARY: &str = "PORTOLAN_SOAK_BINARY";

/// The number of further records that change with each version of a zone file, so that two versions
/// fill the zone's journal.
const FILLER_RECORDS: usize = 300;

/// Environment variables that the Corefile refers to, with their values.
pub(super) type CorefileVariables = Vec<(&'static str, String)>;

/// One of the two servers in the soak test, with its engines.
pub(super) struct SoakMember {
    /// The server process, which may have been killed.
    process: TestProcess,
    program: PathBuf,
    pub(super) dockerd: Dockerd,
    /// The engine for bursts of containers, which would take a real one too long.
    pub(super) fake_engine: FakeEngine,
    pub(super) number: u16,
    variables: CorefileVariables,
    /// The output of this member's earlier processes.
    past: Vec<String>,
}

impl SoakMember {
    /// Starts the engines and the server.
    pub(super) fn start(
        program: &Path,
        number: u16,
        mut variables: CorefileVariables,
    ) -> anyhow::Result<Self> {
        let dockerd = Dockerd::start(false)?;
        let fake_engine = FakeEngine::in_temp_dir()?;
        variables.push(("ENGINE", dockerd.engine().host().to_owned()));
        variables.push(("FAKE_ENGINE", fake_engine.host()));
        variables.push(("N", number.to_string()));
        Ok(Self {
            process: launch(program, number, &variables, 1)?,
            program: program.to_owned(),
            dockerd,
            fake_engine,
            number,
            variables,
            past: Vec::new(),
        })
    }

    pub(super) fn process(&self) -> &TestProcess {
        &self.process
    }

    /// Restarts the server with `version` of its files.
    pub(super) fn restart(&mut self, version: u32) -> anyhow::Result<()> {
        self.past.extend(self.process.lines());
        self.process = launch(&self.program, self.number, &self.variables, version)?;
        Ok(())
    }

    /// Replaces the member's files with `version`, by renaming as an editor does.
    pub(super) fn edit(&self, version: u32) -> anyhow::Result<()> {
        let directory = self.process.directory();
        for (name, text) in files(version) {
            fs::write(directory.join(".aside"), text)?;
            fs::rename(directory.join(".aside"), directory.join(name))?;
        }
        Ok(())
    }

    /// Reloads the server with additional `directives`, and waits for a new log line that contains
    /// `outcome`.
    pub(super) fn reload(&self, directives: &str, outcome: &str) -> anyhow::Result<()> {
        let seen = self.process.lines().len();
        fs::write(self.process.directory().join("reloaded"), directives)?;
        self.process.signal(Signal::SIGUSR1)?;
        eventually(|| {
            let mut lines = self.process.lines().into_iter().skip(seen);
            ensure!(lines.any(|line| line.contains(outcome)), "no {outcome:?}");
            Ok(())
        })
    }

    /// Runs a command of the program, which must succeed, against this member.
    pub(super) fn command(&self, line: &str) -> anyhow::Result<()> {
        let line = format!("{line} --at portolan/{}", addr(self.number).port());
        run(Command::new(binary()).args(line.split(' ')))?;
        Ok(())
    }

    /// Stops the server and checks that it exits cleanly and has not panicked.
    pub(super) fn stop(&mut self) -> anyhow::Result<()> {
        self.process.signal(Signal::SIGTERM)?;
        let status = self
            .process
            .wait()
            .ok()
            .context("the server does not end")?;
        let log = self.log();
        let panics: Vec<&str> = log.lines().filter(|line| line.contains("panic")).collect();
        ensure!(
            status.success() && panics.is_empty(),
            "{status}, {panics:?}"
        );
        Ok(())
    }

    /// Saves the log to a persistent temporary file and returns its path.
    pub(super) fn save_log(&self) -> anyhow::Result<PathBuf> {
        let (mut file, path) =
            NamedTempFile::with_prefix(format!("soak-member{}-", self.number))?.keep()?;
        file.write_all(self.log().as_bytes())?;
        Ok(path)
    }

    /// Returns the output of all of this member's processes.
    fn log(&self) -> String {
        [&self.past[..], &self.process.lines()].concat().join("\n")
    }
}

/// Returns the path of the binary under test.
pub(super) fn binary() -> PathBuf {
    env::var_os(CHOSEN_BINARY).map_or_else(|| BINARY.into(), PathBuf::from)
}

/// Returns a member's address for plain DNS.
pub(super) fn addr(number: u16) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 5300 + number))
}

/// Returns the port of a member's console and admin endpoints.
pub(super) fn admin(number: u16) -> u16 {
    8080 + number
}

/// Returns the address that `version` of the edited files contains.
pub(super) fn edited_address(version: u32) -> String {
    format!("203.0.113.{}", version % 256)
}

/// Returns `version` of the zone file.
pub(super) fn zone(version: u32) -> String {
    let address = edited_address(version);
    let mut lines = vec![
        format!("$TTL 60\n@ SOA ns admin {version} 10 10 86400 60\n"),
        format!("@ NS ns\nns A 192.0.2.53\nwww A {address}\n"),
    ];
    lines.extend((0..FILLER_RECORDS).map(|number| format!("host{number} A {address}\n")));
    lines.concat()
}

/// Returns the names and contents of `version` of the edited files.
fn files(version: u32) -> [(&'static str, String); 3] {
    let hosts = format!(
        "192.0.2.1 nas.example nas.example.org nas.plain.example\n{} edited.example.org\n",
        edited_address(version)
    );
    [
        ("hosts", hosts),
        ("zones/file", zone(version)),
        ("zones/db.auto.example", zone(version)),
    ]
}

/// Starts a server, and waits until it is ready.
fn launch(
    program: &Path,
    number: u16,
    variables: &CorefileVariables,
    version: u32,
) -> anyhow::Result<TestProcess> {
    let mut launch = ProcessBuilder::new(program)
        .corefile(COREFILE)
        .env("CLUSTER_SECRET", "0123456789abcdef")
        .env("STATE_DIRECTORY", "state")
        .file("state/.keep", "")
        .file("reloaded", "")
        .file("token", TOKEN)
        .file(
            "publisher",
            "owner home\nzone example.org\nlinger 0s\ndebounce 1s\nmax_delete 100%\n",
        )
        .file("caddy/Caddyfile", "radio.example.org {\n}\n")
        .file(
            "traefik/tv.yml",
            "http:\n  routers:\n    tv:\n      rule: Host(`tv.example.org`)\n",
        );
    for (name, text) in files(version) {
        launch = launch.file(name, &text);
    }
    for (name, value) in variables {
        launch = launch.env(name, value);
    }
    let process = launch.start()?;
    process.wait_for_line("Portolan-")?;
    eventually(|| {
        let (status, parts) = get(admin(number), "/ready")?;
        ensure!(status == 200, "not ready: {parts}");
        Ok(())
    })?;
    Ok(process)
}
