//! Tests of an etcd that is emptied, restored or full.

use anyhow::ensure;
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_runtime::clock::unix_time;
use portolan_testkit::etcd::EtcdCluster;
use portolan_testkit::servers::free_address;
use portolan_testkit::wait::eventually;

use super::{STORE_FAILED, add, etcd_corefile, name_key, start_host, start_seeded};
use crate::dns::transfers::peer::transfer;
use crate::dynupdate::client::Update;
use crate::dynupdate::fixture::{
    ALLOW_ADMIN, SEED, UpdateServer, ZONE, await_values, corefile, key_file, without_transfer,
};
use crate::problems::{await_cleared, await_raised};
use crate::server::TestServer;
use crate::support::portolan;

const ADDRESS: &[&str] = &["192.0.2.9"];

#[test]
#[ignore = "needs etcd"]
fn hosts_keep_the_records_of_an_emptied_etcd_and_one_puts_them_back() -> anyhow::Result<()> {
    let mut etcd = EtcdCluster::start(1)?;
    let seeded = || start_seeded(&etcd, "seeded A 192.0.2.1\n");
    let hosts = [seeded()?, seeded()?];
    let update = add("printer").delete_rrset("seeded", "A");
    update.apply(hosts[0].tcp())?;
    await_values(hosts[1].addr(), "printer", "A", ADDRESS)?;
    etcd.erase()?;
    for host in &hosts {
        await_raised(host, STORE_FAILED, "portolan record recover example.org")?;
        add("new").expect(host.tcp(), ResponseCode::ServFail)?;
        ensure!(
            host.record("export example.org")?
                .stdout
                .contains("printer")
        );
    }
    ensure!(etcd.get(&name_key("seeded"))?.is_none());

    hosts[0].record("recover example.org")?.ensure_code(0)?;
    for host in &hosts {
        await_cleared(host, STORE_FAILED)?;
        add("new").apply(host.tcp())?;
    }
    let started = start_host(&etcd)?;
    started.ensure_values("printer", "A", ADDRESS)?;
    started.ensure_values("seeded", "A", &[])
}

#[test]
#[ignore = "needs etcd"]
fn putting_records_back_keeps_what_a_new_host_has_added_since() -> anyhow::Result<()> {
    let mut etcd = EtcdCluster::start(1)?;
    let old = start_host(&etcd)?;
    add("nas").apply(old.tcp())?;
    etcd.erase()?;
    await_raised(&old, STORE_FAILED, "portolan record recover example.org")?;
    // Changes have their time in whole seconds.
    let lost_at = unix_time().as_secs();
    ensure!(eventually(|| unix_time().as_secs() > lost_at));
    let new = start_host(&etcd)?;
    let update = Update::new(ZONE).add("nas", 60, "AAAA", "2001:db8::9");
    update.apply(new.tcp())?;

    old.record("recover example.org")?.ensure_code(0)?;

    await_values(new.addr(), "nas", "A", ADDRESS)?;
    new.ensure_values("nas", "AAAA", &["2001:db8::9"])
}

#[test]
#[ignore = "needs etcd"]
fn a_reload_with_another_endpoint_keeps_the_records_until_they_are_put_back() -> anyhow::Result<()>
{
    let old = EtcdCluster::start(1)?;
    let new = EtcdCluster::start(1)?;
    let host = start_host(&old)?;
    add("nas").apply(host.tcp())?;

    host.reload(&etcd_corefile(&new.endpoint_property(), ""))?;

    await_raised(&host, STORE_FAILED, "the zone has vanished")?;
    host.ensure_values("nas", "A", ADDRESS)?;
    add("new").expect(host.tcp(), ResponseCode::ServFail)?;
    host.record("recover example.org")?.ensure_code(0)?;
    start_host(&new)?.ensure_values("nas", "A", ADDRESS)
}

#[test]
#[ignore = "needs etcd"]
fn a_host_with_later_records_keeps_them_when_another_puts_its_own_back() -> anyhow::Result<()> {
    let mut etcd = EtcdCluster::start(1)?;
    let ahead = start_host(&etcd)?;
    let behind = start_host(&etcd)?;
    add("old").apply(behind.tcp())?;
    let unreachable = format!("endpoint http://{}", free_address());
    behind.reload(&etcd_corefile(&unreachable, ""))?;
    add("fresh").apply(ahead.tcp())?;
    etcd.erase()?;
    behind.reload(&etcd_corefile(&etcd.endpoint_property(), ""))?;
    for host in [&ahead, &behind] {
        await_raised(host, STORE_FAILED, "the zone has vanished")?;
    }

    behind.record("recover example.org")?.ensure_code(0)?;

    await_raised(&ahead, STORE_FAILED, "etcd has lost changes")?;
    ahead.record("recover example.org")?.ensure_code(0)?;
    await_values(behind.addr(), "fresh", "A", ADDRESS)
}

#[test]
#[ignore = "needs etcd"]
fn names_that_vanish_without_their_head_are_a_loss() -> anyhow::Result<()> {
    let etcd = EtcdCluster::start(1)?;
    let host = start_host(&etcd)?;
    add("nas").apply(host.tcp())?;

    etcd.delete(&name_key("nas"))?;

    await_raised(&host, STORE_FAILED, "names have vanished")?;
    host.ensure_values("nas", "A", ADDRESS)?;
    host.record("recover example.org")?.ensure_code(0)?;
    ensure!(etcd.get(&name_key("nas"))?.is_some());
    Ok(())
}

#[test]
#[ignore = "needs dig, etcd"]
fn a_zone_file_does_not_take_the_serial_of_the_store() -> anyhow::Result<()> {
    let etcd = EtcdCluster::start(1)?;
    let properties = format!("{ALLOW_ADMIN}\nstore etcd\n{}", etcd.endpoint_property());
    let transferred = corefile(&properties, "file zone.db");
    let private = without_transfer(&transferred);
    let host = UpdateServer::launch(portolan().file("zone.db", SEED), &private)?;
    add("nas").apply(host.tcp())?;

    host.reload(&transferred)?;
    add("printer").apply(host.tcp())?;

    transfer(host.addr(), &[])?;
    ensure!(u64::from(host.serial()?) < unix_time().as_secs() / 2);
    Ok(())
}

#[test]
#[ignore = "needs etcd"]
fn a_host_that_starts_on_an_emptied_etcd_seeds_it_only_when_told() -> anyhow::Result<()> {
    let mut etcd = EtcdCluster::start(1)?;
    let mut host = start_seeded(&etcd, "seeded A 192.0.2.1\n")?;
    let marker = host
        .state_directory()
        .join("dynupdate/example.org.portolan.etcd");
    ensure!(eventually(|| marker.exists()));
    host.kill()?;
    etcd.erase()?;
    let corefile = etcd_corefile(&etcd.endpoint_property(), "file seed.db");
    host.server = TestServer::launch(host.command(), &corefile)?;
    await_raised(&host, STORE_FAILED, "the zone has vanished")?;
    let response = host.udp().query("seeded.example.org", RecordType::A)?;
    ensure!(response.metadata.response_code == ResponseCode::ServFail);
    host.record("export example.org")?.ensure_code(1)?;
    host.record("recover example.org")?.ensure_code(1)?;

    host.record("recover example.org --accept-loss")?
        .ensure_code(0)?;
    await_values(host.addr(), "seeded", "A", &["192.0.2.1"])?;
    await_cleared(&host, STORE_FAILED)
}

#[test]
#[ignore = "needs etcd"]
fn after_a_restore_the_loss_is_accepted_or_undone_for_all_hosts() -> anyhow::Result<()> {
    let mut etcd = EtcdCluster::start(1)?;
    let hosts = [start_host(&etcd)?, start_host(&etcd)?];
    add("old").apply(hosts[0].tcp())?;
    for (name, flag, expected) in [("a", " --accept-loss", &[][..]), ("b", "", ADDRESS)] {
        let backup = etcd.back_up()?;
        add(name).apply(hosts[0].tcp())?;
        await_values(hosts[1].addr(), name, "A", ADDRESS)?;
        etcd.restore_hidden(&backup)?;
        etcd.restart(0)?;
        for host in &hosts {
            await_raised(host, STORE_FAILED, "restored or replaced")?;
            host.ensure_values(name, "A", ADDRESS)?;
        }
        hosts[0]
            .record(&format!("recover example.org{flag}"))?
            .ensure_code(0)?;
        for host in &hosts {
            await_cleared(host, STORE_FAILED)?;
            host.ensure_values(name, "A", expected)?;
            host.ensure_values("old", "A", ADDRESS)?;
        }
    }
    Ok(())
}

#[test]
#[ignore = "needs etcd"]
fn a_full_etcd_is_a_problem_until_a_change_is_stored() -> anyhow::Result<()> {
    let etcd = EtcdCluster::start(1)?;
    let properties = format!("{ALLOW_ADMIN}\nstore etcd\n{}", etcd.endpoint_property());
    let hosts = |address| format!("hosts {{\n{address} nas.example.org\nfallthrough\n}}");
    let host = UpdateServer::launch(portolan(), &corefile(&properties, &hosts("192.0.2.1")))?;
    add("printer").apply(host.tcp())?;
    etcd.set_full(true)?;
    add("new").expect(host.tcp(), ResponseCode::ServFail)?;
    add("printer").apply(host.tcp())?;
    await_raised(&host, STORE_FAILED, "space exceeded")?;
    host.reload(&corefile(&properties, &hosts("192.0.2.2")))?;
    await_raised(&host, "dynupdate_no_serial", "space exceeded")?;
    etcd.set_full(false)?;
    await_cleared(&host, "dynupdate_no_serial")?;
    add("new").apply(host.tcp())?;
    await_cleared(&host, STORE_FAILED)
}

#[test]
#[ignore = "needs etcd"]
fn a_wildcard_does_not_answer_for_names_that_have_not_loaded() -> anyhow::Result<()> {
    let mut etcd = EtcdCluster::start(1)?;
    add("printer").apply(start_host(&etcd)?.tcp())?;
    etcd.kill(0);
    let properties = format!("store etcd\n{}", etcd.endpoint_property());
    let hosts = "hosts {\n192.0.2.80 *.example.org nas.example.org\nfallthrough\n}";
    let command = portolan().file("keys.conf", &key_file());
    let host = TestServer::launch(command, &corefile(&properties, hosts))?;
    await_values(host.addr(), "nas", "A", &["192.0.2.80"])?;
    let response = host.udp().query("printer.example.org", RecordType::A)?;
    ensure!(response.metadata.response_code == ResponseCode::ServFail);
    etcd.restart(0)?;
    await_values(host.addr(), "printer", "A", ADDRESS)?;
    await_values(host.addr(), "other", "A", &["192.0.2.80"])
}
