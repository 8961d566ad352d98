//! A server with a fake engine that publishes at a peer.

use std::net::SocketAddr;
use std::time::Duration;

use portolan_testkit::docker::FakeContainer;
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::process::clock;
use portolan_testkit::process::pause;

use super::mock::TOKEN;
use super::peer::SECRET;
use crate::cli::fixture::ServerFixture;
use crate::docker::fake::FakeEngine;

/// A server that publishes names of containers.
pub(crate) struct PublisherFixture {
    /// The server.
    pub(crate) site: ServerFixture,
    /// Its engine.
    pub(crate) engine: FakeEngine,
}

/// The file of the key that may do all.
pub(super) fn key_file() -> String {
    format!("key \"portolan\" {{\n\talgorithm hmac-sha256;\n\tsecret \"{SECRET}\";\n}};\n")
}

// === impl Publisher ===

impl PublisherFixture {
    /// Starts one with these `publish` directives and containers that run already. The file
    /// `token` has the token of the mocks.
    pub(crate) fn with(
        directives: &str,
        containers: impl IntoIterator<Item = FakeContainer>,
    ) -> anyhow::Result<Self> {
        let engine = FakeEngine::in_temp_dir()?;
        for container in containers {
            engine.control().run(container);
        }
        let site = ServerFixture::start_with(&block(&engine, directives), |launch, _| {
            with_key(launch).file("token", TOKEN)
        })?;
        Ok(Self { site, engine })
    }

    /// Waits for a line of the log that has all these texts.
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

    /// Starts one that publishes at `server`, with further lines for `publish`. Names are
    /// gone as soon as their container is.
    pub(super) fn start(server: SocketAddr, lines: &str) -> anyhow::Result<Self> {
        let engine = FakeEngine::in_temp_dir()?;
        let lines = format!("key_file portolan.key\nlinger 0s\n{lines}");
        let corefile = corefile(&engine, server, &lines);
        let site = ServerFixture::start_with(&corefile, |launch, _| with_key(launch))?;
        Ok(Self { site, engine })
    }
}

/// A Corefile with `publish`, and lines for that.
pub(super) fn corefile(engine: &FakeEngine, server: SocketAddr, lines: &str) -> String {
    let lines = format!("owner home\nzone example.org\n{lines}");
    block(engine, &format!("publish rfc2136 {server} {{\n{lines}\n}}"))
}

/// A Corefile with the containers of an engine, and further directives.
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

/// A launch with the file of the key.
pub(super) fn with_key(launch: ProcessBuilder) -> ProcessBuilder {
    launch.file("portolan.key", &key_file())
}

/// A container that wants a name published.
pub(crate) fn container(id: &str, name: &str, target: &str) -> FakeContainer {
    FakeContainer::new(id, "external-dns.io/hostname", name).with("external-dns.io/target", target)
}

/// A container that wants its own name below `example.org`.
pub(super) fn app(label: &str, target: &str) -> FakeContainer {
    container(label, &format!("{label}.example.org"), target)
}

/// Repeats a check until it holds, for a minute at most.
pub(crate) fn eventually<T>(mut check: impl FnMut() -> anyhow::Result<T>) -> anyhow::Result<T> {
    let begin = clock();
    loop {
        match check() {
            Err(_) if begin.elapsed() < Duration::from_mins(1) => pause(Duration::from_millis(50)),
            result => return result,
        }
    }
}

/// How long a test goes on: so many seconds, unless `just soak-publish` asks for more.
pub(crate) fn soak_time(usual: u64) -> Duration {
    let asked = std::env::var("PORTOLAN_SOAK_SECONDS")
        .ok()
        .and_then(|it| it.parse().ok());
    Duration::from_secs(asked.unwrap_or(usual))
}
