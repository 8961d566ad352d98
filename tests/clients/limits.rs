//! Tests of the client directory with too many addresses, or too few resources.

use std::collections::BTreeSet;
use std::fs;

use anyhow::ensure;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::Query;
use portolan_testkit::program::{self, require};
use portolan_testkit::wait::{clock, eventually};

use super::lan::LanHost::{Phone, Server};
use super::lan::{HomeLan, LOCAL_NAME, exchange};
use crate::deploy::files::succeed;
use crate::problems::await_cleared;
use crate::server::TestServer;

/// The most memory that a full directory may add, in KiB.
const MAX_GROWTH: u64 = 10 * 1024;

#[test]
#[ignore = "needs namespaces, dnsmasq, ip"]
fn ten_thousand_addresses_use_bounded_memory_and_few_ptr_queries() -> anyhow::Result<()> {
    let lan = HomeLan::start("clients\n forward . 10.99.0.2")?;
    let router = lan.start_router(&[])?;
    lan.ip(Server, "route add fd99:1::/64 via fd99::3")?;
    lan.ip(Phone, "route add local fd99:1::/64 dev lo")?;
    let server = lan.server_address("fd99::3")?;
    let query = Query::new(LOCAL_NAME, RecordType::A);
    let before = lan.server.process.anonymous_kib()?;
    let start = clock();
    lan.on(Phone, || {
        fs::write("/proc/sys/net/ipv6/ip_nonlocal_bind", "1")?;
        (1..=10_000)
            .try_for_each(|it| exchange(&format!("fd99:1::{it:x}"), server, &query).map(drop))
    })?;
    eventually(|| {
        let total = &lan.api("clients?limit=1")?["total"];
        ensure!(total == 4096, "{total} clients");
        Ok(())
    })?;
    let growth = lan.server.process.anonymous_kib()?.saturating_sub(before);
    eprintln!("{growth} KiB more");
    ensure!(growth < MAX_GROWTH, "{growth} KiB");
    router.wait_for_line("query[PTR]")?;
    // The forwarder may repeat a query that is not answered at once, so count the names.
    let lines = router.lines();
    let names: BTreeSet<_> = lines
        .iter()
        .filter_map(|line| line.split_once("query[PTR] ")?.1.split(' ').next())
        .collect();
    let count = u64::try_from(names.len())?;
    let seconds = start.elapsed().as_secs() + 1;
    ensure!(count <= 5 * seconds, "{count} queries in {seconds} s");
    Ok(())
}

#[test]
fn an_unreadable_neighbor_table_is_a_problem_until_it_can_be_read() -> anyhow::Result<()> {
    require(&["prlimit"])?;
    let server = TestServer::start(".:@dns {\n health 127.0.0.1:@health\n clients\n whoami\n}")?;
    let pid = server.process.pid().to_string();
    let limit_open_files = |count: u32| {
        succeed(program::command("prlimit").args(["--pid", &pid, &format!("--nofile={count}:")]))
    };
    limit_open_files(3)?;
    let line = server.process.wait_for_line("neighbors_unreadable")?;
    ensure!(line.contains("Too many open files"), "{line}");
    limit_open_files(1024)?;
    await_cleared(&server, "neighbors_unreadable")
}
