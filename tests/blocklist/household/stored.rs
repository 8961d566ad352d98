//! Tests that the first form of each kind of setting stays readable.

use anyhow::ensure;
use hickory_proto::rr::RecordType;
use serde_json::Value;
use tempfile::TempDir;

use super::{TABLET, password};
use crate::blocklist::fixture::FilteringServer;
use crate::console::lists::api_get;
use crate::console::schema::OpenApiDocument;

const RELEASED_BACKUP: &[u8] = include_bytes!("backup-4f1e10cf.json");

#[test]
fn the_sample_of_a_household_opens_whole() -> anyhow::Result<()> {
    let state = TempDir::new()?;
    std::fs::write(
        state.path().join("settings.redb"),
        include_bytes!("settings-v1.redb"),
    )?;
    let site = FilteringServer::with_state(&state, "blocklist;custom-records")?;
    for (line, expected) in [
        ("block", "http://127.0.0.1:1/games.txt (for kids; disabled)"),
        (
            "block",
            "allow school.example.org (exact) the group kids root homework",
        ),
        ("client", "tablet kids settings 127.0.0.7"),
        (
            "group",
            "kids offline on on sun-thu 21:00-07:00 (Europe/Berlin) tablet",
        ),
    ] {
        site.ensure_output(line, 0, expected)?;
    }
    site.expect("ad1.example.org www.example.net", "example.org")?;
    site.expect_from(TABLET, "example.org", "school.example.org")?;
    ensure!(
        site.query("nas.example.org", RecordType::A)?.answers[0]
            .data
            .to_string()
            == "192.0.2.20"
    );
    ensure!(
        password::submit(&site, "correct-horse")?
            .field("set-cookie")
            .is_some()
    );
    Ok(())
}

/// Checks the household that release 4f1e10cf has written. That release could not remove its expression.
fn ensure_released_household(site: &FilteringServer) -> anyhow::Result<()> {
    let sample: Value = serde_json::from_slice(RELEASED_BACKUP)?;
    ensure!(site.json("backup -")?["settings"] == sample["settings"]);
    site.expect("a-b.ads.example", "games.example nas.example.org")?;
    site.expect_from(TABLET, "games.example", "shop.example")?;
    site.remove_all()?;
    site.expect("", "a-b.ads.example")
}

#[test]
fn the_settings_of_release_4f1e10cf_open_whole_and_can_be_removed() -> anyhow::Result<()> {
    let state = TempDir::new()?;
    std::fs::write(
        state.path().join("settings.redb"),
        include_bytes!("settings-4f1e10cf.redb"),
    )?;
    ensure_released_household(&FilteringServer::with_state(
        &state,
        "blocklist;custom-records",
    )?)
}

#[test]
fn a_backup_of_release_4f1e10cf_is_restored_whole_and_can_be_removed() -> anyhow::Result<()> {
    let site = FilteringServer::start("blocklist;custom-records", &[])?;
    site.restore(RELEASED_BACKUP)?;
    ensure_released_household(&site)
}

#[test]
fn the_sample_with_exceptions_and_a_lost_change_opens_whole() -> anyhow::Result<()> {
    let state = TempDir::new()?;
    std::fs::write(
        state.path().join("settings.redb"),
        include_bytes!("settings-conflicts.redb"),
    )?;
    let site = FilteringServer::with_state(&state, "blocklist")?;
    let lists = site.command("block", "")?.stdout;
    ensure!(lists.contains("for all groups except adults"), "{lists}");
    let api = OpenApiDocument(api_get(&site.server, "openapi.json")?);
    let report = site.json("dismiss --json")?;
    ensure!(
        report["dismissed"].to_string().contains("is discarded"),
        "{report}"
    );
    api.check("post", "/dismiss", &report)
}
