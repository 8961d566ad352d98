//! Tests with randomly corrupted DNS messages.

use std::net::UdpSocket;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::{DNSClass, RecordType};
use portolan_testkit::client::{DnsClient, Query};
use portolan_testkit::random::SeededRng;
use portolan_testkit::upstream::FakeUpstream;
use portolan_testkit::wait::TEST_TIMEOUT;

use crate::server::TestServer;

/// The number of messages per transport.
const COUNT: usize = 20_000;

/// The number of datagrams that are sent at once. They fit into a socket's buffer.
const BATCH: usize = 50;

/// The first label of the queries that show how far the server has read.
const MARK: &str = "read-up-to-here";

/// Returns random bytes, or one of `seeds` with random corruptions.
fn odd_message(rng: &mut SeededRng, seeds: &[Vec<u8>]) -> Vec<u8> {
    if rng.below(5) == 0 {
        let length = rng.below(80);
        return rng.octets(length);
    }
    let mut message = rng.pick(seeds);
    for _ in 0..rng.below(4) {
        let at = rng.below(message.len());
        match rng.below(5) {
            0 => message.truncate(at),
            1 => message.insert(at, rng.octet()),
            2 => drop(message.drain(at..message.len().min(at + 1))),
            3 => message.extend(rng.pick(seeds)),
            _ => {
                if let Some(octet) = message.get_mut(at) {
                    *octet = rng.octet();
                }
            }
        }
    }
    message
}

/// Returns the messages to corrupt.
fn seeds() -> anyhow::Result<Vec<Vec<u8>>> {
    let queries = [
        Query::new("a.example", RecordType::A),
        Query::new("*.a.example", RecordType::ANY)
            .edns(4096)
            .dnssec_ok(true),
        Query::new("1.2.0.192.in-addr.arpa", RecordType::PTR).edns_version(3),
        Query::new("version.bind", RecordType::TXT).class(DNSClass::CH),
        Query::new("up.example", RecordType::HTTPS)
            .option(10, &[1; 8])
            .option(8, &[0, 1, 24, 0, 1, 2, 3]),
        Query::new("loop.example", RecordType::AXFR)
            .option(11, &[])
            .option(12, &[0; 40]),
    ];
    let mut seeds = queries
        .iter()
        .map(Query::encode)
        .collect::<anyhow::Result<Vec<_>>>()?;
    // Invalid compression pointers: to itself, forward and out of range.
    for pointer in [[0xc0, 12], [0xc0, 14], [0xff, 0xff]] {
        let mut message = seeds[0].clone();
        message.splice(12..23, pointer);
        seeds.push(message);
    }
    Ok(seeds)
}

/// Starts a server with many stages, so that messages reach as much code as possible.
async fn site() -> anyhow::Result<(TestServer, FakeUpstream)> {
    let upstream = FakeUpstream::answering().await?;
    let site = TestServer::start(&format!(
        ".:@dns {{
    bind 127.0.0.1
    log
    errors
    prometheus 127.0.0.1:@metrics
    loadbalance
    hosts {{
        192.0.2.1 a.example
        192.0.2.2 a.example *.w.example
        fallthrough
    }}
    docker-cluster {{
        docker_socket unix:///nonexistent/docker.sock
        host_ip 192.0.2.5
        fallthrough
    }}
    forward example {} {{
        next SERVFAIL
    }}
    cache
    whoami
}}
",
        upstream.addr()
    ))?;
    Ok((site, upstream))
}

/// Checks that the server still answers and has not panicked.
fn ensure_well(site: &TestServer) -> anyhow::Result<()> {
    for client in [site.ports.client(), DnsClient::tcp(site.ports.server())] {
        let response = client.query("a.example", RecordType::A)?;
        ensure!(response.answers.len() == 2, "{response:?}");
        let response = client.query("www.up.example", RecordType::A)?;
        ensure!(response.answers.len() == 1, "{response:?}");
    }
    let panics = site.metric("coredns_panics_total")?;
    ensure!(
        panics == 0.0,
        "{panics} panics:\n{}",
        site.line("panic").unwrap_or_default()
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn twenty_thousand_odd_datagrams_do_no_harm() -> anyhow::Result<()> {
    let (site, _upstream) = site().await?;
    let seeds = seeds()?;
    let mut rng = SeededRng::new(1);
    let socket = UdpSocket::bind("127.0.0.1:0")?;
    socket.connect(site.ports.server())?;
    socket.set_read_timeout(Some(TEST_TIMEOUT))?;
    let mark = Query::new(&format!("{MARK}.w.example"), RecordType::A).encode()?;
    let mut buffer = vec![0; 65_536];
    let mut answered = 0;
    for _ in 0..COUNT / BATCH {
        for _ in 0..BATCH {
            socket.send(&odd_message(&mut rng, &seeds))?;
        }
        socket.send(&mark)?;
        loop {
            let length = socket.recv(&mut buffer).context("no answer any more")?;
            let response = &buffer[..length];
            // RFC 1035 §4.1.1: a response has the QR bit set.
            ensure!(length >= 12 && response[2] & 0x80 != 0, "{response:?}");
            if response[12..].starts_with(&mark[12..]) {
                break;
            }
            answered += 1;
        }
    }
    ensure!(answered > COUNT / 20, "{answered} were answered");
    let read = site.metric("coredns_dns_requests_total")?
        + site.metric("portolan_queries_malformed_total")?;
    ensure!(read > 10_000.0, "only {read} were read");
    ensure_well(&site)
}

#[tokio::test(flavor = "multi_thread")]
async fn twenty_thousand_odd_messages_over_tcp_do_no_harm() -> anyhow::Result<()> {
    let (site, _upstream) = site().await?;
    let seeds = seeds()?;
    let mut rng = SeededRng::new(2);
    let client = DnsClient::tcp(site.ports.server()).timeout(TEST_TIMEOUT);
    let mut connection = client.connect()?;
    let mut opened = 1;
    for number in 0..COUNT {
        let message = odd_message(&mut rng, &seeds);
        let mut octets = u16::try_from(message.len())?.to_be_bytes().to_vec();
        octets.extend_from_slice(&message);
        // Occasionally cut a message short of its length prefix.
        let breaks_off = number % 97 == 0;
        if breaks_off {
            octets.truncate(rng.below(octets.len()));
        }
        let sent = connection.send_octets(&octets).is_ok();
        let goes_on = !breaks_off && number % 16 != 15;
        if !sent || !goes_on {
            // Occasionally wait for a response before dropping the connection, and let the server
            // catch up.
            if number % 160 == 15 {
                drop(connection.closes_within(Duration::from_millis(50)));
                client.query("a.example", RecordType::A)?;
            }
            connection = client.connect()?;
            opened += 1;
        }
    }
    ensure!(opened > COUNT / 20, "{opened}");
    ensure_well(&site)
}
