//! The rows of a source between its change and the next snapshot.
//!
//! They are divided by their shards into parts. Each part is freed once it is written, so a large source
//! is never in memory both here and in the table.

use crate::packed::PackedRows;
use crate::snapshot::{NameHashSlot, TOTAL_SHARDS};
use crate::{RecordRow, TableSnapshot};

/// The number of parts. Each covers a range of shards.
pub(super) const PARTS: usize = 64;

/// The new rows of one source: each part that has any, with its number.
#[derive(Debug, Default)]
pub(super) struct PendingRows(Box<[(usize, PackedRows)]>);

impl PendingRows {
    /// Encodes the rows of one source for `table`. If the source is a site, `is_https` says whether it has TLS.
    pub(super) fn new(
        rows: impl IntoIterator<Item = RecordRow>,
        is_https: Option<bool>,
        table: &TableSnapshot,
    ) -> Self {
        let mut parts: [PackedRows; PARTS] = std::array::from_fn(|_| PackedRows::default());
        for row in rows {
            parts[part_of(table.hash_slot(row.owner.as_wire()))].push(&row, is_https);
        }
        parts.iter_mut().for_each(PackedRows::shrink_to_fit);

        let used = parts
            .into_iter()
            .enumerate()
            .filter(|(_, rows)| rows.len() > 0);
        Self(used.collect())
    }

    /// Counts the rows.
    pub(super) fn len(&self) -> usize {
        self.0.iter().map(|(_, rows)| rows.len()).sum()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn into_parts(self) -> impl Iterator<Item = (usize, PackedRows)> {
        self.0.into_iter()
    }
}

/// Returns the number of the part that has a slot. The parts are in the order of their slots.
pub(super) fn part_of(hash_slot: NameHashSlot) -> usize {
    usize::from(hash_slot.shard) * PARTS / usize::from(TOTAL_SHARDS)
}
