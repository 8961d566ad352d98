//! Tests of the automatic backups, and of restores after and during a fault.

use std::fs;
use std::time::UNIX_EPOCH;

use anyhow::{Context as _, ensure};
use portolan_testkit::etcd::EtcdCluster;
use portolan_testkit::http;
use portolan_testkit::process::Signal;
use portolan_testkit::wait::eventually;
use serde_json::json;

use super::clock::DAY;
use super::host::Host;
use crate::backup::fixture::{file_with, rules};
use crate::dns::transfers::peer::transfer;
use crate::problems::{await_cleared, await_raised};

const DAMAGE: &[u8] = b"not a database";

#[test]
#[ignore = "needs mounts, faketime"]
fn the_newest_good_of_three_backups_takes_over_and_is_reported_until_it_is_dismissed()
-> anyhow::Result<()> {
    let mut host = Host::start("blocklist")?;
    // The first change of a run is saved at once.
    for number in 1..=4 {
        host.output(&format!("block deny n{number}.example.net"))?;
        host.until(|host| {
            let files = host.disk.files(".redb")?;
            let newest = format!("/settings-{number}-");
            ensure!(
                files.len() == 1 + number.min(3)
                    && files
                        .iter()
                        .any(|path| path.to_string_lossy().contains(&newest)),
                "{files:?}"
            );
            Ok(())
        })?;
        host.restart()?;
    }
    host.server.end()?;
    for path in &host.disk.files(".redb")?[2..] {
        fs::write(path, DAMAGE)?;
    }
    host.start_again()?;
    host.await_answers("n3.example.net", "n4.example.net")?;
    host.await_files(".damaged-1", 2)?;
    host.restart()?;
    await_raised(&host.server, "settings_recovered", "Later changes are lost")?;
    ensure!(host.output("dismiss")?.contains("Dismissed 1 lost change"));
    await_cleared(&host.server, "settings_recovered")?;
    host.restart()?;
    ensure!(!host.run("status", "")?.stdout.contains("automatic backup"));
    Ok(())
}

#[test]
#[ignore = "needs mounts, faketime"]
fn a_backup_applies_even_if_the_damaged_file_is_on_a_read_only_disk() -> anyhow::Result<()> {
    let mut host = Host::start("blocklist")?;
    host.output("block deny ads.example.net")?;
    host.await_files(".redb", 2)?;
    host.server.end()?;
    fs::write(host.disk.path().join("settings.redb"), DAMAGE)?;
    host.disk.make_read_only()?;
    host.start_again()?;
    host.await_answers("ads.example.net", "www.example.net")?;
    await_raised(&host.server, "settings_recovered", "")?;
    ensure!(host.output("backup -")?.contains("ads.example.net"));
    Ok(())
}

#[test]
#[ignore = "needs mounts, faketime"]
fn a_stop_makes_a_backup_and_a_nearly_full_disk_leaves_no_empty_database() -> anyhow::Result<()> {
    let mut host = Host::start("blocklist")?;
    host.output("block deny first.example.net")?;
    host.await_files(".redb", 2)?;
    host.restore(&file_with(rules(2_000, "example.net")).to_string())?;
    host.server.end()?;
    fs::remove_file(host.disk.path().join("settings.redb"))?;
    let room = host.disk.path().join("room");
    fs::write(&room, vec![1; 100 << 10])?;
    host.disk.fill()?;
    fs::remove_file(room)?;
    host.start_again()?;
    await_raised(&host.server, "settings_not_stored", "stay in effect")?;
    host.kill()?;
    host.disk.free()?;
    host.start_again()?;
    host.await_answers("n1999.example.net", "first.example.net")
}

#[test]
#[ignore = "needs mounts, faketime"]
fn deleted_settings_whose_backups_are_damaged_are_reported_until_a_restore() -> anyhow::Result<()> {
    let mut host = Host::start("blocklist")?;
    host.output("block deny ads.example.net")?;
    host.server.end()?;
    fs::remove_file(host.disk.path().join("settings.redb"))?;
    host.disk
        .files(".redb")?
        .iter()
        .try_for_each(|path| fs::write(path, DAMAGE))?;
    host.start_again()?;
    await_raised(&host.server, "settings_not_stored", "portolan restore")?;
    host.restore(&file_with(rules(1, "example.net")).to_string())?;
    host.await_answers("n0.example.net", "")?;
    ensure!(host.disk.has(DAMAGE)?);
    Ok(())
}

#[test]
#[ignore = "needs mounts, faketime"]
fn settings_that_are_deleted_or_overwritten_under_a_running_server_are_stored_again()
-> anyhow::Result<()> {
    let mut host = Host::start("blocklist")?;
    host.restore(&file_with(rules(5_000, "example.net")).to_string())?;
    let path = host.disk.path().join("settings.redb");
    let noise: Vec<_> = fs::read(&path)?.iter().map(|byte| byte ^ 0x55).collect();
    fs::write(&path, noise)?;
    host.output("block deny later.example.net")?;
    ensure!(
        host.server.count("panicked") == 0,
        "{}",
        host.server.output()
    );
    host.restart()?;
    host.await_answers("n7.example.net later.example.net", "")?;

    // A stopping server has 5 s to write the file again, in which busy cores cannot write many rules.
    let mut host = Host::start("blocklist")?;
    host.output("block deny later.example.net")?;
    host.restart()?;
    host.disk.files("")?.iter().try_for_each(fs::remove_file)?;
    host.restart()?;
    host.await_answers("later.example.net", "")
}

#[test]
#[ignore = "needs mounts, faketime"]
fn the_password_logs_in_on_a_read_only_disk() -> anyhow::Result<()> {
    let mut host = Host::start("blocklist")?;
    host.run("password", "correct-horse\n")?.ensure_code(0)?;
    host.server.end()?;
    host.disk.make_read_only()?;
    host.start_again()?;
    let login = http::post_form(
        host.server.ports.health,
        "/login",
        &["Origin: http://localhost"],
        "token=correct-horse",
    )?;
    ensure!(login.field("set-cookie").is_some(), "{login:?}");
    Ok(())
}

#[test]
#[ignore = "needs mounts, faketime"]
fn a_restore_does_not_empty_a_zone_that_shares_its_damaged_database() -> anyhow::Result<()> {
    let mut host = Host::start(
        "dynupdate example.org {;database @disk/both;};dynupdate example.net {;database @disk/both;}",
    )?;
    host.output("record set nas.example.org A 192.0.2.20")?;
    host.output("record set nas.example.net A 192.0.2.20")?;
    let whole = host.output("backup -")?;
    host.server.end()?;
    fs::write(host.disk.path().join("both"), DAMAGE)?;
    host.start_again()?;
    host.server.await_count("dynupdate_store_failed", 2)?;
    let mut part: serde_json::Value = serde_json::from_str(&whole)?;
    part["zones"].as_array_mut().context("no zones")?.pop();
    ensure!(
        host.run("restore -", &part.to_string())?
            .stderr
            .contains("shares a damaged database")
    );
    host.restore(&whole)?;
    host.await_answers("", "nas.example.org nas.example.net")
}

#[test]
#[ignore = "needs mounts, faketime"]
fn a_restore_sets_damaged_settings_aside_unless_it_is_a_dry_run_or_invalid() -> anyhow::Result<()> {
    let mut host = Host::start("blocklist")?;
    host.server.end()?;
    let path = host.disk.path().join("settings.redb");
    fs::write(&path, DAMAGE)?;
    host.start_again()?;
    await_raised(&host.server, "settings_not_stored", "portolan restore")?;
    let backup = file_with(rules(1, "example.net")).to_string();
    host.run("restore - --dry-run", &backup)?.ensure_code(0)?;
    ensure!(host.restore(&backup.replace("deny", "maybe")).is_err());
    ensure!(fs::read(&path)? == DAMAGE);

    ensure!(host.restore(&backup)?.contains("The password is lost"));
    await_cleared(&host.server, "settings_not_stored")?;
    host.restart()?;
    host.await_answers("n0.example.net", "")?;
    ensure!(host.disk.has(DAMAGE)?);
    Ok(())
}

#[test]
#[ignore = "needs mounts, faketime"]
fn databases_that_are_damaged_under_a_running_server_are_written_again_from_memory()
-> anyhow::Result<()> {
    let mut host = Host::start("blocklist;dynupdate example.org")?;
    host.output("block deny ads.example.net")?;
    host.output("record set nas.example.org A 192.0.2.20")?;
    for file in ["settings.redb", "dynupdate/example.org.redb"] {
        fs::write(host.disk.path().join(file), DAMAGE)?;
    }
    host.output("block deny later.example.net")?;
    await_raised(&host.server, "dynupdate_store_failed", "is damaged")?;
    host.output("record recover example.org")?;
    host.restart()?;
    host.await_answers("ads.example.net later.example.net", "nas.example.org")?;
    host.await_files(".damaged-1", 2)
}

#[test]
#[ignore = "needs mounts, etcd, faketime"]
fn an_interrupted_restore_is_reported_by_the_command_and_at_the_next_start() -> anyhow::Result<()> {
    let mut etcd = EtcdCluster::start(1)?;
    let mut host = Host::start(&format!(
        "blocklist;dynupdate example.org {{;store etcd;{};}}",
        etcd.endpoint_property()
    ))?;
    host.output("record set nas.example.org A 192.0.2.20")?;
    let mut backup = file_with(rules(1, "example.net"));
    backup["zones"] =
        json!([{"name": "example.org.", "records": ["www.example.org. 60 IN A 192.0.2.1"]}]);
    let backup = backup.to_string();
    // The restore waits for etcd, and the server is killed meanwhile.
    etcd.freeze(0)?;
    let ended = std::thread::scope(|scope| {
        let restoring = scope.spawn(|| host.run("restore -", &backup));
        host.await_files("/restore-unfinished", 1)?;
        host.server.process.signal(Signal::SIGKILL)?;
        restoring.join().ok().context("a panic")?
    })?;
    ensure!(ended.stderr.contains("run it again"), "{ended:?}");
    etcd.thaw(0)?;
    host.server.process.wait()?;
    host.start_again()?;
    await_raised(
        &host.server,
        "restore_unfinished",
        "Restore the backup again",
    )?;
    host.until(|host| host.restore(&backup).map(drop))?;
    await_cleared(&host.server, "restore_unfinished")?;
    host.await_files("/restore-unfinished", 0)
}

const START_OF_2026: u32 = 1_767_225_600;

const TRANSFERRED: &str = "dynupdate example.org;transfer example.org {;to *;}";

/// Adds a record, and returns the serial of the version that has it.
fn serial_with(host: &Host, name: &str) -> anyhow::Result<u32> {
    host.output(&format!("record set {name}.example.org A 192.0.2.1"))?;
    let records = eventually(|| {
        let records = transfer(host.server.addr(), &[])?;
        ensure!(records.iter().any(|record| record.starts_with(name)));
        Ok(records)
    })?;
    let soa = records.iter().find(|record| record.contains(" IN SOA "));
    Ok(soa
        .and_then(|soa| soa.split(' ').nth(6))
        .context("no SOA")?
        .parse()?)
}

#[test]
#[ignore = "needs mounts, dig, faketime"]
fn a_serial_that_a_wrong_clock_has_raised_never_falls_even_on_a_new_host() -> anyhow::Result<()> {
    let mut host = Host::start(TRANSFERRED)?;
    host.clock.shift(400 * DAY)?;
    let mut serials = vec![serial_with(&host, "ahead")?];
    host.kill()?;
    host.clock.shift(0)?;
    host.start_again()?;
    serials.push(serial_with(&host, "corrected")?);
    let mut new = Host::start(TRANSFERRED)?;
    new.restore(&host.output("backup -")?)?;
    serials.push(serial_with(&new, "restored")?);
    new.restart()?;
    serials.push(serial_with(&new, "restarted")?);
    ensure!(
        serials.is_sorted_by(|earlier, later| earlier < later),
        "{serials:?}"
    );
    Ok(())
}

#[test]
#[ignore = "needs mounts, dig, faketime"]
fn the_serial_of_a_seeded_zone_is_passed_on_a_host_without_the_seed() -> anyhow::Result<()> {
    let started: u32 = UNIX_EPOCH.elapsed()?.as_secs().try_into()?;
    let host = Host::start(TRANSFERRED)?;
    let mut backup = file_with([]);
    let base = 2_026_010_101_u32;
    let soa =
        format!("example.org. 60 IN SOA ns.example.org. admin.example.org. {base} 60 60 600 60");
    backup["zones"] = json!([{"name": "example.org.", "serial": base, "serial_base": base, "records": [soa, "example.org. 60 IN NS ns.example.net."]}]);
    host.restore(&backup.to_string())?;
    let served_by_other = base + (started - START_OF_2026);
    ensure!(serial_with(&host, "later")? > served_by_other);
    Ok(())
}

#[test]
#[ignore = "needs mounts, faketime"]
fn serials_that_cannot_be_stored_any_more_are_a_problem() -> anyhow::Result<()> {
    let mut host =
        Host::start("zone example.org {;ns ns.example.net;};transfer example.org {;to *;}")?;
    host.await_files("/serials", 1)?;
    host.server.end()?;
    host.disk.make_read_only()?;
    host.start_again()?;
    await_raised(&host.server, "serials_not_stored", "Read-only").map(drop)
}
