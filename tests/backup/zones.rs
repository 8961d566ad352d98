//! Tests of the dynamic zones in a backup.

use std::time::Duration;

use anyhow::ensure;
use portolan_testkit::etcd::EtcdCluster;
use portolan_testkit::wait::{eventually, pause};
use serde_json::json;

use super::fixture::{
    ADS, Household, SAMPLE, backup, ensure_refused, file_with, is_blocked, output, restore,
};
use crate::dynupdate::client::Update;
use crate::dynupdate::fixture::{
    ALLOW_ADMIN, SEED, UpdateServer, ZONE, await_values, corefile, values, without_transfer,
};
use crate::support::portolan;

#[test]
fn serials_only_rise_on_the_same_server_and_on_a_fresh_one() -> anyhow::Result<()> {
    let transferred = corefile(&format!("file seed.db\n{ALLOW_ADMIN}"), "");
    for corefile in [without_transfer(&transferred), transferred] {
        let start = |seed| UpdateServer::launch(portolan().file("seed.db", seed), &corefile);
        let later_seed = SEED.replace("admin 1 ", "admin 900000 ");
        let first = start(&later_seed)?;
        let fresh = start(SEED)?;
        // A zone that returns to its last numbered content keeps that serial.
        let file = backup(&first)?
            .to_string()
            .replace("192.0.2.53", "192.0.2.54");
        let saved = first.serial()?;
        output(&first, "record set later.example.org A 192.0.2.1", "")?;
        // The serial of a transferred zone follows the clock, in seconds.
        pause(Duration::from_secs(2));
        for (server, passed) in [(&first, first.serial()?), (&fresh, saved)] {
            restore(server, &file)?;
            server.ensure_values("later", "A", &[])?;
            ensure!(
                eventually(|| server.serial().is_ok_and(|it| it > passed)),
                "{:?} after {passed}",
                server.serial()
            );
        }
    }
    Ok(())
}

#[test]
#[ignore = "needs etcd"]
fn a_zone_moves_between_the_stores_and_reaches_all_hosts_of_etcd() -> anyhow::Result<()> {
    let mut etcd = EtcdCluster::start(1)?;
    let store = format!("store etcd\n{}", etcd.endpoint_property());
    let first = &Household::launch(portolan(), &store)?.server;
    let second = &Household::launch(portolan(), &store)?.server;
    // These names need several transactions.
    let names: String = (0..300)
        .map(|number| format!("n{number} A 192.0.2.1\n"))
        .collect();
    let local = UpdateServer::seeded(&format!("{SEED}{names}"))?;
    let mut small = backup(first)?;
    small["zones"][0]["records"] = json!(["a.example.org. 60 IN A 192.0.2.1"]);
    let report = restore(first, backup(&local)?)?;
    ensure!(
        report.contains("301 added") && report.contains("SOA and NS"),
        "{report}"
    );
    let records = backup(first)?["zones"][0]["records"].take();
    ensure!(eventually(
        || backup(second).is_ok_and(|it| it["zones"][0]["records"] == records)
    ));

    output(second, "record set n7.example.org A 192.0.2.2", "")?;
    ensure!(restore(&local, backup(second)?)?.contains("change n7.example.org"));
    local.ensure_values("n7", "A", &["192.0.2.2"])?;
    let serial = first.serial()?;
    restore(second, small)?;
    await_values(first.addr(), "ns", "A", &[])?;
    ensure!(eventually(|| first.serial().is_ok_and(|it| it > serial)));

    etcd.kill(0);
    ensure_refused(first, SAMPLE, "etcd")?;
    ensure!(!is_blocked(first, ADS)?);
    Ok(())
}

#[test]
fn views_keep_their_own_records_whatever_the_order_of_their_blocks() -> anyhow::Result<()> {
    let [one, two] = ["1", "2"].map(|view| {
        format!(
            "{ZONE}:@dns {{\nbind 127.0.0.1 127.0.0.2\nview v{view} {{\nexpr server_ip() == '127.0.0.{view}'\n}}\n\
             tsig {{\nsecrets keys.conf\n}}\ndynupdate {{\n{ALLOW_ADMIN}\ndatabase {view}.redb\n}}\n}}\n"
        )
    });
    let first = UpdateServer::launch(portolan(), &format!("{one}{two}"))?;
    let second = UpdateServer::launch(portolan(), &format!("{two}{one}"))?;
    Update::new(ZONE)
        .add("private", 60, "A", "192.0.2.1")
        .apply(first.tcp())?;
    restore(&second, backup(&first)?)?;
    second.ensure_values("private", "A", &["192.0.2.1"])?;
    ensure!(values(second.at("127.0.0.2")?, "private", "A")?.is_empty());
    ensure_refused(&second, SAMPLE, "change the field 'store'")?;
    ensure_refused(
        &UpdateServer::start()?.server,
        backup(&first)?,
        "change the field 'store'",
    )
}

#[test]
fn a_zone_stays_if_the_file_lacks_it_or_exceeds_its_limit() -> anyhow::Result<()> {
    let server = &Household::launch(portolan(), "max_records 1")?.server;
    output(server, "record set old.example.org A 192.0.2.1", "")?;
    ensure_refused(server, SAMPLE, "max_records")?;
    let mut file = file_with([]);
    ensure!(restore(server, &file)?.contains("stay as they are"));
    server.ensure_values("old", "A", &["192.0.2.1"])?;
    file["zones"] = json!([{"name": ZONE, "records": ["new.example.org. 60 IN A 192.0.2.2"]}]);
    restore(server, file)?;
    server.ensure_values("new", "A", &["192.0.2.2"])
}
