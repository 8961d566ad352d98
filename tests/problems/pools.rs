//! Tests of the problems reported for pools and the public address.

use anyhow::ensure;
use portolan_testkit::process::{Signal, free_port};

use super::{await_cleared, await_raised};
use crate::console::lists::api_get;
use crate::pools::host_names::{with_hosts, write_hosts};
use crate::pools::service::FakeHttpService;
use crate::server::TestServer;

#[test]
fn targets_that_are_down_are_problems_across_a_reload_until_they_are_up() -> anyhow::Result<()> {
    let port = free_port();
    let pool = |ttl: u32| {
        corefile(&format!(
            "pool www.example.org {{; target 127.0.0.2 127.0.0.3; check tcp {port}; \
             interval 500ms; timeout 450ms; fall 1; ttl {ttl}; }}"
        ))
    };
    let site = TestServer::start(&pool(30))?;
    await_raised(&site, "all_down", "127.0.0.3 is down")?;

    site.rewrite(&pool(40))?;
    site.process.signal(Signal::SIGUSR1)?;
    site.await_count("Reloading complete", 1)?;
    await_raised(&site, "all_down", "www.example.org")?;

    let _first = FakeHttpService::start("127.0.0.2", port)?;
    await_cleared(&site, "all_down")?;
    await_raised(&site, "target_down", "127.0.0.3")?;
    let _second = FakeHttpService::start("127.0.0.3", port)?;
    await_cleared(&site, "target_down")
}

#[test]
#[ignore = "needs namespaces, mounts, ip"]
fn a_host_name_that_does_not_resolve_is_a_problem_at_start_and_later() -> anyhow::Result<()> {
    let pool = corefile("pool www.example.org {; target web; interval 1s; }");
    with_hosts("", &pool, |site| {
        await_raised(site, "target_unresolved", "It is not served")?;
        await_raised(site, "all_down", "correct their host names")?;
        write_hosts(site, "192.0.2.1 web")?;
        await_cleared(site, "target_unresolved")?;
        await_cleared(site, "all_down")?;
        write_hosts(site, "0.0.0.0 web")?;
        await_raised(site, "target_unresolved", "last known addresses")?;
        site.ports.await_address("www.example.org", [192, 0, 2, 1])
    })
}

#[test]
#[ignore = "needs namespaces, mounts, ip"]
fn a_host_name_with_more_than_32_addresses_is_truncated() -> anyhow::Result<()> {
    let hosts = |count: u8| {
        (1..=count)
            .map(|last| format!("192.0.2.{last} web"))
            .collect::<Vec<_>>()
            .join("\n")
    };
    let pool = corefile("pool www.example.org {; target web; interval 1s; }");
    with_hosts(&hosts(33), &pool, |site| {
        await_raised(site, "target_truncated", "web (www.example.org)")?;
        let pools = api_get(site, "pools")?;
        ensure!(
            pools["items"][0]["addresses"].as_array().map(Vec::len) == Some(32),
            "{pools}"
        );
        write_hosts(site, &hosts(32))?;
        await_cleared(site, "target_truncated")
    })
}

#[test]
fn removing_a_pool_clears_its_problems() -> anyhow::Result<()> {
    let site = TestServer::start(&corefile("pool home.example.org {; target wan; }"))?;
    await_raised(&site, "no_public_address", "Add wan-address")?;
    site.rewrite(&corefile("whoami"))?;
    site.process.signal(Signal::SIGUSR1)?;
    await_cleared(&site, "no_public_address")
}

#[test]
fn a_public_address_without_a_quorum_has_a_remedy_for_each_cause() -> anyhow::Result<()> {
    let one = FakeHttpService::start("127.0.0.1", 0)?;
    let other = FakeHttpService::start("127.0.0.1", 0)?;
    one.respond("503 Unavailable", "");
    let site = TestServer::start(&corefile(&format!(
        "pool home.example.org {{; target wan; }}; \
         wan-address {{; http {} {}; interval 1s; allow_private; }}",
        one.url()?,
        other.url()?
    )))?;
    await_raised(&site, "no_public_address", "Check the Internet connection")?;
    one.respond("200 OK", "0.0.0.0");
    await_raised(&site, "no_public_address", "is not usable")?;
    one.respond("200 OK", "192.0.2.1");
    other.respond("200 OK", "192.0.2.2");
    await_raised(&site, "no_public_address", "different addresses")?;
    other.respond("200 OK", "192.0.2.1");
    await_cleared(&site, "no_public_address")
}

fn corefile(directives: &str) -> String {
    format!("example.org:@dns {{; bind 127.0.0.1; health 127.0.0.1:@health; {directives}; }}")
        .replace(';', "\n")
}
