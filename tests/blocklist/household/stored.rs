//! Tests that the first form of each kind of setting stays readable.

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::wait::eventually;
use serde_json::Value;
use tempfile::TempDir;

use super::{TABLET, password};
use crate::blocklist::fixture::FilteringServer;
use crate::blocklist::nginx::ListServer;
use crate::console::lists::api_get;
use crate::console::schema::OpenApiDocument;
use crate::faults::clock::{DAY, ShiftedClock};
use crate::support::portolan;

const RELEASED_BACKUP: &[u8] = include_bytes!("backup-4f1e10cf.json");

/// A backup with services, times, marks, labels and offline clients. Never change it. It is dated in the
/// future, so that each restore gives its temporary settings the time that they had left.
const FAMILY_BACKUP: &str = include_str!("backup-family.json");

const SERVICES: &str = r#"{"blocked_services": [
    {"id": "videos", "name": "Videos", "group": "streaming", "rules": ["||videos.example^"]},
    {"id": "chat", "name": "Chat", "group": "messenger", "rules": ["||chat.example^"]}
]}"#;

const HOUR: i64 = 3_600;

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

#[test]
#[ignore = "needs root, nginx"]
fn the_backup_of_a_family_is_restored_whole_and_has_the_same_effect() -> anyhow::Result<()> {
    let lists = ListServer::start()?;
    lists.put("adult", "||adult.example^\n")?;
    lists.put("ads", "||ads.example^\n")?;
    let sample = FAMILY_BACKUP.replace("http://127.0.0.1:1/", &lists.url(""));
    let command = portolan().file("services.json", SERVICES);
    let site = FilteringServer::launch(command, "blocklist {;services services.json;}")?;
    site.restore(sample.as_bytes())?;
    let restored = site.json("backup -")?;
    let expected = without_times(&serde_json::from_str(&sample)?)?;
    ensure!(without_times(&restored)? == expected, "{restored:#}");

    let marked = "adult.example videos.example marked.example";
    let unmarked = "ads.example chat.example weekly.example temporary.example";
    // A temporary rule hides the lasting one for `games.example`.
    eventually(|| site.expect_from(TABLET, &format!("{marked} {unmarked}"), "games.example"))?;
    site.expect("", &format!("{marked} {unmarked}"))?;
    for offline in [8, 9] {
        site.expect_from(offline, "example.org", "")?;
    }
    // Only an allow rule that has kept its mark lifts offline time.
    site.expect_from(8, "fun.example", "school.example")?;
    for with_extra_time in [10, 11] {
        site.expect_from(with_extra_time, "", "example.org")?;
    }
    site.ensure_output("client", 0, "Zoës iPad")?;
    site.ensure_output("block", 0, "mon-fri 13:00-18:00")?;

    site.change(&["block pause 1h"])?;
    site.expect_from(TABLET, marked, unmarked)
}

#[test]
#[ignore = "needs faketime"]
fn a_temporary_rule_keeps_its_end_across_a_restart_and_a_restore() -> anyhow::Result<()> {
    let clock = ShiftedClock::new()?;
    let start = |state: &TempDir| {
        let command = portolan().env("STATE_DIRECTORY", &state.path().to_string_lossy());
        FilteringServer::launch(clock.apply(command)?, "blocklist")
    };
    let state = TempDir::new()?;
    let mut site = start(&state)?;
    site.change(&[
        "block deny games.example",
        "block allow games.example --for 2h",
        "block deny shop.example --for 2h",
    ])?;
    let backup = site.json("backup -")?;
    let ends = ends_of(&backup)?;
    ensure!(ends.len() == 2, "{backup:#}");
    site.server.end()?;

    for (hours, blocked, resolved, ends) in [
        (1, "shop.example", "games.example", &ends[..]),
        (3, "games.example", "shop.example", &[]),
    ] {
        clock.shift(hours * HOUR)?;
        let empty = TempDir::new()?;
        let restarted = start(&state)?;
        let restored = start(&empty)?;
        restored.restore(backup.to_string().as_bytes())?;
        for mut site in [restarted, restored] {
            site.expect(blocked, resolved)?;
            let found = ends_of(&site.json("backup -")?)?;
            let is_same = |(one, other): (&i64, &i64)| (one - other + 30).rem_euclid(DAY) <= 60;
            ensure!(
                found.len() == ends.len() && found.iter().zip(ends).all(is_same),
                "after {hours} h: {found:?} instead of {ends:?}"
            );
            site.server.end()?;
        }
    }
    Ok(())
}

/// Returns the settings of a backup, with `true` in the place of each end.
fn without_times(backup: &Value) -> anyhow::Result<Vec<Value>> {
    let mut settings = backup["settings"]
        .as_array()
        .context("no settings")?
        .clone();
    for end in settings
        .iter_mut()
        .filter_map(|setting| setting.get_mut("ends"))
    {
        *end = true.into();
    }
    Ok(settings)
}

/// Returns the ends of the settings in a backup, in seconds after midnight.
fn ends_of(backup: &Value) -> anyhow::Result<Vec<i64>> {
    let settings = backup["settings"].as_array().context("no settings")?;
    settings
        .iter()
        .filter_map(|setting| setting["ends"].as_str())
        .map(|end| {
            end.split(['T', ':', 'Z'])
                .skip(1)
                .take(3)
                .try_fold(0, |sum, part| Ok(sum * 60 + part.parse::<i64>()?))
        })
        .collect()
}
