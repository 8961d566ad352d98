//! DNS over QUIC.

use std::process::Command;
use std::sync::Arc;

use anyhow::Context as _;
use anyhow::ensure;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::Query;
use portolan_testkit::process::Signal;
use portolan_testkit::process::wait_for;
use portolan_testkit::tls::Authority;
use quinn::ClientConfig;
use quinn::Connection;
use quinn::ConnectionError;
use quinn::Endpoint;
use quinn::crypto::rustls::QuicClientConfig;
use tokio::runtime::Runtime;

use super::home::ADDRESS;
use super::home::Home;
use super::home::NAME;
use super::home::TLS;
use super::home::WEB;
use super::home::framed;
use super::home::has;
use super::home::local;
use super::home::query;
use super::home::receive;
use crate::cli::site::Site;
use crate::support::needs;

#[test]
fn what_breaks_the_rules_closes_the_connection_with_code_2() -> anyhow::Result<()> {
    let (home, runtime) = (Home::start("")?, Runtime::new()?);
    let good = framed(&query(WEB))?;
    let keepalive = framed(&query(WEB).edns(1232).option(11, &[]))?;
    for octets in [
        &good.repeat(2),
        &framed(&query(WEB).id(7))?,
        &good[..20],
        &keepalive,
    ] {
        let connection = runtime.block_on(connect(&home, home.tls))?;
        ensure!(runtime.block_on(exchange(&connection, octets)).is_err());
        let reason = runtime.block_on(connection.closed());
        ensure!(
            matches!(&reason, ConnectionError::ApplicationClosed(it) if it.error_code == 2_u8.into()),
            "{reason}"
        );
    }
    Ok(())
}

#[test]
fn a_connection_outlives_a_dropped_query_and_a_reload() -> anyhow::Result<()> {
    let (mut home, runtime) = (Home::start("quic {\n max_streams 2\n}")?, Runtime::new()?);
    let connection = runtime.block_on(connect(&home, home.tls))?;
    let send = |name| runtime.block_on(exchange(&connection, &framed(&query(name))?));
    has(
        &format!("{:?}", send("dropped.example.org")),
        "reset by peer: error 1",
    )?;
    home.site.process.signal(Signal::SIGUSR1)?;
    home.site.await_count("Reloading complete", 1)?;
    for _ in 0..10 {
        has(&receive(&mut &send(WEB)?[..])?.to_string(), ADDRESS)?;
    }
    home.await_metric("coredns_dns_quic_responses_total", 11.0)?;
    home.site.end()
}

#[test]
fn a_zone_is_transferred_over_quic_and_tls_and_not_over_https() -> anyhow::Result<()> {
    if !needs(&["kdig"]) {
        return Ok(());
    }
    let zone = "$TTL 60\n@ SOA ns admin 1 60 60 60 60\n@ NS ns\n$GENERATE 1-20000 h$ A 192.0.2.1\n";
    let directives = format!("{TLS}\nfile zone example.com\ntransfer example.com {{\n to *\n}}");
    let home = Home::start_with(Authority::new()?, &directives, |launch| {
        launch.file("zone", zone)
    })?;
    wait_for(|| has(&home.kdig("+tls example.com AXFR").ok()?, "20003 records").ok())
        .with_context(|| home.site.output())?;
    has(&home.kdig("+https example.com AXFR")?, "REFUSED")?;
    let transfer = framed(&Query::new("example.com", RecordType::AXFR).id(0))?;
    let octets = Runtime::new()?
        .block_on(async { exchange(&connect(&home, home.tls).await?, &transfer).await })?;
    let (mut rest, mut records) = (&octets[..], 0);
    while !rest.is_empty() {
        records += receive(&mut rest)?.answers.len();
    }
    ensure!(records == 20_003, "{records}");
    Ok(())
}

#[test]
fn a_listener_on_all_addresses_answers_from_the_one_that_was_asked() -> anyhow::Result<()> {
    if !needs(&["kdig"]) {
        return Ok(());
    }
    let site = Site::start("quic://.:@dns {\n tls self\n whoami\n}")?;
    let arguments = format!(
        "@127.0.0.5 -p {} -b 127.0.0.77 +quic +time=10 {WEB}",
        site.ports.dns
    );
    let output = Command::new("kdig").args(arguments.split(' ')).output()?;
    has(&String::from_utf8_lossy(&output.stdout), "IN A 127.0.0.77")
}

/// Connects to a port.
pub(super) async fn connect(home: &Home, port: u16) -> anyhow::Result<Connection> {
    let crypto = QuicClientConfig::try_from(home.client(Some("doq"))?)?;
    let config = ClientConfig::new(Arc::new(crypto));
    Ok(Endpoint::client(local(0))?
        .connect_with(config, local(port), NAME)?
        .await?)
}

/// Sends a stream, and reads what comes back on it.
pub(super) async fn exchange(connection: &Connection, octets: &[u8]) -> anyhow::Result<Vec<u8>> {
    let (mut send, mut back) = connection.open_bi().await?;
    send.write_all(octets).await?;
    send.finish()?;
    Ok(back.read_to_end(1 << 20).await?)
}
