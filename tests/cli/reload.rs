//! Tests of successful configuration reloads.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::client::{DnsClient, LoadGenerator, LoadPlan, LoadResponse};
use portolan_testkit::http;
use portolan_testkit::process::{ProcessBuilder, Signal, free_port};
use portolan_testkit::wait::{eventually, pause};

use super::fixture::BINARY;
use crate::server::{ServerPorts, TestServer};

/// A Corefile that is checked for changes every two seconds.
const WATCHED: &str = ".:@dns {
    bind 127.0.0.1
    health 127.0.0.1:@health
    ready 127.0.0.1:@ready
    prometheus 127.0.0.1:@metrics
    reload 2s 0s
    hosts {
        192.0.2.1 a.example
    }
}
";

/// A Corefile that is reloaded only on a signal.
const PLAIN: &str = ".:@dns {
    bind 127.0.0.1
    prometheus 127.0.0.1:@metrics
    hosts {
        192.0.2.1 a.example
    }
}
";

#[test]
fn a_change_triggers_a_reload_but_a_comment_does_not() -> anyhow::Result<()> {
    let server = TestServer::start(WATCHED)?;
    let digest = server
        .process
        .wait_for_line("Running configuration SHA512 = ")?;
    server.rewrite(&format!("# a comment\n\n{}", WATCHED.replace("    ", "\t")))?;
    pause(Duration::from_millis(2500));
    ensure!(server.count("Reloading") == 0, "{}", server.output());

    server.rewrite(&WATCHED.replace("192.0.2.1", "192.0.2.2"))?;

    server.ports.await_address("a.example", [192, 0, 2, 2])?;
    server.await_count("[INFO] Reloading complete", 1)?;
    let lines = server.process.lines();
    let digests: Vec<&String> = lines
        .iter()
        .filter(|line| line.contains("SHA512 = "))
        .collect();
    ensure!(digests.len() == 2 && *digests[1] != digest, "{digests:?}");
    let hex = digests[1].rsplit(' ').next().context("no digest")?;
    let series = format!("coredns_reload_version_info{{hash=\"sha512\",value=\"{hex}\"}} 1");
    let metrics = server.metrics()?;
    ensure!(metrics.contains(&series), "{series} in {metrics}");
    ensure!(
        metrics.matches("coredns_reload_version_info{").count() == 1,
        "{metrics}"
    );
    ensure!(
        server.metric("coredns_reload_failed_total")? == 0.0,
        "a reload failed"
    );
    Ok(())
}

#[test]
fn imported_files_are_watched_too() -> anyhow::Result<()> {
    let server = TestServer::start_with(
        ".:@dns {\n bind 127.0.0.1\n reload 2s 0s\n import part\n}\n",
        |launch, _| launch.file("part", "hosts {\n 192.0.2.1 a.example\n}\n"),
    )?;
    server.ports.await_address("a.example", [192, 0, 2, 1])?;
    std::fs::write(
        server.process.directory().join("part"),
        "hosts {\n 192.0.2.3 a.example\n}\n",
    )?;
    server.ports.await_address("a.example", [192, 0, 2, 3])
}

#[test]
#[ignore = "needs ipv6"]
fn ports_and_addresses_can_be_added_and_removed() -> anyhow::Result<()> {
    let server = TestServer::start(PLAIN)?;
    let added = ServerPorts {
        dns: free_port(),
        ..server.ports
    };
    let text = |ports: ServerPorts, bind: &str| ports.fill(&PLAIN.replace("127.0.0.1\n", bind));

    // Add a port.
    let more = added.fill(&PLAIN.replace("    prometheus 127.0.0.1:@metrics\n", ""));
    server.rewrite(&format!("{PLAIN}{more}"))?;
    server.process.signal(Signal::SIGUSR1)?;
    added.await_address("a.example", [192, 0, 2, 1])?;
    server.ports.await_address("a.example", [192, 0, 2, 1])?;

    // Remove the first port.
    server.rewrite(&added.fill(PLAIN))?;
    server.process.signal(Signal::SIGUSR1)?;
    await_silence(server.ports.server())?;
    added.await_address("a.example", [192, 0, 2, 1])?;

    // Change the addresses on one port: add one, replace one, then listen on all.
    let second = SocketAddr::from(([127, 0, 0, 2], added.dns));
    server.rewrite(&text(added, "127.0.0.1 127.0.0.2\n"))?;
    server.process.signal(Signal::SIGUSR1)?;
    await_answer(second)?;
    added.await_address("a.example", [192, 0, 2, 1])?;
    server.rewrite(&text(added, "127.0.0.2\n"))?;
    server.process.signal(Signal::SIGUSR1)?;
    await_silence(added.server())?;
    await_answer(second)?;
    server.rewrite(&added.fill(&PLAIN.replace("    bind 127.0.0.1\n", "")))?;
    server.process.signal(Signal::SIGUSR1)?;
    await_answer(added.server())?;
    await_answer(second)?;
    await_answer(SocketAddr::from(([0, 0, 0, 0, 0, 0, 0, 1], added.dns)))?;
    // And back from all to one.
    server.rewrite(&added.fill(PLAIN))?;
    server.process.signal(Signal::SIGUSR1)?;
    await_silence(second)?;
    await_answer(added.server())?;
    ensure!(
        server.metric("coredns_reload_failed_total")? == 0.0,
        "{}",
        server.output()
    );
    Ok(())
}

#[test]
fn a_removed_port_is_released() -> anyhow::Result<()> {
    let server = TestServer::start(PLAIN)?;
    let moved = ServerPorts {
        dns: free_port(),
        ..server.ports
    };
    server.rewrite(&moved.fill(PLAIN))?;
    server.process.signal(Signal::SIGUSR1)?;
    await_silence(server.ports.server())?;
    eventually(|| std::net::UdpSocket::bind(server.ports.server()).ok()).context("UDP is taken")?;
    eventually(|| std::net::TcpListener::bind(server.ports.server()).ok())
        .context("TCP is taken")?;
    Ok(())
}

#[test]
fn admin_endpoints_move_and_share_ports() -> anyhow::Result<()> {
    let server = TestServer::start(WATCHED)?;
    // Each endpoint takes the port of another.
    let turned = ServerPorts {
        health: server.ports.ready,
        ready: server.ports.metrics,
        metrics: server.ports.health,
        ..server.ports
    };
    server.rewrite(&turned.fill(WATCHED))?;
    server.process.signal(Signal::SIGUSR1)?;
    let fetched = |port, path, expected| {
        eventually(|| (http::get(port, path).ok()?.0 == expected).then_some(()))
            .with_context(|| format!("{port}{path} is not {expected}\n{}", server.output()))
    };
    fetched(turned.health, "/health", 200)?;
    fetched(turned.ready, "/ready", 200)?;
    fetched(turned.metrics, "/metrics", 200)?;
    fetched(turned.health, "/ready", 404)?;
    fetched(turned.metrics, "/health", 404)?;

    // All at one port, on all addresses instead of one.
    let port = turned.health;
    let one = ServerPorts {
        ready: port,
        metrics: port,
        ..turned
    };
    server.rewrite(&one.fill(&WATCHED.replace("127.0.0.1:", ":")))?;
    server.process.signal(Signal::SIGUSR1)?;
    fetched(port, "/ready", 200)?;
    fetched(port, "/metrics", 200)?;
    fetched(port, "/health", 200)?;
    let closed = eventually(|| http::get(turned.metrics, "/metrics").err());
    ensure!(closed.is_some(), "the old port is still open");
    let (_, metrics) = http::get(port, "/metrics")?;
    ensure!(
        metrics.contains("coredns_reload_failed_total 0\n"),
        "{}",
        server.output()
    );
    ensure!(
        metrics.contains("coredns_health_request_failures_total 0\n"),
        "{}",
        server.output()
    );
    Ok(())
}

#[test]
fn standard_input_is_applied_again() -> anyhow::Result<()> {
    let ports = ServerPorts::choose();
    let process = ProcessBuilder::new("/bin/sh")
        .args([
            "-c",
            &format!("exec {BINARY} -conf stdin -log-format text < input"),
        ])
        .file("input", &ports.fill(PLAIN))
        .start()?;
    process.wait_for_line("Portolan-")?;
    process.signal(Signal::SIGUSR1)?;
    process.wait_for_line("[INFO] Reloading complete")?;
    ports.await_address("a.example", [192, 0, 2, 1])
}

#[test]
fn debug_and_logs_follow_a_reload() -> anyhow::Result<()> {
    let server = TestServer::start(PLAIN)?;
    server.udp().query("a.example", RecordType::A)?;
    server.rewrite(&PLAIN.replace("bind", "log\n    bind"))?;
    server.process.signal(Signal::SIGUSR1)?;
    server.await_count("Reloading complete", 1)?;
    ensure!(server.count("A IN a.example.") == 0, "{}", server.output());
    server.udp().query("a.example", RecordType::A)?;
    server.await_count("A IN a.example.", 1)?;
    server.rewrite(PLAIN)?;
    server.process.signal(Signal::SIGUSR1)?;
    server.await_count("Reloading complete", 2)?;
    server.udp().query("a.example", RecordType::A)?;
    pause(Duration::from_millis(100));
    ensure!(server.count("A IN a.example.") == 1, "{}", server.output());
    Ok(())
}

#[test]
fn timing_nine_reloads_under_load_lose_nothing() -> anyhow::Result<()> {
    let server = TestServer::start(PLAIN)?;
    let plan = LoadPlan::new("a.example", 500, Duration::from_mins(4));
    let validator = |_: &str, answer: &LoadResponse| match answer.addresses.as_slice() {
        [one] if one.to_string().starts_with("192.0.2.") => Ok(()),
        other => Err(format!("{other:?}")),
    };
    let load = LoadGenerator::start(server.ports.server(), &plan, validator)?;
    for (number, last) in (1..=9).zip(11..) {
        server.rewrite(&PLAIN.replace("192.0.2.1", &format!("192.0.2.{last}")))?;
        server.process.signal(Signal::SIGUSR1)?;
        server.await_count("Reloading complete", number)?;
        server.ports.await_address("a.example", [192, 0, 2, last])?;
        let enough = load.sent() + 100;
        ensure!(
            eventually(|| load.sent() >= enough),
            "the load stands still"
        );
    }
    let report = load.stop();
    println!(
        "{} sent, p50 {:?}, p99 {:?}, max {:?}",
        report.sent, report.p50, report.p99, report.max
    );
    report.ensure_all_correct(900)
}

/// Waits until a server answers.
fn await_answer(server: SocketAddr) -> anyhow::Result<()> {
    let client = DnsClient::udp(server).timeout(Duration::from_millis(300));
    eventually(|| client.query("a.example", RecordType::A).ok())
        .with_context(|| format!("{server} does not answer"))?;
    let tcp = DnsClient::tcp(server).query("a.example", RecordType::A)?;
    ensure!(tcp.answers.len() == 1, "{tcp:?}");
    Ok(())
}

/// Waits until a server stops answering over UDP and accepting over TCP.
fn await_silence(server: SocketAddr) -> anyhow::Result<()> {
    let client = DnsClient::udp(server).timeout(Duration::from_millis(300));
    eventually(|| client.query("a.example", RecordType::A).err())
        .with_context(|| format!("{server} still answers"))?;
    eventually(|| DnsClient::tcp(server).connect().err())
        .with_context(|| format!("{server} still accepts"))?;
    Ok(())
}
