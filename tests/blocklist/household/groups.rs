//! Tests of offline time and safe search.

use std::fs;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::program::faketime_library;
use portolan_testkit::wait::eventually;
use tempfile::TempDir;

use super::TABLET;
use crate::blocklist::fixture::FilteringServer;
use crate::support::portolan;

const NAME: &str = "www.example.org";

fn ttl(site: &FilteringServer, client: u8) -> anyhow::Result<u32> {
    let response = site.query_from(client, NAME, RecordType::A)?;
    Ok(response.answers.first().context("no answer")?.ttl)
}

#[test]
fn a_group_that_is_offline_keeps_local_names_and_its_own_allow_rules() -> anyhow::Result<()> {
    let site = FilteringServer::start(
        "hosts {;192.0.2.9 nas.example.org;fallthrough;};blocklist",
        &[],
    )?;
    site.add_kids()?;
    site.expect_from(TABLET, "", NAME)?;
    site.change(&[
        "block allow school.example.org --group kids",
        "group offline kids 2h",
        "block pause 5m",
    ])?;
    site.expect_from(TABLET, NAME, "nas.example.org school.example.org")?;
    site.expect("", NAME)?;
    site.ensure_output(
        &format!("explain {NAME} --client tablet"),
        5,
        "The group kids is offline for another 2 h.",
    )?;

    site.ensure_output("group online kids", 0, "The group kids is online.")?;
    site.expect_from(TABLET, "", NAME)?;
    site.change(&["client remove tablet", "group remove kids"])?;
    ensure!(!site.command("block", "")?.stdout.contains("school"));
    Ok(())
}

#[test]
fn safe_search_answers_with_an_alias_and_its_address() -> anyhow::Result<()> {
    let site = FilteringServer::start("blocklist", &[])?;
    site.add_kids()?;
    site.change(&["group set kids --safe-search on", "block pause 5m"])?;
    let answers = |client| -> anyhow::Result<Vec<String>> {
        let response = site.query_from(client, "www.google.de", RecordType::A)?;
        Ok(response
            .answers
            .iter()
            .map(|record| record.data.to_string())
            .collect())
    };
    ensure!(answers(TABLET)? == ["forcesafesearch.google.com.", "192.0.2.1"]);
    ensure!(answers(1)? == ["192.0.2.1"]);
    site.ensure_output(
        "explain www.google.de --client tablet",
        0,
        "Safe search is on for the group kids.",
    )
}

#[test]
#[ignore = "needs faketime"]
fn a_schedule_follows_the_local_time_across_a_change_of_daylight_saving_time() -> anyhow::Result<()>
{
    let directory = TempDir::new()?;
    let clock = directory.path().join("clock");
    let draft = directory.path().join("draft");
    let set_utc = |time: &str| {
        fs::write(&draft, format!("2027-03-{time}:00\n"))?;
        fs::rename(&draft, &clock)
    };
    // In Berlin, this is 20:58. The clocks go forward during the night.
    set_utc("27 19:58")?;
    let command = portolan()
        .env("LD_PRELOAD", &faketime_library()?.to_string_lossy())
        .env("FAKETIME_TIMESTAMP_FILE", &clock.to_string_lossy())
        .env("FAKETIME_NO_CACHE", "1")
        .env("FAKETIME_DONT_FAKE_MONOTONIC", "1")
        .env("TZ", "UTC");
    let site = FilteringServer::launch(command, "blocklist")?;
    site.add_kids()?;
    site.change(&["group set kids --offline sat-sun~21:00-07:00 --time-zone Europe/Berlin"])?;
    // The TTLs are lower until the clients have been identified.
    eventually(|| {
        let ttls = (ttl(&site, TABLET)?, ttl(&site, 1)?);
        ensure!(matches!(ttls, (60..=120, 121..)), "{ttls:?}");
        Ok(())
    })?;

    for (time, is_offline) in [
        ("27 20:01", true),
        ("28 05:01", false),
        ("28 04:59", true),
        ("28 18:58", false),
        ("28 19:01", true),
    ] {
        set_utc(time)?;
        let (blocked, resolved) = if is_offline { (NAME, "") } else { ("", NAME) };
        eventually(|| site.expect_from(TABLET, blocked, resolved)).context(time)?;
    }
    site.ensure_output("group online kids", 0, "is online for 6 d")?;
    site.expect_from(TABLET, "", NAME)
}

#[test]
fn dns64_synthesizes_the_address_of_the_safe_alias() -> anyhow::Result<()> {
    let site = FilteringServer::start("blocklist;dns64 {;allow_ipv4;}", &[])?;
    site.change(&["group set default --safe-search on"])?;
    let response = site.query("www.google.com", RecordType::AAAA)?;
    let address = response
        .answers
        .iter()
        .find(|it| it.record_type() == RecordType::AAAA);
    ensure!(
        address.is_some_and(|it| it.name.to_string() == "forcesafesearch.google.com."),
        "{response}"
    );
    Ok(())
}

#[test]
fn the_console_words_a_refusal_without_commands_for_any_client_name() -> anyhow::Result<()> {
    let site = FilteringServer::start("blocklist", &[])?;
    site.change(&[
        "group set servers",
        "client set portolan 127.0.0.7 --group servers",
    ])?;
    let page = site.submit_form("action=groups/remove&name=servers")?;
    let expected = "Nothing was changed: portolan is in the group: move it to another group first";
    ensure!(
        String::from_utf8_lossy(&page.body).contains(expected),
        "{page:?}"
    );
    site.ensure_output(
        "group remove servers",
        1,
        "portolan client set portolan --group default",
    )
}
