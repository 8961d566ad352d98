//! A benchmark of how soon a container's record reaches BIND, Knot DNS and PowerDNS, and of the
//! cost of 10,000 names. `--binary PATH` measures another binary, and `--many` runs only the second
//! part.

#![expect(clippy::print_stdout, reason = "figures are for people")]

#[path = "../tests/publish/peer.rs"]
#[expect(dead_code, reason = "tests need more of it")]
mod peer;
#[path = "../tests/support.rs"]
#[expect(dead_code, reason = "tests need more of it")]
mod support;

use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use peer::{SECRET, UpdateServer, UpdateServerKind};
use portolan_testkit::client::DnsClient;
use portolan_testkit::docker::{FakeContainer, FakeDocker};
use portolan_testkit::process::{ProcessBuilder, TestProcess, free_port};
use portolan_testkit::wait::{clock, pause};

/// The number of containers to start. Every tenth is also stopped.
const STARTS: usize = 100;

fn main() -> anyhow::Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    let _entered = runtime.enter();
    let count = if std::env::args().any(|it| it == "--many") {
        1
    } else {
        2
    };
    for measure in [many_names, latency].into_iter().take(count) {
        for kind in UpdateServerKind::all() {
            let directory = tempfile::tempdir()?;
            let engine = FakeDocker::start(directory.path().join("docker.sock"))?;
            println!("{kind:?}: {}", measure(&engine, &kind.start()?)?);
        }
    }
    Ok(())
}

/// Measures the time from a container's start to its record, and from its removal to the record's
/// deletion.
fn latency(engine: &FakeDocker, peer: &UpdateServer) -> anyhow::Result<String> {
    let _server = start(engine, Some(peer))?;
    let (mut starts, mut stops) = (Vec::new(), Vec::new());
    for number in 0..STARTS {
        let name = format!("n{number}.example.org");
        let has = || {
            anyhow::Ok(
                !DnsClient::udp(peer.addr())
                    .query(&name, RecordType::A)?
                    .answers
                    .is_empty(),
            )
        };
        engine.control().run(container(&name, &name));
        starts.push(time_until(has)?);
        if number % 10 == 0 {
            engine.control().destroy(&name);
            stops.push(time_until(|| Ok(!has()?))?);
        }
    }
    starts.sort();
    let (median, late) = (starts[STARTS / 2], starts[STARTS * 99 / 100 - 1]);
    let stop = stops.into_iter().max().unwrap_or_default();
    Ok(format!(
        "start: median {median:.2?}, 99% {late:.2?}; stop: worst {stop:.2?} (bars 2 s)"
    ))
}

/// Measures the time to publish 10,000 names, and the extra memory compared with a server that only
/// serves them.
fn many_names(engine: &FakeDocker, peer: &UpdateServer) -> anyhow::Result<String> {
    for id in 0..200 {
        let names: Vec<_> = (0..50).map(|n| format!("n{n}-{id}.example.org")).collect();
        engine
            .control()
            .put(container(&format!("c{id}"), &names.join(",")));
    }
    let (plain, server) = (start(engine, None)?, start(engine, Some(peer))?);
    let has = |text: &str| Ok(server.lines().iter().any(|line| line.contains(text)));
    let time = time_until(|| has("preflight check passed"))?;
    // The next cycle reads them all back.
    engine.control().run(container("far", "far.example.net"));
    time_until(|| has("name left alone"))?;
    ensure!(peer.records()?.len() > 20_000);
    pause(Duration::from_secs(5));
    let more = server
        .anonymous_kib()?
        .saturating_sub(plain.anonymous_kib()?);
    let before = server.processor_time()?;
    engine.control().run(container("idle", "idle.example.net"));
    time_until(|| has("idle.example.net."))?;
    let idle = server.processor_time()? - before;
    engine.control().run(container("last", "last.example.org"));
    time_until(|| has("last.example.org."))?;
    let seconds = |line: &String| {
        serde_json::from_str::<serde_json::Value>(line).ok()?["plan_seconds"].as_f64()
    };
    let plan = Duration::from_secs_f64(
        server
            .lines()
            .iter()
            .rev()
            .find_map(seconds)
            .context("no plan is logged")?,
    );
    Ok(format!(
        "10,000 names in {time:.1?} (bar 10 s), {more} KiB more (bar 10 MiB), an idle cycle \
         {idle:.0?} of the processor, a plan {plan:.0?} (bar 50 ms)"
    ))
}

/// Returns a container whose names are both served and published.
fn container(id: &str, names: &str) -> FakeContainer {
    FakeContainer::new(id, "joyride.host.name", names).with("portolan.publish", "true")
}

/// Starts a server that publishes to `peer`, if given.
fn start(engine: &FakeDocker, peer: Option<&UpdateServer>) -> anyhow::Result<TestProcess> {
    let binary = std::env::args().skip_while(|it| it != "--binary").nth(1);
    let binary = binary.as_deref().unwrap_or(env!("CARGO_BIN_EXE_portolan"));
    let lines = "owner home\nzone example.org\nkey portolan\nlinger 0s";
    let publish = peer.map(|peer| format!("publish rfc2136 {} {{\n{lines}\n}}", peer.addr()));
    let corefile = format!(
        ".:{} {{\nbind 127.0.0.1\ndocker-cluster {{\ndocker_socket {}\nhost_ip 192.0.2.5\n\
         linger 0s\n}}\n{}\n}}",
        free_port(),
        engine.path().display(),
        publish.unwrap_or_default()
    );
    let launch = ProcessBuilder::new(std::fs::canonicalize(binary).context("no such binary")?);
    launch
        .env("PORTOLAN_RFC2136_SECRET", SECRET)
        .corefile(&corefile)
        .start()
}

/// Returns the time until `holds` returns true. Fails after two minutes.
fn time_until(holds: impl Fn() -> anyhow::Result<bool>) -> anyhow::Result<Duration> {
    let begin = clock();
    while !holds()? {
        ensure!(
            begin.elapsed() < Duration::from_mins(2),
            "it does not happen"
        );
        pause(Duration::from_millis(20));
    }
    Ok(begin.elapsed())
}
