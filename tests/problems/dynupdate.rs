//! Tests of the problems of dynamic zones, and of when their databases are opened.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};

use anyhow::ensure;
use hickory_proto::op::ResponseCode;
use portolan_testkit::program::require_root;
use tempfile::TempDir;

use super::{await_cleared, await_raised};
use crate::cli::fixture::run;
use crate::dynupdate::client::Update;
use crate::dynupdate::fixture::{ALLOW_ADMIN, ZONE, corefile, key_file};
use crate::server::TestServer;
use crate::support::portolan;

#[test]
fn a_zone_in_memory_and_a_full_zone_are_reported() -> anyhow::Result<()> {
    let corefile = corefile(&format!("{ALLOW_ADMIN}\nmax_records 1"), "");
    let server = TestServer::launch(portolan().file("keys.conf", &key_file()), &corefile)?;
    await_raised(&server, "dynupdate_not_stored", "database PATH")?;

    let add = |name| Update::new(ZONE).add(name, 60, "A", "192.0.2.9");
    add("one").apply(server.udp())?;
    add("two").expect(server.udp(), ResponseCode::Refused)?;
    await_raised(&server, "dynupdate_zone_full", "raise max_records")?;
    Update::new(ZONE)
        .delete_rrset("one", "A")
        .apply(server.udp())?;
    await_cleared(&server, "dynupdate_zone_full")
}

#[test]
fn check_reports_a_bad_seed_file_and_creates_no_database() -> anyhow::Result<()> {
    let directory = TempDir::new()?;
    let root = directory.path().to_string_lossy();
    let path = format!("{root}/Corefile");
    let directive = "dynupdate {\n file seed.db\n database records.redb\n }";
    fs::write(
        &path,
        format!("{ZONE} {{\n root {root}\n {directive}\n}}\n"),
    )?;
    fs::write(
        format!("{root}/seed.db"),
        "@ 60 SOA a b 1 2 3 4 5\nx 60 A nonsense\n",
    )?;
    let output = format!("{:?}", run(&["check", &path], &[])?);
    ensure!(output.contains("seed.db:2"), "{output}");
    ensure!(directory.path().read_dir()?.count() == 2);
    Ok(())
}

#[test]
#[ignore = "needs root"]
fn a_server_that_starts_as_root_opens_the_database_as_its_final_user() -> anyhow::Result<()> {
    require_root()?;
    let directory = TempDir::new()?;
    fs::set_permissions(&directory, Permissions::from_mode(0o777))?;
    let path = directory.path().join("records.redb");
    let corefile = corefile(&format!("{ALLOW_ADMIN}\ndatabase {}", path.display()), "");
    let command = portolan()
        .file("keys.conf", &key_file())
        .args(["--user", "1234:1234"]);
    let server = TestServer::launch(command.clone(), &corefile)?;
    let update = Update::new(ZONE).add("one", 60, "A", "192.0.2.9");
    update.apply(server.udp())?;
    ensure!(path.metadata()?.uid() == 1234);
    let ports = server.ports;
    drop(server);

    fs::write(&path, "damaged")?;
    let server = TestServer::spawn(command, ports, &corefile)?;
    server.process.wait_for_line("the file is damaged")?;
    ensure!(fs::read(&path)? == b"damaged");
    Ok(())
}

#[test]
fn a_deleted_database_is_noticed_before_a_change_is_confirmed() -> anyhow::Result<()> {
    let directory = TempDir::new()?;
    let path = directory.path().join("records.redb");
    let properties = format!("{ALLOW_ADMIN}\ndatabase {}", path.display());
    let start = |properties: &str| {
        TestServer::launch(
            portolan().file("keys.conf", &key_file()),
            &corefile(properties, ""),
        )
    };
    let mut server = start(&properties)?;
    let add = |name| Update::new(ZONE).add(name, 60, "A", "192.0.2.9");
    add("one").apply(server.udp())?;
    fs::remove_file(&path)?;
    add("two").expect(server.udp(), ResponseCode::ServFail)?;
    await_raised(&server, "dynupdate_store_failed", "portolan record export")?;

    let seed = directory.path().join("seed");
    let socket = format!("portolan/{}", server.ports.dns);
    fs::write(
        &seed,
        run(&["record", "export", ZONE, "--at", &socket], &[])?.stdout,
    )?;
    server.end()?;
    let server = start(&format!("{properties}\nfile {}", seed.display()))?;
    server
        .ports
        .await_address(&format!("one.{ZONE}"), [192, 0, 2, 9])
}

#[test]
fn a_key_whose_updates_keep_being_rejected_is_reported_until_one_is_valid() -> anyhow::Result<()> {
    let server = TestServer::launch(
        portolan().file("keys.conf", &key_file()),
        &corefile(ALLOW_ADMIN, ""),
    )?;
    let update = Update::new(ZONE).add("one", 60, "A", "192.0.2.9");
    let mut message = update.encode()?;
    crate::dynupdate::client::sign(&mut message, "admin")?;
    // A changed flag makes the signature as wrong as another secret would.
    message[2] ^= 1;
    for _ in 0..3 {
        ensure!(server.udp().exchange(&message)?.is_some());
    }
    await_raised(&server, "updates_rejected", "key admin")?;
    update.apply(server.udp())?;
    await_cleared(&server, "updates_rejected")?;
    let elsewhere = Update::new("example.net").add("one", 60, "A", "192.0.2.9");
    for _ in 0..3 {
        ensure!(elsewhere.apply(server.udp()).is_err());
    }
    await_raised(&server, "updates_rejected", "example.net are rejected")?;
    for _ in 0..3 {
        ensure!(server.udp().exchange(&update.encode()?)?.is_some());
    }
    await_raised(&server, "updates_rejected", "not signed").map(drop)
}

#[test]
fn a_key_whose_updates_keep_being_refused_is_reported_until_one_succeeds() -> anyhow::Result<()> {
    let corefile = corefile("allow admin one.example.org A", "");
    let server = TestServer::launch(portolan().file("keys.conf", &key_file()), &corefile)?;
    let add = |name| Update::new(ZONE).add(name, 60, "A", "192.0.2.9");
    for _ in 0..3 {
        add("two").expect(server.udp(), ResponseCode::Refused)?;
    }
    await_raised(&server, "updates_refused", "allow admin two.example.org A")?;
    add("one").apply(server.udp())?;
    await_cleared(&server, "updates_refused")
}
