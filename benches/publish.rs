//! How soon a container's record reaches BIND, Knot DNS and PowerDNS, and what 10,000 published
//! names cost.

#[path = "../tests/publish/peer.rs"]
#[expect(dead_code, reason = "it has items that only the tests use")]
mod peer;

use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::client::DnsClient;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::wait::{clock, pause};
use serde_json::Value;

use self::peer::{SECRET, UpdateServer, UpdateServerKind};
use crate::options::{Options, PortolanBuild};
use crate::servers::engine::{self, ContainerEngine};
use crate::servers::{MeasuredServer, ServerCommand};
use crate::statistics::{mebibytes, percentiles};
use crate::table::Table;

/// A function that returns the cells for one server to which names are published.
type Measurement = fn(&PortolanBuild, &Options, &UpdateServer) -> anyhow::Result<String>;

/// The parts, each with its name on the command line, the columns of its table, and its function.
const PARTS: [(&str, (&str, Measurement)); 2] = [
    (
        "many",
        (
            "names | s (target: 10) | added MiB (10) | ms for a plan (50)",
            many_names,
        ),
    ),
    (
        "latency",
        (
            "median s | p99 s (target: 2) | worst s for a removal (2)",
            latency,
        ),
    ),
];

const POLL_INTERVAL: Duration = Duration::from_millis(20);

const NAMES_PER_CONTAINER: u32 = 50;

pub(crate) fn parts() -> Vec<&'static str> {
    PARTS.map(|(name, _)| name).into()
}

pub(crate) fn run(build: &PortolanBuild, options: &Options) -> anyhow::Result<()> {
    use UpdateServerKind::{Bind, Knot, PowerDns};
    options.run_parts(PARTS, |name, (columns, measure)| {
        let mut table = Table::new(
            &format!("publishing: {name}"),
            &format!("server | {columns}"),
        );
        for kind in [Bind, Knot, PowerDns] {
            table.row(format!(
                "{kind:?} | {}",
                measure(build, options, &kind.start()?)?
            ));
        }
        table.print()
    })
}

/// Measures the time to publish many names, and the extra memory compared with a server that only
/// serves them.
fn many_names(
    build: &PortolanBuild,
    options: &Options,
    peer: &UpdateServer,
) -> anyhow::Result<String> {
    let containers = options.names.unwrap_or(10_000) / NAMES_PER_CONTAINER;
    let engine = ContainerEngine::start()?;
    let count = containers * NAMES_PER_CONTAINER;
    for id in 0..containers {
        let names = (0..NAMES_PER_CONTAINER)
            .map(|number| format!("n{number}-{id}.example.org"))
            .collect::<Vec<_>>()
            .join(",");
        engine.control().put(container(&format!("c{id}"), &names));
    }
    let plain = start(build, &engine, None)?;
    let server = start(build, &engine, Some(peer))?;
    let await_line = |text: &str| {
        let is_logged = || {
            server
                .process
                .lines()
                .iter()
                .any(|line| line.contains(text))
        };
        server.poll(text, POLL_INTERVAL, is_logged)
    };
    let started = clock();
    await_line("preflight check passed")?;
    let seconds = started.elapsed().as_secs_f64();
    // The next cycle reads them all back.
    engine.control().run(container("far", "far.example.net"));
    await_line("name left alone")?;
    // Each name also has a record that marks its owner.
    ensure!(
        peer.records()?.len() > 2 * count as usize,
        "records are missing"
    );
    pause(Duration::from_secs(5));
    let added =
        mebibytes(server.process.anonymous_kib()?) - mebibytes(plain.process.anonymous_kib()?);
    engine.control().run(container("last", "last.example.org"));
    await_line("last.example.org.")?;
    let plan_seconds = server
        .process
        .lines()
        .iter()
        .rev()
        .find_map(|line| serde_json::from_str::<Value>(line).ok()?["plan_seconds"].as_f64())
        .context("no plan is logged")?;
    let plan = plan_seconds * 1e3;
    Ok(format!("{count} | {seconds:.1} | {added:.1} | {plan:.0}"))
}

/// Measures the time from a container's start to its record. Every tenth container is also removed.
fn latency(
    build: &PortolanBuild,
    options: &Options,
    peer: &UpdateServer,
) -> anyhow::Result<String> {
    let engine = ContainerEngine::start()?;
    let server = start(build, &engine, Some(peer))?;
    let client = DnsClient::udp(peer.addr());
    let mut starts = Vec::new();
    let mut removals = Vec::new();
    for number in 0..options.rounds.unwrap_or(100) {
        let name = format!("n{number}.example.org");
        let seconds_until = |answers: usize| {
            let started = clock();
            let holds = || {
                client
                    .query(&name, RecordType::A)
                    .is_ok_and(|it| it.answers.len() == answers)
            };
            server.poll(&name, POLL_INTERVAL, holds)?;
            anyhow::Ok(started.elapsed().as_secs_f64())
        };
        engine.control().run(container(&name, &name));
        starts.push(seconds_until(1)?);
        if number % 10 == 0 {
            engine.control().destroy(&name);
            removals.push(seconds_until(0)?);
        }
    }
    // With 100 rounds, 99 would select the slowest time.
    let [median, p99] = percentiles(starts, [50, 98]);
    let [removal] = percentiles(removals, [100]);
    Ok(format!("{median:.2} | {p99:.2} | {removal:.2}"))
}

/// Returns a container whose names are both served and published.
fn container(id: &str, names: &str) -> FakeContainer {
    engine::container(id, names).with("portolan.publish", "true")
}

/// Starts a server that publishes to `peer`, if one is given.
fn start(
    build: &PortolanBuild,
    engine: &ContainerEngine,
    peer: Option<&UpdateServer>,
) -> anyhow::Result<MeasuredServer> {
    let mut directives = engine.directive("linger 0s");
    if let Some(peer) = peer {
        let properties = "owner home\n zone example.org\n key portolan\n linger 0s";
        directives += &format!("\n publish rfc2136 {} {{\n {properties}\n }}", peer.addr());
    }
    let command = ServerCommand::portolan(build, ".", &directives);
    command.env("PORTOLAN_RFC2136_SECRET", SECRET).start()
}
