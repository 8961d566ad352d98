//! Tests that a server started as root drops its privileges after binding its ports.

use std::fs;
use std::fs::Permissions;
use std::net::{IpAddr, SocketAddr};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::path::Path;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::client::DnsClient;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::process::{Signal, TestProcess};
use portolan_testkit::program::require_root;
use portolan_testkit::wait::eventually;
use tempfile::TempDir;

use super::fake::FakeEngine;
use super::server::addresses;
use crate::support::portolan;

/// The initial listening address: a loopback address that no other test uses, with a privileged
/// port.
const FIRST: &str = "127.86.1.1:54";

/// The address that a reload adds.
const SECOND: &str = "127.86.1.1:55";

/// A server block that serves the fake engine's containers.
const BLOCK: &str = "\
.:PORT {
    bind 127.86.1.1
    docker-cluster {
        host_ip 192.0.2.1
        label names
    }
}
";

#[test]
#[ignore = "needs root"]
fn all_threads_drop_root_and_keep_only_net_bind_service() -> anyhow::Result<()> {
    require_root()?;
    let directory = open_directory()?;
    let engine = FakeEngine::start(&directory)?;
    let socket = directory.path().join("docker.sock");
    chown(&socket, None, Some(4242))?;
    fs::set_permissions(&socket, Permissions::from_mode(0o660))?;
    engine
        .control()
        .run(FakeContainer::new("c1", "names", "early.example"));
    let pidfile = directory.path().join("pid");
    let mut process = portolan()
        .args(["--user", "54321:54322"])
        .args(["-pidfile", pidfile.to_str().context("a path")?])
        .env("DOCKER_HOST", &engine.host())
        .corefile(&BLOCK.replace("PORT", "54"))
        .start()?;
    process.wait_for_line("no longer root")?;
    process.wait_for_line("Portolan-")?;
    ensure!(
        fs::metadata(&pidfile)?.uid() == 0,
        "the pid file is not root's"
    );

    ensure_unprivileged(&process)?;
    await_host(FIRST, "early.example")?;

    // Reconnecting works without root, through the socket's group.
    engine.control().cut_events("");
    engine
        .control()
        .run(FakeContainer::new("c2", "names", "late.example"));
    await_host(FIRST, "late.example")?;

    // A reload binds another privileged port. The new user can read the Corefile.
    let both = BLOCK.replace("PORT", "54") + &BLOCK.replace("PORT", "55");
    fs::write(process.directory().join("Corefile"), both)?;
    process.signal(Signal::SIGUSR1)?;
    process.wait_for_line("Reloading complete")?;
    await_host(SECOND, "late.example")?;
    await_host(FIRST, "late.example")?;
    ensure_unprivileged(&process)?;

    process.signal(Signal::SIGTERM)?;
    ensure!(process.wait()?.success(), "{:?}", process.lines());
    Ok(())
}

#[test]
#[ignore = "needs root"]
fn paths_that_the_new_user_cannot_open_are_logged_at_startup() -> anyhow::Result<()> {
    require_root()?;
    let directory = open_directory()?;
    let engine = FakeEngine::start(&directory)?;
    let socket = directory.path().join("docker.sock");
    let corefile = directory.path().join("Corefile");
    fs::write(&corefile, BLOCK.replace("PORT", "5486"))?;
    for path in [&socket, &corefile] {
        fs::set_permissions(path, Permissions::from_mode(0o600))?;
    }
    let corefile = corefile.to_str().context("a path")?;
    let start = |host: &str| {
        portolan()
            .env("PORTOLAN_USER", "54321")
            .env("DOCKER_HOST", host)
            .args(["-conf", corefile])
            .start()
    };
    {
        let closed = start(&engine.host())?;
        closed.wait_for_line("not open to user 54321")?;
        // The socket's group is root, so joining it would not help.
        closed.wait_for_line("\"groups\":\"[]\"")?;
        closed.wait_for_line("a reload will fail")?;
    }
    let absent = start("unix:///nonexistent/docker.sock")?;
    absent.wait_for_line("there is no Docker socket yet")?;
    Ok(())
}

#[test]
#[ignore = "needs root"]
fn root_is_kept_unless_another_user_is_configured() -> anyhow::Result<()> {
    require_root()?;
    for arguments in [&[][..], &["--user", "root"], &["-user=0:0"]] {
        let process = portolan()
            .args(arguments.iter().copied())
            .corefile(".:5487 {\n bind 127.86.1.1\n whoami\n}\n")
            .start()?;
        process.wait_for_line("Portolan-")?;
        for status in statuses(&process)? {
            ensure!(field(&status, "Uid")? == "0\t0\t0\t0", "{status}");
        }
    }
    Ok(())
}

#[test]
#[ignore = "needs root"]
fn a_user_that_does_not_exist_is_an_error_at_the_start() -> anyhow::Result<()> {
    require_root()?;
    let mut process = portolan()
        .args(["--user", "nobody-of-that-name"])
        .corefile(".:5488 {\n bind 127.86.1.1\n whoami\n}\n")
        .start()?;
    ensure!(process.wait()?.code() == Some(1), "{:?}", process.lines());
    process.wait_for_line("there is no such user")?;
    Ok(())
}

/// Checks that every thread runs as user 54321 with no capability but `NET_BIND_SERVICE`.
fn ensure_unprivileged(process: &TestProcess) -> anyhow::Result<()> {
    const NET_BIND_SERVICE: u64 = 1 << 10;
    let statuses = statuses(process)?;
    ensure!(statuses.len() > 3, "{} threads", statuses.len());
    for status in statuses {
        for (name, expected) in [
            ("Uid", "54321\t54321\t54321\t54321"),
            ("Gid", "54322\t54322\t54322\t54322"),
            ("Groups", "4242"),
            ("NoNewPrivs", "1"),
        ] {
            ensure!(field(&status, name)? == expected, "{name}: {status}");
        }
        for name in ["CapEff", "CapPrm", "CapAmb"] {
            let capabilities = u64::from_str_radix(field(&status, name)?, 16)?;
            ensure!(capabilities & !NET_BIND_SERVICE == 0, "{name}: {status}");
        }
    }
    Ok(())
}

/// Returns the `/proc` status file of each thread.
fn statuses(process: &TestProcess) -> anyhow::Result<Vec<String>> {
    let tasks = format!("/proc/{}/task", process.pid());
    let mut statuses = Vec::new();
    for task in fs::read_dir(tasks)? {
        // A thread may exit in the meantime.
        if let Ok(status) = fs::read_to_string(task?.path().join("status")) {
            statuses.push(status);
        }
    }
    Ok(statuses)
}

/// Returns the value of a field in a `/proc` status file.
fn field<'a>(status: &'a str, name: &str) -> anyhow::Result<&'a str> {
    let value = status
        .lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    Ok(value.with_context(|| format!("no {name}"))?.trim())
}

/// Waits until `name` resolves to the `host_ip` of [`BLOCK`].
fn await_host(server: &str, name: &str) -> anyhow::Result<()> {
    let server: SocketAddr = server.parse()?;
    let found = eventually(|| {
        let response = DnsClient::udp(server).query(name, RecordType::A).ok()?;
        let expected: IpAddr = "192.0.2.1".parse().ok()?;
        (addresses(&response) == [expected]).then_some(())
    });
    found.with_context(|| format!("{server} does not answer {name}"))
}

/// Creates a world-readable temporary directory.
fn open_directory() -> anyhow::Result<TempDir> {
    let directory = TempDir::new()?;
    let path: &Path = directory.path();
    fs::set_permissions(path, Permissions::from_mode(0o755))?;
    Ok(directory)
}
