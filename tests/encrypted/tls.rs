//! Tests of DNS over TLS and of behavior that all encrypted listeners share.

use std::collections::BTreeMap;
use std::io::{ErrorKind, Read as _, Write as _};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, thread};

use anyhow::{Context as _, bail, ensure};
use portolan_testkit::client::stream_from;
use portolan_testkit::process::{allow_open_files, free_port};
use portolan_testkit::program::require;
use portolan_testkit::upstream::FakeUpstream;
use portolan_testkit::wait::{clock, eventually, median_limit, pause, time_limit};
use tokio::runtime::Runtime;
use tokio_rustls::rustls::HandshakeKind;

use super::fixture::{
    ADDRESS, EncryptedFixture, NAME, TlsClientStream, WEB, encrypt, ensure_contains,
    ensure_resolves, framed, local, query, receive, tcp,
};
use crate::server::TestServer;

/// The delay between two bytes of a slow client.
const DRIP_INTERVAL: Duration = Duration::from_millis(800);

#[test]
fn another_protocol_is_refused_in_the_handshake() -> anyhow::Result<()> {
    let fixture = EncryptedFixture::start("")?;
    let speak = |protocol| {
        ensure_resolves(&mut encrypt(
            fixture.client(Some(protocol))?,
            NAME,
            tcp(fixture.tls)?,
        )?)
    };
    speak("dot")?;
    ensure_contains(&format!("{:?}", speak("h2")), "NoApplicationProtocol")
}

#[test]
fn records_of_tls_need_not_end_with_messages() -> anyhow::Result<()> {
    let fixture = EncryptedFixture::start("")?;
    let mut stream = fixture.connect(NAME)?;
    let message = framed(&query(WEB))?;
    let (first, rest) = message.split_at(7);
    for record in [&message.repeat(2), first, rest] {
        stream.write_all(record)?;
        stream.flush()?;
    }
    (0..3).try_for_each(|_| ensure_contains(&receive(&mut stream)?.to_string(), ADDRESS))
}

#[test]
#[ignore = "needs knot"]
fn responses_are_padded_for_encrypted_clients_that_pad() -> anyhow::Result<()> {
    require(&["kdig"])?;
    let fixture = EncryptedFixture::start("")?;
    for way in ["+tls", "+https", "+quic"] {
        ensure_contains(
            &fixture.kdig(&format!("{way} +padding=128 {WEB}"))?,
            "Received 468 B",
        )?;
        ensure_contains(
            &fixture.kdig(&format!("{way} +nopadding +edns {WEB}"))?,
            "Received 60 B",
        )?;
    }
    for way in ["+notcp", "+tcp"] {
        ensure_contains(
            &fixture.kdig(&format!("{way} +padding=128 {WEB}"))?,
            "Received 60 B",
        )?;
    }
    Ok(())
}

#[test]
fn a_session_is_resumed_without_early_data() -> anyhow::Result<()> {
    let fixture = EncryptedFixture::start("")?;
    let config = fixture.client(None)?;
    for expected in [HandshakeKind::Full, HandshakeKind::Resumed] {
        let mut stream = encrypt(Arc::clone(&config), NAME, tcp(fixture.tls)?)?;
        ensure!(stream.conn.early_data().is_none());
        ensure_resolves(&mut stream)?;
        ensure!(stream.conn.handshake_kind() == Some(expected));
    }
    Ok(())
}

#[test]
#[ignore = "needs knot"]
fn allow_from_applies_to_encrypted_clients() -> anyhow::Result<()> {
    require(&["kdig"])?;
    let fixture = EncryptedFixture::start("forward . 127.0.0.1:9 {\n allow_from 192.0.2.0/24\n}")?;
    ["+tls", "+https", "+quic"].iter().try_for_each(|way| {
        ensure_contains(
            &fixture.kdig(&format!("{way} www.example.net"))?,
            "status: REFUSED",
        )
    })
}

#[test]
fn a_client_whose_handshakes_keep_failing_is_reported() -> anyhow::Result<()> {
    let fixture = EncryptedFixture::start("errors")?;
    for _ in 0..3 {
        ensure!(ensure_resolves(&mut tcp(fixture.tls)?).is_err());
    }
    fixture.site.process.wait_for_line("handshakes_fail")?;
    let mut stream = encrypt(fixture.client(None)?, NAME, tcp(fixture.tls)?)?;
    ensure_resolves(&mut stream)?;
    fixture.site.process.wait_for_line("problem cleared")?;
    Ok(())
}

#[test]
fn the_wrong_port_is_closed_without_a_line_in_the_log() -> anyhow::Result<()> {
    let fixture = EncryptedFixture::start("errors")?;
    ensure!(ensure_resolves(&mut tcp(fixture.tls)?).is_err());
    let mut to_plain = encrypt(fixture.client(None)?, NAME, tcp(fixture.site.ports.dns)?)?;
    ensure!(ensure_resolves(&mut to_plain).is_err());
    fixture.await_metric("portolan_tcp_connections", 0.0)?;
    fixture.await_metric("portolan_tls_handshakes_failed_total", 1.0)?;
    ensure!(
        fixture.site.count("ERROR") + fixture.site.count("handshake") == 0,
        "{}",
        fixture.site.output()
    );
    Ok(())
}

#[test]
fn timing_slow_clients_are_disconnected_and_do_not_delay_others() -> anyhow::Result<()> {
    // The idle timeout closes nothing during this test, and each request drips for over a minute.
    let fixture = EncryptedFixture::start("timeouts {\n idle 10m\n}")?;
    let label = "x".repeat(63);
    let start = clock();
    let mut silent = (0..20)
        .map(|_| tcp(fixture.tls))
        .collect::<Result<Vec<_>, _>>()?;
    let slow = [
        (
            fixture.connect(NAME)?,
            framed(&query(&format!("{label}.{WEB}")))?,
        ),
        (
            encrypt(fixture.client(None)?, NAME, tcp(fixture.https)?)?,
            format!("GET /dns-query?dns={label}").into_bytes(),
        ),
    ];
    thread::scope(|scope| {
        let drips = slow.map(|(stream, octets)| {
            scope.spawn(move || drip(stream, &octets).map(|()| start.elapsed()))
        });
        for _ in 0..3 {
            ensure_resolves(&mut fixture.connect(NAME)?)?;
            pause(DRIP_INTERVAL);
        }
        for dripping in drips {
            let took = dripping.join().ok().context("the drip has panicked")??;
            ensure!(
                (Duration::from_secs(3)..time_limit(Duration::from_secs(5))).contains(&took),
                "{took:?}"
            );
        }
        anyhow::Ok(())
    })?;
    ensure!(silent[0].read(&mut [0])? == 0);
    ensure!(
        (Duration::from_secs(5)..time_limit(Duration::from_secs(8))).contains(&start.elapsed()),
        "{:?}",
        start.elapsed()
    );
    Ok(())
}

#[test]
fn longest_idle_connections_are_closed_at_the_limit() -> anyhow::Result<()> {
    allow_open_files(8192)?;
    let fixture = EncryptedFixture::start("timeouts {\n idle 10m\n}")?;
    let config = fixture.client(None)?;
    let connect = |client: u8| {
        let stream = stream_from(Ipv4Addr::new(127, 0, 1, client), local(fixture.tls), None)?;
        let mut stream = encrypt(Arc::clone(&config), NAME, stream)?;
        ensure_resolves(&mut stream).map(|()| stream)
    };
    let before = fixture.site.process.anonymous_kib()?;
    let mut open = (1..=100)
        .cycle()
        .take(1100)
        .map(connect)
        .collect::<Result<Vec<_>, _>>()?;
    let grown = fixture.site.process.anonymous_kib()? - before;
    println!("1,024 idle connections take {grown} KiB");
    ensure!(grown < 32 * 1024, "{grown} KiB");
    for (number, stream) in open.iter_mut().enumerate() {
        ensure!(
            ensure_resolves(stream).is_ok() == (number >= 1100 - 1024),
            "connection {number}"
        );
    }

    let mut of_one = [200; 33].map(connect).into_iter();
    ensure!(
        of_one
            .next()
            .is_some_and(|first| first.is_ok_and(|mut it| ensure_resolves(&mut it).is_err()))
    );
    of_one.try_for_each(|stream| ensure_resolves(&mut stream?))
}

#[test]
fn timing_the_probe_of_android_is_answered_in_time_from_a_cold_cache() -> anyhow::Result<()> {
    let runtime = Runtime::new()?;
    let upstream = runtime.block_on(FakeUpstream::answering())?;
    let fixture = EncryptedFixture::start(&format!("forward . {}\ncache", upstream.addr()))?;
    let mut margins = Vec::new();
    for round in 0..5 {
        let start = clock();
        fixture
            .site
            .ports
            .address(&format!("{round}-udp.example.net"))?;
        let allowed = 3 * start.elapsed() + median_limit(Duration::from_millis(100));
        let start = clock();
        // Android's probe sends neither SNI nor ALPN.
        let mut stream = fixture.connect("127.0.0.1")?;
        stream.write_all(&framed(&query(&format!("{round}-dnsotls-ds.example.net")))?)?;
        ensure!(receive(&mut stream)?.answers.len() == 1);
        margins.push(allowed.checked_sub(start.elapsed()));
    }
    // Allow some misses on a busy machine.
    ensure!(margins.iter().flatten().count() >= 3, "{margins:?}");
    Ok(())
}

#[test]
fn encryption_has_no_thread_of_its_own_with_or_without_a_listener() -> anyhow::Result<()> {
    let tls = free_port();
    let https = free_port();
    let plain = TestServer::start(".:@dns {\n bind 127.0.0.1\n whoami\n}")?;
    let encrypted = TestServer::start(&format!(
        ".:@dns tls://.:{tls} https://.:{https} quic://.:{tls} {{\n bind 127.0.0.1\n tls self\n whoami\n}}"
    ))?;
    // A new thread has the name of its parent for a moment.
    eventually(|| {
        let without = threads(&plain)?;
        let with = threads(&encrypted)?;
        let names = ["admin", "console", "log-writer", "portolan", "query", "udp"];
        ensure!(without.keys().map(String::as_str).eq(names), "{without:?}");
        ensure!(without == with, "{without:?} {with:?}");
        Ok(())
    })
}

/// Counts the server's threads by name. `control` threads are omitted because they come and go as
/// files are read.
fn threads(site: &TestServer) -> anyhow::Result<BTreeMap<String, usize>> {
    let mut counts = BTreeMap::<String, usize>::new();
    for task in fs::read_dir(format!("/proc/{}/task", site.process.pid()))? {
        let name = fs::read_to_string(task?.path().join("comm"))?;
        // UDP thread names end in the socket address.
        let name = if name.starts_with("udp") {
            "udp"
        } else {
            name.trim()
        };
        *counts.entry(name.to_owned()).or_default() += 1;
    }
    counts.remove("control");
    Ok(counts)
}

/// Sends bytes one at a time until the server closes the connection. Fails if it is still open
/// before the last byte.
fn drip(mut stream: TlsClientStream, octets: &[u8]) -> anyhow::Result<()> {
    for octet in octets.chunks(1).take(octets.len() - 1) {
        if stream.write_all(octet).is_err() {
            return Ok(());
        }
        // Set the timeout only now, because the first byte triggers the handshake, which may take
        // longer.
        stream.sock.set_read_timeout(Some(DRIP_INTERVAL))?;
        match stream.read(&mut [0]) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Ok(0) | Err(_) => return Ok(()),
            Ok(count) => bail!("{count} octets answer a part of a request"),
        }
    }
    bail!("the connection stays open as long as octets come")
}
