//! A fixture for DNSSEC tests: a server that signs `example.org`, built from a zone file and
//! containers.

use std::net::SocketAddr;

use anyhow::ensure;
use portolan_testkit::exposition::sum;
use portolan_testkit::http::get;
use portolan_testkit::process::{ProcessBuilder, Signal, free_port};
use portolan_testkit::program::require;
use portolan_testkit::wait::eventually;

use super::keys::DnssecKeyFiles;
use super::validators::dig_in_zone;
use crate::dns::docker_names::container;
use crate::docker::fake::FakeEngine;
use crate::server::TestServer;
use crate::support::portolan;

pub(super) const ZONE: &str = "$TTL 60
@        SOA   Ns Host 1 60 60 604800 300
@        NS    ns
@        MX    10 Mail.Example.ORG.
ns       A     192.0.2.1
mail     A     192.0.2.3
mail     A     192.0.2.2
mail     MX    20 a
mail     MX    20 Mail
mail     TXT   \"Some Text\"
mail     HTTPS 1 Mail.Example.org. alpn=h2
mail     CAA   0 issue \"ca.example\"
www      CNAME Mail
gone     CNAME nobody
a.b.deep A     192.0.2.4
*.wild   A     192.0.2.5
own.wild TXT   own
*.alias  CNAME mail
moved    DNAME deep
open     NS    ns.open
open     A     192.0.2.6
ns.open  A     192.0.2.7
safe     NS    ns
safe     DS    1 13 2 5D890588E3802658162F9489FCC5DBC8C411263D64B5A792F1F31BA8F292F966
";

/// A `transfer` directive that allows this host to transfer the zone.
pub(super) const TRANSFER: &str = "transfer {\nto 127.0.0.0/8\n}";

/// Additions to the default configuration of a `SignedZoneFixture`.
#[derive(Clone, Copy, Default)]
pub(super) struct SignedZoneOptions<'a> {
    /// Additional properties of `dnssec`.
    pub(super) dnssec: &'a str,
    /// Additional properties of `docker-cluster`.
    pub(super) docker: &'a str,
    /// Additional directives of the server block.
    pub(super) lines: &'a str,
    /// Additional server blocks.
    pub(super) blocks: &'a str,
    /// A hook that customizes how the process is started.
    pub(super) launch: Option<&'a dyn Fn(ProcessBuilder) -> ProcessBuilder>,
}

/// A running server that signs `example.org`, with its fake Docker Engine.
pub(super) struct SignedZoneFixture {
    pub(super) server: TestServer,
    pub(super) engine: FakeEngine,
    /// The port of the API.
    pub(super) health: u16,
    /// The port of the metrics endpoint.
    metrics: u16,
}

impl SignedZoneFixture {
    /// Starts a server with a recommended key and additional directives.
    pub(super) fn with_default_key(lines: &str) -> anyhow::Result<(Self, DnssecKeyFiles)> {
        let key = DnssecKeyFiles::recommended()?;
        Ok((Self::with(&[&key], lines)?, key))
    }

    /// Starts a server with these keys and additional directives.
    pub(super) fn with(keys: &[&DnssecKeyFiles], lines: &str) -> anyhow::Result<Self> {
        Self::start(
            keys,
            SignedZoneOptions {
                lines,
                ..SignedZoneOptions::default()
            },
        )
    }

    /// Starts a server with these keys and additional properties of `dnssec`.
    pub(super) fn with_properties(keys: &[&DnssecKeyFiles], dnssec: &str) -> anyhow::Result<Self> {
        let plan = SignedZoneOptions {
            dnssec,
            ..SignedZoneOptions::default()
        };
        Self::start(keys, plan)
    }

    /// Starts a server and waits until its zone has a serial.
    pub(super) fn start(
        keys: &[&DnssecKeyFiles],
        plan: SignedZoneOptions<'_>,
    ) -> anyhow::Result<Self> {
        require(&["dig"])?;
        let engine = FakeEngine::in_temp_dir()?;
        let health = free_port();
        let metrics = free_port();
        let SignedZoneOptions {
            dnssec,
            docker,
            lines,
            blocks,
            launch,
        } = plan;
        let keys: String = keys.iter().map(|key| format!(" {}", key.stem)).collect();
        let corefile = format!(
            "example.org:@dns {{\nfile db\ndnssec {{\nkey file{keys}\n{dnssec}\n}}\n\
             docker-cluster {{\n{}\nhost_ip 192.0.2.10\nlinger 0s\n{docker}\n}}\nerrors\n\
             health 127.0.0.1:{health}\nprometheus 127.0.0.1:{metrics}\n{lines}\n}}\n{blocks}",
            engine.property()
        );
        let launch = launch.unwrap_or(&|launch| launch);
        let server = TestServer::launch(launch(portolan().file("db", ZONE)), &corefile)?;
        let fixture = Self {
            server,
            engine,
            health,
            metrics,
        };
        eventually(|| {
            ensure!(fixture.metric("portolan_zone_serial")? > 0.0);
            Ok(())
        })?;
        Ok(fixture)
    }

    pub(super) fn addr(&self) -> SocketAddr {
        self.server.addr()
    }

    /// Checks that the response to `question` contains each of `texts`, or lacks it if it starts
    /// with `!`.
    pub(super) fn check_response(&self, question: &str, texts: &[&str]) -> anyhow::Result<()> {
        check_contains(&dig_in_zone(self.addr(), question)?, texts)
    }

    /// Starts a container with a name in the zone, and waits until the name resolves.
    pub(super) fn run(&self, name: &str) -> anyhow::Result<()> {
        self.engine
            .control()
            .run(container(name, &format!("{name}.example.org")));
        eventually(|| self.check_response(&format!("{name} A"), &["192.0.2.10"]))
    }

    /// Reloads the configuration and waits for completion.
    pub(super) fn reload(&self) -> anyhow::Result<()> {
        self.server.process.signal(Signal::SIGUSR1)?;
        self.server
            .process
            .wait_for_line("Reloading complete")
            .map(drop)
    }

    /// Returns the number of signatures that the server has created.
    pub(super) fn signatures(&self) -> anyhow::Result<f64> {
        self.metric("portolan_signatures_total")
    }

    /// Returns the sum of all series of a metric.
    pub(super) fn metric(&self, family: &str) -> anyhow::Result<f64> {
        sum(&get(self.metrics, "/metrics")?.1, family, &[])
    }

    /// Returns the number of successful transfers of a kind (`axfr` or `ixfr`).
    pub(super) fn transfers(&self, kind: &str) -> anyhow::Result<f64> {
        let labels = [&format!("kind=\"{kind}\""), "result=\"ok\""];
        sum(
            &get(self.metrics, "/metrics")?.1,
            "portolan_transfers_total",
            &labels,
        )
    }
}

/// Checks that `text` contains each of `others`, or lacks it if it starts with `!`.
pub(super) fn check_contains(text: &str, others: &[&str]) -> anyhow::Result<()> {
    for other in others {
        let is_present = text.contains(other.trim_start_matches('!'));
        ensure!(is_present != other.starts_with('!'), "{other}: {text}");
    }
    Ok(())
}
