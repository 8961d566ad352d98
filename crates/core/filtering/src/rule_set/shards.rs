//! A set of entries whose next version needs memory only for what has changed.
//!
//! A large list does not fit into the memory twice. So a new version refers to the arrays of the
//! previous one, marks the entries that it keeps, and has its own arrays for the others. Queries can
//! use it in that form. Once the previous version is gone, the shards are compacted one at a time.

use std::sync::Arc;

use super::entries::{SHARD_BITS, SetEntry, SortedEntries};

/// An immutable set of entries. Clones share the memory.
#[derive(Clone, Default)]
pub(super) struct EntrySet {
    shards: Box<[Shard; SHARD_COUNT]>,
    len: usize,
}

/// A set whose entries are still being added.
pub(super) struct EntrySetBuilder {
    shards: Vec<ShardBuilder>,
    /// The estimate of the memory that the set takes beside the previous version.
    bytes: usize,
}

#[derive(Clone, Default)]
struct Shard {
    base: SortedEntries,
    /// The differences from `base`, until the shard is compacted.
    changes: Option<Arc<ShardChanges>>,
}

struct ShardChanges {
    kept: PositionSet,
    added: SortedEntries,
}

struct ShardBuilder {
    base: SortedEntries,
    kept: PositionSet,
    added: Vec<SetEntry>,
}

/// A set of positions in an array, with one bit for each.
struct PositionSet(Vec<u64>);

const SHARD_COUNT: usize = 1 << SHARD_BITS;

/// The memory for a new entry: 9 bytes, and its part of the copy of one shard.
const ADDED_BYTES: usize = 10;

/// The memory for an entry of the previous version: its bit, and its part of the copy of one shard.
const PREVIOUS_BYTES: usize = 1;

impl EntrySet {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Calls `visit` for each entry with a fingerprint.
    #[inline]
    pub(super) fn find(&self, fingerprint: u64, mut visit: impl FnMut(SetEntry)) {
        let Some(shard) = self.shards.get(shard_index(fingerprint)) else {
            return;
        };
        let in_base = shard.base.find(fingerprint);
        match &shard.changes {
            None => in_base.for_each(|(_, entry)| visit(entry)),
            Some(changes) => in_base
                .filter(|(position, _)| changes.kept.contains(*position))
                .chain(changes.added.find(fingerprint))
                .for_each(|(_, entry)| visit(entry)),
        }
    }

    /// Returns an equal set in which one more shard is compact, or `None` if all are.
    pub(super) fn compact_shard(&self) -> Option<Self> {
        let mut set = self.clone();
        let (changes, base) = set
            .shards
            .iter_mut()
            .find_map(|shard| Some((shard.changes.take()?, &mut shard.base)))?;
        let entries = base
            .iter()
            .filter(|(position, _)| changes.kept.contains(*position))
            .chain(changes.added.iter())
            .map(|(_, entry)| entry);
        *base = SortedEntries::new(changes.len(), entries);
        Some(set)
    }
}

impl EntrySetBuilder {
    /// Starts an empty set that shares memory with `previous`.
    pub(super) fn new(previous: &EntrySet) -> Self {
        let shards: Vec<_> = previous
            .shards
            .iter()
            .map(|shard| ShardBuilder {
                base: shard.base.clone(),
                kept: PositionSet::new(shard.base.len()),
                added: Vec::new(),
            })
            .collect();
        Self {
            shards,
            bytes: previous.len * PREVIOUS_BYTES,
        }
    }

    pub(super) fn add(&mut self, entry: SetEntry) {
        let Some(shard) = self.shards.get_mut(shard_index(entry.0)) else {
            return;
        };
        let known = shard.base.find(entry.0).find(|(_, known)| *known == entry);
        if let Some((position, _)) = known {
            shard.kept.insert(position);
        } else {
            shard.added.push(entry);
            self.bytes += ADDED_BYTES;
        }
    }

    /// Estimates the most memory that the entries so far take, until the set is compact.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn finish(self) -> EntrySet {
        let mut set = EntrySet::default();
        for (shard, builder) in set.shards.iter_mut().zip(self.shards) {
            *shard = builder.finish();
            set.len += shard.len();
        }
        set
    }
}

impl Shard {
    fn len(&self) -> usize {
        match &self.changes {
            Some(changes) => changes.len(),
            None => self.base.len(),
        }
    }
}

impl ShardChanges {
    /// Returns the number of entries after the changes.
    fn len(&self) -> usize {
        self.kept.len() + self.added.len()
    }
}

impl ShardBuilder {
    fn finish(self) -> Shard {
        let Self {
            base,
            kept,
            mut added,
        } = self;
        added.sort_unstable();
        added.dedup();
        let added = SortedEntries::new(added.len(), added.into_iter());
        let kept_count = kept.len();
        if kept_count == 0 {
            return Shard {
                base: added,
                changes: None,
            };
        }
        let has_changed = kept_count < base.len() || added.len() > 0;
        Shard {
            base,
            changes: has_changed.then(|| Arc::new(ShardChanges { kept, added })),
        }
    }
}

impl PositionSet {
    /// Creates an empty set for an array of this length.
    fn new(length: usize) -> Self {
        Self(vec![0; length.div_ceil(64)])
    }

    fn insert(&mut self, position: usize) {
        if let Some(word) = self.0.get_mut(position / 64) {
            *word |= 1 << (position % 64);
        }
    }

    fn contains(&self, position: usize) -> bool {
        self.0
            .get(position / 64)
            .is_some_and(|word| word >> (position % 64) & 1 == 1)
    }

    fn len(&self) -> usize {
        self.0.iter().map(|word| word.count_ones() as usize).sum()
    }
}

#[inline]
fn shard_index(fingerprint: u64) -> usize {
    usize::try_from(fingerprint >> (u64::BITS - SHARD_BITS)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    fn build(previous: &EntrySet, values: &BTreeSet<u64>) -> EntrySet {
        let mut builder = EntrySetBuilder::new(previous);
        for &value in values.iter().rev().chain(values) {
            builder.add(SetEntry(value));
        }
        builder.finish()
    }

    fn assert_contains_exactly(set: &EntrySet, values: &BTreeSet<u64>, candidates: &[u64]) {
        assert_eq!(set.len(), values.len());
        for &wanted in candidates {
            let mut found = Vec::new();
            set.find(wanted, |entry| found.push(entry.0));
            found.sort_unstable();
            let expected: Vec<_> = values.range(wanted & !15..=wanted | 15).copied().collect();
            assert_eq!(found, expected);
        }
    }

    proptest! {
        #[test]
        fn each_version_finds_exactly_its_entries_at_each_step(
            members: Vec<(u64, [u8; 3])>,
            is_compacted: bool,
        ) {
            let mut candidates: Vec<_> = members.iter().map(|(value, _)| *value).collect();
            candidates.extend([0, u64::MAX]);
            let mut set = EntrySet::default();
            for version in 0..3 {
                // The two entries of a fingerprint come and go separately.
                let values: BTreeSet<_> = members
                    .iter()
                    .flat_map(|(value, bits)| {
                        [(*value, bits[version] & 1), (value ^ 1, bits[version] & 2)]
                    })
                    .filter(|(_, bit)| *bit != 0)
                    .map(|(value, _)| value)
                    .collect();
                set = build(&set, &values);
                assert_contains_exactly(&set, &values, &candidates);
                while is_compacted && let Some(compacted) = set.compact_shard() {
                    set = compacted;
                    assert_contains_exactly(&set, &values, &candidates);
                }
            }
        }
    }
}
