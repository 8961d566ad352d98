//! Tests of what the directory `recovery` remembers of containers, devices, members and lists.

use std::fs;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use portolan_testkit::program;
use portolan_testkit::wait::eventually_within;
use serde_json::Value;

use super::fixture::{BLOCKED, FORWARDED, Sample, with_samples_since};
use super::household::STRANGER;
use crate::blocklist::nginx::ListServer;
use crate::cli::fixture::run_to_completion;
use crate::faults::clock::DAY;

/// The list of which the server has refused a much shorter version.
const SHRUNK_LIST: &str = "http://127.0.0.1:1/ads.txt";

#[test]
#[ignore = "needs faketime"]
fn the_names_of_containers_are_held() -> anyhow::Result<()> {
    with_samples_since("ae601188", "household", |sample| {
        sample.serve(|host| host.await_answer(STRANGER, "wiki.home.example", "192.0.2.10"))
    })
}

#[test]
#[ignore = "needs faketime"]
fn the_port_of_a_container_is_left_to_it() -> anyhow::Result<()> {
    with_samples_since("31ff54d8", "household", |sample| {
        sample.serve(|host| host.await_problem("admin_port_unavailable", "wiki"))
    })
}

#[test]
#[ignore = "needs faketime"]
fn an_absent_host_is_named() -> anyhow::Result<()> {
    with_samples_since("31ff54d8", "household", |sample| {
        sample.serve(|host| host.await_problem("member_missing", "attic"))
    })
}

#[test]
#[ignore = "needs faketime"]
fn the_address_of_an_absent_member_stays_online() -> anyhow::Result<()> {
    with_samples_since("ae601188", "household", |sample| {
        sample.serve(|host| {
            host.output("group offline default", "")?;
            host.await_answer(STRANGER, "www.example.net", BLOCKED)?;
            host.await_answer(2, "www.example.net", FORWARDED)
        })
    })
}

#[test]
#[ignore = "needs faketime"]
fn sightings_are_kept_when_a_device_is_added() -> anyhow::Result<()> {
    with_samples_since("ae601188", "household", |sample| {
        let written = sighting(&sample, "127.0.0.7")?;
        sample.serve(|host| {
            // The server may wait for a minute between two writes.
            eventually_within(Duration::from_mins(2), || {
                host.await_answer(STRANGER, "www.example.net", FORWARDED)?;
                sighting(&sample, &format!("127.0.0.{STRANGER}")).map(drop)
            })
        })?;
        let found = sighting(&sample, "127.0.0.7")?;
        ensure!(
            found["first"] == written["first"] && found["last"] == written["last"],
            "{found} instead of {written}"
        );
        Ok(())
    })
}

#[test]
#[ignore = "needs root, nginx, faketime"]
fn a_shrunk_list_is_accepted_a_week_after_its_stored_refusal() -> anyhow::Result<()> {
    let lists = ListServer::start()?;
    lists.put("ads.txt", "||short.example.net^\n")?;
    let url = lists.url("ads.txt");
    let old = digest(SHRUNK_LIST)?;
    let new = digest(&url)?;
    with_samples_since("ae601188", "household", |mut sample| {
        sample.corefile = sample.corefile.replace(SHRUNK_LIST, &url);
        for name in ["state/lists/@.list", "state/recovery/refused-@"] {
            fs::rename(
                sample.path(&name.replace('@', &old)),
                sample.path(&name.replace('@', &new)),
            )?;
        }
        sample.clock.shift(sample.offset + 8 * DAY)?;
        sample.clock.synchronize()?;
        sample.serve(|host| host.await_answer(STRANGER, "short.example.net", BLOCKED))
    })
}

fn sighting(sample: &Sample, address: &str) -> anyhow::Result<Value> {
    let text = sample.read("state/recovery/sightings")?;
    let (_header, json) = text.split_once('\n').context("no header")?;
    serde_json::from_str::<Vec<Value>>(json)?
        .into_iter()
        .find(|sighting| sighting["address"] == address)
        .with_context(|| format!("no {address} in {text}"))
}

/// Returns the part of a file name that stands for the URL of a list.
fn digest(url: &str) -> anyhow::Result<String> {
    let ended = run_to_completion(program::command("sha256sum"), url)?;
    ended.ensure_code(0)?;
    Ok(ended.stdout.chars().take(32).collect())
}
