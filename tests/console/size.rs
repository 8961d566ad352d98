//! Tests of page size and latency on servers with many names.

use std::fmt::Write as _;
use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::ensure;
use portolan_testkit::http;
use portolan_testkit::wait::{clock, eventually, median_limit};

use super::for_this_build;
use crate::server::TestServer;

/// A server with names of a file.
const COREFILE: &str = ".:@dns {
    bind 127.0.0.1
    health 127.0.0.1:@health
    hosts hosts.txt
}
";

/// Starts a server with `names` names in a hosts file.
fn start(names: u32) -> anyhow::Result<TestServer> {
    let mut hosts = String::new();
    for number in 0..names {
        let address = Ipv4Addr::from(0x0a00_0001 + number);
        let _ = writeln!(hosts, "{address} host{number}.example.org");
    }
    let server = TestServer::start_with(COREFILE, |launch, _| launch.file("hosts.txt", &hosts))?;
    let last = format!("host{}.example.org", names - 1);
    let found = eventually(|| server.ports.address(&last).ok()?);
    ensure!(found.is_some(), "{}", server.output());
    Ok(server)
}

/// Fetches a page ten times and returns its size and the fastest response time.
fn measure(server: &TestServer, path: &str) -> anyhow::Result<(usize, Duration)> {
    let mut size = 0;
    let mut best = Duration::MAX;
    for _ in 0..10 {
        let begin = clock();
        let (status, page) = http::get(server.ports.health, path)?;
        best = best.min(begin.elapsed());
        ensure!(status == 200, "{path}: {page}");
        size = page.len();
    }
    eprintln!("{path}: {size} octets in {best:?}");
    Ok((size, best))
}

#[test]
fn timing_pages_are_small_and_fast_with_10_000_names() -> anyhow::Result<()> {
    let server = start(10_000)?;
    for (path, limit) in [
        ("/", 60_000),
        ("/records", 100_000),
        ("/api/v1/records", 100_000),
    ] {
        let (size, taken) = measure(&server, path)?;
        ensure!(size <= limit, "{path}: {size} octets");
        let limit = median_limit(for_this_build(Duration::from_millis(50)));
        ensure!(taken <= limit, "{path}: {taken:?}");
    }
    Ok(())
}
