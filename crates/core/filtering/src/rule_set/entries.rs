//! The names and networks of a list, as sorted arrays of 64-bit entries.
//!
//! An entry is 60 bits of a fingerprint, the rule's rank and its scope. The names themselves are
//! not kept, so a set needs 9 bytes for each, including the directory. In a set of `n` entries, a
//! name that is not listed matches with a probability of `n / 2^60`.

use std::sync::Arc;

use crate::rule::{NameScope, RuleRank};

/// A rule for a name or a network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SetEntry(pub(super) u64);

/// An immutable array of entries whose first [`SHARD_BITS`] are equal. Clones share the memory.
#[derive(Clone, Default)]
pub(super) struct SortedEntries {
    entries: Arc<[SetEntry]>,
    /// The index of the first entry of each bucket, followed by the number of entries. Fingerprints
    /// are uniform, so the buckets are equal ranges of their values.
    directory: Arc<[u32]>,
}

/// The number of bits at the start of a fingerprint that select its array.
pub(super) const SHARD_BITS: u32 = 4;

/// The average number of entries in a bucket.
const BUCKET_LEN: usize = 4;

/// The bits of an entry that hold the rank and the scope.
const KIND_MASK: u64 = 0b1111;

impl SetEntry {
    pub(super) fn new(fingerprint: u64, rank: RuleRank, scope: NameScope) -> Self {
        Self(fingerprint & !KIND_MASK | (rank as u64) << 2 | scope as u64)
    }

    pub(super) fn rank(self) -> RuleRank {
        match self.0 >> 2 & 0b11 {
            0 => RuleRank::Block,
            1 => RuleRank::Exception,
            2 => RuleRank::ImportantBlock,
            _ => RuleRank::ImportantException,
        }
    }

    pub(super) fn scope(self) -> NameScope {
        match self.0 & 0b11 {
            0 => NameScope::Bare,
            1 => NameScope::Exact,
            _ => NameScope::Subdomains,
        }
    }
}

impl SortedEntries {
    /// Builds an array from `count` different entries, which must be fewer than 2^32.
    pub(super) fn new(count: usize, unsorted: impl Iterator<Item = SetEntry>) -> Self {
        // Collecting an iterator of unknown length would take the memory twice.
        let mut entries: Arc<[_]> = std::iter::repeat_n(SetEntry(0), count).collect();
        let slots = Arc::make_mut(&mut entries);
        for (slot, entry) in slots.iter_mut().zip(unsorted) {
            *slot = entry;
        }
        slots.sort_unstable();

        let buckets = count.div_ceil(BUCKET_LEN);
        let mut directory = Vec::with_capacity(buckets + 1);
        for (index, entry) in (0..).zip(entries.iter()) {
            directory.resize(bucket(entry.0, buckets) + 1, index);
        }
        directory.resize(buckets + 1, u32::try_from(count).unwrap_or(u32::MAX));
        Self {
            entries,
            directory: directory.into(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Iterates over all entries, each with its position.
    pub(super) fn iter(&self) -> impl Iterator<Item = (usize, SetEntry)> {
        self.entries.iter().copied().enumerate()
    }

    /// Iterates over the entries with a fingerprint, each with its position.
    #[inline]
    pub(super) fn find(&self, fingerprint: u64) -> impl Iterator<Item = (usize, SetEntry)> {
        let bucket = bucket(fingerprint, self.directory.len().saturating_sub(1));
        let positions = match self.directory.get(bucket..) {
            Some(&[start, end, ..]) => start as usize..end as usize,
            _ => 0..0,
        };
        let candidates = self.entries.get(positions.clone()).unwrap_or_default();
        positions
            .zip(candidates.iter().copied())
            .filter(move |(_, entry)| (entry.0 ^ fingerprint) & !KIND_MASK == 0)
    }
}

#[inline]
fn bucket(fingerprint: u64, buckets: usize) -> usize {
    let within_shard = (fingerprint << SHARD_BITS) >> 32;
    usize::try_from((within_shard * buckets as u64) >> 32).unwrap_or_default()
}
