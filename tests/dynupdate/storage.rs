//! Tests of the embedded database: restarts, a full disk and damage.

use std::fs::{self, File};
use std::io;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::program::require_root;
use portolan_testkit::wait::{clock, median_limit};
use tempfile::TempDir;

use super::client::Update;
use super::fixture::{
    ALLOW_ADMIN, SEED, UpdateServer, ZONE, await_line, corefile, without_transfer,
};
use crate::cli::fixture::BINARY;
use crate::problems::await_raised;
use crate::server::TestServer;
use crate::support::portolan;

const OTHER_ZONE: &str =
    "example.net:@dns {\nbind 127.0.0.1\nhosts {\n192.0.2.7 nas.example.net\n}\n}\n";

fn add(name: &str) -> Update {
    Update::new(ZONE).add(name, 60, "A", "192.0.2.9")
}

#[test]
fn after_a_restart_the_database_wins_over_a_changed_seed_file() -> anyhow::Result<()> {
    let seed = format!("{SEED}kept A 192.0.2.1\ndeleted A 192.0.2.2\n");
    let mut server = UpdateServer::seeded(&seed)?;
    let update = add("printer").delete_rrset("deleted", "A");
    update.apply(server.udp())?;
    server.server.end()?;
    let database = server.state_directory().join("dynupdate/example.org.redb");
    ensure!(database.exists());
    ensure!(fs::read_to_string(server.process.directory().join("seed.db"))? == seed);

    let changed = format!("{SEED}kept A 192.0.2.3\ndeleted A 192.0.2.2\nnew A 192.0.2.4\n");
    server.replace_file("seed.db", &changed);
    server.start_again()?;
    server.ensure_values("printer", "A", &["192.0.2.9"])?;
    server.ensure_values("kept", "A", &["192.0.2.1"])?;
    server.ensure_values("deleted", "A", &[])?;
    server.ensure_values("new", "A", &[])?;
    server.replace_corefile(&without_transfer(&corefile(ALLOW_ADMIN, "")));
    server.server.end()?;
    server.start_again()?;
    ensure!(server.serial()? == 2);
    Ok(())
}

#[test]
#[ignore = "needs idle-cores"]
fn timing_stored_updates_are_acknowledged_within_the_timeout_of_kea() -> anyhow::Result<()> {
    let server = UpdateServer::start()?;
    let mut times = Vec::new();
    for number in 0..21 {
        let begin = clock();
        add(&format!("h{number}")).apply(server.udp())?;
        times.push(begin.elapsed());
    }
    times.sort();
    let limit = median_limit(Duration::from_millis(100));
    ensure!(times[times.len() / 2] < limit, "{times:?}");
    Ok(())
}

#[test]
#[ignore = "needs mounts"]
fn a_full_disk_fails_the_update_and_changes_nothing() -> anyhow::Result<()> {
    require_root()?;
    let script = r#"mkdir disk && mount -t tmpfs -o size=4m tmpfs disk && exec "$0""#;
    let command = ProcessBuilder::program("unshare")?.args(["--mount", "sh", "-c", script, BINARY]);
    let properties = format!("database disk/records.db\n{ALLOW_ADMIN}");
    let server = UpdateServer::launch(command, &corefile(&properties, ""))?;
    add("before").apply(server.udp())?;
    let disk = format!("/proc/{}/cwd/disk", server.process.pid());
    let filler = format!("{disk}/filler");
    let filled = io::copy(&mut io::repeat(1), &mut File::create(&filler)?);
    ensure!(filled.is_err_and(|error| error.kind() == io::ErrorKind::StorageFull));

    // The first updates may fit into pages that the file already has.
    let text = format!("{} ", "x".repeat(250)).repeat(100);
    let mut names = (0..200).map(|number| format!("h{number}"));
    let (failed, reply) = loop {
        let name = names.next().context("no update has failed")?;
        let reply = add(&name).add(&name, 60, "TXT", &text).send(server.tcp())?;
        if reply.rcode != ResponseCode::NoError {
            break (name, reply);
        }
    };
    ensure!(reply.rcode == ResponseCode::ServFail, "{reply:?}");
    ensure!(reply.ede.is_some(), "{reply:?}");
    await_line(&server.process, &["No space left"])?;
    server.ensure_values("before", "A", &["192.0.2.9"])?;
    server.ensure_values(&failed, "A", &[])?;

    fs::remove_file(&filler)?;
    add("after").apply(server.udp())?;
    // A second server reads a copy of the file, because the disk vanishes with the first one.
    let directory = TempDir::new()?;
    let copy = directory.path().join("records.db");
    fs::copy(format!("{disk}/records.db"), &copy)?;
    let properties = format!("database {}", copy.display());
    let restarted = UpdateServer::launch(portolan(), &corefile(&properties, ""))?;
    for server in [&server, &restarted] {
        server.ensure_values("before", "A", &["192.0.2.9"])?;
        server.ensure_values("after", "A", &["192.0.2.9"])?;
        server.ensure_values(&failed, "A", &[])?;
    }
    Ok(())
}

#[test]
fn a_damaged_database_costs_only_its_zone_and_is_not_replaced_by_the_seed() -> anyhow::Result<()> {
    let directory = TempDir::new()?;
    let path = directory.path().join("records.db");
    let properties = format!("file seed.db\ndatabase {}\n{ALLOW_ADMIN}", path.display());
    let corefile = corefile(&properties, "") + OTHER_ZONE;
    let mut server = UpdateServer::launch(portolan().file("seed.db", SEED), &corefile)?;
    add("printer").apply(server.udp())?;
    server.server.end()?;
    let intact = fs::read(&path)?;

    let mut without_pages = intact.clone();
    without_pages[4096..].fill(0xff);
    let mut changed_name = intact.clone();
    for start in 0..intact.len() {
        if intact[start..].starts_with(b"printer") {
            changed_name[start] ^= 1;
        }
    }
    ensure!(changed_name != intact);
    // The database library rewrites the header, which is the first page, when it opens a file.
    let body = |bytes: &[u8]| bytes.get(4096..).unwrap_or(bytes).to_vec();
    for (damage, bytes) in [
        ("another kind of file", b"not a database".to_vec()),
        ("a truncated file", intact[..intact.len() / 2].to_vec()),
        ("overwritten pages", without_pages),
        ("a flipped bit", changed_name),
    ] {
        fs::write(&path, &bytes)?;
        let mut failed = TestServer::spawn(server.command(), server.ports, &corefile)?;
        failed
            .ports
            .await_address("nas.example.net", [192, 0, 2, 7])?;
        await_raised(&failed, "dynupdate_store_failed", "records.db").context(damage)?;
        let response = failed.udp().query("printer.example.org", RecordType::A)?;
        ensure!(response.metadata.response_code == ResponseCode::ServFail);
        failed.end()?;
        ensure!(!failed.output().contains("panicked"), "{damage}");
        ensure!(body(&fs::read(&path)?) == body(&bytes), "{damage}: changed");
    }
    fs::write(&path, intact)?;
    server.start_again()?;
    server.ensure_values("printer", "A", &["192.0.2.9"])
}

#[test]
#[ignore = "needs mounts"]
fn a_database_on_a_read_only_disk_is_served_even_after_a_crash() -> anyhow::Result<()> {
    require_root()?;
    let mut writable = UpdateServer::start()?;
    add("printer").apply(writable.udp())?;
    writable.kill()?;
    let state = writable.state_directory().display();
    let script = format!(r#"mount --bind -o ro {state} {state} && exec "$0""#);
    let command =
        ProcessBuilder::program("unshare")?.args(["--mount", "sh", "-c", &script, BINARY]);
    let properties = format!("database {state}/dynupdate/example.org.redb\n{ALLOW_ADMIN}");
    let server = UpdateServer::launch(command, &corefile(&properties, ""))?;
    server.ensure_values("printer", "A", &["192.0.2.9"])?;
    await_raised(&server, "dynupdate_store_failed", "Read-only file system")?;
    add("new").expect(server.udp(), ResponseCode::ServFail)?;
    server.ensure_values("printer", "A", &["192.0.2.9"])
}

#[test]
fn a_deleted_database_is_reported_without_an_update() -> anyhow::Result<()> {
    let server = UpdateServer::start()?;
    add("printer").apply(server.udp())?;
    fs::remove_dir_all(server.state_directory().join("dynupdate"))?;
    await_raised(&server, "dynupdate_store_failed", "deleted")?;
    server.ensure_values("printer", "A", &["192.0.2.9"])
}
