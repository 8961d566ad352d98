//! The memory of long lists of blocked names and of forwarded zones.

use std::fs;
use std::time::Duration;

use anyhow::ensure;
use portolan_testkit::wait::{TEST_TIMEOUT, clock};

use super::{
    BYTES_PER_NAME, BYTES_PER_ZONE, ForwarderFactory, LIST_MIB, REFRESH_LOST, REFRESH_MIB,
    REFRESH_QUERIES, ResourceResults, settled_bytes,
};
use crate::load::spec::{LoadShape, LoadSpec, NameSelection};
use crate::machine::CpuAffinity;
use crate::options::Options;
use crate::queries::LIST_NAMES;
use crate::servers::features::{self, ForwarderFeature, LIST_FILE};
use crate::servers::{DNSMASQ, MeasuredServer, PORTOLAN, UNBOUND};
use crate::statistics::mebibytes;
use crate::{load, names};

/// Measures what a block list adds to the memory of each server, and Portolan's refresh.
pub(super) fn measure_block_list(options: &Options) -> anyhow::Result<ResourceResults> {
    let factory = ForwarderFactory::new(options)?;
    let count = options.list_names.unwrap_or(LIST_NAMES);
    let mut results = ResourceResults::new(format!("a block list of {count} names"));
    for name in [PORTOLAN, DNSMASQ, UNBOUND] {
        if !factory.is_selected(name) {
            continue;
        }
        let bare = factory.start(name, None)?;
        let server = factory.start(name, Some(ForwarderFeature::Blocklist(count)))?;
        server.await_denial(&names::listed(count - 1))?;
        let growth = settled_bytes(&server)? - settled_bytes(&bare)?;
        results.add(&server, BYTES_PER_NAME, growth / f64::from(count));
        results.add(&server, LIST_MIB, growth / 1024.0 / 1024.0);
        if name == PORTOLAN {
            measure_refresh(&server, count, &mut results)?;
        }
    }
    Ok(results)
}

/// Replaces Portolan's list with one that has another name, and queries listed names until that name
/// is blocked.
fn measure_refresh(
    server: &MeasuredServer,
    count: u32,
    results: &mut ResourceResults,
) -> anyhow::Result<()> {
    let directory = server.process.directory();
    fs::write(directory.join("next.txt"), features::block_list(count + 1))?;
    let run = LoadSpec {
        server: server.address,
        shape: LoadShape::Paced(REFRESH_QUERY_INTERVAL),
        selection: NameSelection::Listed(count),
        edns: false,
        milliseconds: 500,
    };
    // The first load makes the server's buffers resident.
    load::generate(&run, CpuAffinity::First)?;
    server.reset_peak()?;
    let before = server.process.resident_kib()?;
    fs::rename(directory.join("next.txt"), directory.join(LIST_FILE))?;
    let start = clock();
    let mut good = 0;
    let mut lost = 0;
    while !server.denies(&names::listed(count)) {
        ensure!(start.elapsed() < TEST_TIMEOUT, "the new list is not loaded");
        let counts = load::generate(&run, CpuAffinity::First)?;
        good += counts.good;
        // A listed name that is not blocked counts as lost, too.
        lost += counts.lost + counts.bad;
    }
    let growth = server.process.peak_kib()?.saturating_sub(before);
    results.add(server, REFRESH_MIB, mebibytes(growth));
    results.add(server, REFRESH_QUERIES, f64::from(good + lost));
    results.add(server, REFRESH_LOST, f64::from(lost));
    Ok(())
}

/// Measures what forwarded zones add to the memory of each server.
pub(super) fn measure_forwarded_zones(options: &Options) -> anyhow::Result<ResourceResults> {
    let factory = ForwarderFactory::new(options)?;
    let count = options.list_names.unwrap_or(116_000);
    let mut results = ResourceResults::new(format!("{count} forwarded zones"));
    let lines = ForwarderFeature::ForwardLines(count);
    for (name, feature) in [
        (PORTOLAN, lines),
        (PORTOLAN, ForwarderFeature::ForwardBlocks(count)),
        (DNSMASQ, lines),
        (UNBOUND, lines),
    ] {
        if factory.is_selected(name) {
            let bare = factory.start(name, None)?;
            let server = factory.start(name, Some(feature))?;
            let growth = settled_bytes(&server)? - settled_bytes(&bare)?;
            results.add(&server, BYTES_PER_ZONE, growth / f64::from(count));
        }
    }
    Ok(results)
}

/// The interval between queries during a refresh, for 5,000 queries per second.
const REFRESH_QUERY_INTERVAL: Duration = Duration::from_micros(200);
