//! Tests of memory use with a thousand containers.

use std::collections::BTreeSet;
use std::fs;
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::wait::{clock, time_limit};
use tempfile::TempDir;

use super::fake::{FakeEngine, container};
use super::server::{HOST_IP, start_server};

/// A Corefile with the directives of a typical server.
const COREFILE: &str = "\
.:@dns {
    docker-cluster {
        docker_socket SOCKET
        host_ip 192.168.16.61
        label NAMES_LABEL
        fallthrough
    }
    forward . 127.0.0.1:9
    cache 300
    errors
    health :@health
    ready :@ready
    prometheus :@metrics
}
";

/// The number of containers, each with one name.
const NAMES: usize = 1_000;

/// A Corefile that reads names from the containers' environment variables, and logs all that it can.
const VARIABLES: &str = "\
.:@dns {
    docker-cluster {
        docker_socket SOCKET
        host_ip 192.168.16.61
        names_of nginx-proxy
        fallthrough
    }
    debug
    prometheus :@metrics
}
";

/// The time allowed for inspecting all containers, with a debug build.
const INSPECTION_DEADLINE: Duration = Duration::from_secs(20);

/// The maximum number of container secrets that may remain in freed memory.
const MAX_LEFTOVER_SECRETS: usize = 30;

/// The limit on the server's anonymous memory, in KiB. A debug build takes over half of it without any name.
const ANONYMOUS_KIB: u64 = 14 * 1024;

#[test]
#[ignore = "needs idle-cores"]
fn a_thousand_names_stay_small() -> anyhow::Result<()> {
    let directory = TempDir::new()?;
    let engine = FakeEngine::start(&directory)?;
    for number in 0..NAMES {
        let name = format!("n{number}.example.org");
        engine
            .control()
            .put(container(&format!("c{number}"), &name));
    }
    let server = start_server(&COREFILE.replace("SOCKET", &engine.host()))?;
    for number in 0..NAMES {
        server.await_host(&format!("n{number}.example.org"))?;
    }
    let (status, _) = server.ready()?;
    ensure!(status == 200, "/ready: {status}");
    let found = server.addresses("N999.example.org")?;
    ensure!(found == [HOST_IP], "{found:?}");
    let resident = server.process.anonymous_kib()?;
    eprintln!("{NAMES} names: {resident} KiB resident");
    ensure!(resident < ANONYMOUS_KIB, "{resident} KiB resident");
    Ok(())
}

#[test]
#[ignore = "needs idle-cores"]
fn timing_variables_of_a_thousand_containers_are_read_soon_and_secrets_not_kept()
-> anyhow::Result<()> {
    let directory = TempDir::new()?;
    let engine = FakeEngine::start(&directory)?;
    for number in 0..NAMES {
        let container = FakeContainer::new(&format!("c{number}"), "a", "b")
            .with_variable(&format!("MYSQL_PASSWORD={SECRET}{number:04}"))
            .with_variable(&format!("VIRTUAL_HOST=n{number}.example.org"));
        engine.control().put(container);
    }
    let start = clock();
    let server = start_server(&VARIABLES.replace("SOCKET", &engine.host()))?;
    for number in 0..NAMES {
        server.await_host(&format!("n{number}.example.org"))?;
    }
    let elapsed = start.elapsed();
    let secrets = secrets_in_memory(server.process.pid())?;
    eprintln!("{NAMES} containers: {elapsed:?}, {secrets} secrets in memory");
    ensure!(elapsed < time_limit(INSPECTION_DEADLINE), "{elapsed:?}");
    ensure!(
        secrets <= MAX_LEFTOVER_SECRETS,
        "{secrets} secrets in memory"
    );
    ensure!(!server.output().contains(SECRET), "a secret in the log");
    ensure!(!server.metrics()?.contains(SECRET), "a secret in metrics");
    Ok(())
}

/// Counts the distinct test secrets in a process's writable memory.
fn secrets_in_memory(pid: u32) -> anyhow::Result<usize> {
    let memory = File::open(format!("/proc/{pid}/mem"))?;
    let mut found = BTreeSet::new();
    for line in fs::read_to_string(format!("/proc/{pid}/maps"))?.lines() {
        let mut words = line.split(' ');
        let (Some(range), Some(rights)) = (words.next(), words.next()) else {
            continue;
        };
        if !rights.starts_with("rw") {
            continue;
        }
        let (from, to) = range.split_once('-').context("a range")?;
        let from = u64::from_str_radix(from, 16)?;
        let to = u64::from_str_radix(to, 16)?;
        let mut octets = vec![0; usize::try_from(to - from)?];
        // Some mappings cannot be read by another process.
        if memory.read_exact_at(&mut octets, from).is_err() {
            continue;
        }
        let length = SECRET.len() + 4;
        let secrets = octets
            .windows(length)
            .filter(|window| window.starts_with(SECRET.as_bytes()))
            .map(<[u8]>::to_vec);
        found.extend(secrets);
    }
    Ok(found.len())
}

/// The prefix of every test secret.
const SECRET: &str = "swordfish";
