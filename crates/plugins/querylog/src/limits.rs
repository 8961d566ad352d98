//! The division of `max_size` among the parts of the query log.

use std::time::Duration;

/// The sizes of the parts of the query log in bytes, and the age limit of its entries.
///
/// The sizes add up to less than `max_size`. The rest is for the temporary memory of encoding and
/// searching.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct HistoryLimits {
    /// The total size of the buffers that queries are written to.
    pub(crate) buffer_size: usize,
    /// The size of each of the two sets of entries that can still change.
    pub(crate) recent_size: usize,
    /// The total size of the sealed entries.
    pub(crate) sealed_size: usize,
    /// The size at which a new segment begins.
    pub(crate) segment_size: usize,
    pub(crate) max_age_ms: u64,
    /// Whether entries are kept, and not only the statistics.
    pub(crate) keeps_entries: bool,
}

const KIB: usize = 1 << 10;
const MIB: usize = 1 << 20;

impl HistoryLimits {
    pub(crate) fn new(max_size: u64, max_age: Duration) -> Self {
        let max_size = usize::try_from(max_size).unwrap_or(usize::MAX);
        Self {
            buffer_size: (max_size / 8).min(4 * MIB),
            recent_size: (max_size / 16).min(2 * MIB),
            sealed_size: max_size - (max_size / 2).min(32 * MIB),
            segment_size: (max_size / 32).min(512 * KIB),
            max_age_ms: milliseconds(max_age),
            keeps_entries: true,
        }
    }
}

/// Returns a duration in whole milliseconds.
pub(crate) fn milliseconds(duration: Duration) -> u64 {
    duration.as_millis().try_into().unwrap_or(u64::MAX)
}
