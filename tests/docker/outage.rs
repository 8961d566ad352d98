//! Tests of Docker Engine outages and recovery.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::op::ResponseCode;
use portolan_testkit::client::{LoadGenerator, LoadPlan};
use portolan_testkit::wait::{eventually, pause, time_limit};
use tempfile::TempDir;

use super::dockerd::{Dockerd, signal};
use super::engine::{TestContainer, names_label, wall_clock};
use super::fake::{FakeEngine, container};
use super::latency::NamePoller;
use super::restart::{await_more_queries, points_to_host, steady_load};
use super::server::{HOST_IP, start_server};
use crate::observe::explain::fetch_explanation;
use crate::server::TestServer;

/// A Corefile with a linger time of one second and NXDOMAIN for unknown names.
const COREFILE: &str = "\
.:@dns {
    docker-cluster {
        docker_socket SOCKET
        host_ip 192.168.16.61
        label NAMES_LABEL
        linger 1s
        unknown_action nxdomain
    }
    health 127.0.0.1:@health
    prometheus :@metrics
}
";

/// The longest time that a container's name may take to appear after the engine returns.
const CATCH_UP: Duration = Duration::from_secs(1);

/// The way in which a test takes the engine down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ShutdownMode {
    /// Stopped gracefully.
    Stopped,
    /// Killed, which leaves its socket behind.
    Killed,
}

#[test]
fn continuous_readiness_fails_while_the_engine_is_down() -> anyhow::Result<()> {
    let directory = TempDir::new()?;
    let socket = directory.path().join("docker.sock");
    let engine = FakeEngine::start_at(&socket)?;
    let start = |monitor: &str| {
        let ready = format!("ready :@ready {{\n monitor {monitor}\n }}\n prometheus");
        let corefile = COREFILE.replace("SOCKET", &engine.host());
        start_server(&corefile.replace("prometheus", &ready))
    };
    let monitored = start("continuously")?;
    let other = start("until-ready")?;
    let await_status = |server: &TestServer, expected: u16| {
        eventually(|| (server.ready().ok()?.0 == expected).then_some(()))
            .with_context(|| format!("not {expected}: {}", server.output()))
    };
    await_status(&monitored, 200)?;
    await_status(&other, 200)?;
    drop(engine);
    await_status(&monitored, 503)?;
    ensure!(other.ready()?.0 == 200);
    let _engine = FakeEngine::start_at(&socket)?;
    await_status(&monitored, 200)
}

#[test]
fn a_reload_keeps_the_names_of_an_engine_that_is_away() -> anyhow::Result<()> {
    let mut engine = FakeEngine::in_temp_dir()?;
    let control = engine.control();
    for id in ["app", "gone", "private"] {
        control.put(container(id, &format!("{id}.example.org")));
    }
    let corefile = |lines: &str| {
        COREFILE
            .replace("SOCKET", &engine.host())
            .replace("linger 1s", lines)
    };
    let first = corefile("names {container}.lan");
    let second = corefile("names {container}.lan\n ttl 30");
    let third = corefile(
        "names {container}.lan\n label_allowed_zones lan app.example.org gone.example.org",
    );
    let server = start_server(&first)?;
    server.await_host("app.example.org")?;
    engine.end();
    for corefile in [second, third] {
        server.reload(&corefile.replace("NAMES_LABEL", &names_label()))?;
        for name in ["app.example.org", "name-app.lan", "gone.example.org"] {
            ensure!(
                server.addresses(name)? == [HOST_IP],
                "{name}: {}",
                server.output()
            );
        }
    }
    control.forget("gone");
    engine.restart()?;
    server.await_rcode("private.example.org", ResponseCode::NXDomain)?;
    server.await_rcode("gone.example.org", ResponseCode::NXDomain)?;
    ensure!(server.addresses("app.example.org")? == [HOST_IP]);
    Ok(())
}

#[test]
#[ignore = "needs docker, namespaces, mounts, cgroups, busybox"]
fn an_engine_that_restarts_loses_no_query_timing() -> anyhow::Result<()> {
    run_outage(ShutdownMode::Stopped)
}

#[test]
#[ignore = "needs docker, namespaces, mounts, cgroups, busybox"]
fn an_engine_that_is_killed_loses_no_query_timing() -> anyhow::Result<()> {
    run_outage(ShutdownMode::Killed)
}

#[test]
#[ignore = "needs docker, namespaces, mounts, cgroups, busybox"]
fn engine_restart_that_stops_containers_loses_no_query_timing() -> anyhow::Result<()> {
    let mut dockerd = Dockerd::start(false)?;
    let engine = dockerd.engine();
    let label = format!("--label={}=app.example.org", names_label());
    let _app = engine.run(&["--restart=always", "--stop-signal=KILL", &label])?;
    let server = start_server(&COREFILE.replace("SOCKET", engine.host()))?;
    server.await_host("app.example.org")?;

    let load = steady_load(server.addr(), "app.example.org")?;
    dockerd.stop()?;
    dockerd.resume()?;
    dockerd.await_api()?;
    server.await_count("connected to Docker daemon", 2)?;
    // The name belongs to a running container again, and no longer merely lingers.
    eventually(|| {
        let (cause, sentences) = fetch_explanation(server.ports.health, "name=app.example.org")?;
        ensure!(cause == "known", "{cause}: {sentences}");
        Ok(())
    })?;
    await_more_queries(&load)?;
    load.stop().ensure_all_correct(1)
}

#[test]
#[ignore = "needs docker, namespaces, mounts, cgroups, busybox"]
fn hung_engine_delays_no_query_timing() -> anyhow::Result<()> {
    let dockerd = Dockerd::start(true)?;
    let engine = dockerd.engine();
    let _app = engine.run_named("app.example.org")?;
    let server = start_server(&COREFILE.replace("SOCKET", engine.host()))?;
    server.await_host("app.example.org")?;

    let plan = LoadPlan::new("app.example.org", 50, Duration::from_secs(3));
    dockerd.signal("STOP")?;
    let report = LoadGenerator::start(server.addr(), &plan, points_to_host)?.wait();
    dockerd.signal("CONT")?;

    report.ensure_all_correct(1)?;
    let _new = engine.run_named("new.example.org")?;
    server.await_host("new.example.org")
}

/// Takes an engine down, and checks that names stay during the outage and are updated afterwards.
fn run_outage(end: ShutdownMode) -> anyhow::Result<()> {
    let mut dockerd = Dockerd::start(true)?;
    let engine = dockerd.engine();
    let _app = engine.run_named("app.example.org")?;
    let dies = engine.run_named("dies.example.org")?;
    let label = |name: &str| format!("--label={}={name}", names_label());
    let late = engine.create(&[&label("late.example.org")])?;
    // The engine restarts this container only when the engine itself starts.
    let returns = engine.run(&["--restart=always", &label("returns.example.org")])?;
    returns.stop()?;
    let server = start_server(&COREFILE.replace("SOCKET", engine.host()))?;
    server.await_host("app.example.org")?;
    server.await_host("dies.example.org")?;
    server.await_rcode("returns.example.org", ResponseCode::NXDomain)?;

    let load = steady_load(server.addr(), "app.example.org")?;
    let dies_pid = dies.pid()?;
    match end {
        ShutdownMode::Stopped => dockerd.stop()?,
        ShutdownMode::Killed => dockerd.kill()?,
    }
    signal(dies_pid, "KILL")?;
    // The outage is longer than the linger time.
    pause(Duration::from_secs(2));
    server.await_host("dies.example.org")?;

    let since = wall_clock();
    let poll = |name| NamePoller::every(Duration::from_millis(10)).answered(server.addr(), name);
    let polls = [poll("late.example.org")?, poll("returns.example.org")?];
    dockerd.resume()?;
    dockerd.await_api()?;
    let back = wall_clock();
    late.start()?;
    for (container, poll) in [&late, &returns].into_iter().zip(polls) {
        let took = catch_up(container, since, back, poll.wait()?.at)?;
        ensure!(took < time_limit(CATCH_UP), "{took:?}\n{}", server.output());
    }
    server.await_rcode("dies.example.org", ResponseCode::NXDomain)?;
    load.stop().ensure_all_correct(1)?;
    let lost = server.count("lost connection to Docker daemon");
    ensure!(lost == 1, "told {lost} times:\n{}", server.output());
    let reconnects = server.metric_with("portolan_docker_reconnects_total", &[])?;
    ensure!((reconnects - 1.0).abs() < 0.5, "{reconnects} reconnects");
    Ok(())
}

/// Returns the time until a container's name was seen, measured from the container's start or the
/// engine's return, whichever was later.
fn catch_up(
    container: &TestContainer,
    since: Duration,
    back: Duration,
    seen: Duration,
) -> anyhow::Result<Duration> {
    let started = container.event("start", since)?;
    Ok(seen.saturating_sub(started.max(back)))
}
