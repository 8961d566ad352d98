//! Tests of a parent's jobs in a phone's browser.

use anyhow::ensure;
use nix::sys::signal::Signal;
use serde_json::json;

use super::fixture::{FamilyFixture, IPAD, PARENT, TABLET};
use crate::console::browser::BrowserSession;
use crate::querylog::fixture::{TOKEN, api};

const YOUTUBE: &str = "www.youtube.com";
const SITE: &str = "www.example.com";
const LISTED: &str = "ads.example.net";

#[test]
#[ignore = "needs chromium, faketime, playwright"]
fn each_job_of_a_parent_takes_at_most_four_taps_and_reaches_the_other_member() -> anyhow::Result<()>
{
    let family = FamilyFixture::start(&["nas", "attic"])?;
    let mut phone = BrowserSession::start_script("family.py", &["jobs", &family.url(), TOKEN])?;

    family.await_resolved(IPAD, YOUTUBE)?;
    do_job(&mut phone, "block", "Blocked Mon–Fri 13:00–18:00")?;
    family.await_blocked(IPAD, YOUTUBE)?;
    family.await_resolved(PARENT, YOUTUBE)?;

    do_job(&mut phone, "allow", "Allowed until")?;
    family.await_resolved(IPAD, YOUTUBE)?;
    ensure_ends(&family, "rules", "service:youtube", 60)?;

    do_job(&mut phone, "link", "Allowed for the group kids until")?;
    family.await_resolved(IPAD, LISTED)?;
    family.await_blocked(PARENT, LISTED)?;
    ensure_ends(&family, "rules", "ads.example.net.", 15)?;

    do_job(&mut phone, "offline", "Offline until you end it")?;
    family.await_blocked(TABLET, SITE)?;
    family.await_resolved(IPAD, SITE)?;
    do_job(&mut phone, "online", "is online")?;
    family.await_resolved(TABLET, SITE)?;

    family.set_time(21, 5)?;
    family.await_blocked(TABLET, SITE)?;
    do_job(&mut phone, "more time", "Online until")?;
    family.await_resolved(TABLET, SITE)?;
    family.await_blocked(IPAD, SITE)?;
    ensure_ends(&family, "clients", "xiao-ming-de-ping-ban", 30)?;

    phone.proceed()?;
    ensure!(phone.finish()? == "done");
    Ok(())
}

#[test]
#[ignore = "needs chromium, faketime, playwright"]
fn a_tap_keeps_the_page_the_place_and_the_focus() -> anyhow::Result<()> {
    let family = FamilyFixture::start(&["nas"])?;
    let phone = BrowserSession::start_script("family.py", &["place", &family.url(), TOKEN])?;
    ensure!(phone.finish()? == "done");
    Ok(())
}

/// Lets the script do its next job, which must end on a page that contains `text`.
fn do_job(phone: &mut BrowserSession, job: &str, text: &str) -> anyhow::Result<()> {
    phone.proceed()?;
    let done = phone.next_message()?;
    let taps = done["taps"].as_u64();
    let page = done["text"].as_str();
    ensure!(done["job"] == job && matches!(taps, Some(1..=4)), "{done}");
    ensure!(page.is_some_and(|page| page.contains(text)), "{done}");
    Ok(())
}

/// Checks that the second member ends a rule or a client's time online after about these `minutes`.
/// Durations follow the monotonic clock, which a test cannot set.
fn ensure_ends(family: &FamilyFixture, list: &str, name: &str, minutes: u64) -> anyhow::Result<()> {
    let found = api(&family.members[1], "GET", &format!("block/{list}"))?;
    let seconds = found["items"]
        .as_array()
        .into_iter()
        .flatten()
        .filter(|item| item["name"] == name)
        .find_map(|item| {
            item["remaining_s"]
                .as_u64()
                .or_else(|| item["changes_in_s"].as_u64())
        });
    ensure!(
        seconds.is_some_and(|seconds| seconds.abs_diff(minutes * 60) < 240),
        "{found}"
    );
    Ok(())
}

#[test]
#[ignore = "needs chromium, faketime, playwright"]
fn an_open_overview_stops_saying_that_blocking_is_on_when_its_server_is_killed()
-> anyhow::Result<()> {
    let family = FamilyFixture::start(&["nas"])?;
    let mut phone = BrowserSession::start_script("family.py", &["outage", &family.url(), TOKEN])?;
    let before = phone.next_message()?.to_string();
    ensure!(
        before.contains("Blocking is on.") && before.contains("online until"),
        "{before}"
    );
    family.members[0].process.signal(Signal::SIGKILL)?;
    let after = phone.finish()?.to_string();
    ensure!(
        !after.contains("Blocking is on.") && !after.contains("online until"),
        "{after}"
    );
    Ok(())
}

#[test]
#[ignore = "needs cpu-time, chromium, faketime, playwright"]
fn the_pages_of_a_family_are_accessible() -> anyhow::Result<()> {
    let family = FamilyFixture::start(&["nas"])?;
    for change in [
        "deny?name=service:youtube&group=kids",
        "clients/offline?name=127.0.0.22",
        "pause?duration=1h&group=kids",
    ] {
        family.change(change)?;
    }
    let pages = ["", "group?name=kids", "client?client=127.0.0.22"];
    let url = family.url();
    let arguments = [&["look_logged_in", &url, TOKEN][..], &pages].concat();
    let faults = BrowserSession::start(&arguments)?.finish()?;
    ensure!(faults == json!([]), "{faults:#}");
    Ok(())
}
