//! The result table of the memory benchmark.

use std::fs;
use std::path::Path;

use crate::phase::{LoadPhase, PhaseResults};

/// The target for peak resident memory: 50 MB, in KiB.
const MAX_RESIDENT_KIB: u64 = 50_000_000 / 1024;

/// Prints the binary, the core count and the kernel version.
pub(crate) fn describe(binary: &Path) {
    let kernel = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    println!(
        "{}, {cores} cores, Linux {}",
        binary.display(),
        kernel.trim()
    );
}

/// Prints the initial resident memory and the table header.
pub(crate) fn print_head(resident: u64) {
    println!(
        "at the start: {} MB; the bar is {} MB, with nothing wrong and nothing lost\n",
        megabytes(resident),
        megabytes(MAX_RESIDENT_KIB)
    );
    println!(
        "{:<48} {:>6} {:>6} {:>9} {:>8} {:>6} {:>5} {:>7}  local names",
        "phase", "peak", "after", "right", "SERVFAIL", "wrong", "lost", "closed"
    );
}

/// Prints the row of one phase and returns whether it met the target.
pub(crate) fn print(phase: LoadPhase, outcome: &PhaseResults, names: u32) -> bool {
    let tally = outcome.tally;
    let watched = outcome.watched.tally;
    let failures = [tally, watched].map(|tally| tally.wrong + tally.lost);
    let refused = tally.refused == phase.refused() && watched.refused == 0;
    let is_kept = outcome.peak <= MAX_RESIDENT_KIB && failures == [0; 2] && refused;
    println!(
        "{:<48} {:>6} {:>6} {:>9} {:>8} {:>6} {:>5} {:>7}  {} of {}, {} ms at most{}",
        phase.description(names),
        megabytes(outcome.peak),
        megabytes(outcome.resident),
        tally.right,
        tally.refused,
        tally.wrong,
        tally.lost,
        tally.closed,
        watched.right,
        watched.right + watched.refused + watched.wrong + watched.lost,
        outcome.watched.longest.as_millis(),
        if is_kept { "" } else { "  MISSED" }
    );
    is_kept
}

/// Formats KiB as MB with one decimal.
fn megabytes(kib: u64) -> String {
    let tenths = kib * 1024 / 100_000;
    format!("{}.{}", tenths / 10, tenths % 10)
}
