//! A server with a fake engine that publishes container names, and shared helpers.

use std::net::SocketAddr;
use std::time::Duration;

use portolan_testkit::docker::FakeContainer;
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::wait::eventually;

use super::mock::TOKEN;
use super::peer::SECRET;
use crate::docker::fake::FakeEngine;
use crate::server::TestServer;

/// A server that publishes the container names of a fake engine.
pub(crate) struct PublisherFixture {
    pub(crate) site: TestServer,
    pub(crate) engine: FakeEngine,
}

/// Returns the file of the TSIG key that may transfer and update the zone.
pub(super) fn key_file() -> String {
    format!("key \"portolan\" {{\n\talgorithm hmac-sha256;\n\tsecret \"{SECRET}\";\n}};\n")
}

impl PublisherFixture {
    /// Starts a server with `directives` and with `containers` already running. The file `token`
    /// contains the token for the mocks.
    pub(crate) fn with(
        directives: &str,
        containers: impl IntoIterator<Item = FakeContainer>,
    ) -> anyhow::Result<Self> {
        let engine = FakeEngine::in_temp_dir()?;
        for container in containers {
            engine.control().run(container);
        }
        let site = TestServer::start_with(&block(&engine, directives), |launch, _| {
            with_key(launch).file("token", TOKEN)
        })?;
        Ok(Self { site, engine })
    }

    /// Waits for a log line that contains all `texts`.
    pub(super) fn await_line(&self, texts: &[&str]) -> anyhow::Result<()> {
        eventually(|| {
            let output = self.site.output();
            let is_there = output
                .lines()
                .any(|line| texts.iter().all(|text| line.contains(text)));
            anyhow::ensure!(is_there, "no {texts:?} in:\n{output}");
            Ok(())
        })
    }

    /// Starts a server that publishes to `server` by RFC 2136, with `lines` added to the directive
    /// and no linger time.
    pub(super) fn start(server: SocketAddr, lines: &str) -> anyhow::Result<Self> {
        let engine = FakeEngine::in_temp_dir()?;
        let lines = format!("key_file portolan.key\nlinger 0s\n{lines}");
        let corefile = corefile(&engine, server, &lines);
        let site = TestServer::start_with(&corefile, |launch, _| with_key(launch))?;
        Ok(Self { site, engine })
    }
}

/// Returns a Corefile with a `publish rfc2136` directive that contains `lines`.
pub(super) fn corefile(engine: &FakeEngine, server: SocketAddr, lines: &str) -> String {
    let lines = format!("owner home\nzone example.org\n{lines}");
    block(engine, &format!("publish rfc2136 {server} {{\n{lines}\n}}"))
}

/// Returns a Corefile that watches `engine`, with additional `directives`.
pub(crate) fn block(engine: &FakeEngine, directives: &str) -> String {
    format!(
        ".:@dns {{
    bind 127.0.0.1
    health 127.0.0.1:@health
    prometheus 127.0.0.1:@metrics
    docker-cluster {{
        {}
        host_ip 192.0.2.5
        linger 0s
    }}
    {directives}
}}
",
        engine.property()
    )
}

/// Adds the TSIG key file to a command.
pub(crate) fn with_key(launch: ProcessBuilder) -> ProcessBuilder {
    launch.file("portolan.key", &key_file())
}

/// Returns a container with labels that publish `name` with `target`.
pub(crate) fn container(id: &str, name: &str, target: &str) -> FakeContainer {
    FakeContainer::new(id, "external-dns.io/hostname", name).with("external-dns.io/target", target)
}

/// Returns a container that publishes `label.example.org` with `target`.
pub(super) fn app(label: &str, target: &str) -> FakeContainer {
    container(label, &format!("{label}.example.org"), target)
}

/// Returns the duration of a soak test: `usual` seconds, unless `PORTOLAN_SOAK_SECONDS` overrides
/// it.
pub(crate) fn soak_time(usual: u64) -> Duration {
    let asked = std::env::var("PORTOLAN_SOAK_SECONDS")
        .ok()
        .and_then(|it| it.parse().ok());
    Duration::from_secs(asked.unwrap_or(usual))
}
