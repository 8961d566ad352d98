//! Tests of `store etcd`, with a real etcd.

mod format;
mod loss;
mod outages;
mod proxy;

use std::sync::Barrier;
use std::thread;

use anyhow::{anyhow, ensure};
use hickory_proto::op::ResponseCode;
use portolan_runtime::clock::unix_time;
use portolan_testkit::etcd::EtcdCluster;
use portolan_testkit::program::require;
use portolan_testkit::wait::eventually;

use super::client::{Update, UpdateReply};
use super::fixture::{
    ALLOW_ADMIN, SEED, UpdateServer, ZONE, await_values, corefile, without_transfer,
};
use crate::support::portolan;

/// The prefix of the keys of [`ZONE`].
const PREFIX: &str = "/portolan/v1/example.org/";

/// The problem that reports a failure of the store.
const STORE_FAILED: &str = "dynupdate_store_failed";

#[test]
#[ignore = "needs etcd"]
fn of_two_hosts_that_claim_a_name_at_once_only_one_succeeds() -> anyhow::Result<()> {
    let etcd = EtcdCluster::start(1)?;
    let hosts = [start_host(&etcd)?, start_host(&etcd)?];
    let start = unix_time().as_secs();
    for round in 0..20 {
        let name = format!("claimed{round}");
        let barrier = Barrier::new(2);
        let claim = |host: usize| {
            let address = format!("192.0.2.{host}");
            let update = Update::new(ZONE)
                .if_absent(&name, "ANY")
                .add(&name, 60, "A", &address);
            let barrier = &barrier;
            let client = hosts[host].tcp();
            move || {
                barrier.wait();
                update.send(client).map(|reply| reply.rcode)
            }
        };
        let codes = thread::scope(|scope| {
            let other = scope.spawn(claim(1));
            let first = claim(0)()?;
            anyhow::Ok([first, other.join().map_err(|_| anyhow!("panicked"))??])
        })?;
        let winner = match codes {
            [ResponseCode::NoError, ResponseCode::YXDomain] => "192.0.2.0",
            [ResponseCode::YXDomain, ResponseCode::NoError] => "192.0.2.1",
            _ => anyhow::bail!("round {round}: {codes:?}"),
        };
        // Both hosts have replied, so both must already serve the change.
        for host in &hosts {
            host.ensure_values(&name, "A", &[winner])?;
        }
    }
    let serial = stored_serial(&etcd)?;
    ensure!(u64::from(serial) >= start + 19, "{serial}");
    hosts.iter().try_for_each(|host| await_serial(host, serial))
}

#[test]
#[ignore = "needs dig, etcd"]
fn another_host_serves_and_deletes_a_record_whose_host_is_down() -> anyhow::Result<()> {
    require(&["nsupdate"])?;
    let etcd = EtcdCluster::start(1)?;
    let mut first = start_host(&etcd)?;
    let second = start_host(&etcd)?;
    first.nsupdate("update add printer.example.org 60 A 192.0.2.9")?;
    first.kill()?;
    await_values(second.addr(), "printer", "A", &["192.0.2.9"])?;
    second.nsupdate("prereq yxdomain printer.example.org\nupdate delete printer.example.org")?;
    second.ensure_values("printer", "A", &[])?;
    first.start_again()?;
    first.ensure_values("printer", "A", &[])
}

#[test]
#[ignore = "needs etcd"]
fn a_host_with_another_seed_serves_the_zone_from_etcd() -> anyhow::Result<()> {
    let etcd = EtcdCluster::start(1)?;
    // This seed needs several transactions.
    let names = (0..300).map(|number| format!("host{number} A 192.0.2.1\n"));
    let first = start_seeded(&etcd, &names.collect::<String>())?;
    let second = start_seeded(&etcd, "host0 A 192.0.2.2\nother A 192.0.2.2\n")?;
    for host in [&first, &second] {
        host.ensure_values("host0", "A", &["192.0.2.1"])?;
        host.ensure_values("host299", "A", &["192.0.2.1"])?;
        host.ensure_values("other", "A", &[])?;
        await_serial(host, stored_serial(&etcd)?)?;
    }
    // The keys are the head, the apex, `ns` and the hosts.
    ensure!(etcd.list(PREFIX)?.len() == 303);
    Ok(())
}

#[test]
#[ignore = "needs etcd"]
fn a_seed_that_a_dead_host_left_incomplete_is_replaced() -> anyhow::Result<()> {
    let etcd = EtcdCluster::start(1)?;
    etcd.put(&format!("{PREFIX}incomplete"), "")?;
    etcd.put(&name_key("left"), format::ADDRESS)?;
    etcd.put_leased(&format!("{PREFIX}lock"), "", etcd.grant_lease(2)?)?;
    let host = start_seeded(&etcd, "new A 192.0.2.1\n")?;
    host.ensure_values("new", "A", &["192.0.2.1"])?;
    host.ensure_values("left", "A", &[])?;
    ensure!(etcd.get(&name_key("left"))?.is_none());
    Ok(())
}

#[test]
#[ignore = "needs idle-cores, etcd"]
fn an_update_beyond_the_limits_of_a_transaction_is_refused() -> anyhow::Result<()> {
    let etcd = EtcdCluster::start(1)?;
    let host = start_host(&etcd)?;
    let with_names = |count: usize, rtype: &str, value: &str| {
        (0..count).fold(Update::new(ZONE), |update, number| {
            update.add(&format!("n{number}"), 60, rtype, value)
        })
    };
    // Each name is written as a whole, so a small change to large names makes a large transaction.
    let large = format!("\\# 45000 {}", "ab".repeat(45_000));
    for number in 0..27 {
        let update = Update::new(ZONE).add(&format!("n{number}"), 60, "TYPE65280", &large);
        update.apply(host.tcp())?;
    }
    let revision = etcd.revision()?;
    let update = with_names(27, "A", "192.0.2.9");
    ensure_reason(&update.expect(host.tcp(), ResponseCode::Refused)?, "bytes")?;
    ensure!(etcd.revision()? == revision);
    with_names(25, "A", "192.0.2.9").apply(host.tcp())?;
    let clear = (0..27).fold(Update::new(ZONE), |update, number| {
        update.delete_rrset(&format!("n{number}"), "ANY")
    });
    clear.apply(host.tcp())?;
    // This is the default batch of octoDNS, which is still one transaction.
    let revision = etcd.revision()?;
    with_names(1_000, "A", "192.0.2.9").apply(host.tcp())?;
    ensure!(etcd.revision()? == revision + 1);
    start_host(&etcd)?.ensure_values("n999", "A", &["192.0.2.9"])
}

#[test]
#[ignore = "needs etcd"]
fn the_store_uses_a_client_certificate_and_a_password() -> anyhow::Result<()> {
    let mut etcd = EtcdCluster::start_with_tls()?;
    etcd.enable_auth("open sesame")?;
    let endpoint = etcd.endpoint_property();
    let tls = etcd.tls_property();
    let properties = format!(
        "{ALLOW_ADMIN}\nstore etcd /dns/\n{endpoint}\n{tls}\ncredentials root \"open sesame\""
    );
    let host = UpdateServer::launch(portolan(), &corefile(&properties, ""))?;
    add("first").apply(host.tcp())?;
    etcd.invalidate_tokens()?;
    add("second").apply(host.tcp())?;
    ensure!(etcd.list("/dns/v1/example.org/names/")?.len() == 2);
    ensure!(!host.output().contains("sesame"));
    Ok(())
}

/// Returns a Corefile whose zone is stored at `endpoint`, which is a line of the Corefile.
fn etcd_corefile(endpoint: &str, properties: &str) -> String {
    let properties = format!("{ALLOW_ADMIN}\nstore etcd\n{endpoint}\n{properties}");
    without_transfer(&corefile(&properties, ""))
}

fn start_host(etcd: &EtcdCluster) -> anyhow::Result<UpdateServer> {
    UpdateServer::launch(portolan(), &etcd_corefile(&etcd.endpoint_property(), ""))
}

/// Starts a host whose seed file has `records` besides the SOA and NS records.
fn start_seeded(etcd: &EtcdCluster, records: &str) -> anyhow::Result<UpdateServer> {
    let command = portolan().file("seed.db", &format!("{SEED}{records}"));
    UpdateServer::launch(
        command,
        &etcd_corefile(&etcd.endpoint_property(), "file seed.db"),
    )
}

/// Returns an update that gives a name the address 192.0.2.9.
fn add(name: &str) -> Update {
    Update::new(ZONE).add(name, 60, "A", "192.0.2.9")
}

fn name_key(label: &str) -> String {
    format!("{PREFIX}names/{label}.{ZONE}")
}

fn stored_serial(etcd: &EtcdCluster) -> anyhow::Result<u32> {
    let head = etcd.get(&format!("{PREFIX}head"))?.unwrap_or_default();
    let head: serde_json::Value = serde_json::from_str(&head)?;
    Ok(serde_json::from_value(head["serial"].clone())?)
}

fn await_serial(host: &UpdateServer, expected: u32) -> anyhow::Result<()> {
    eventually(|| {
        let serial = host.serial()?;
        ensure!(serial == expected, "the serial is {serial}, not {expected}");
        Ok(())
    })
}

fn ensure_reason(reply: &UpdateReply, text: &str) -> anyhow::Result<()> {
    let has_text = reply.ede.as_ref().is_some_and(|(_, it)| it.contains(text));
    ensure!(has_text, "no {text:?} in {reply:?}");
    Ok(())
}
