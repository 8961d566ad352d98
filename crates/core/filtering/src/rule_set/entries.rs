//! The names and networks of a list, as one sorted array of 64-bit entries.
//!
//! An entry is 60 bits of a fingerprint, the rule's rank and its scope. The names themselves are
//! not kept, so a set needs 9 bytes for each, including the directory. In a set of `n` entries, a
//! name that is not listed matches with a probability of `n / 2^60`.

use crate::rule::{NameScope, RuleRank};

/// A rule for a name or a network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SetEntry(pub(super) u64);

/// An immutable set of entries.
#[derive(Default)]
pub(super) struct EntrySet {
    entries: Box<[SetEntry]>,
    /// The index of the first entry of each bucket, followed by the number of entries. Fingerprints
    /// are uniform, so the buckets are equal ranges of their values.
    directory: Box<[u32]>,
}

/// The memory that a set needs for each entry.
pub(super) const BYTES_PER_ENTRY: usize = size_of::<SetEntry>() + size_of::<u32>() / BUCKET_LEN;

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

impl EntrySet {
    /// Builds a set in place from fewer than 2^32 entries.
    pub(super) fn new(mut entries: Vec<SetEntry>) -> Self {
        entries.sort_unstable();
        entries.dedup();
        let buckets = entries.len().div_ceil(BUCKET_LEN);
        let mut directory = Vec::with_capacity(buckets + 1);
        for (index, entry) in (0..).zip(&entries) {
            directory.resize(bucket(entry.0, buckets) + 1, index);
        }
        let count = u32::try_from(entries.len()).unwrap_or(u32::MAX);
        directory.resize(buckets + 1, count);
        Self {
            entries: entries.into(),
            directory: directory.into(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Iterates over the entries with a fingerprint.
    #[inline]
    pub(super) fn find(&self, fingerprint: u64) -> impl Iterator<Item = SetEntry> {
        let bucket = bucket(fingerprint, self.directory.len().saturating_sub(1));
        let candidates = match self.directory.get(bucket..) {
            Some(&[start, end, ..]) => self.entries.get(start as usize..end as usize),
            _ => None,
        };
        candidates
            .unwrap_or_default()
            .iter()
            .copied()
            .filter(move |entry| (entry.0 ^ fingerprint) & !KIND_MASK == 0)
    }
}

#[inline]
fn bucket(fingerprint: u64, buckets: usize) -> usize {
    usize::try_from(((fingerprint >> 32) * buckets as u64) >> 32).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_set_finds_exactly_its_entries(values: Vec<u64>, other: u64) {
            let values: Vec<u64> = values.iter().flat_map(|&it| [it, it ^ 1, it]).collect();
            let set = EntrySet::new(values.iter().copied().map(SetEntry).collect());
            for &wanted in values.iter().chain(&[other, 0, u64::MAX]) {
                let mut expected = values.clone();
                expected.retain(|it| it >> 4 == wanted >> 4);
                expected.sort_unstable();
                expected.dedup();
                prop_assert_eq!(set.find(wanted).map(|it| it.0).collect::<Vec<_>>(), expected);
            }
        }
    }
}
