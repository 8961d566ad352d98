//! A server with a state directory, and upstreams that can be told apart by their answers.

use std::net::IpAddr;
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::{Name, RecordType};
use portolan_proto::Rtype;
use portolan_testkit::http;
use portolan_testkit::netns::NetworkNamespace;
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::upstream::{ReceivedQuery, ReplyBuilder, UpstreamAction};
use portolan_testkit::wait::{TEST_TIMEOUT, eventually};
use serde_json::Value;
use tempfile::TempDir;

use crate::cli::fixture::{CommandOutput, run_with_input};
use crate::dns::upstream::ScriptedUpstream;
use crate::problems::{await_cleared, await_raised};
use crate::querylog::fixture::TOKEN;
use crate::server::{ServerPorts, TestServer};
use crate::support::portolan;

/// A public name.
pub(super) const WWW: &str = "www.example.net";

/// A running server, which can start again with its state.
pub(super) struct Host {
    pub(super) server: TestServer,
    pub(super) state: TempDir,
    command: ProcessBuilder,
    /// The network of the server, unless it is the test's own.
    namespace: Option<Arc<NetworkNamespace>>,
}

impl Host {
    /// Starts a server on loopback that has a cache, and takes settings in place of `upstream`.
    pub(super) fn forwarding_to(upstream: &ScriptedUpstream) -> anyhow::Result<Self> {
        Self::start(portolan(), &format!("cache;{}", forward(upstream)))
    }

    /// Starts a server on loopback with the console's token and `directives`, in which a semicolon
    /// ends a line.
    pub(super) fn start(command: ProcessBuilder, directives: &str) -> anyhow::Result<Self> {
        let ports = ServerPorts::choose();
        let command = command
            .file("token", TOKEN)
            .corefile(&ports.fill(&corefile(directives)));
        Self::launch(command, ports, None)
    }

    /// Starts `command`, which must listen on `ports`, with a new state directory.
    pub(super) fn launch(
        command: ProcessBuilder,
        ports: ServerPorts,
        namespace: Option<Arc<NetworkNamespace>>,
    ) -> anyhow::Result<Self> {
        let state = TempDir::new()?;
        let command = command.env("STATE_DIRECTORY", &state.path().to_string_lossy());
        let server = serve(&command, ports, namespace.as_deref())?;
        Ok(Self {
            server,
            state,
            command,
            namespace,
        })
    }

    pub(super) fn start_again(&mut self) -> anyhow::Result<()> {
        self.server = serve(&self.command, self.server.ports, self.namespace.as_deref())?;
        Ok(())
    }

    pub(super) fn restart(&mut self) -> anyhow::Result<()> {
        self.server.end()?;
        self.start_again()
    }

    /// Runs `work` in the server's network.
    pub(super) fn enter<T: Send>(
        &self,
        work: impl FnOnce() -> anyhow::Result<T> + Send,
    ) -> anyhow::Result<T> {
        enter(self.namespace.as_deref(), work)
    }

    /// Runs a command over the server's socket.
    pub(super) fn run(&self, line: &str, input: &str) -> anyhow::Result<CommandOutput> {
        let line = format!("{line} --at portolan/{}", self.server.ports.dns);
        let arguments: Vec<_> = line.split(' ').collect();
        self.enter(|| run_with_input(&arguments, &[], input))
    }

    /// Runs a command that must succeed, and returns what it says.
    pub(super) fn output(&self, line: &str) -> anyhow::Result<String> {
        self.output_with_code(line, 0)
    }

    /// Runs a command that must be refused and change no setting, and returns what it says.
    pub(super) fn refusal(&self, line: &str) -> anyhow::Result<String> {
        let before = self.stored()?;
        let output = self.output_with_code(line, 1)?;
        let after = self.stored()?;
        ensure!(after == before, "{line} has stored {after:?}");
        Ok(output)
    }

    fn output_with_code(&self, line: &str, code: i32) -> anyhow::Result<String> {
        let ended = self.run(line, "")?;
        ended
            .ensure_code(code)
            .with_context(|| format!("{line}\n{}", self.server.output()))?;
        Ok(one_line(&ended))
    }

    /// Returns the upstream settings in the server's backup, as zones and their values.
    pub(super) fn stored(&self) -> anyhow::Result<Vec<(String, Value)>> {
        let ended = self.run("backup -", "")?;
        ended.ensure_code(0)?;
        let backup: Value = serde_json::from_str(&ended.stdout)?;
        let settings = backup["settings"].as_array().into_iter().flatten();
        Ok(settings
            .filter_map(|setting| {
                let zone = setting["key"].as_str()?.strip_prefix("upstreams/")?;
                let value = serde_json::from_str(setting["value"].as_str()?).ok()?;
                Some((zone.to_owned(), value))
            })
            .collect())
    }

    /// Fetches a path of the console with these header fields.
    pub(super) fn get(&self, path: &str, fields: &[&str]) -> anyhow::Result<String> {
        let port = self.server.ports.health;
        self.enter(|| http::request(port, "GET", path, fields)?.success())
    }

    /// Returns the address of a name or the name of an address, or else an empty string.
    pub(super) fn answer(&self, question: &str) -> anyhow::Result<String> {
        let (name, qtype) = match question.parse::<IpAddr>() {
            Ok(address) => (Name::from(address).to_string(), RecordType::PTR),
            Err(_) => (question.to_owned(), RecordType::A),
        };
        let client = self.server.udp().timeout(TEST_TIMEOUT);
        let response = self.enter(|| client.query(&name, qtype))?;
        let data = response.answers.last().map(|last| last.data.to_string());
        Ok(data.unwrap_or_default().trim_end_matches('.').to_owned())
    }

    /// Checks pairs of a question and its [`Self::answer`].
    pub(super) fn ensure_answers(&self, expected: &[(&str, &str)]) -> anyhow::Result<()> {
        for (question, answer) in expected {
            let found = self.answer(question)?;
            ensure!(
                found == *answer,
                "{question} is {found:?} instead of {answer:?}\n{}",
                self.server.output()
            );
        }
        Ok(())
    }

    pub(super) fn await_answers(&self, expected: &[(&str, &str)]) -> anyhow::Result<()> {
        eventually(|| self.ensure_answers(expected))
    }

    pub(super) fn await_raised(&self, code: &str, text: &str) -> anyhow::Result<Value> {
        self.enter(|| await_raised(&self.server, code, text))
    }

    pub(super) fn await_cleared(&self, code: &str) -> anyhow::Result<()> {
        self.enter(|| await_cleared(&self.server, code))
    }
}

/// Returns the Corefile of [`Host::start`].
pub(super) fn corefile(directives: &str) -> String {
    let common = "bind 127.0.0.1;health 127.0.0.1:@health;console {;token_file token;}";
    format!(".:@dns {{;{common};{directives};}};").replace(';', "\n")
}

/// Returns a `forward` directive for [`Host::start`] that takes the settings and `UPSTREAMS`.
pub(super) fn forward(upstream: &ScriptedUpstream) -> String {
    forward_with(upstream, "")
}

/// Like [`forward`], with further properties.
pub(super) fn forward_with(upstream: &ScriptedUpstream, properties: &str) -> String {
    let address = upstream.addr();
    format!("forward . {{$UPSTREAMS:{address}}} {{;settings;{properties};}}")
}

/// Starts an upstream on loopback whose answer for every name is 192.0.2.`number`.
pub(crate) fn resolver(number: u8) -> anyhow::Result<ScriptedUpstream> {
    ScriptedUpstream::start(move |query| respond(query, [192, 0, 2, number]))
}

/// Gives `address` to every name. The name of every address is `nN`, with its last octet as N.
pub(super) fn respond(query: &ReceivedQuery, address: [u8; 4]) -> UpstreamAction {
    let reply = ReplyBuilder::to(query);
    match query.qtype {
        Rtype::A => reply.a(address, 300).send(),
        Rtype::PTR => {
            let label = format!("n{}", address[3]);
            let length = u8::try_from(label.len()).expect("a short label");
            let name = [&[length], label.as_bytes(), &[0]].concat();
            reply.answer(Rtype::PTR, 300, &name).send()
        }
        _ => reply.soa(300, 300).send(),
    }
}

/// Returns the names that an upstream was asked for, without their final dots.
pub(super) fn names_seen(upstream: &ScriptedUpstream) -> Vec<String> {
    upstream
        .received_queries()
        .iter()
        .map(|query| query.qname.to_string().trim_end_matches('.').to_owned())
        .collect()
}

/// Fails unless `text` has all of `parts`.
pub(super) fn ensure_has(text: &str, parts: &[&str]) -> anyhow::Result<()> {
    for part in parts {
        ensure!(text.contains(part), "no {part:?} in: {text}");
    }
    Ok(())
}

/// Returns all output of a command, with single spaces between its words.
pub(super) fn one_line(ended: &CommandOutput) -> String {
    let words: Vec<_> = [&ended.stdout, &ended.stderr]
        .into_iter()
        .flat_map(|stream| stream.split_whitespace())
        .collect();
    words.join(" ")
}

fn serve(
    command: &ProcessBuilder,
    ports: ServerPorts,
    namespace: Option<&NetworkNamespace>,
) -> anyhow::Result<TestServer> {
    let process = enter(namespace, || command.clone().start())?;
    process.wait_for_line("Portolan-")?;
    process.must_keep_running();
    Ok(TestServer { ports, process })
}

fn enter<T: Send>(
    namespace: Option<&NetworkNamespace>,
    work: impl FnOnce() -> anyhow::Result<T> + Send,
) -> anyhow::Result<T> {
    match namespace {
        Some(namespace) => namespace.enter(work),
        None => work(),
    }
}
