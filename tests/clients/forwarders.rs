//! Tests of clients behind a forwarding router.

use std::net::UdpSocket;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::Query;

use super::lan::LanHost::{Laptop, Phone, Server};
use super::lan::{HomeLan, LAPTOP, LOCAL_NAME, PHONE, PHONE_MAC, ROUTER, exchange};

const DIRECTIVES: &str = "clients {
        name kids-tablet 02:00:00:00:00:03
        forwarders 10.99.0.2
    }
    acl {
        block net 10.99.0.3
    }
    forward . 127.0.0.1:5300";

#[test]
#[ignore = "needs namespaces, dnsmasq, ip"]
fn only_a_listed_forwarder_can_name_the_real_client() -> anyhow::Result<()> {
    let lan = HomeLan::start(DIRECTIVES)?;
    let server = lan.server_address(LAPTOP)?;
    let forged = Query::new(LOCAL_NAME, RecordType::A)
        .edns(1232)
        .option(8, &[0, 1, 32, 0, 10, 99, 0, 3])
        .option(65001, &[2, 0, 0, 0, 0, 3]);
    lan.on(Laptop, || exchange(LAPTOP, server, &forged))?;
    lan.await_client(LAPTOP, |it| it["name"].is_null())?;
    let tablet = &lan.api("clients?q=kids")?["items"][0];
    ensure!(
        tablet["name"] == "kids-tablet" && tablet["last_query"].is_null(),
        "{tablet}"
    );

    let upstream = format!("--server=10.99.0.1#{}", server.port());
    let _router = lan.start_router(&[&upstream, "--add-subnet=32,128", "--add-mac"])?;
    let router = format!("{ROUTER}:53").parse()?;
    let query = Query::new(LOCAL_NAME, RecordType::A);
    let response = lan.on(Phone, || exchange(PHONE, router, &query))?;
    // `acl` blocks the phone, but sees the router.
    ensure!(
        response.metadata.response_code == ResponseCode::NoError,
        "{response:?}"
    );
    let tablet = lan.await_name(PHONE, "kids-tablet", "configuration")?;
    ensure!(
        tablet["mac"] == PHONE_MAC && tablet["last_query"].is_string(),
        "{tablet}"
    );
    Ok(())
}

#[test]
#[ignore = "needs namespaces, dnsmasq, ip"]
fn the_options_of_a_forwarder_do_not_go_upstream() -> anyhow::Result<()> {
    let lan = HomeLan::start(DIRECTIVES)?;
    let upstream = lan.on(Server, || Ok(UdpSocket::bind("127.0.0.1:5300")?))?;
    upstream.set_read_timeout(Some(Duration::from_mins(1)))?;
    let server = format!("--server=10.99.0.1#{}", lan.server.ports.dns);
    let router = lan.start_router(&[&server, "--add-subnet=32,128", "--add-mac"])?;
    let query = Query::new("outside.example.net", RecordType::A).encode()?;
    lan.on(Phone, || {
        Ok(UdpSocket::bind((PHONE, 0))?.send_to(&query, (ROUTER, 53))?)
    })?;
    let mut buffer = [0; 1232];
    let contains = |message: &[u8], part: &[u8]| message.windows(part.len()).any(|it| it == part);
    loop {
        let length = upstream
            .recv(&mut buffer)
            .with_context(|| router.lines().join("\n"))?;
        let message = &buffer[..length];
        ensure!(!contains(message, &[10, 99, 0, 3]), "{message:?}");
        ensure!(!contains(message, &[2, 0, 0, 0, 0, 3]), "{message:?}");
        if contains(message, b"outside") {
            return Ok(());
        }
    }
}
