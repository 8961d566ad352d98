//! Tests of the settings in backups, and of the samples of their stored forms.
//!
//! Every later release must read the files in `samples`, so never change them.

use std::fs;

use anyhow::ensure;
use serde_json::json;

use super::host::{Host, WWW, ensure_has, one_line, resolver};
use super::house::Machine::Nas;
use super::house::{GOOGLE, House, LAPTOP, QUAD9, UNLISTED};
use crate::support::portolan;

#[test]
fn a_restore_brings_the_servers_to_a_new_host_without_testing_them() -> anyhow::Result<()> {
    let original = resolver(1)?;
    let chosen = resolver(2)?;
    let office = resolver(3)?;
    let old = Host::forwarding_to(&original)?;
    let empty = old.run("backup -", "")?.stdout;
    old.output(&format!("upstreams set {}", chosen.addr()))?;
    old.output(&format!("upstreams set {} --zone corp", office.addr()))?;
    let stored = old.stored()?;
    ensure!(
        stored.contains(&(".".to_owned(), json!({"servers": [chosen.addr()]}))),
        "{stored:?}"
    );
    let backup = old.run("backup -", "")?.stdout;
    drop(office);

    let new = Host::forwarding_to(&original)?;
    ensure_has(&restore(&new, &backup)?, &["Upstreams"])?;
    ensure!(new.stored()? == stored);
    new.await_answers(&[(WWW, "192.0.2.2")])?;
    restore(&new, &empty)?;
    new.await_answers(&[(WWW, "192.0.2.1")])?;

    let directives = format!("custom-records;forward . {}", original.addr());
    let without = Host::start(portolan(), &directives)?;
    ensure_has(&restore(&without, &backup)?, &["no effect"])?;
    without.ensure_answers(&[(WWW, "192.0.2.1")])
}

#[test]
#[ignore = "needs namespaces, dnsmasq, ip"]
fn the_samples_of_the_last_known_upstreams_and_of_a_backup_are_read() -> anyhow::Result<()> {
    let house = House::start()?;
    let _router = house.openwrt("lan")?;
    let answers = [
        (WWW, GOOGLE.answer),
        ("wiki.corp", UNLISTED.answer),
        ("laptop.lan", LAPTOP),
        ("laptop", LAPTOP),
        (LAPTOP, "laptop.lan"),
    ];
    let mut nas = house.home(Nas)?;
    nas.server.end()?;
    let state = nas.state.path();
    fs::remove_dir_all(state)?;
    fs::create_dir_all(state.join("recovery"))?;
    let sample = include_str!("samples/upstreams");
    fs::write(state.join("recovery/upstreams"), sample)?;
    nas.start_again()?;
    nas.ensure_answers(&answers)?;

    nas.output("upstreams reset --router")?;
    nas.output("upstreams reset")?;
    nas.ensure_answers(&[(WWW, QUAD9.answer), ("laptop.lan", "")])?;
    restore(&nas, include_str!("samples/backup.json"))?;
    nas.await_answers(&answers)
}

fn restore(host: &Host, backup: &str) -> anyhow::Result<String> {
    let ended = host.run("restore -", backup)?;
    ended.ensure_code(0)?;
    Ok(one_line(&ended))
}
