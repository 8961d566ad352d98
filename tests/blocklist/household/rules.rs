//! Tests of rules.

use anyhow::ensure;
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_testkit::http;

use super::TABLET;
use crate::backup::fixture::file_with;
use crate::blocklist::fixture::{FilteringServer, ensure_negative};

#[test]
fn everything_can_be_blocked_for_a_group_except_some_names() -> anyhow::Result<()> {
    let site = FilteringServer::start("blocklist", &[])?;
    site.add_kids()?;
    site.change(&[
        "block deny * --group kids",
        "block allow school.example.org --group kids --exact --comment <b>homework",
    ])?;
    site.expect_from(
        TABLET,
        "example.net www.school.example.org",
        "school.example.org",
    )?;
    site.expect("", "example.net")?;
    site.ensure_output("block", 0, "school.example.org (exact) the group kids")?;
    site.ensure_output("block", 0, "<b>homework")?;

    site.change(&["block forget /./ --group kids"])?;
    site.expect_from(TABLET, "", "example.net")?;
    site.ensure_output("block forget /./ --group kids", 5, "There is no rule")
}

#[test]
fn a_rule_for_a_mac_address_is_listed_under_the_name_of_its_device() -> anyhow::Result<()> {
    let site = FilteringServer::start("blocklist", &[])?;
    site.change(&["client set tv 02:00:00:00:00:09"])?;
    site.command("block deny ads.example.org --client 02:00:00:00:00:09", "")?;
    let listed = "tv (02:00:00:00:00:09)";
    site.ensure_output("block", 0, listed)?;

    let cookie = format!("Cookie: {}", site.log_in()?);
    let page =
        http::request(site.server.ports.health, "GET", "/block?q=tv", &[&cookie])?.success()?;
    ensure!(page.contains(&format!("for <bdi>{listed}</bdi>")), "{page}");
    Ok(())
}

#[test]
fn a_mistake_is_refused_with_its_fix_and_changes_nothing() -> anyhow::Result<()> {
    let site = FilteringServer::start("blocklist", &[])?;
    site.add_kids()?;
    let state = || -> anyhow::Result<Vec<String>> {
        ["block", "client", "group"]
            .into_iter()
            .map(|line| Ok(site.command(line, "")?.stdout))
            .collect()
    };
    let before = state()?;
    for (line, expected) in [
        ("block deny /ad(s/", "unclosed group"),
        (
            "block deny a.example.org --group kidz",
            "portolan group set kidz",
        ),
        (
            "block list add /etc/hosts",
            "only the Corefile can name a file",
        ),
        (
            "block list add file:///etc/hosts",
            "only the Corefile can name a file",
        ),
        ("block list add https://a~b/", "write a URL such as"),
        ("client set tv 192.0.2.300", "is no address"),
        ("client set tv 127.0.0.7", "belongs to tablet"),
        ("client set tv", "add its MAC address"),
        (
            "group set kids --safe-search on --offline 9-7",
            "HH:MM-HH:MM",
        ),
        ("group set kids --offline 21:00-07:00", "--time-zone"),
        ("group set kids --time-zone Berlin", "Europe/Berlin"),
        ("group remove kids", "tablet is in the group"),
        ("group remove default", "always exists"),
    ] {
        site.ensure_output(line, 1, expected)?;
    }
    anyhow::ensure!(state()? == before);
    Ok(())
}

#[test]
fn the_canary_names_get_nxdomain_in_every_mode() -> anyhow::Result<()> {
    let names = "use-application-dns.net mask.icloud.com mask-h2.icloud.com";
    for mode in ["", "block_response refused"] {
        let site = FilteringServer::start(&format!("blocklist {{;{mode};deny {names};}}"), &[])?;
        for name in names.split(' ') {
            ensure_negative(&site.query(name, RecordType::A)?, ResponseCode::NXDomain)?;
        }
    }
    Ok(())
}

#[test]
fn an_expression_that_excludes_a_colon_blocks_in_a_list_and_as_a_rule() -> anyhow::Result<()> {
    let site = FilteringServer::with_list("/^[^:]+\\.track\\.example$/\n")?;
    site.change(&[r"block deny /^[^:]+\.own\.example$/"])?;
    site.expect("a.track.example a.own.example", "own.example")
}

#[test]
fn a_restored_rule_and_record_end_at_a_time_with_an_offset() -> anyhow::Result<()> {
    let site = FilteringServer::start("blocklist;custom-records", &[])?;
    let mut file = file_with(
        [
            ("block/regex/^game", "deny"),
            ("block/rule/game.example.", "allow"),
            (
                "record/game2.example. A",
                r#"{"ttl":60,"values":["192.0.2.7"]}"#,
            ),
        ]
        .map(|(key, value)| (key.to_owned(), value.to_owned())),
    );
    // The lifetime counts from the creation of a file whose clock was ahead.
    file["created"] = "2999-01-01T00:00:00Z".into();
    for timed in [1, 2] {
        file["settings"][timed]["ends"] = "2999-01-01T02:00:03+02:00".into();
    }
    site.command("restore -", &file.to_string())?
        .ensure_code(0)?;
    site.await_rules("game.example game2.example", "")?;
    site.ensure_output("block forget game.example", 5, "There is no rule")
}
