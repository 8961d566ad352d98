//! Tests in which hosts, members of etcd or their connections fail.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, anyhow, ensure};
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_testkit::etcd::EtcdCluster;
use portolan_testkit::program::require;
use portolan_testkit::wait::{clock, eventually, pause, time_limit};

use super::proxy::{Loss, LossyProxy};
use super::{
    STORE_FAILED, add, await_serial, ensure_reason, etcd_corefile, name_key, start_host,
    stored_serial,
};
use crate::dynupdate::fixture::{UpdateServer, await_values, corefile, key_file, values};
use crate::dynupdate::kills::{KILL_PROPERTIES, ensure_kills_lose_nothing};
use crate::problems::{await_cleared, await_raised};
use crate::server::TestServer;
use crate::support::portolan;

#[test]
#[ignore = "needs etcd"]
fn losing_any_of_three_members_and_two_hosts_loses_no_record_and_no_answer() -> anyhow::Result<()> {
    let mut etcd = EtcdCluster::start(3)?;
    let mut hosts = [start_host(&etcd)?, start_host(&etcd)?];
    let addresses = [hosts[0].addr(), hosts[1].addr()];
    let mut names = Vec::new();
    add_at_each(&hosts, &mut names)?;
    for member in 0..3 {
        while_querying(&addresses, || {
            etcd.kill(member);
            add_at_each(&hosts, &mut names)?;
            etcd.restart(member)
        })?;
    }
    for (lost, other) in [(0, 1), (1, 0)] {
        while_querying(&[addresses[other]], || {
            hosts[lost].kill()?;
            add_at_each(&hosts[other..=other], &mut names)?;
            hosts[lost].start_again()
        })?;
    }
    add_at_each(&hosts, &mut names)?;
    let serial = stored_serial(&etcd)?;
    hosts.iter().try_for_each(|host| await_serial(host, serial))
}

#[test]
#[ignore = "needs dig, etcd"]
fn no_acknowledged_update_is_lost_in_kills() -> anyhow::Result<()> {
    require(&["dig"])?;
    let etcd = EtcdCluster::start(1)?;
    let properties = format!(
        "{KILL_PROPERTIES}\nstore etcd\n{}",
        etcd.endpoint_property()
    );
    let mut host = UpdateServer::launch(portolan(), &corefile(&properties, ""))?;
    // A host that is killed while it creates the zone would leave its lock behind for some seconds.
    add("first").apply(host.tcp())?;
    ensure_kills_lose_nothing(&mut host)
}

#[test]
#[ignore = "needs etcd"]
fn timing_without_a_quorum_updates_fail_and_queries_are_answered() -> anyhow::Result<()> {
    let mut etcd = EtcdCluster::start(3)?;
    let host = start_host(&etcd)?;
    add_at_each(std::slice::from_ref(&host), &mut Vec::new())?;
    while_querying(&[host.addr()], || {
        etcd.kill(1);
        etcd.kill(2);
        let start = clock();
        ensure_reason(
            &add("new").expect(host.tcp(), ResponseCode::ServFail)?,
            "in etcd",
        )?;
        ensure!(start.elapsed() < time_limit(Duration::from_secs(3)));
        await_raised(&host, STORE_FAILED, "more than half")?;
        host.ensure_values("new", "A", &[])?;
        etcd.restart(1)
    })?;
    await_cleared(&host, STORE_FAILED)?;
    ensure!(etcd.get(&name_key("new"))?.is_none());
    eventually(|| add("new").apply(host.tcp()))
}

#[test]
#[ignore = "needs etcd"]
fn a_host_that_starts_before_etcd_loads_the_zone_later() -> anyhow::Result<()> {
    let mut etcd = EtcdCluster::start(1)?;
    add("printer").apply(start_host(&etcd)?.tcp())?;
    etcd.kill(0);
    let command = portolan().file("keys.conf", &key_file());
    let host = TestServer::launch(command, &etcd_corefile(&etcd.endpoint_property(), ""))?;
    await_raised(&host, STORE_FAILED, "Connection refused")?;
    let response = host.udp().query("printer.example.org", RecordType::A)?;
    ensure!(response.metadata.response_code == ResponseCode::ServFail);
    host.await_output("explain printer.example.org", &["have not been loaded yet"])?;
    etcd.restart(0)?;
    await_values(host.addr(), "printer", "A", &["192.0.2.9"])?;
    await_cleared(&host, STORE_FAILED)
}

#[test]
#[ignore = "needs etcd"]
fn an_alias_zone_denies_no_name_until_its_zone_has_loaded() -> anyhow::Result<()> {
    let mut etcd = EtcdCluster::start(1)?;
    add("printer").apply(start_host(&etcd)?.tcp())?;
    etcd.kill(0);
    let corefile = format!(
        "example.org:@dns example.net:@dns {{\nbind 127.0.0.1\n\
         zone example.org {{\nalias example.net\n}}\n\
         dynupdate example.org {{\nstore etcd\n{}\n}}\nhealth 127.0.0.1:@health\n}}\n",
        etcd.endpoint_property()
    );
    let host = TestServer::launch(portolan(), &corefile)?;
    let response = host.udp().query("printer.example.net", RecordType::A)?;
    ensure!(response.metadata.response_code == ResponseCode::ServFail);
    etcd.restart(0)?;
    await_values(host.addr(), "printer.example.net.", "A", &["192.0.2.9"])
}

#[test]
#[ignore = "needs idle-cores, etcd"]
fn an_update_whose_confirmation_is_lost_is_applied_once() -> anyhow::Result<()> {
    let etcd = EtcdCluster::start(1)?;
    let proxy = LossyProxy::start(&etcd, "names/lost.", Loss::OneConnection)?;
    let host = UpdateServer::launch(portolan(), &etcd_corefile(&proxy.endpoint_property(), ""))?;
    add("first").apply(host.tcp())?;
    let revision = etcd.revision()?;
    // A second attempt would fail on the prerequisite.
    add("lost").if_absent("lost", "ANY").apply(host.tcp())?;
    ensure!(proxy.has_lost() && etcd.revision()? == revision + 1);
    host.ensure_values("lost", "A", &["192.0.2.9"])?;
    add("next").apply(host.tcp())
}

#[test]
#[ignore = "needs etcd"]
fn a_change_whose_host_dies_before_it_replies_is_served_by_the_others() -> anyhow::Result<()> {
    let etcd = EtcdCluster::start(1)?;
    let proxy = LossyProxy::start(&etcd, "names/lost.", Loss::AllConnections)?;
    let corefile = etcd_corefile(&proxy.endpoint_property(), "");
    let mut dying = UpdateServer::launch(portolan(), &corefile)?;
    let other = start_host(&etcd)?;
    add("first").apply(dying.tcp())?;
    let client = dying.tcp();
    let update = thread::spawn(move || add("lost").apply(client));
    eventually(|| etcd.get(&name_key("lost"))?.context("not committed"))?;
    dying.kill()?;
    ensure!(update.join().is_ok_and(|reply| reply.is_err()));
    await_values(other.addr(), "lost", "A", &["192.0.2.9"])?;
    add("next").if_present("lost", "A").apply(other.tcp())
}

/// Adds a new name at each host, and waits until all hosts serve all names so far.
fn add_at_each(hosts: &[UpdateServer], names: &mut Vec<String>) -> anyhow::Result<()> {
    for host in hosts {
        let name = format!("name{}", names.len());
        // An update can fail while etcd elects a leader.
        eventually(|| add(&name).apply(host.tcp()))?;
        names.push(name);
    }
    for host in hosts {
        for name in &*names {
            await_values(host.addr(), name, "A", &["192.0.2.9"])?;
        }
    }
    Ok(())
}

/// Runs `disturb`, and fails unless the servers answer every query for `name0` meanwhile.
fn while_querying(
    servers: &[SocketAddr],
    disturb: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        let queries = scope.spawn(|| {
            while !is_over.load(Ordering::Relaxed) {
                for &server in servers {
                    ensure!(values(server, "name0", "A")? == ["192.0.2.9"]);
                }
                pause(Duration::from_millis(10));
            }
            Ok(())
        });
        let disturbed = disturb();
        is_over.store(true, Ordering::Relaxed);
        disturbed.and(
            queries
                .join()
                .map_err(|_| anyhow!("the queries panicked"))?,
        )
    })
}
