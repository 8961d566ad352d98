//! The live heap of a member, by which the soak test judges leaks.
//!
//! Resident memory cannot tell a leak from an allocator that keeps freed pages. The live heap can, if
//! the load repeats and fills every cache and log early.

use std::io;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use portolan_testkit::process::TestProcess;
use portolan_testkit::wait::pause;

use crate::cli::fixture::BINARY;

/// The largest difference between the live heap after the two halves of a run, in KiB.
///
/// A full cache, journal or query log drops entries in batches or holds entries of several sizes, so
/// the samples of a level heap differ by up to half of this. The margin does not grow with the run,
/// so a longer run finds a smaller leak.
const MARGIN_KIB: u64 = 256;

/// The number of readings in a sample. The lowest one counts, because work in flight only adds to
/// the heap.
const READINGS: usize = 150;

const READING_INTERVAL: Duration = Duration::from_millis(20);

/// The numbers that a counting server reports, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct HeapReading {
    pub(crate) live: u64,
    pub(crate) peak: u64,
    /// The sum of all estimates that were charged to a budget.
    pub(crate) estimated: u64,
}

impl HeapReading {
    pub(crate) fn take(process: &TestProcess) -> anyhow::Result<Self> {
        let text = io::read_to_string(UnixStream::connect(process.directory().join("heap"))?)?;
        let mut numbers = text.split(' ');
        let mut next = || anyhow::Ok(numbers.next().context("a number is missing")?.parse()?);
        Ok(Self {
            live: next()?,
            peak: next()?,
            estimated: next()?,
        })
    }
}

/// Returns the path of the example `counting-server`.
pub(crate) fn counting_server() -> anyhow::Result<PathBuf> {
    let path = Path::new(BINARY).with_file_name("examples/counting-server");
    ensure!(
        path.exists(),
        "{} is missing; run: cargo build --workspace --example counting-server",
        path.display()
    );
    Ok(path)
}

/// Returns the live heap of a counting server in KiB.
pub(super) fn sample(process: &TestProcess) -> anyhow::Result<u64> {
    let mut lowest = u64::MAX;
    for _ in 0..READINGS {
        lowest = lowest.min(HeapReading::take(process)?.live);
        pause(READING_INTERVAL);
    }
    Ok(lowest / 1024)
}

/// Fails unless both halves of a run, each with one sample per cycle, end with the same live heap.
pub(super) fn ensure_level(first: &[u64], second: &[u64]) -> anyhow::Result<()> {
    let before = final_size(first)?;
    let after = final_size(second)?;
    let figures = format!(
        "the live heap is {before} KiB after the first half and {after} KiB after the second, \
         with a margin of {MARGIN_KIB} KiB"
    );
    ensure!(before.abs_diff(after) <= MARGIN_KIB, "{figures}");
    println!("{figures}");
    Ok(())
}

/// Returns the median of the last three samples. One of them may be too low, because the query log
/// shortens its ranking of names on the hour.
fn final_size(samples: &[u64]) -> anyhow::Result<u64> {
    let mut last: [u64; 3] = *samples.last_chunk().context("too few samples")?;
    last.sort_unstable();
    Ok(last[1])
}

#[test]
fn only_lasting_growth_in_the_second_half_is_a_leak() {
    let filling = [1_000, 5_000, 5_000, 5_000];
    let full = 5_000 + MARGIN_KIB;
    assert!(ensure_level(&filling, &[full, full, full, full]).is_ok());
    assert!(ensure_level(&filling, &[5_000, 5_000, 5_000, 9_000]).is_ok());
    assert!(ensure_level(&filling, &[5_000, full, full + 1, full + 2]).is_err());
}
