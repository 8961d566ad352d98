//! Compares the estimate of each kind of input with the heap that it really takes.
//!
//! The numbers of items are just below powers of two. The unused half of a vector that has doubled counts as
//! allocated, but takes no memory.

use anyhow::{Context as _, ensure};
use portolan_inspection::services::list_memory;
use portolan_testkit::http;
use serde_json::Value;

use super::fixture::{LimitedServer, Outcome};
use super::inputs::{self, Input};
use crate::soak::heap::{HeapReading, counting_server};

/// A limit that refuses nothing here. Some estimates are made only under a limit.
pub(super) const AMPLE_LIMIT: usize = 4 << 30;

/// Gives a server an input, and returns its heap once it is idle. An input that `is_stored` is measured
/// when the server reads it again after a restart.
fn measure(input: &Input, is_stored: bool) -> anyhow::Result<HeapReading> {
    let mut site = LimitedServer::launch(counting_server()?, AMPLE_LIMIT, "", &[])?;
    ensure!(site.load(input)? == Outcome::Served);
    if is_stored {
        site.restart(AMPLE_LIMIT)?;
        ensure!(site.await_outcome(input)? == Outcome::Served);
    }
    let mut heap = HeapReading::take(&site.server.process)?;
    if !is_stored {
        // The room for the text of a file is checked apart from the budget for its content.
        let sizes = input.files.iter().map(|(_, content)| content.len() as u64);
        heap.estimated += sizes.max().unwrap_or(0);
    }
    Ok(heap)
}

/// Fails unless the estimate for `count` items, and that for four times as many, are between the real peak
/// and twice that. What a server takes with one item does not count.
fn compare(
    count: u32,
    is_stored: bool,
    make: impl Fn(u32) -> anyhow::Result<Input>,
) -> anyhow::Result<()> {
    let least = measure(&make(1)?, is_stored)?;
    for count in [count, 4 * count] {
        let heap = measure(&make(count)?, is_stored)?;
        let real = heap.peak.saturating_sub(least.peak) / u64::from(count);
        let estimated = heap.estimated.saturating_sub(least.estimated) / u64::from(count);
        let remaining = heap.live.saturating_sub(least.live) / u64::from(count);
        println!("{remaining} bytes remain for each item");
        ensure_close(count.into(), real, estimated)?;
    }
    Ok(())
}

/// Fails unless the estimate for each of `count` items is between its `real` size and twice that.
pub(super) fn ensure_close(count: u64, real: u64, estimated: u64) -> anyhow::Result<()> {
    let figures =
        format!("each of {count} items takes {real} bytes, and is estimated at {estimated}");
    println!("{figures}");
    ensure!((real..=2 * real).contains(&estimated), "{figures}");
    Ok(())
}

#[test]
#[ignore = "needs cgroups, cpu-time"]
fn the_estimate_of_the_list_of_containers_is_close() -> anyhow::Result<()> {
    for count in [1_000, 4_000] {
        let mut site = LimitedServer::launch(counting_server()?, AMPLE_LIMIT, "", &[])?;
        let input = inputs::containers(count)?;
        ensure!(site.load(&input)? == Outcome::Served);
        let port = site.server.ports.health;
        let before = HeapReading::take(&site.server.process)?;
        ensure!(http::get(port, "/api/v1/containers")?.0 == 200);
        let peak = HeapReading::take(&site.server.process)?.peak;
        ensure!(
            peak > before.peak,
            "the start has hidden the peak of the list"
        );

        let records: Value = serde_json::from_str(&http::get(port, "/api/v1/records?limit=1")?.1)?;
        let rows = records["total"].as_u64().context("no total")?;
        let estimated = list_memory(count.try_into()?, rows.try_into()?) as u64;
        let count = u64::from(count);
        ensure_close(count, (peak - before.live) / count, estimated / count)?;
    }
    Ok(())
}

#[test]
#[ignore = "needs cgroups, cpu-time"]
fn the_estimate_of_a_hosts_file_is_close() -> anyhow::Result<()> {
    compare(8_000, false, |count| Ok(inputs::hosts(count)))
}

#[test]
#[ignore = "needs cgroups, cpu-time"]
fn the_estimate_of_a_block_list_is_close() -> anyhow::Result<()> {
    compare(125_000, true, |count| Ok(inputs::block_list(0, count)))
}

#[test]
#[ignore = "needs cgroups, cpu-time"]
fn the_estimate_of_a_zone_is_close() -> anyhow::Result<()> {
    compare(8_000, false, |count| Ok(inputs::zone(count)))
}

#[test]
#[ignore = "needs cgroups, cpu-time"]
fn the_estimate_of_a_signed_zone_is_close() -> anyhow::Result<()> {
    compare(8_000, false, inputs::signed_zone)
}

#[test]
#[ignore = "needs cgroups, cpu-time"]
fn the_estimate_of_signatures_for_transfers_is_close() -> anyhow::Result<()> {
    compare(8_000, false, inputs::transferred_signed_zone)
}

#[test]
#[ignore = "needs cgroups, cpu-time"]
fn the_estimate_of_a_stored_dynamic_zone_is_close() -> anyhow::Result<()> {
    compare(8_000, true, |count| Ok(inputs::dynamic_zone(count)))
}

#[test]
#[ignore = "needs cgroups, cpu-time"]
fn the_estimate_of_containers_is_close() -> anyhow::Result<()> {
    // A debug build on a busy machine takes longer for a larger list than the client of the engine waits.
    compare(1_000, false, inputs::containers)
}

#[test]
#[ignore = "needs cgroups, cpu-time"]
fn the_estimate_of_services_is_close() -> anyhow::Result<()> {
    compare(1_000, false, inputs::services)
}

#[test]
#[ignore = "needs cgroups, cpu-time"]
fn the_estimate_of_kubernetes_objects_is_close() -> anyhow::Result<()> {
    compare(2_000, false, inputs::ingresses)
}

#[test]
#[ignore = "needs cgroups, cpu-time"]
fn the_estimate_of_kubernetes_objects_with_many_names_is_close() -> anyhow::Result<()> {
    compare(120, false, inputs::large_ingresses)
}

#[test]
#[ignore = "needs cgroups, cpu-time, etcd"]
fn the_estimate_of_keys_in_etcd_is_close() -> anyhow::Result<()> {
    compare(8_000, false, inputs::etcd_keys)
}

#[test]
#[ignore = "needs cgroups, cpu-time"]
fn the_estimate_of_sites_is_close() -> anyhow::Result<()> {
    compare(4_000, false, |count| Ok(inputs::sites(count)))
}

#[test]
#[ignore = "needs cgroups, cpu-time"]
fn the_estimate_of_sites_in_their_own_files_is_close() -> anyhow::Result<()> {
    compare(2_000, false, |count| Ok(inputs::site_files(count)))
}

#[test]
#[ignore = "needs cgroups, cpu-time"]
fn the_estimate_of_proxmox_guests_is_close() -> anyhow::Result<()> {
    compare(250, false, inputs::guests)
}

#[test]
#[ignore = "needs cgroups, cpu-time"]
fn the_estimate_of_server_blocks_is_close() -> anyhow::Result<()> {
    compare(250, false, |count| Ok(inputs::server_blocks(count)))
}

#[test]
#[ignore = "needs cgroups, cpu-time"]
fn the_estimate_of_regular_expressions_is_close() -> anyhow::Result<()> {
    compare(125, true, |count| Ok(inputs::large_expressions(count)))
}

#[test]
#[ignore = "needs cgroups, cpu-time, idle-cores"]
fn the_estimate_of_the_names_of_another_member_is_close() -> anyhow::Result<()> {
    compare(2_000, false, inputs::member_containers)
}
