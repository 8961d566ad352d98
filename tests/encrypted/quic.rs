//! Tests of DNS over QUIC.

use std::sync::Arc;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::client::Query;
use portolan_testkit::process::Signal;
use portolan_testkit::program::{self, require};
use portolan_testkit::tls::TestAuthority;
use portolan_testkit::wait::eventually;
use quinn::crypto::rustls::QuicClientConfig;
use quinn::{ClientConfig, Connection, ConnectionError, Endpoint};
use tokio::runtime::Runtime;

use super::fixture::{
    ADDRESS, EncryptedFixture, NAME, TLS, WEB, ensure_contains, framed, local, query, receive,
};
use crate::server::TestServer;

#[test]
fn protocol_errors_close_the_connection_with_code_2() -> anyhow::Result<()> {
    let fixture = EncryptedFixture::start("")?;
    let runtime = Runtime::new()?;
    let good = framed(&query(WEB))?;
    let keepalive = framed(&query(WEB).edns(1232).option(11, &[]))?;
    for octets in [
        &good.repeat(2),
        &framed(&query(WEB).id(7))?,
        &good[..20],
        &keepalive,
    ] {
        let connection = runtime.block_on(connect(&fixture, fixture.tls))?;
        ensure!(runtime.block_on(exchange(&connection, octets)).is_err());
        let reason = runtime.block_on(connection.closed());
        ensure!(
            matches!(
                &reason,
                ConnectionError::ApplicationClosed(it) if it.error_code == 2_u8.into()
            ),
            "{reason}"
        );
    }
    Ok(())
}

#[test]
fn max_connections_closes_the_longest_idle() -> anyhow::Result<()> {
    let fixture = EncryptedFixture::start("quic {\n max_connections 1\n}")?;
    let runtime = Runtime::new()?;
    let open = || {
        let connection = runtime.block_on(connect(&fixture, fixture.tls))?;
        runtime.block_on(exchange(&connection, &framed(&query(WEB))?))?;
        anyhow::Ok(connection)
    };
    let first = open()?;
    let _second = open()?;
    let reason = runtime.block_on(first.closed());
    ensure!(
        matches!(
            &reason,
            ConnectionError::ApplicationClosed(close) if close.error_code == 4_u8.into()
        ),
        "{reason}"
    );
    Ok(())
}

#[test]
fn a_connection_outlives_a_dropped_query_and_a_reload() -> anyhow::Result<()> {
    let mut fixture = EncryptedFixture::start("quic {\n max_streams 2\n}")?;
    let runtime = Runtime::new()?;
    let connection = runtime.block_on(connect(&fixture, fixture.tls))?;
    let send = |name| runtime.block_on(exchange(&connection, &framed(&query(name))?));
    ensure_contains(
        &format!("{:?}", send("dropped.example.org")),
        "reset by peer: error 1",
    )?;
    fixture.site.process.signal(Signal::SIGUSR1)?;
    fixture.site.await_count("Reloading complete", 1)?;
    for _ in 0..10 {
        ensure_contains(&receive(&mut &send(WEB)?[..])?.to_string(), ADDRESS)?;
    }
    fixture.await_metric("coredns_dns_quic_responses_total", 11.0)?;
    fixture.site.end()
}

#[test]
#[ignore = "needs knot"]
fn a_zone_is_transferred_over_quic_and_tls_and_not_over_https() -> anyhow::Result<()> {
    require(&["kdig"])?;
    let zone = "$TTL 60\n@ SOA ns admin 1 60 60 60 60\n@ NS ns\n$GENERATE 1-20000 h$ A 192.0.2.1\n";
    let directives = format!("{TLS}\nfile zone example.com\ntransfer example.com {{\n to *\n}}");
    let fixture = EncryptedFixture::start_with(TestAuthority::new()?, &directives, |launch| {
        launch.file("zone", zone)
    })?;
    eventually(|| {
        ensure_contains(
            &fixture.kdig("+tls example.com AXFR").ok()?,
            "20003 records",
        )
        .ok()
    })
    .with_context(|| fixture.site.output())?;
    ensure_contains(&fixture.kdig("+https example.com AXFR")?, "REFUSED")?;
    let transfer = framed(&Query::new("example.com", RecordType::AXFR).id(0))?;
    let octets = Runtime::new()?
        .block_on(async { exchange(&connect(&fixture, fixture.tls).await?, &transfer).await })?;
    let mut rest = &octets[..];
    let mut records = 0;
    while !rest.is_empty() {
        records += receive(&mut rest)?.answers.len();
    }
    ensure!(records == 20_003, "{records}");
    Ok(())
}

#[test]
#[ignore = "needs knot"]
fn wildcard_listener_responds_from_the_queried_address() -> anyhow::Result<()> {
    require(&["kdig"])?;
    let site = TestServer::start("quic://.:@dns {\n tls self\n whoami\n}")?;
    let arguments = format!(
        "@127.0.0.5 -p {} -b 127.0.0.77 +quic +time=10 {WEB}",
        site.ports.dns
    );
    let output = program::command("kdig")
        .args(arguments.split(' '))
        .output()?;
    ensure_contains(&String::from_utf8_lossy(&output.stdout), "IN A 127.0.0.77")
}

/// Opens a QUIC connection to a loopback port.
pub(super) async fn connect(fixture: &EncryptedFixture, port: u16) -> anyhow::Result<Connection> {
    let crypto = QuicClientConfig::try_from(fixture.client(Some("doq"))?)?;
    let config = ClientConfig::new(Arc::new(crypto));
    Ok(Endpoint::client(local(0))?
        .connect_with(config, local(port), NAME)?
        .await?)
}

/// Sends `octets` on a new stream and reads the response to its end.
pub(crate) async fn exchange(connection: &Connection, octets: &[u8]) -> anyhow::Result<Vec<u8>> {
    let (mut send, mut back) = connection.open_bi().await?;
    send.write_all(octets).await?;
    send.finish()?;
    Ok(back.read_to_end(1 << 20).await?)
}
