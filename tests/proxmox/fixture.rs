//! A server that gives machines their names, with a state directory that outlives its restarts.

use std::net::IpAddr;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::{Name, RecordType};
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::proxmox::FakeProxmox;
use portolan_testkit::upstream::ReplyBuilder;
use portolan_testkit::wait::eventually;
use serde_json::Value;
use tempfile::TempDir;

use crate::cli::fixture::run;
use crate::dns::upstream::ScriptedUpstream;
use crate::querylog::fixture::{TOKEN, api, files};
use crate::server::TestServer;
use crate::support::portolan;

/// A running server with the console, and an upstream that has no records.
pub(crate) struct LabServer {
    pub(crate) server: TestServer,
    pub(crate) state: TempDir,
    command: ProcessBuilder,
    corefile: String,
    _upstream: ScriptedUpstream,
}

/// Returns a command for a server that has the variables of `proxmox`.
pub(crate) fn with_variables(proxmox: &FakeProxmox) -> ProcessBuilder {
    proxmox
        .variables()
        .iter()
        .fold(portolan(), |command, (name, value)| {
            command.env(name, value)
        })
}

impl LabServer {
    /// Starts a server whose only source is `proxmox`.
    pub(crate) fn polling(proxmox: &FakeProxmox) -> anyhow::Result<Self> {
        Self::start(with_variables(proxmox), "proxmox")
    }

    /// Starts a server on loopback with `directives`, in which a semicolon ends a line.
    pub(crate) fn start(command: ProcessBuilder, directives: &str) -> anyhow::Result<Self> {
        Self::start_on("127.0.0.1", command, directives)
    }

    /// Starts a server like [`Self::start`], with another address for DNS.
    pub(crate) fn start_on(
        address: &str,
        command: ProcessBuilder,
        directives: &str,
    ) -> anyhow::Result<Self> {
        let upstream = ScriptedUpstream::start(|query| ReplyBuilder::to(query).soa(60, 60).send())?;
        let state = TempDir::new()?;
        let command = command
            .file("token", TOKEN)
            .env("STATE_DIRECTORY", &state.path().to_string_lossy());
        let corefile = format!(
            ".:@dns {{;bind {address};health 127.0.0.1:@health;console {{;token_file token;}};\
             {directives};forward . {};}};",
            upstream.addr()
        )
        .replace(';', "\n");
        Ok(Self {
            server: TestServer::launch(command.clone(), &corefile)?,
            state,
            command,
            corefile,
            _upstream: upstream,
        })
    }

    pub(crate) fn restart(&mut self) -> anyhow::Result<()> {
        self.server.end()?;
        self.start_again()
    }

    /// Restarts the server with a changed Corefile and one changed variable.
    pub(crate) fn restart_changed(
        &mut self,
        (old, new): (&str, &str),
        (name, value): (&str, &str),
    ) -> anyhow::Result<()> {
        self.corefile = self.corefile.replace(old, new);
        self.command = self.command.clone().env(name, value);
        self.restart()
    }

    /// Starts a server that has ended.
    pub(crate) fn start_again(&mut self) -> anyhow::Result<()> {
        self.server = TestServer::launch(self.command.clone(), &self.corefile)?;
        Ok(())
    }

    /// Returns the sorted addresses of a name, or the reverse names of an address, with spaces
    /// between them.
    pub(crate) fn look_up(&self, subject: &str) -> anyhow::Result<String> {
        let client = self.server.udp();
        let mut records = Vec::new();
        if let Ok(address) = subject.parse::<IpAddr>() {
            let name = Name::from(address).to_ascii();
            records.extend(client.query(&name, RecordType::PTR)?.answers);
        } else {
            records.extend(client.query(subject, RecordType::A)?.answers);
            records.extend(client.query(subject, RecordType::AAAA)?.answers);
        }
        let mut values: Vec<_> = records
            .iter()
            .map(|record| record.data.to_string().trim_end_matches('.').to_owned())
            .collect();
        values.sort();
        Ok(values.join(" "))
    }

    /// Fails unless [`Self::look_up`] gives each subject its value.
    pub(crate) fn ensure_answers(&self, expected: &[(&str, &str)]) -> anyhow::Result<()> {
        for (subject, value) in expected {
            let found = self.look_up(subject)?;
            ensure!(found == *value, "{subject} has {found:?}, not {value:?}");
        }
        Ok(())
    }

    /// Waits until [`Self::ensure_answers`] succeeds.
    pub(crate) fn await_answers(&self, expected: &[(&str, &str)]) -> anyhow::Result<()> {
        eventually(|| self.ensure_answers(expected)).with_context(|| self.server.output())
    }

    /// Returns the TTL of a name's IPv4 address.
    pub(crate) fn ttl(&self, name: &str) -> anyhow::Result<u32> {
        let response = self.server.udp().query(name, RecordType::A)?;
        Ok(response.answers.first().context("no address")?.ttl)
    }

    /// Returns the codes of all current problems.
    pub(crate) fn problems(&self) -> anyhow::Result<Vec<String>> {
        let status = api(&self.server, "GET", "status")?;
        let problems = status["problems"].as_array().context("no problems")?;
        Ok(problems
            .iter()
            .filter_map(|problem| Some(problem["code"].as_str()?.to_owned()))
            .collect())
    }

    /// Returns the rows of Services whose source has this name, as an authorized reader sees them.
    pub(crate) fn services(&self, name: &str) -> anyhow::Result<Vec<Value>> {
        let list = api(&self.server, "GET", "services")?;
        let items = list["items"].as_array().context("no items")?;
        Ok(items
            .iter()
            .filter(|item| item["owner"]["name"] == name)
            .cloned()
            .collect())
    }

    /// Waits until Services has exactly one row whose source has this name, and returns it.
    pub(crate) fn await_service(&self, name: &str) -> anyhow::Result<Value> {
        eventually(|| {
            let mut rows = self.services(name)?;
            ensure!(rows.len() == 1, "{name}: {rows:#?}");
            Ok(rows.remove(0))
        })
    }

    /// Runs a command over the server's socket, and returns its output with single spaces.
    pub(crate) fn output(&self, line: &str) -> anyhow::Result<String> {
        let words: Vec<_> = line.split(' ').collect();
        let at = format!("portolan/{}", self.server.ports.dns);
        let ended = run(&[&words[..], &["--at", &at]].concat(), &[])?;
        let text = ended.stdout + &ended.stderr;
        Ok(text.split_whitespace().collect::<Vec<_>>().join(" "))
    }

    /// Waits until the output of a command contains all `texts`.
    pub(crate) fn await_output(&self, line: &str, texts: &[&str]) -> anyhow::Result<()> {
        eventually(|| {
            let output = self.output(line)?;
            let has_all = texts.iter().all(|text| output.contains(text));
            ensure!(has_all, "{line}: no {texts:?} in {output}");
            Ok(())
        })
    }

    /// Waits until the server has stored the CA of a cluster.
    pub(crate) fn await_stored_ca(&self) -> anyhow::Result<()> {
        eventually(|| {
            let files = files(&self.state.path().join("recovery"))?;
            let is_stored = files
                .iter()
                .any(|path| path.extension().is_some_and(|ending| ending == "ca"));
            ensure!(is_stored, "no CA in {files:?}");
            Ok(())
        })
    }
}
