//! Tests of the updates that the server rejects before `dynupdate` sees them.

use anyhow::{Context as _, ensure};
use hickory_proto::op::ResponseCode;
use portolan_testkit::client::DnsClient;

use super::client::{Update, send_bytes};
use super::fixture::{ALLOW_ADMIN, UpdateServer, ZONE, corefile};
use crate::support::portolan;

fn addition(zone: &str) -> Update {
    Update::new(zone).add("printer", 60, "A", "192.0.2.9")
}

/// Waits for a log line that contains `first`, and fails unless it contains `others` too.
fn ensure_logged(server: &UpdateServer, first: &str, others: &[&str]) -> anyhow::Result<()> {
    let line = server.process.wait_for_line(first)?;
    ensure!(others.iter().all(|it| line.contains(it)), "{line}");
    Ok(())
}

#[test]
fn acl_refuses_an_update_that_the_key_may_make() -> anyhow::Result<()> {
    let corefile = corefile(ALLOW_ADMIN, "acl {\nfilter type SOA net 127.0.0.1\n}");
    let server = UpdateServer::launch(portolan(), &corefile)?;
    addition(ZONE).expect(server.udp(), ResponseCode::Refused)?;
    ensure_logged(
        &server,
        "update rejected",
        &["acl does not allow", "admin."],
    )?;
    server.ensure_values("printer", "A", &[])
}

#[test]
fn rewrite_does_not_redirect_an_update() -> anyhow::Result<()> {
    let rewrite = format!("rewrite name exact {ZONE} other.{ZONE}");
    let server = UpdateServer::launch(portolan(), &corefile(ALLOW_ADMIN, &rewrite))?;
    addition(ZONE).apply(server.udp())?;
    server.ensure_values("printer", "A", &["192.0.2.9"])
}

#[test]
fn an_update_for_another_block_is_logged_with_the_dynamic_zones() -> anyhow::Result<()> {
    let other = "example.net:@dns {\nbind 127.0.0.1\nwhoami\n}\n";
    let server = UpdateServer::launch(portolan(), &(corefile(ALLOW_ADMIN, "") + other))?;
    addition("example.net").expect(server.udp(), ResponseCode::NotAuth)?;
    ensure_logged(
        &server,
        "example.net. is not a dynamic zone",
        &["one of example.org."],
    )
}

#[test]
fn an_unknown_key_is_logged_with_its_name() -> anyhow::Result<()> {
    let server = UpdateServer::start()?;
    let error = addition(ZONE).key("stranger").send(server.udp()).err();
    let error = format!("{:#}", error.context("the response is signed")?);
    ensure!(error.contains("does not know the key"), "{error}");
    ensure_logged(&server, "update rejected", &["stranger.", "BADKEY"])?;
    server.ensure_values("printer", "A", &[])
}

#[test]
fn an_update_that_is_too_large_for_udp_is_logged_with_the_fix() -> anyhow::Result<()> {
    let server = UpdateServer::start()?;
    let update = (0..1_200).fold(Update::new(ZONE), |update, index| {
        update.add(&format!("h{index}"), 60, "A", "192.0.2.9")
    });
    let reply = send_bytes(server.udp(), update.encode()?, None)?;
    ensure!(reply.rcode == ResponseCode::FormErr, "{reply:?}");
    ensure_logged(&server, "update rejected", &["over TCP"])?;
    update.apply(DnsClient::tcp(server.addr()))
}
