//! A server with TSIG keys and a dynamic zone, and helpers that update and read the zone.

use std::net::SocketAddr;
use std::ops::Deref;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::{RData, RecordType};
use portolan_testkit::client::DnsClient;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::process::{ProcessBuilder, Signal, TestProcess};
use portolan_testkit::program;
use portolan_testkit::wait::eventually;
use tempfile::TempDir;

use super::client::record_type;
use crate::cli::fixture::{CommandOutput, run, run_to_completion};
pub(crate) use crate::dns::transfers::peer::SECRET;
use crate::server::TestServer;
use crate::support::portolan;

/// The dynamic zone. It is the zone that `transfers::peer` copies.
pub(crate) const ZONE: &str = "example.org";

/// The names of the keys in `keys.conf`. All use HMAC-SHA256 and [`SECRET`].
const KEYS: [&str; 4] = ["admin", "dhcp", "acme", "xfr"];

/// The property that lets the key `admin` change everything.
pub(crate) const ALLOW_ADMIN: &str = "allow admin * *";

/// The start of a seed file for [`ZONE`].
pub(crate) const SEED: &str =
    "$TTL 300\n@ SOA ns admin 1 3600 600 86400 60\n@ NS ns\nns A 192.0.2.53\n";

/// A running server with the key file `keys.conf` and a state directory that outlives restarts.
#[derive(Debug)]
pub(crate) struct UpdateServer {
    pub(crate) server: TestServer,
    corefile: String,
    command: ProcessBuilder,
    state: TempDir,
}

impl UpdateServer {
    /// Starts a server for [`ZONE`] in which the key `admin` may change everything.
    pub(crate) fn start() -> anyhow::Result<Self> {
        Self::launch(portolan(), &corefile(ALLOW_ADMIN, ""))
    }

    /// Starts a server like [`Self::start`], with `seed` as its seed file `seed.db`.
    pub(crate) fn seeded(seed: &str) -> anyhow::Result<Self> {
        let corefile = corefile(&format!("file seed.db\n{ALLOW_ADMIN}"), "");
        Self::launch(portolan().file("seed.db", seed), &corefile)
    }

    /// Starts `command` with any Corefile, and waits until [`ZONE`] is loaded if it is served.
    pub(crate) fn launch(command: ProcessBuilder, corefile: &str) -> anyhow::Result<Self> {
        let state = TempDir::new()?;
        let command = command
            .file("keys.conf", &key_file())
            .env("STATE_DIRECTORY", &state.path().to_string_lossy());
        let server = TestServer::launch(command.clone(), corefile)?;
        await_loaded(&server)?;
        Ok(Self {
            server,
            corefile: corefile.to_owned(),
            command,
            state,
        })
    }

    pub(crate) fn state_directory(&self) -> &Path {
        self.state.path()
    }

    /// Returns the command that starts this server, with its files and state directory.
    pub(crate) fn command(&self) -> ProcessBuilder {
        self.command.clone()
    }

    /// Replaces a file in the working directory of later starts.
    pub(crate) fn replace_file(&mut self, name: &str, text: &str) {
        self.command = self.command().file(name, text);
    }

    /// Replaces the Corefile of later starts.
    pub(crate) fn replace_corefile(&mut self, corefile: &str) {
        corefile.clone_into(&mut self.corefile);
    }

    /// Runs `portolan record` with the words of `line` against this server.
    pub(crate) fn record(&self, line: &str) -> anyhow::Result<CommandOutput> {
        let line = format!("record {line} --at portolan/{}", self.ports.dns);
        run(&line.split(' ').collect::<Vec<_>>(), &[])
    }

    /// Ends the server with SIGKILL.
    pub(crate) fn kill(&mut self) -> anyhow::Result<()> {
        self.server.process.signal(Signal::SIGKILL)?;
        self.server.process.wait().map(drop)
    }

    /// Starts the server again on the same ports, after it has ended.
    pub(crate) fn start_again(&mut self) -> anyhow::Result<()> {
        self.server = TestServer::spawn(self.command(), self.ports, &self.corefile)?;
        self.process.wait_for_line("Portolan-")?;
        await_loaded(&self.server)
    }

    /// Runs `nsupdate` for [`ZONE`] with the key `admin`, and fails unless it succeeds.
    pub(crate) fn nsupdate(&self, commands: &str) -> anyhow::Result<()> {
        let script = format!("zone {ZONE}\n{commands}");
        run_updater("nsupdate", self.addr(), Some("admin"), &script)?.ensure_code(0)
    }

    /// Fails unless a name has exactly the `expected` values of a type. See [`values`].
    pub(crate) fn ensure_values(
        &self,
        name: &str,
        rtype: &str,
        expected: &[&str],
    ) -> anyhow::Result<()> {
        let found = values(self.addr(), name, rtype)?;
        ensure!(found == expected, "{name} {rtype} is {found:?}");
        Ok(())
    }

    /// Returns the serial of [`ZONE`].
    pub(crate) fn serial(&self) -> anyhow::Result<u32> {
        let response = self.udp().query(ZONE, RecordType::SOA)?;
        match response.answers.first().map(|record| &record.data) {
            Some(RData::SOA(soa)) => Ok(soa.serial),
            _ => anyhow::bail!("no SOA record: {response:?}"),
        }
    }
}

impl Deref for UpdateServer {
    type Target = TestServer;

    fn deref(&self) -> &TestServer {
        &self.server
    }
}

/// Returns a Corefile for [`ZONE`] with `properties` in `dynupdate`, and with more `directives`.
/// It allows zone transfers.
pub(crate) fn corefile(properties: &str, directives: &str) -> String {
    format!(
        "{ZONE}:@dns {{\nbind 127.0.0.1\ntsig {{\nsecrets keys.conf\n}}\n\
         dynupdate {{\n{properties}\n}}\ntransfer {{\nto *\n}}\nerrors\n\
         health 127.0.0.1:@health\n{directives}\n}}\n"
    )
}

/// Removes `transfer` from a Corefile of [`corefile`], so that the zone has the stored serial.
pub(crate) fn without_transfer(corefile: &str) -> String {
    corefile.replace("transfer {\nto *\n}\n", "")
}

/// Returns the content of `keys.conf`, in the format of `tsig-keygen`.
pub(crate) fn key_file() -> String {
    KEYS.map(key_statement).concat()
}

/// Returns the definition of one key, in the format of `tsig-keygen`.
pub(crate) fn key_statement(name: &str) -> String {
    format!("key \"{name}\" {{\n\talgorithm hmac-sha256;\n\tsecret \"{SECRET}\";\n}};\n")
}

/// Runs `nsupdate` or `knsupdate`, which sends `commands` to `server` as one update.
pub(crate) fn run_updater(
    program: &str,
    server: SocketAddr,
    key: Option<&str>,
    commands: &str,
) -> anyhow::Result<CommandOutput> {
    let mut command = Command::new(program::find(program)?);
    if let Some(key) = key {
        command.args(["-y", &format!("hmac-sha256:{key}:{SECRET}")]);
    }
    let address = server.ip();
    let port = server.port();
    run_to_completion(
        command,
        &format!("server {address} {port}\n{commands}\nsend\n"),
    )
}

/// Queries a name over TCP and returns the sorted values of one type. The name is relative to
/// [`ZONE`] unless it ends with a dot. Fails unless the response is NOERROR or NXDOMAIN.
pub(crate) fn values(server: SocketAddr, name: &str, rtype: &str) -> anyhow::Result<Vec<String>> {
    let rtype = record_type(rtype)?;
    let response = DnsClient::tcp(server).query(&absolute(name), rtype)?;
    let rcode = response.metadata.response_code;
    ensure!(
        matches!(rcode, ResponseCode::NoError | ResponseCode::NXDomain),
        "{name}: {response:?}"
    );
    let mut values: Vec<_> = response
        .answers
        .iter()
        .filter(|record| record.record_type() == rtype)
        .map(|record| record.data.to_string())
        .collect();
    values.sort();
    Ok(values)
}

/// Waits until a name has exactly the `expected` values of a type. See [`values`].
pub(crate) fn await_values(
    server: SocketAddr,
    name: &str,
    rtype: &str,
    expected: &[&str],
) -> anyhow::Result<()> {
    eventually(|| {
        let found = values(server, name, rtype)?;
        ensure!(found == expected, "{name} {rtype} is {found:?}");
        Ok(())
    })
}

/// Waits for a line that contains all `texts`.
pub(crate) fn await_line(process: &TestProcess, texts: &[&str]) -> anyhow::Result<()> {
    eventually(|| {
        let lines = process.lines();
        let matches = |line: &String| texts.iter().all(|text| line.contains(text));
        ensure!(lines.iter().any(matches), "no {texts:?} in {lines:#?}");
        Ok(())
    })
}

/// Returns a container with the name `label` in [`ZONE`]. The label is also its ID.
pub(crate) fn container(label: &str) -> FakeContainer {
    FakeContainer::new(label, "joyride.host.name", &format!("{label}.{ZONE}"))
}

/// Makes a name absolute by appending [`ZONE`], unless it ends with a dot.
pub(crate) fn absolute(name: &str) -> String {
    match name {
        "@" => format!("{ZONE}."),
        _ if name.ends_with('.') => name.to_owned(),
        _ => format!("{name}.{ZONE}."),
    }
}

/// Waits until the server gives negative answers, which it does once the records are loaded.
fn await_loaded(server: &TestServer) -> anyhow::Result<()> {
    eventually(|| {
        let response = server.udp().query(&absolute("absent"), RecordType::NULL)?;
        ensure!(response.metadata.response_code != ResponseCode::ServFail);
        Ok(())
    })
    .with_context(|| format!("the zone is not loaded:\n{}", server.output()))
}
