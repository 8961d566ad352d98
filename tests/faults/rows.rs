//! The faults that every store goes through, and the ordinary events that must not look like one.

use std::fs;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use portolan_testkit::wait::pause;

use super::clock::DAY;
use super::containers::problems;
use super::host::Host;
use super::stores::Store;
use crate::problems::{await_cleared, await_raised};

/// Fills a store, and stops its server.
fn stopped<S: Store>() -> anyhow::Result<(S, Host)> {
    let (store, mut host) = S::fill()?;
    host.until(S::ensure_served)?;
    host.await_files("/latest-time", 1)?;
    host.server.end()?;
    Ok((store, host))
}

pub(super) fn it_is_served_and_backed_up_from_a_read_only_disk<S: Store>() -> anyhow::Result<()> {
    let (mut store, mut host) = stopped::<S>()?;
    host.disk.make_read_only()?;
    host.start_again()?;
    host.until(S::ensure_served)?;
    store.fail_to_write(&host)?;
    S::ensure_served(&host)?;
    if let Some(text) = S::IN_BACKUP {
        ensure!(host.output("backup -")?.contains(text));
    }
    Ok(())
}

pub(super) fn it_is_served_from_a_full_disk_and_written_when_there_is_room<S: Store>()
-> anyhow::Result<()> {
    let (mut store, mut host) = stopped::<S>()?;
    host.disk.fill()?;
    host.start_again()?;
    host.until(S::ensure_served)?;
    store.fail_to_write(&host)?;
    S::ensure_served(&host)?;
    host.disk.free()?;
    store.write(&host)?;
    host.restart()?;
    host.until(S::ensure_served)
}

pub(super) fn it_recovers_from_zeros<S: Store>() -> anyhow::Result<()> {
    recovers::<S>(|mut content| {
        let length = content.len();
        content.truncate(intact_length(&content));
        content.resize(length, 0);
        Some(content)
    })
}

pub(super) fn it_recovers_from_truncation<S: Store>() -> anyhow::Result<()> {
    recovers::<S>(|content| Some(content[..intact_length(&content)].to_vec()))
}

pub(super) fn it_recovers_from_deletion<S: Store>() -> anyhow::Result<()> {
    recovers::<S>(|_| None)
}

/// Returns the length of the part that damage spares. The second half of a database may be unused.
fn intact_length(content: &[u8]) -> usize {
    (content.len() / 2).min(4_096)
}

/// Replaces the store's file with the result of `damage`, or deletes it.
fn recovers<S: Store>(damage: fn(Vec<u8>) -> Option<Vec<u8>>) -> anyhow::Result<()> {
    let (mut store, mut host) = stopped::<S>()?;
    let path = host.disk.files(S::FILES)?.pop().context("no file")?;
    let damaged = damage(fs::read(&path)?);
    match &damaged {
        Some(content) => fs::write(&path, content)?,
        None => fs::remove_file(&path)?,
    }
    host.start_again()?;
    host.await_answers("", "www.example.com")?;
    store.recover(&host)?;
    host.until(S::ensure_served)?;
    host.restart()?;
    host.until(S::ensure_served)?;
    if let Some(content) = damaged {
        ensure!(host.disk.has(&content)?, "the damaged file is gone");
    }
    Ok(())
}

pub(super) fn it_outlives_a_clock_that_is_behind<S: Store>() -> anyhow::Result<()> {
    outlives_clock::<S>(-60 * DAY, "clock_behind")
}

pub(super) fn it_outlives_a_clock_that_is_ahead<S: Store>() -> anyhow::Result<()> {
    outlives_clock::<S>(60 * DAY, "clock_ahead")
}

fn outlives_clock<S: Store>(shift: i64, problem: &str) -> anyhow::Result<()> {
    let (mut store, mut host) = stopped::<S>()?;
    host.clock.shift(shift)?;
    // The second start finds what the first has written under the wrong clock.
    host.start_again()?;
    host.until(S::ensure_served)?;
    host.restart()?;
    await_raised(&host.server, problem, "")?;
    host.until(S::ensure_served)?;
    store.write(&host)?;
    host.clock.shift(0)?;
    await_cleared(&host.server, problem)?;
    S::ensure_served(&host)?;
    host.restart()?;
    host.until(S::ensure_served)
}

pub(super) fn three_weeks_switched_off_are_no_fault<S: Store>() -> anyhow::Result<()> {
    let (mut store, mut host) = stopped::<S>()?;
    host.clock.shift(21 * DAY)?;
    host.clock.synchronize()?;
    host.start_again()?;
    if S::EXPIRES {
        store.write(&host)?;
    }
    ensure_healthy::<S>(&host)
}

pub(super) fn a_suspend_overnight_is_no_fault<S: Store>() -> anyhow::Result<()> {
    let (_store, host) = S::fill()?;
    host.until(S::ensure_served)?;
    host.clock.suspend(DAY / 2)?;
    ensure_healthy::<S>(&host)
}

/// The guards of lists have tests of this kind in `guards`.
pub(super) fn a_restart_during_a_doubt_changes_nothing<S: Store>() -> anyhow::Result<()> {
    let (_store, mut host) = stopped::<S>()?;
    host.clock.shift(-DAY)?;
    for _ in 0..2 {
        host.start_again()?;
        await_raised(&host.server, "clock_behind", "")?;
        host.server.end()?;
    }
    host.clock.shift(0)?;
    host.start_again()?;
    ensure_healthy::<S>(&host)
}

/// Checks that the data is served, and that nothing is reported but the peers that are away.
fn ensure_healthy<S: Store>(host: &Host) -> anyhow::Result<()> {
    // The server looks at the clock once a second.
    pause(Duration::from_secs(2));
    host.until(S::ensure_served)?;
    let mut codes = problems(&host.server)?;
    // Queries for an expired secondary zone fail until its primary is back.
    let of_peers = ["list_stale", "docker_away", "zone_stale", "failures"];
    codes.retain(|code| {
        !of_peers
            .iter()
            .chain(S::OWN_PROBLEMS)
            .any(|known| known == code)
    });
    ensure!(codes.is_empty(), "{codes:?}");
    Ok(())
}
