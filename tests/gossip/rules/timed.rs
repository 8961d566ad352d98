//! Tests of rules with a time beside a member of a release that does not know them.

use anyhow::{Context as _, ensure};
use portolan_testkit::wait::{TEST_TIMEOUT, eventually};
use serde_json::Value;

use super::fixture::BlockingCluster;
use crate::gossip::mixed_versions::with_old;
use crate::releases::{Release, with_each_release};

/// The member that makes the rules, the old one, and one that learns them only from the old one.
const AUTHOR: usize = 0;
const OLD: usize = 1;
const LATE: usize = 2;

/// The names that have a lasting deny rule, and a rule with a time that allows them.
const ALLOWED: [&str; 2] = ["allow-hour.example.org", "allow-weekly.example.org"];

/// The names that only a rule with a time or a service blocks.
const DENIED: [&str; 3] = [
    "deny-hour.example.org",
    "deny-weekly.example.org",
    "videos.example.org",
];

/// Names like those above, whose rules end during the test.
const BRIEFLY_ALLOWED: &str = "allow-briefly.example.org";
const BRIEFLY_DENIED: &str = "deny-briefly.example.org";

/// Weekly times that leave no gap, so that the test can run at any time.
const ALL_WEEK: &str = "--group kids --during 00:00-13:00 --during 12:00-01:00 --time-zone UTC";

#[test]
#[ignore = "needs the released versions: just old-member"]
fn a_member_of_a_release_passes_on_rules_with_a_time_and_never_takes_them_for_lasting_ones()
-> anyhow::Result<()> {
    with_each_release(|release| {
        if release.has_settings && !release.has_timed_rules {
            share_timed_rules(release)
        } else {
            Ok(())
        }
    })
}

fn share_timed_rules(release: &Release) -> anyhow::Result<()> {
    let (cluster, _programs) = with_old(release, 3, &[OLD])?;
    let mut site = BlockingCluster::new(cluster)?;
    for number in [AUTHOR, LATE] {
        site.set_service(number, "videos", DENIED[2])?;
    }
    site.start(AUTHOR)?;
    site.start(OLD)?;
    site.command(AUTHOR, "group set kids")?;
    // The old member must apply a client although it has a label.
    site.command(AUTHOR, "client set Zoë 127.0.0.0/8 --group kids")?;
    for name in [ALLOWED[0], ALLOWED[1], BRIEFLY_ALLOWED] {
        site.block(AUTHOR, &format!("deny {name} --group kids"))?;
    }
    await_old_member(&site, "first.example.org")?;
    ensure!(!site.run(AUTHOR, "status")?.stdout.contains("not apply all"));

    for line in [
        format!("allow {} --group kids --for 1h", ALLOWED[0]),
        format!("allow {} {ALL_WEEK}", ALLOWED[1]),
        format!("deny {} --for 1h --always", DENIED[0]),
        format!("deny {} {ALL_WEEK}", DENIED[1]),
        "deny service:videos --group kids".to_owned(),
        format!("allow {BRIEFLY_ALLOWED} --group kids --for 5s"),
        format!("deny {BRIEFLY_DENIED} --for 5s"),
    ] {
        site.block(AUTHOR, &line)?;
    }
    await_old_member(&site, "running.example.org")?;
    ensure_lack_is_reported(&site, AUTHOR)?;

    await_timed_rules(&site, AUTHOR)?;
    await_old_member(&site, "ended.example.org")?;

    // The old member writes its file once more, and is then the only source of the rules.
    site.block(OLD, "deny old.example.org")?;
    site.await_rules(AUTHOR, &["old.example.org"], &[], TEST_TIMEOUT)?;
    let settings = stored_settings(&site, AUTHOR)?;
    site.node(AUTHOR).stop()?;
    site.node(OLD).stop()?;
    site.start(OLD)?;
    ensure_only_lasting_rules(&site)?;
    site.start(LATE)?;
    await_timed_rules(&site, LATE)?;
    let received = stored_settings(&site, LATE)?;
    ensure!(received == settings, "{received:#?} {settings:#?}");
    ensure_lack_is_reported(&site, LATE)?;
    ensure_only_lasting_rules(&site)
}

/// Waits until the old member has all changes so far, and checks its answers.
fn await_old_member(site: &BlockingCluster, marker: &str) -> anyhow::Result<()> {
    site.block(AUTHOR, &format!("deny {marker}"))?;
    site.await_rules(OLD, &[marker], &[], TEST_TIMEOUT)?;
    ensure_only_lasting_rules(site)
}

fn ensure_only_lasting_rules(site: &BlockingCluster) -> anyhow::Result<()> {
    for name in ALLOWED.into_iter().chain([BRIEFLY_ALLOWED]) {
        ensure!(site.is_blocked(OLD, name)?, "{name} is resolved");
    }
    for name in DENIED.into_iter().chain([BRIEFLY_DENIED]) {
        ensure!(!site.is_blocked(OLD, name)?, "{name} is blocked");
    }
    Ok(())
}

/// Waits until a current member applies the long rules, and the brief ones have ended.
fn await_timed_rules(site: &BlockingCluster, number: usize) -> anyhow::Result<()> {
    let blocked = [&DENIED[..], &[BRIEFLY_ALLOWED]].concat();
    let resolved = [&ALLOWED[..], &[BRIEFLY_DENIED]].concat();
    site.await_rules(number, &blocked, &resolved, TEST_TIMEOUT)
}

fn ensure_lack_is_reported(site: &BlockingCluster, number: usize) -> anyhow::Result<()> {
    let problem = site.await_problem(number, "member_lacks_settings")?;
    ensure!(problem["subject"] == "node2", "{problem}");
    eventually(|| {
        let status = site.run(number, "status")?.stdout;
        let status = status.split_whitespace().collect::<Vec<_>>().join(" ");
        ensure!(
            status.contains("The member node2 does not apply all settings.")
                && status.contains("ignores services, rules with a time"),
            "{status}"
        );
        Ok(())
    })
}

/// Returns the key and the value of each setting, and whether it has an end.
fn stored_settings(site: &BlockingCluster, number: usize) -> anyhow::Result<Vec<String>> {
    let backup: Value = serde_json::from_str(&site.command(number, "backup -")?)?;
    let settings = backup["settings"].as_array().context("no settings")?;
    let describe = |setting: &Value| {
        let has_end = setting["ends"].is_string();
        format!("{} {} {has_end}", setting["key"], setting["value"])
    };
    Ok(settings.iter().map(describe).collect())
}
