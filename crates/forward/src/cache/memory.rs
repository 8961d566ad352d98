//! The memory that an entry takes, and how it is counted.

use prometheus::IntGauge;

use crate::metrics::StoreMetrics;

/// The memory of one entry. Counts in the metrics of its half until dropped: when
/// the cache and all who were given the entry have let go of it.
#[derive(Debug)]
pub(super) struct EntryMemoryGuard {
    /// Octets that the entry takes.
    octets: u64,
    /// Octets that all entries take.
    size: IntGauge,
    /// How many entries there are.
    entries: IntGauge,
}

// === impl MemoryUse ===

impl EntryMemoryGuard {
    /// Counts what an entry of so many octets takes, with its key and the parts
    /// of its message.
    pub(super) fn new(
        entry: usize,
        key: usize,
        message: impl IntoIterator<Item = usize>,
        metrics: &StoreMetrics,
    ) -> Self {
        let pieces = [entry + ARC_OVERHEAD, key].into_iter().chain(message);
        let octets = pieces.map(allocated).sum::<usize>() + SLOT_OVERHEAD;
        let memory = Self {
            octets: u64::try_from(octets).unwrap_or(u64::MAX),
            size: metrics.size.clone(),
            entries: metrics.entries.clone(),
        };
        memory.size.add(memory.gauge_value());
        memory.entries.inc();
        memory
    }

    /// Octets that the entry takes.
    pub(super) fn octets(&self) -> u64 {
        self.octets
    }

    /// The octets, as metrics count them.
    fn gauge_value(&self) -> i64 {
        i64::try_from(self.octets).unwrap_or(i64::MAX)
    }
}

impl Drop for EntryMemoryGuard {
    fn drop(&mut self) {
        self.size.sub(self.gauge_value());
        self.entries.dec();
    }
}

/// Octets that the allocator takes to give `octets`: usual ones have a word
/// before each piece and round up to two.
fn allocated(octets: usize) -> usize {
    match octets {
        0 => 0,
        _ => (octets + size_of::<usize>()).next_multiple_of(2 * size_of::<usize>()),
    }
}

/// Octets of the two counts of an [`Arc`](std::sync::Arc).
const ARC_OVERHEAD: usize = 2 * size_of::<usize>();

/// Octets in the lists and tables of the store: for the entry itself, for the key
/// that is remembered after it had to go, and for slots that are still free.
const SLOT_OVERHEAD: usize = 128;
