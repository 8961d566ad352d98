//! Tests of the server under a low limit on open files.

use std::fs;
use std::io::Write as _;
use std::net::{TcpStream, UdpSocket};
use std::time::Duration;

use anyhow::ensure;
use hickory_proto::op::{Message, Query, ResponseCode};
use hickory_proto::rr::RecordType;
use portolan_testkit::client::DnsClient;
use portolan_testkit::process::{ProcessBuilder, free_port};
use portolan_testkit::wait::{TEST_TIMEOUT, clock, eventually_within, pause};

use super::answer::{addresses, ips, rcode};
use super::upstream::ScriptedUpstream;
use crate::server::TestServer;

/// Builds a launch command for the server with a limit of `descriptors` open files.
fn launch(descriptors: u32) -> ProcessBuilder {
    let script = format!("ulimit -n {descriptors} && exec \"$0\"");
    ProcessBuilder::new("/bin/sh")
        .args(["-c", &script, env!("CARGO_BIN_EXE_portolan")])
        .file("hosts", "192.0.2.1 local.test\n")
}

#[test]
fn timing_too_many_connections_leave_room_for_queries() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::answering(0)?;
    let corefile = format!(
        ".:@dns {{\n hosts hosts {{\n fallthrough\n }}\n forward . {}\n}}\n",
        upstream.addr()
    );
    let server = TestServer::launch(launch(64), &corefile)?;
    // Connections that are turned away count too. Every second one sends one byte and then stalls.
    let open: Vec<_> = (0..300)
        .filter_map(|number| {
            let mut stream = TcpStream::connect(server.addr()).ok()?;
            let written = stream.write_all(&[0][..number % 2]);
            Some((stream, written.is_ok()))
        })
        .collect();
    assert!(open.len() >= 200, "{}", open.len());
    // Connections are accepted in order, so the server has seen all others when it answers this one.
    let patient = server.tcp().timeout(TEST_TIMEOUT);
    patient.query("local.test", RecordType::A)?;
    let start = clock();
    let used = server.cpu_seconds()?;
    for round in 0..40 {
        let local = server.udp().query("local.test", RecordType::A)?;
        assert_eq!(rcode(&local), ResponseCode::NoError);
        let outside = server
            .udp()
            .query(&format!("n{round}.outside"), RecordType::A)?;
        assert_eq!(
            rcode(&outside),
            ResponseCode::NoError,
            "{}",
            server.output()
        );
        if round % 10 == 0 {
            let response = patient.query("local.test", RecordType::A)?;
            assert_eq!(rcode(&response), ResponseCode::NoError);
        }
        pause(Duration::from_millis(100));
    }
    let spent = (server.cpu_seconds()? - used) / start.elapsed().as_secs_f64();
    eprintln!("300 connections for 64 files: {spent:.3} of a processor");
    assert!(spent < 0.1, "{spent} of a processor");
    Ok(())
}

#[test]
#[ignore = "needs cpu-time"]
fn a_thousand_zone_files_share_one_watcher_and_a_few_threads() -> anyhow::Result<()> {
    const ZONES: usize = 1000;
    let zone = |host: u8| format!("$TTL 60\n@ SOA ns a 1 2 3 4 5\n@ NS ns\nns A 192.0.2.{host}\n");
    let port = free_port();
    let block = |n| format!("z{n}.test:{port} {{\n file db{n}\n}}\n");
    let launch = (0..ZONES).fold(launch(1024), |launch, n| {
        launch.file(&format!("db{n}"), &zone(1))
    });
    let server = launch
        .corefile(&(0..ZONES).map(block).collect::<String>())
        .start()?;
    // A debug build needs half a minute for this start on a slow machine.
    let is_serving = || server.lines().iter().any(|line| line.contains("Portolan-"));
    ensure!(
        eventually_within(Duration::from_mins(4), is_serving),
        "{:#?}",
        server.lines()
    );
    let client = DnsClient::udp(([127, 0, 0, 1], port).into());
    let await_address = |n: usize, address: &str| {
        let served = eventually_within(Duration::from_secs(30), || {
            let response = client.query(&format!("ns.z{n}.test"), RecordType::A);
            (addresses(&response.ok()?) == ips(&[address])).then_some(())
        });
        ensure!(served.is_some(), "zone {n} lacks {address}");
        Ok(())
    };
    (0..ZONES).try_for_each(|n| await_address(n, "192.0.2.1"))?;
    // The periodic scan runs only after a minute, so only the watcher can find these changes.
    for n in [0, ZONES - 1] {
        fs::write(server.directory().join(format!("db{n}")), zone(2))?;
        await_address(n, "192.0.2.2")?;
    }

    let process = format!("/proc/{}", server.pid());
    let instances = fs::read_dir(format!("{process}/fd"))?
        .filter_map(|entry| fs::read_link(entry.ok()?.path()).ok())
        .filter(|link| link.as_os_str() == "anon_inode:inotify");
    assert_eq!(instances.count(), 1);
    let max_threads = 28;
    // On a busy machine, each slow read gets a thread of its own, which ends once it is idle.
    eventually_within(Duration::from_mins(1), || {
        let threads = fs::read_dir(format!("{process}/task"))?.count();
        ensure!(threads <= max_threads, "{threads} threads");
        Ok(())
    })?;
    Ok(())
}

#[test]
fn queries_for_silent_upstreams_leave_descriptors_for_others() -> anyhow::Result<()> {
    let healthy = ScriptedUpstream::answering(0)?;
    let silent = [ScriptedUpstream::silent()?, ScriptedUpstream::silent()?];
    let corefile = format!(
        ".:@dns {{\n forward . {}\n}}\noffice.test:@dns {{\n forward . {} {}\n}}\n",
        healthy.addr(),
        silent[0].addr(),
        silent[1].addr(),
    );
    let server = TestServer::launch(launch(512), &corefile)?;
    let client = UdpSocket::bind("127.0.1.1:0")?;
    for n in 0..400 {
        let mut query = Message::query();
        query.metadata.recursion_desired = true;
        let name = format!("host{n}.office.test.").parse()?;
        query.add_query(Query::query(name, RecordType::A));
        client.send_to(&query.to_vec()?, server.addr())?;
        if n % 50 == 49 {
            // Lets the server catch up, so that its socket drops nothing.
            server.udp().query("first.outside", RecordType::A)?;
        }
    }
    // The silent upstreams are retried for about three seconds.
    let mut peak = 0;
    for n in 0..30 {
        let name = format!("n{n}.outside");
        let response = server.udp().query(&name, RecordType::A)?;
        assert_eq!(rcode(&response), ResponseCode::NoError, "{name}");
        let open = fs::read_dir(format!("/proc/{}/fd", server.process.pid()))?;
        peak = peak.max(open.count());
        pause(Duration::from_millis(100));
    }
    let sent: usize = silent.iter().map(ScriptedUpstream::count).sum();
    assert!(sent > 128, "only {sent} queries were sent");
    assert!(peak < 256, "{peak} open files");
    Ok(())
}
