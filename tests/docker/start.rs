//! Tests of the server's first answers after startup.

use std::net::IpAddr;
use std::sync::mpsc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::client::DnsClient;
use portolan_testkit::wait::{clock, eventually, median_limit, pause, time_limit};
use tempfile::TempDir;

use super::dockerd::Dockerd;
use super::engine::wall_clock;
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
#[ignore = "needs idle-cores"]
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
    let corefile = corefile(&engine.host(), &upstream);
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
#[ignore = "needs idle-cores"]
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
#[ignore = "needs idle-cores"]
fn the_first_answers_wait_for_a_late_engine_timing() -> anyhow::Result<()> {
    let engine = FakeEngine::in_temp_dir()?;
    let upstream = PublicUpstream::start()?;
    let names: Vec<String> = (0..10).map(|n| format!("n{n}.example.org")).collect();
    for (number, name) in names.iter().enumerate() {
        engine.control().put(container(&format!("c{number}"), name));
    }
    for _ in 0..5 {
        // The engine holds its list back until `release` is dropped.
        let (release, held) = mpsc::sync_channel::<()>(0);
        engine.control().after_list(move |_| {
            let _ = held.recv();
        });
        let server = start_server(&corefile(&engine.host(), &upstream))?;
        let (status, body) = server.ready()?;
        let is_unready = status == 503 && body.contains("docker-cluster");
        ensure!(is_unready, "/ready: {status} {body}");
        let poll = |name: &String| NamePoller::every(Duration::ZERO).responded(server.addr(), name);
        let polls: Vec<_> = names.iter().map(poll).collect::<anyhow::Result<_>>()?;
        // A server that does not wait forwards the queries meanwhile.
        pause(Duration::from_millis(200));
        drop(release);
        for poll in polls {
            let response = poll.wait()?.response;
            ensure!(addresses(&response) == [HOST_IP], "{response:?}");
        }
    }
    ensure!(upstream.count() == 0, "the upstream was asked");
    Ok(())
}

#[test]
#[ignore = "needs docker, namespaces, mounts, cgroups, idle-cores, busybox"]
fn a_container_of_a_real_engine_is_known_from_the_first_answer_on() -> anyhow::Result<()> {
    // The machine's engine can be too busy with other tests to list its containers in time.
    let dockerd = Dockerd::start(false)?;
    let engine = dockerd.engine();
    let _app = engine.run_named("app.example.org")?;
    let upstream = PublicUpstream::start()?;
    let server = start_server(&corefile(engine.host(), &upstream))?;
    let found = server.addresses("app.example.org")?;
    ensure!(found == [HOST_IP], "{found:?}\n{}", server.output());
    ensure!(upstream.count() == 0, "the upstream was asked");
    Ok(())
}

#[test]
#[ignore = "needs idle-cores"]
fn timing_without_an_engine_queries_are_forwarded_at_once_with_a_short_ttl() -> anyhow::Result<()> {
    let directory = TempDir::new()?;
    let socket = directory.path().join("docker.sock");
    let upstream = PublicUpstream::start()?;
    let corefile = corefile(&format!("unix://{}", socket.display()), &upstream);
    let ttl = |transport: DnsClient| -> anyhow::Result<u32> {
        let response = transport.query("www.example.net", RecordType::A)?;
        Ok(response.answers.first().context("no answer")?.ttl)
    };
    // A query that waited for the engine would take almost four seconds, after every start.
    let mut fastest = Duration::MAX;
    for _ in 0..3 {
        let server = start_server(&corefile)?;
        let start = clock();
        ttl(server.udp())?;
        fastest = fastest.min(start.elapsed());
    }
    ensure!(
        fastest < median_limit(Duration::from_millis(100)),
        "{fastest:?}"
    );

    let server = start_server(&corefile)?;
    let forwarded = ttl(server.udp())?;
    let asked = upstream.count();
    let ttls = [forwarded, ttl(server.udp())?, ttl(server.tcp())?];
    ensure!(ttls.iter().all(|ttl| *ttl <= 5), "{ttls:?}");
    let _engine = FakeEngine::start_at(&socket)?;
    let is_uncapped = || ttl(server.udp()).is_ok_and(|ttl| ttl > 5);
    ensure!(eventually(is_uncapped), "{}", server.output());
    ensure!(upstream.count() == asked, "the answer was not cached");
    Ok(())
}

#[test]
#[ignore = "needs idle-cores"]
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

fn corefile(socket: &str, upstream: &PublicUpstream) -> String {
    COREFILE
        .replace("SOCKET", socket)
        .replace("UPSTREAM", &upstream.addr().to_string())
}
