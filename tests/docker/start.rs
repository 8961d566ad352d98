//! Tests of the server's first answers after startup.

use std::net::IpAddr;
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::client::DnsClient;
use portolan_testkit::wait::{clock, eventually, time_limit};
use tempfile::TempDir;

use super::engine::{DockerEngine, wall_clock};
use super::fake::{FakeEngine, container};
use super::latency::NamePoller;
use super::server::{HOST_IP, addresses, launch_server, spawn_server, start_server};
use super::upstream::PublicUpstream;
use crate::support::portolan;

/// A Corefile that forwards unknown names.
const COREFILE: &str = "\
.:@dns {
    docker-cluster {
        docker_socket SOCKET
        host_ip 192.168.16.61
        label NAMES_LABEL
        fallthrough
    }
    forward . UPSTREAM
    cache 300
    health :@health
    ready :@ready
    prometheus :@metrics
}
";

/// The number of containers, each with one name.
const NAMES: usize = 100;

/// The number of startups that are checked for lost queries.
const STARTS: usize = 40;

/// The time allowed until the first answer, for a debug build.
const FIRST_ANSWER: Duration = Duration::from_millis(500);

#[test]
fn the_first_answer_comes_soon_and_knows_all_names_timing() -> anyhow::Result<()> {
    let directory = TempDir::new()?;
    let engine = FakeEngine::start(&directory)?;
    for number in 0..NAMES {
        let name = format!("n{number}.example.org");
        engine
            .control()
            .put(container(&format!("c{number}"), &name));
    }
    let upstream = PublicUpstream::start()?;
    let corefile = COREFILE
        .replace("SOCKET", &engine.host())
        .replace("UPSTREAM", &upstream.addr().to_string());
    let start = wall_clock();
    let server = spawn_server(&corefile)?;
    let poll = NamePoller::every(Duration::from_micros(500));
    let first = poll.responded(server.addr(), "n99.example.org")?.wait()?;
    let took = first.at.saturating_sub(start);
    eprintln!("first answer {took:?} after the start");
    ensure!(
        addresses(&first.response) == [HOST_IP],
        "{:?}",
        first.response
    );
    ensure!(upstream.count() == 0, "the upstream was asked");
    ensure!(
        took < time_limit(FIRST_ANSWER),
        "{took:?}\n{}",
        server.output()
    );
    Ok(())
}

#[test]
fn a_server_that_starts_loses_no_query_timing() -> anyhow::Result<()> {
    let corefile = ".:@dns {\n whoami\n}\n";
    for _ in 0..STARTS {
        let server = spawn_server(corefile)?;
        let poll = NamePoller::every(Duration::ZERO).responded(server.addr(), "example.org")?;
        poll.wait()?;
    }
    Ok(())
}

#[test]
fn the_first_answers_are_right_however_late_the_engine_is_timing() -> anyhow::Result<()> {
    let directory = TempDir::new()?;
    let engine = FakeEngine::start(&directory)?;
    engine.control().delay_lists(Duration::from_secs(3));
    let names: Vec<String> = (0..10).map(|n| format!("n{n}.example.org")).collect();
    for (number, name) in names.iter().enumerate() {
        engine.control().put(container(&format!("c{number}"), name));
    }
    let upstream = PublicUpstream::start()?;
    let corefile = COREFILE
        .replace("SOCKET", &engine.host())
        .replace("UPSTREAM", &upstream.addr().to_string());
    let (corefile, names) = (&corefile, &names);
    let first_answers = || -> anyhow::Result<Vec<Vec<IpAddr>>> {
        let server = start_server(corefile)?;
        let (status, body) = server.ready()?;
        let is_unready = status == 503 && body.contains("docker-cluster");
        ensure!(is_unready, "/ready: {status} {body}");
        let server = &server;
        thread::scope(|scope| {
            let asked: Vec<_> = names
                .iter()
                .map(|name| scope.spawn(move || server.addresses(name)))
                .collect();
            let answers = asked
                .into_iter()
                .map(|asked| asked.join().expect("no panic"));
            answers.collect()
        })
    };
    thread::scope(|scope| {
        let servers: Vec<_> = (0..20).map(|_| scope.spawn(first_answers)).collect();
        for server in servers {
            let answers = server.join().expect("no panic")?;
            ensure!(
                answers == vec![vec![IpAddr::V4(HOST_IP)]; 10],
                "{answers:?}"
            );
        }
        Ok(())
    })?;
    ensure!(upstream.count() == 0, "the upstream was asked");
    Ok(())
}

#[test]
fn a_container_of_a_real_engine_is_known_from_the_first_answer_on() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let _app = engine.run_named("app.example.org")?;
    let upstream = PublicUpstream::start()?;
    let corefile = COREFILE
        .replace("SOCKET", engine.host())
        .replace("UPSTREAM", &upstream.addr().to_string());
    for _ in 0..5 {
        let server = start_server(&corefile)?;
        let found = server.addresses("app.example.org")?;
        ensure!(
            found == [IpAddr::V4(HOST_IP)],
            "{found:?}\n{}",
            server.output()
        );
    }
    ensure!(upstream.count() == 0, "the upstream was asked");
    Ok(())
}

#[test]
fn without_an_engine_queries_are_forwarded_at_once_with_a_short_ttl() -> anyhow::Result<()> {
    let directory = TempDir::new()?;
    let socket = directory.path().join("docker.sock");
    let upstream = PublicUpstream::start()?;
    let corefile = COREFILE
        .replace("SOCKET", &format!("unix://{}", socket.display()))
        .replace("UPSTREAM", &upstream.addr().to_string());
    let server = start_server(&corefile)?;
    let ttl = |transport: DnsClient| -> anyhow::Result<Option<u32>> {
        let response = transport.query("www.example.net", RecordType::A)?;
        Ok(response.answers.first().map(|record| record.ttl))
    };
    let start = clock();
    // From the upstream, and from the cache.
    for transport in [server.udp(), server.udp(), server.tcp()] {
        let ttl = ttl(transport)?;
        ensure!(ttl.is_some_and(|ttl| ttl <= 5), "{ttl:?}");
    }
    // A query that waited for the engine would take almost four seconds.
    ensure!(
        start.elapsed() < time_limit(Duration::from_secs(1)).min(Duration::from_secs(3)),
        "{:?}",
        start.elapsed()
    );
    let _engine = FakeEngine::start_at(&socket)?;
    let is_believed = || (ttl(server.udp()).ok()?? > 5).then_some(());
    eventually(is_believed).with_context(|| server.output())?;
    ensure!(upstream.count() == 1, "{}", upstream.count());
    Ok(())
}

#[test]
fn a_long_block_list_hides_no_name_of_the_file_beside_it() -> anyhow::Result<()> {
    let list: String = (0..20_000)
        .map(|n| format!("0.0.0.0 ads{n}.tracker{}.example\n", n % 977))
        .collect();
    let launch = portolan()
        .file("lists/home", "192.0.2.20 nas.example.org\n")
        .file("lists/list", &list);
    let corefile = ".:@dns {\n hosts lists {\n unknown_action nxdomain\n }\n}\n";
    let server = launch_server(launch, corefile)?;
    let found = server.addresses("nas.example.org")?;
    ensure!(found == [IpAddr::from([192, 0, 2, 20])], "{found:?}");
    Ok(())
}
