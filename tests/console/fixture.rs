//! Fixtures for console tests: a typical home server in various healthy and unhealthy states.

use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::Context as _;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::http;
use portolan_testkit::process::free_port;
use portolan_testkit::wait::eventually;
use serde_json::Value;

use crate::dns::upstream::ScriptedUpstream;
use crate::docker::fake::FakeEngine;
use crate::server::TestServer;

/// A fake Docker Engine with helpers for starting containers and servers in console tests.
pub(crate) struct EngineFixture(pub(crate) FakeEngine);

/// A server for console tests, together with its Docker Engine, upstreams and optional cluster
/// peer.
pub(super) struct ConsoleFixture {
    /// A short name for the scenario.
    pub(super) state: &'static str,
    pub(super) server: TestServer,
    pub(super) engine: EngineFixture,
    /// The cluster peer and its engine, while it is running.
    other: Option<(TestServer, EngineFixture)>,
    _upstreams: Vec<ScriptedUpstream>,
}

/// The description of the scenario that a `ConsoleFixture` sets up.
#[derive(Clone, Copy, Debug, Default)]
struct ConsoleScenario {
    /// A short name for the scenario.
    state: &'static str,
    /// Whether to create containers and a hosts file.
    has_names: bool,
    /// The number of additional names, in containers of 100 each.
    more: usize,
    /// Whether clustering is enabled.
    is_member: bool,
    /// Whether to start a second cluster member.
    has_other: bool,
    /// Whether the upstreams answer, or `None` for no upstreams.
    answers: Option<bool>,
}

const COREFILE: &str = ".:@dns {
    bind 127.0.0.1
    health 127.0.0.1:@health
    prometheus 127.0.0.1:@metrics
    hosts hosts {
        fallthrough
    }
    docker-cluster {
        docker_socket ENGINE
        host_ip 192.168.1.ADDRESS
        label joyride.host.name
        linger 0s
        fallthrough
        CLUSTER
    }
    FORWARD
}
";

const HOSTS: &str = "192.168.1.1 router.example.org
192.168.1.5 printer.example.org
";

/// The names of the containers, which are also the first labels of their DNS names.
const CONTAINERS: [&str; 5] = ["immich", "grafana", "paperless", "jellyfin", "home"];

impl EngineFixture {
    pub(crate) fn start() -> anyhow::Result<Self> {
        FakeEngine::in_temp_dir().map(Self)
    }

    /// Returns the engine's address in the format of `DOCKER_HOST`.
    pub(crate) fn host(&self) -> String {
        self.0.host()
    }

    /// Starts a container with a `joyride.host.name` label.
    pub(crate) fn run(&self, container: &str, name: &str) {
        self.run_with(container, &[("joyride.host.name", name)]);
    }

    /// Starts a container with labels.
    pub(crate) fn run_with(&self, container: &str, labels: &[(&str, &str)]) {
        let mut fake = FakeContainer::new(&Self::id(container), "maintainer", "nobody");
        for (label, value) in labels {
            fake = fake.with(label, value);
        }
        container.clone_into(&mut fake.name);
        self.0.control().run(fake);
    }

    /// Returns the ID that the container with this name gets.
    pub(crate) fn id(container: &str) -> String {
        format!("{container:f<64}")
    }

    /// Starts a server for this engine's containers. `lines` start at line 10 of the Corefile, and
    /// `files` are created in its directory.
    pub(crate) fn serve(&self, lines: &str, files: &[(&str, &str)]) -> anyhow::Result<TestServer> {
        self.serve_with("fallthrough", lines, files)
    }

    /// Like `serve`, but with `properties` in place of `fallthrough` in `docker-cluster`.
    pub(crate) fn serve_with(
        &self,
        properties: &str,
        lines: &str,
        files: &[(&str, &str)],
    ) -> anyhow::Result<TestServer> {
        let corefile = format!(
            ".:@dns {{
    bind 127.0.0.1
    health 127.0.0.1:@health
    docker-cluster {{
        docker_socket {}
        host_ip 192.0.2.10
        linger 0s
        {properties}
    }}
    {lines}
}}
",
            self.host()
        );
        TestServer::start_with(&corefile, |launch, _| {
            // Without a state directory, forwarded TTLs would depend on the machine's uptime.
            let launch = launch.env("STATE_DIRECTORY", "state");
            files
                .iter()
                .fold(launch, |launch, (name, text)| launch.file(name, text))
        })
    }

    /// Delays the engine's container lists by five seconds.
    pub(crate) fn hang(&self) {
        self.0.control().delay_lists(Duration::from_secs(5));
    }
}

impl ConsoleFixture {
    /// Starts a healthy server with names and upstreams.
    pub(super) fn healthy() -> anyhow::Result<Self> {
        let fixture = Self::start(ConsoleScenario {
            state: "well",
            has_names: true,
            answers: Some(true),
            ..ConsoleScenario::default()
        })?;
        fixture.await_title("All is well.")
    }

    /// Starts the healthy scenarios: typical, without names, and with very many names.
    pub(super) fn healthy_scenarios() -> anyhow::Result<Vec<Self>> {
        let empty = Self::start(ConsoleScenario {
            state: "empty",
            ..ConsoleScenario::default()
        })?;
        let large = Self::start(ConsoleScenario {
            state: "large",
            has_names: true,
            more: 10_000,
            answers: Some(true),
            ..ConsoleScenario::default()
        })?;
        Ok(vec![
            Self::healthy()?,
            empty.await_title("No names yet.")?,
            large.await_title("All is well.")?,
        ])
    }

    /// Starts the unhealthy scenarios: an unreachable member, no Docker, no upstream, and a cluster
    /// without peers.
    pub(super) fn unhealthy_scenarios() -> anyhow::Result<Vec<Self>> {
        let plan = ConsoleScenario {
            has_names: true,
            answers: Some(true),
            ..ConsoleScenario::default()
        };
        let mut away = Self::start(ConsoleScenario {
            state: "member-away",
            is_member: true,
            has_other: true,
            ..plan
        })?;
        let mut undocked = Self::start(ConsoleScenario {
            state: "docker-away",
            ..plan
        })?;
        let cut = Self::start(ConsoleScenario {
            state: "no-upstream",
            answers: Some(false),
            ..plan
        })?;
        let alone = Self::start(ConsoleScenario {
            state: "alone",
            is_member: true,
            ..plan
        })?;
        undocked = undocked.await_title("All is well.")?;
        undocked.engine.0.end();
        away = away.await_title("All is well.")?;
        // Kill the peer without a graceful leave.
        away.other = None;
        Ok(vec![
            away.await_title("The cluster member attic is unreachable.")?,
            undocked.await_title("Cannot get the containers from Docker at ")?,
            cut.await_title("No upstream answers.")?,
            alone.await_title("nas is alone in its cluster.")?,
        ])
    }

    /// Returns the URL of the console.
    pub(super) fn url(&self) -> String {
        format!("http://127.0.0.1:{}/", self.server.ports.health)
    }

    fn start(plan: ConsoleScenario) -> anyhow::Result<Self> {
        let engine = EngineFixture::start()?;
        if plan.has_names {
            for container in CONTAINERS {
                engine.run(container, &format!("{container}.example.org"));
            }
            engine.run("photos", "photos.example.org");
        }
        for number in 0..plan.more / 100 {
            let names = (0..100).map(|name| format!("n{name}.c{number}.example.org"));
            engine.run(&format!("c{number}"), &names.collect::<Vec<_>>().join(","));
        }
        if plan.more > 0 {
            let name = "a-long-name-that-must-not-wrap.services.a.example.org";
            engine.run("paperless-document-archive", name);
        }
        let upstreams: Vec<ScriptedUpstream> = match plan.answers {
            None => Vec::new(),
            Some(true) => vec![
                ScriptedUpstream::answering(60)?,
                ScriptedUpstream::answering(60)?,
            ],
            Some(false) => vec![ScriptedUpstream::silent()?],
        };
        let addresses = upstreams
            .iter()
            .map(|upstream| upstream.addr().to_string())
            .collect::<Vec<_>>()
            .join(" ");
        let forward = match &*addresses {
            "" => String::new(),
            to => format!("cache\n    forward . {to} {{\n        health_check 1s\n    }}"),
        };
        let ports = [free_port(), free_port()];
        let cluster = |own: usize| {
            format!(
                "cluster_enabled true\n        cluster_port {}\n        cluster_bind_addr \
                 127.0.0.1\n        cluster_seeds 127.0.0.1:{}\n        node_name {}",
                ports[own],
                ports[1 - own],
                ["nas", "attic"][own],
            )
        };
        let corefile = |own: usize, engine: &EngineFixture| {
            let address = Ipv4Addr::from([192, 168, 1, 10 + u8::try_from(own).unwrap_or(0)]);
            COREFILE
                .replace("192.168.1.ADDRESS", &address.to_string())
                .replace("ENGINE", &engine.host())
                .replace(
                    "CLUSTER",
                    &if plan.is_member {
                        cluster(own)
                    } else {
                        String::new()
                    },
                )
                .replace("FORWARD", &forward)
        };
        let hosts = if plan.has_names { HOSTS } else { "" };
        let start = |corefile: &str| {
            TestServer::start_with(corefile, |launch, _| launch.file("hosts", hosts))
        };
        let other = if plan.has_other {
            let engine = EngineFixture::start()?;
            engine.run("wiki", "wiki.example.org");
            engine.run("git", "git.example.org");
            Some((start(&corefile(1, &engine))?, engine))
        } else {
            None
        };
        let server = start(&corefile(0, &engine))?;
        let fixture = Self {
            state: plan.state,
            server,
            engine,
            other,
            _upstreams: upstreams,
        };
        if plan.has_names {
            fixture.send_queries();
        }
        Ok(fixture)
    }

    /// Sends some queries, so that the console has statistics to show.
    fn send_queries(&self) {
        let client = self
            .server
            .ports
            .client()
            .timeout(Duration::from_millis(20));
        for number in 0..40 {
            let name = match number % 3 {
                0 => "photos.example.org".to_owned(),
                1 => "www.example.net".to_owned(),
                _ => format!("n{number}.example.net"),
            };
            // Ignore timeouts, which occur if no upstream answers.
            drop(client.query(&name, hickory_proto::rr::RecordType::A));
        }
    }

    /// Waits until the status title starts with `expected`.
    fn await_title(self, expected: &str) -> anyhow::Result<Self> {
        eventually(|| {
            let (_, body) = http::get(self.server.ports.health, "/api/v1/status")?;
            let status: Value = serde_json::from_str(&body).context("no status")?;
            let title = status["title"].as_str().unwrap_or_default();
            anyhow::ensure!(
                title.starts_with(expected) && status["state"] != "starting",
                "{} is not {expected:?}: {status:#}",
                self.state
            );
            Ok(())
        })?;
        Ok(self)
    }
}

/// Returns the properties of a cluster member on loopback.
pub(crate) fn member(name: &str, port: u16, seed: u16) -> String {
    format!(
        "cluster_enabled true\ncluster_bind_addr 127.0.0.1\ncluster_port {port}\n\
         cluster_seeds 127.0.0.1:{seed}\nnode_name {name}"
    )
}
