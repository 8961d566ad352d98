//! What a thousand names cost.

use std::collections::BTreeSet;
use std::fs;
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::time::Duration;

use anyhow::Context as _;
use anyhow::ensure;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::process::clock;
use tempfile::TempDir;

use super::fake::FakeEngine;
use super::fake::container;
use super::server::HOST_IP;
use super::server::ServerUnderTest;

/// Everything that a server usually has.
const COREFILE: &str = "\
.:DNS_PORT {
    docker-cluster {
        docker_socket SOCKET
        host_ip 192.168.16.61
        label NAMES_LABEL
        fallthrough
    }
    forward . 127.0.0.1:9
    cache 300
    errors
    health :HEALTH_PORT
    ready :READY_PORT
    prometheus :METRICS_PORT
}
";

/// Names, one a container.
const NAMES: usize = 1_000;

/// Variables of containers name some.
const VARIABLES: &str = "\
.:DNS_PORT {
    docker-cluster {
        docker_socket SOCKET
        host_ip 192.168.16.61
        names_of nginx-proxy
        fallthrough
    }
    prometheus :METRICS_PORT
}
";

/// How long it may take until the names in variables of so many containers are there, for a
/// build that is not optimized, on a busy machine.
const INSPECTION_DEADLINE: Duration = Duration::from_secs(20);

/// How many of their secrets may be left in memory that is free again.
const MAX_LEFTOVER_SECRETS: usize = 30;

/// Most that the names may take beside the program's code, in KiB.
const ANONYMOUS_KIB: u64 = 12 * 1024;

#[test]
fn a_thousand_names_stay_small() -> anyhow::Result<()> {
    let directory = TempDir::new()?;
    let engine = FakeEngine::start(&directory)?;
    for number in 0..NAMES {
        let name = format!("n{number}.example.org");
        engine
            .control()
            .put(container(&format!("c{number}"), &name));
    }
    let server = ServerUnderTest::start(&COREFILE.replace("SOCKET", &engine.host()))?;
    for number in 0..NAMES {
        server.await_host(&format!("n{number}.example.org"))?;
    }
    let (status, _) = server.ready()?;
    ensure!(status == 200, "/ready: {status}");
    let found = server.addresses("N999.example.org")?;
    ensure!(found == [HOST_IP], "{found:?}");
    let resident = server.process().anonymous_kib()?;
    eprintln!("{NAMES} names: {resident} KiB resident");
    ensure!(resident < ANONYMOUS_KIB, "{resident} KiB resident");
    Ok(())
}

#[test]
fn variables_of_a_thousand_containers_are_read_soon_and_secrets_not_kept() -> anyhow::Result<()> {
    let directory = TempDir::new()?;
    let engine = FakeEngine::start(&directory)?;
    for number in 0..NAMES {
        let container = FakeContainer::new(&format!("c{number}"), "a", "b")
            .with_variable(&format!("MYSQL_PASSWORD={SECRET}{number:04}"))
            .with_variable(&format!("VIRTUAL_HOST=n{number}.example.org"));
        engine.control().put(container);
    }
    let start = clock();
    let server = ServerUnderTest::start(&VARIABLES.replace("SOCKET", &engine.host()))?;
    for number in 0..NAMES {
        server.await_host(&format!("n{number}.example.org"))?;
    }
    let elapsed = start.elapsed();
    let secrets = secrets_in_memory(server.process().pid())?;
    eprintln!("{NAMES} containers: {elapsed:?}, {secrets} secrets in memory");
    ensure!(elapsed < INSPECTION_DEADLINE, "{elapsed:?}");
    ensure!(
        secrets <= MAX_LEFTOVER_SECRETS,
        "{secrets} secrets in memory"
    );
    ensure!(!server.output().contains(SECRET), "a secret in the log");
    ensure!(!server.metrics()?.contains(SECRET), "a secret in metrics");
    Ok(())
}

/// How many of the secrets a process has in its memory.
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
        let (from, to) = (u64::from_str_radix(from, 16)?, u64::from_str_radix(to, 16)?);
        let mut octets = vec![0; usize::try_from(to - from)?];
        // Some of it can be read by nobody else.
        if memory.read_exact_at(&mut octets, from).is_err() {
            continue;
        }
        let length = SECRET.len() + 4;
        let secrets = octets.windows(length);
        found.extend(
            secrets
                .filter(|it| it.starts_with(SECRET.as_bytes()))
                .map(<[u8]>::to_vec),
        );
    }
    Ok(found.len())
}

/// Begins every secret.
const SECRET: &str = "swordfish";
