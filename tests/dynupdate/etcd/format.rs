//! Tests of the stored format, and of keys that do not follow it.

use anyhow::{Context as _, ensure};
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_testkit::etcd::EtcdCluster;
use portolan_testkit::wait::eventually;

use super::{
    PREFIX, STORE_FAILED, add, await_serial, ensure_reason, etcd_corefile, name_key, start_host,
};
use crate::dynupdate::client::Update;
use crate::dynupdate::fixture::{ZONE, await_values, key_file};
use crate::problems::{await_cleared, await_raised};
use crate::server::TestServer;
use crate::support::portolan;

/// A zone in format 1, with a key and its value on each line. Every release must read it.
const SAMPLE: &str = include_str!("format-1.txt");

/// The stored form of a name with the address 192.0.2.9.
pub(super) const ADDRESS: &str =
    r#"[{"type":1,"ttl":60,"values":["wAACCQ=="],"author":"key admin","time":1800000000}]"#;

#[test]
#[ignore = "needs etcd"]
fn the_sample_of_format_1_is_served_and_extended() -> anyhow::Result<()> {
    let etcd = EtcdCluster::start(1)?;
    etcd.put_many(SAMPLE.lines().filter_map(|line| line.split_once(' ')))?;
    let host = start_host(&etcd)?;
    host.ensure_values("printer", "A", &["192.0.2.9"])?;
    host.ensure_values("printer", "TXT", &["hall"])?;
    host.ensure_values("any.apps", "A", &["192.0.2.10", "192.0.2.11"])?;
    await_serial(&host, 1_790_000_002)?;
    add("new").apply(host.tcp())?;
    let head = etcd.get(&format!("{PREFIX}head"))?.context("no head")?;
    ensure!(
        head.contains(r#""records":5,"#) && head.contains(r#""commits":3,"#),
        "{head}"
    );
    let value = etcd.get(&name_key("new"))?.context("no key")?;
    ensure!(
        ADDRESS.split("\"time\"").next() == value.split("\"time\"").next(),
        "{value}"
    );
    Ok(())
}

#[test]
#[ignore = "needs etcd"]
fn an_unknown_format_is_neither_read_nor_written() -> anyhow::Result<()> {
    let etcd = EtcdCluster::start(1)?;
    let running = start_host(&etcd)?;
    add("printer").apply(running.tcp())?;
    ensure!(etcd.get("/portolan/format")?.as_deref() == Some("1"));
    let revision = etcd.put("/portolan/format", "2")?;
    let message = "/portolan/format has the format \"2\", but this release reads 1";
    ensure_reason(
        &add("new").expect(running.tcp(), ResponseCode::ServFail)?,
        message,
    )?;
    running.ensure_values("printer", "A", &["192.0.2.9"])?;

    let command = portolan().file("keys.conf", &key_file());
    let started = TestServer::launch(command, &etcd_corefile(&etcd.endpoint_property(), ""))?;
    await_raised(&started, STORE_FAILED, "but this release reads 1")?;
    let response = started.udp().query("printer.example.org", RecordType::A)?;
    ensure!(response.metadata.response_code == ResponseCode::ServFail);
    ensure!(etcd.revision()? == revision);
    Ok(())
}

#[test]
#[ignore = "needs etcd"]
fn a_bad_value_costs_its_own_name_and_can_be_repaired() -> anyhow::Result<()> {
    let etcd = EtcdCluster::start(1)?;
    let host = start_host(&etcd)?;
    for command in [
        "set printer.example.org A 192.0.2.8",
        "delete printer.example.org A",
    ] {
        add("other").apply(host.tcp())?;
        etcd.put(&name_key("printer"), &ADDRESS.replace("wAACCQ==", "wAAC"))?;
        let message = format!("{} is invalid: the A RRset is invalid", name_key("printer"));
        await_raised(&host, "dynupdate_bad_keys", &message)?;
        add("new").apply(host.tcp())?;
        start_host(&etcd)?.ensure_values("new", "A", &["192.0.2.9"])?;
        host.record(command)?.ensure_code(0)?;
        await_cleared(&host, "dynupdate_bad_keys")?;
    }
    ensure!(etcd.get(&name_key("printer"))?.is_none());
    Ok(())
}

#[test]
#[ignore = "needs etcd"]
fn a_key_record_beside_an_alias_is_read_back() -> anyhow::Result<()> {
    let etcd = EtcdCluster::start(1)?;
    let key = format!("\\# 36 0200030f{}", "6b".repeat(32));
    Update::new(ZONE)
        .add("gate", 60, "TYPE25", &key)
        .add("gate", 60, "CNAME", "router.example.net.")
        .apply(start_host(&etcd)?.tcp())?;
    start_host(&etcd)?.ensure_values("gate", "CNAME", &["router.example.net."])
}

#[test]
#[ignore = "needs etcd"]
fn a_lost_head_loses_no_record_and_can_be_written_by_hand() -> anyhow::Result<()> {
    let etcd = EtcdCluster::start(1)?;
    let host = start_host(&etcd)?;
    add("printer").apply(host.tcp())?;
    let head = format!("{PREFIX}head");
    etcd.delete(&head)?;
    let reply = add("new").expect(host.tcp(), ResponseCode::ServFail)?;
    ensure_reason(&reply, "'head' in etcd is missing")?;
    host.ensure_values("printer", "A", &["192.0.2.9"])?;

    etcd.put(&head, &format!(r#"{{"serial":{}}}"#, host.serial()? + 10))?;
    eventually(|| add("new").apply(host.tcp()))?;
    await_values(host.addr(), "printer", "A", &["192.0.2.9"])
}
