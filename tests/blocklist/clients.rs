//! Directives and pauses for some of the clients.

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::process::free_port;
use portolan_testkit::wait::eventually;

use super::fixture::{FilteringServer, TTL};
use crate::cli::fixture::run;
use crate::console::fixture::member;
use crate::docker::fake::FakeEngine;
use crate::support::portolan;

#[test]
fn filtered_and_unfiltered_clients_share_one_upstream_query() -> anyhow::Result<()> {
    let directives = "blocklist {; deny example.net; except_clients 127.0.0.2; }";
    let site = FilteringServer::start(directives, &[])?;
    for _ in 0..3 {
        site.expect_from(3, "alias.example.org", "")?;
        site.expect_from(2, "", "alias.example.org")?;
    }
    let queries = site.upstream.received_queries();
    let for_alias = queries
        .iter()
        .filter(|it| it.qname.to_string() == "alias.example.org.");
    ensure!(for_alias.count() == 1, "{queries:?}");
    Ok(())
}

#[test]
fn an_allowlist_for_one_client_blocks_nothing_more() -> anyhow::Result<()> {
    let site = FilteringServer::start(
        "blocklist ads.txt; blocklist {; allowlist mine.txt; clients 127.0.0.2; }",
        &[
            ("ads.txt", "||example.org^\n"),
            ("mine.txt", "a.example.org\n"),
        ],
    )?;
    site.expect_from(2, "b.example.org", "a.example.org example.net")?;
    site.expect_from(3, "a.example.org b.example.org", "example.net")
}

#[test]
fn all_directives_that_match_a_client_apply() -> anyhow::Result<()> {
    let site = FilteringServer::start(
        "clients {; name kids-tablet 127.0.0.2; }; \
         blocklist ads.txt {; clients 127.0.0.2/31; }; blocklist games.txt {; clients kids-*; }",
        &[("ads.txt", "example.org\n"), ("games.txt", "example.net\n")],
    )?;
    site.expect_from(2, "example.org example.net", "example.com")?;
    site.expect_from(3, "example.org", "example.net")?;
    site.expect_from(4, "", "example.org example.net")
}

#[test]
fn answers_are_short_lived_until_the_name_of_the_client_is_known() -> anyhow::Result<()> {
    let site = FilteringServer::start("blocklist {; deny example.net; clients kids-*; }", &[])?;
    let ttl = || -> anyhow::Result<u32> {
        let response = site.query_from(2, "example.org", RecordType::A)?;
        Ok(response.answers.first().context("no answer")?.ttl)
    };
    ensure!(ttl()? == 1);
    eventually(|| ttl().ok().filter(|ttl| *ttl > TTL / 2)).context("the TTL stays short")?;
    Ok(())
}

#[test]
fn a_pause_for_one_client_applies_on_every_member_and_ends_by_itself() -> anyhow::Result<()> {
    let engine = FakeEngine::in_temp_dir()?;
    let first = free_port();
    let second = free_port();
    let start = |name, port, seed| {
        let directives = format!(
            "docker-cluster {{; {}; host_ip 192.0.2.5; fallthrough; {}; discovery_port {}; \
             }}; blocklist {{; deny example.org; }}",
            engine.property(),
            member(name, port, seed),
            free_port(),
        );
        let command = portolan().env("CLUSTER_SECRET", "0123456789abcdef");
        FilteringServer::launch(command, &directives)
    };
    let members = [start("a", first, second)?, start("b", second, first)?];
    let pause = |site: &FilteringServer, duration| {
        let at = format!("portolan/{}", site.server.ports.dns);
        run(
            &[
                "block",
                "pause",
                duration,
                "--client",
                "127.0.0.2",
                "--at",
                &at,
            ],
            &[],
        )?
        .ensure_code(0)
    };

    pause(&members[0], "5m")?;
    members[0].expect_from(2, "", "example.org")?;
    for site in &members {
        eventually(|| site.expect_from(2, "", "example.org"))
            .with_context(|| site.server.output())?;
        site.expect_from(3, "example.org", "")?;
    }

    // The client must not keep an answer for longer than the pause.
    pause(&members[1], "1m")?;
    let response = members[1].query_from(2, "example.org", RecordType::A)?;
    ensure!(
        response.answers.first().is_some_and(|it| it.ttl <= 60),
        "{response}"
    );

    pause(&members[1], "1s")?;
    for site in &members {
        eventually(|| site.expect_from(2, "example.org", ""))?;
    }
    Ok(())
}
