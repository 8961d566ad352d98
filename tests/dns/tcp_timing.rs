//! Tests of TCP idle timeouts and of the effect of many open connections.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::Query;
use portolan_testkit::process::allow_open_files;
use portolan_testkit::wait::{TEST_TIMEOUT, clock, median_limit, pause, time_limit};

use super::answer::rcode;
use super::upstream::ScriptedUpstream;
use crate::server::TestServer;

/// A Corefile with one hosts file and no upstream.
const COREFILE: &str = ".:@dns {\n hosts hosts {\n unknown_action nxdomain\n }\n}\n";

const HOSTS: &str = "192.0.2.1 local.test\n";

/// Waits for the server to close the connection, and returns the time that this took.
fn time_until_closed(stream: &mut TcpStream) -> anyhow::Result<Duration> {
    let start = clock();
    stream.set_read_timeout(Some(TEST_TIMEOUT))?;
    let read = stream.read(&mut [0]);
    assert!(matches!(read, Ok(0)), "{read:?}");
    Ok(start.elapsed())
}

#[test]
fn timing_silent_connections_are_closed_after_ten_seconds() -> anyhow::Result<()> {
    let server = TestServer::with_hosts(COREFILE, HOSTS)?;
    let start = clock();
    let mut fresh = TcpStream::connect(server.addr())?;
    let mut used = server.tcp().connect()?;
    used.pipeline(&[Query::new("local.test", RecordType::A)])?;
    time_until_closed(&mut fresh)?;
    let taken = start.elapsed();
    let limit = time_limit(Duration::from_secs(11));
    assert!(
        (Duration::from_millis(9_500)..limit).contains(&taken),
        "{taken:?}"
    );
    assert!(used.closes_within(time_limit(Duration::from_secs(1)))?);
    Ok(())
}

#[test]
fn timing_half_a_message_is_waited_for_three_seconds() -> anyhow::Result<()> {
    let server = TestServer::with_hosts(COREFILE, HOSTS)?;
    let mut waiting = Vec::new();
    for part in [&b"\0"[..], b"\0\x20", b"\0\x20abcdef"] {
        let mut stream = TcpStream::connect(server.addr())?;
        stream.write_all(part)?;
        waiting.push(stream);
    }
    // Trickling bytes does not extend the deadline.
    let start = clock();
    let mut stream = TcpStream::connect(server.addr())?;
    while stream.write_all(b"\x01").is_ok() {
        assert!(
            start.elapsed() < time_limit(Duration::from_secs(6)),
            "still open"
        );
        pause(Duration::from_millis(250));
    }
    assert!(start.elapsed() > Duration::from_millis(2_500));
    for mut stream in waiting {
        // The idle timeout would close the connection seven seconds later.
        let taken = time_until_closed(&mut stream)?;
        assert!(
            taken < time_limit(Duration::from_secs(1)).min(Duration::from_secs(5)),
            "{taken:?} more"
        );
    }
    Ok(())
}

#[test]
fn timing_an_answer_that_takes_long_reaches_its_connection() -> anyhow::Result<()> {
    // The delay is longer than that of any forwarded answer, and than the timeout for a message.
    let server = TestServer::start(".:@dns {\n erratic {\n delay 1 3500ms\n }\n}\n")?;
    let mut connection = server.tcp().timeout(TEST_TIMEOUT).connect()?;
    let responses = connection.pipeline(&[Query::new("slow.test", RecordType::A)])?;
    assert_eq!(rcode(&responses[0]), ResponseCode::NoError);
    Ok(())
}

#[test]
fn timing_many_connections_of_one_client_do_not_slow_queries() -> anyhow::Result<()> {
    // Enough for the connections and all other files.
    allow_open_files(1_500)?;
    let upstream = ScriptedUpstream::answering(0)?;
    let corefile = format!(
        ".:@dns {{\n hosts hosts {{\n fallthrough\n }}\n forward . {}\n}}\n",
        upstream.addr()
    );
    let server = TestServer::with_hosts(&corefile, HOSTS)?;
    let mut open = Vec::new();
    for number in 0..1200 {
        let mut stream = TcpStream::connect(server.addr())?;
        if number % 2 == 1 {
            stream.write_all(b"\0")?;
        }
        open.push(stream);
    }
    // Use the median, because the machine may be busy.
    let mut over_udp = Vec::new();
    let mut over_tcp = Vec::new();
    for round in 0..20 {
        for (client, times) in server.both().iter().zip([&mut over_udp, &mut over_tcp]) {
            let start = clock();
            let response = client.query("local.test", RecordType::A)?;
            times.push(start.elapsed());
            assert_eq!(rcode(&response), ResponseCode::NoError);
        }
        let outside = format!("n{round}.outside");
        let response = server.udp().query(&outside, RecordType::A)?;
        assert_eq!(rcode(&response), ResponseCode::NoError);
    }
    over_udp.sort_unstable();
    over_tcp.sort_unstable();
    eprintln!(
        "1,200 connections: UDP {:?}, a new connection {:?}",
        over_udp[10], over_tcp[10]
    );
    assert!(
        over_udp[10] < median_limit(Duration::from_millis(10)),
        "{over_udp:?}"
    );
    assert!(
        over_tcp[10] < median_limit(Duration::from_millis(100)),
        "{over_tcp:?}"
    );
    assert!(
        over_tcp[19] < time_limit(Duration::from_secs(1)),
        "{over_tcp:?}"
    );
    // Pipelining on one more connection still works.
    let queries: Vec<Query> = (0..20)
        .map(|_| Query::new("local.test", RecordType::A))
        .collect();
    assert_eq!(server.tcp().connect()?.pipeline(&queries)?.len(), 20);
    drop(open);
    Ok(())
}

#[test]
fn timing_client_that_does_not_read_is_disconnected() -> anyhow::Result<()> {
    let hosts: String = (1..=100)
        .map(|last| format!("192.0.2.{last} many.test\n"))
        .collect();
    let server = TestServer::with_hosts(COREFILE, &(hosts + HOSTS))?;
    let mut stream = TcpStream::connect(server.addr())?;
    stream.set_write_timeout(Some(Duration::from_millis(500)))?;
    let message = Query::new("many.test", RecordType::A).encode()?;
    let framed = [&u16::try_from(message.len())?.to_be_bytes(), &message[..]].concat();
    let burst = framed.repeat(1000);
    let start = clock();
    // Write until the server closes the connection, retrying when the send buffer is full.
    loop {
        assert!(
            start.elapsed() < time_limit(Duration::from_secs(12)),
            "still connected"
        );
        match stream.write(&burst) {
            Ok(_) => {}
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {}
            Err(_) => break,
        }
        let begun = clock();
        let response = server
            .udp()
            .timeout(TEST_TIMEOUT)
            .query("local.test", RecordType::A)?;
        assert_eq!(rcode(&response), ResponseCode::NoError);
        assert!(begun.elapsed() < time_limit(Duration::from_millis(500)));
    }
    assert!(server.process.anonymous_kib()? < 120_000);
    Ok(())
}
