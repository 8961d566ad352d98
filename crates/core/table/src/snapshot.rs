//! Immutable snapshots of the table.
//!
//! Names are spread by a keyed hash over [`GROUPS`] groups of [`BLOCKS`] blocks of [`SHARDS`]
//! shards. A change copies only the shards that it touches, their blocks and groups, and the list
//! of groups. Everything else is shared with the previous snapshot.

use std::hash::{BuildHasher as _, Hasher as _};
use std::hint::black_box;
use std::sync::Arc;

use foldhash::quality::RandomState;

use crate::shard::{ShardEntrySlice, ShardView, entries_if_owner, touch};
use crate::{NameHistory, TableLayerId, WildcardDepth};

/// An immutable state of the record table, which queries read without a lock.
pub struct TableSnapshot {
    /// The snapshot's version number, which is incremented with each snapshot and used as the SOA
    /// serial.
    serial: u32,
    /// The hasher for names. It is keyed, so that a remote client cannot choose names that fall
    /// into one shard.
    hasher: RandomState,
    /// The lookup parameters of each table layer, ordered by layer ID.
    layers: Box<[LayerLookupParams]>,
    /// The recently removed names of each table layer, in the order of `layers`. They are shared
    /// with later snapshots and keep changing.
    histories: Box<[Arc<NameHistory>]>,
    /// Those of `layers` that have wildcards.
    wildcard_layers: Box<[LayerLookupParams]>,
    /// A bit for each layer that is [in use](Self::is_used), at its ID modulo 64.
    used_layers: u64,
    groups: [Arc<ShardGroup>; GROUPS],
}

/// The lookup parameters of one record table layer in a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LayerLookupParams {
    pub(crate) id: TableLayerId,
    pub(crate) wildcard_depth: WildcardDepth,
    /// The wire length of the shortest name with a wildcard below it, if there are wildcards. The
    /// search for a wildcard skips shorter names.
    pub(crate) shortest_wildcard_parent: Option<usize>,
    /// Whether it has names or a history.
    pub(crate) is_used: bool,
}

/// The shard that a name hashes to and its sort key (tag) there, which are the same in every
/// snapshot of a table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct NameHashSlot {
    /// Number of the shard.
    pub(crate) shard: u16,
    /// Sort key within the shard.
    pub(crate) tag: u16,
}

/// The RRset entries of one name in all layers of a table snapshot. The default is empty.
#[derive(Clone, Copy, Debug, Default)]
pub struct NameEntries<'s>(pub(crate) ShardEntrySlice<'s>);

/// The progress of one name's lookup within a batched search.
#[derive(Clone, Copy, Default)]
struct LookupCursor<'s> {
    shard: ShardView<'s>,
    /// The name's sort key within the shard.
    tag: u16,
    /// The index of the first name in the shard with the same hash tag.
    first: usize,
    /// The encoded name and entries at index `first`, or `None` if its hash tag differs from `tag`.
    record: Option<&'s [u8]>,
}

/// The top level of a snapshot's copy-on-write tree: an array of shard blocks.
#[derive(Clone)]
struct ShardGroup([Arc<ShardBlock>; BLOCKS]);

/// The bottom level of a snapshot's copy-on-write tree: an array of shards, with `None` for an
/// empty one.
#[derive(Clone)]
struct ShardBlock([Option<Arc<[u8]>>; SHARDS]);

impl TableSnapshot {
    /// A snapshot without names and layers.
    pub(crate) fn empty() -> Self {
        let block = Arc::new(ShardBlock([const { None }; SHARDS]));
        let group = Arc::new(ShardGroup(std::array::from_fn(|_| Arc::clone(&block))));
        Self {
            serial: 1,
            hasher: RandomState::default(),
            layers: Box::default(),
            histories: Box::default(),
            wildcard_layers: Box::default(),
            used_layers: 0,
            groups: std::array::from_fn(|_| Arc::clone(&group)),
        }
    }

    /// Returns the serial for the SOA. It is 1 before the first publish and increases by one with
    /// each snapshot, modulo 2^32 (RFC 1982).
    pub fn serial(&self) -> u32 {
        self.serial
    }

    /// Returns the history of recently removed names of a table layer, or `None` if the layer does
    /// not exist.
    #[inline]
    pub fn history(&self, layer: TableLayerId) -> Option<&NameHistory> {
        let index = self.layers.binary_search_by_key(&layer, |params| params.id);
        self.histories.get(index.ok()?).map(Arc::as_ref)
    }

    /// Returns `false` only for a layer that has neither names nor a history. A member of a cluster has several
    /// that usually stay so, and queries skip them at almost no cost.
    #[inline]
    pub fn is_used(&self, layer: TableLayerId) -> bool {
        self.used_layers & layer_bit(layer) != 0
    }

    /// Returns how many labels the wildcards of a layer match, or `None` if the layer does not exist.
    pub fn wildcard_depth(&self, layer: TableLayerId) -> Option<WildcardDepth> {
        Some(params_of(&self.layers, layer)?.wildcard_depth)
    }

    /// Returns whether any layer has a wildcard.
    #[inline]
    pub fn has_wildcards(&self) -> bool {
        !self.wildcard_layers.is_empty()
    }

    /// Hashes a name, in lower-case wire form, to its shard and its sort key (tag) within that
    /// shard.
    #[inline]
    pub(crate) fn hash_slot(&self, name: &[u8]) -> NameHashSlot {
        let mut hasher = self.hasher.build_hasher();
        hasher.write(name);
        let [s0, s1, .., t0, t1] = hasher.finish().to_be_bytes();
        NameHashSlot {
            shard: u16::from_be_bytes([s0, s1]) % TOTAL_SHARDS,
            tag: u16::from_be_bytes([t0, t1]),
        }
    }

    /// Returns the entries of a name in all layers. The name must be in lower-case wire form.
    #[inline]
    pub fn find(&self, name: &[u8]) -> NameEntries<'_> {
        let hash_slot = self.hash_slot(name);
        NameEntries(self.shard(hash_slot.shard).find(hash_slot.tag, name))
    }

    /// Finds the entries of several names and stores them in `found`.
    ///
    /// In a large table each lookup waits for two cache misses. This function overlaps the misses
    /// of all names, because no read depends on that of another name.
    pub fn find_all<'s>(&'s self, names: &[&[u8]], found: &mut [NameEntries<'s>]) {
        if let ([name], [found, ..]) = (names, &mut *found) {
            *found = self.find(name);
            return;
        }
        let found = found.chunks_mut(MAX_LOOKUP_BATCH);
        for (names, found) in names.chunks(MAX_LOOKUP_BATCH).zip(found) {
            // Each loop does one step for all names: the less work between two reads, the more of
            // them are in flight at once.
            let mut hash_slots = [NameHashSlot::default(); MAX_LOOKUP_BATCH];
            for (hash_slot, name) in hash_slots.iter_mut().zip(names) {
                *hash_slot = self.hash_slot(name);
            }
            let mut cursors = [LookupCursor::default(); MAX_LOOKUP_BATCH];
            for (cursor, hash_slot) in cursors.iter_mut().zip(&hash_slots).take(names.len()) {
                cursor.shard = self.shard(hash_slot.shard);
                cursor.tag = hash_slot.tag;
            }

            // These reads only bring the shards and the records into the CPU cache.
            let mut touched = 0;
            for cursor in cursors.iter().take(names.len()) {
                touched ^= cursor.shard.touch_head();
            }
            for cursor in cursors.iter_mut().take(names.len()) {
                cursor.first = cursor.shard.first(cursor.tag);
                cursor.record = cursor.shard.of_tag_at(cursor.first, cursor.tag);
            }
            for cursor in cursors.iter().take(names.len()) {
                touched ^= cursor.record.map_or(0, touch);
            }
            black_box(touched);

            for ((cursor, name), found) in cursors.iter().zip(names).zip(found) {
                let entries = cursor.record.map(|record| entries_if_owner(record, name));
                *found = NameEntries(match entries {
                    Some(Some(entries)) => entries,
                    // Another name has the same tag.
                    Some(None) => cursor.shard.find_from(cursor.first + 1, cursor.tag, name),
                    None => ShardEntrySlice::default(),
                });
            }
        }
    }

    /// Returns the table builder's working copy, which shares the shards of `self` but has no
    /// per-layer lookup parameters.
    pub(crate) fn draft(&self) -> Self {
        Self {
            serial: self.serial,
            hasher: self.hasher.clone(),
            layers: Box::default(),
            histories: Box::default(),
            wildcard_layers: Box::default(),
            used_layers: 0,
            groups: self.groups.clone(),
        }
    }

    /// Returns the successor of this snapshot, with the shards of `draft`.
    pub(crate) fn next(
        &self,
        draft: &Self,
        layers: Box<[LayerLookupParams]>,
        histories: Box<[Arc<NameHistory>]>,
    ) -> Self {
        Self {
            serial: self.serial.wrapping_add(1),
            hasher: self.hasher.clone(),
            wildcard_layers: layers
                .iter()
                .filter(|params| params.shortest_wildcard_parent.is_some())
                .copied()
                .collect(),
            used_layers: layers
                .iter()
                .filter(|params| params.is_used)
                .fold(0, |bits, params| bits | layer_bit(params.id)),
            layers,
            histories,
            groups: draft.groups.clone(),
        }
    }

    /// Returns a name's entries in one table layer, which are empty if it does not exist there.
    #[inline]
    pub(crate) fn layer_entries(&self, layer: TableLayerId, name: &[u8]) -> ShardEntrySlice<'_> {
        self.find(name).0.of_layer(layer)
    }

    #[inline]
    pub(crate) fn shard(&self, number: u16) -> ShardView<'_> {
        ShardView::new(self.octets(number).map_or(&[], |octets| octets))
    }

    pub(crate) fn shards(&self) -> impl Iterator<Item = ShardView<'_>> {
        (0..TOTAL_SHARDS).map(|number| self.shard(number))
    }

    /// Returns the encoded shard, or `None` if it is empty.
    #[inline]
    pub(crate) fn octets(&self, number: u16) -> Option<&Arc<[u8]>> {
        let [group, block, shard] = tree_indices(number);
        let block = self.groups.get(group)?.0.get(block)?;
        block.0.get(shard)?.as_ref()
    }

    /// Returns the numbers of the shards that differ from an earlier snapshot. A shared group or
    /// block is skipped with one pointer comparison.
    pub(crate) fn shards_since(&self, before: Option<&Self>) -> Vec<u16> {
        let mut changed = Vec::new();
        for (group_number, group) in self.groups.iter().enumerate() {
            let old_group = before.and_then(|before| before.groups.get(group_number));
            if is_shared(Some(group), old_group) {
                continue;
            }
            for (block_number, block) in (group_number * BLOCKS..).zip(&group.0) {
                let old_block = old_group.and_then(|group| group.0.get(block_number % BLOCKS));
                if is_shared(Some(block), old_block) {
                    continue;
                }
                for (number, shard) in (block_number * SHARDS..).zip(&block.0) {
                    let old_shard =
                        old_block.and_then(|block| block.0.get(number % SHARDS)?.as_ref());
                    if !is_shared(shard.as_ref(), old_shard) {
                        changed.extend(u16::try_from(number));
                    }
                }
            }
        }
        changed
    }

    pub(crate) fn replace_shard(&mut self, number: u16, octets: Option<Arc<[u8]>>) {
        let [group, block, shard] = tree_indices(number);
        let entry = self
            .groups
            .get_mut(group)
            .and_then(|group| Arc::make_mut(group).0.get_mut(block))
            .and_then(|block| Arc::make_mut(block).0.get_mut(shard))
            .expect("a place is within the shards");
        *entry = octets;
    }

    pub(crate) fn layers(&self) -> &[LayerLookupParams] {
        &self.layers
    }

    /// Returns a table layer's parameters for wildcard lookups, or `None` if it has no wildcards.
    #[inline]
    pub(crate) fn wildcards_of(&self, layer: TableLayerId) -> Option<LayerLookupParams> {
        params_of(&self.wildcard_layers, layer)
    }

    /// Counts the shards that two snapshots do not share.
    #[cfg(test)]
    pub(crate) fn shards_apart(&self, other: &Self) -> usize {
        self.shards_since(Some(other)).len()
    }

    /// Counts the shard groups and shard blocks that two snapshots do not share.
    #[cfg(test)]
    pub(crate) fn blocks_apart(&self, other: &Self) -> (usize, usize) {
        let groups: Vec<_> = self
            .groups
            .iter()
            .zip(&other.groups)
            .filter(|(l, r)| !Arc::ptr_eq(l, r))
            .collect();
        let blocks = groups
            .iter()
            .flat_map(|(l, r)| l.0.iter().zip(&r.0))
            .filter(|(l, r)| !Arc::ptr_eq(l, r))
            .count();
        (groups.len(), blocks)
    }
}

#[inline]
fn layer_bit(layer: TableLayerId) -> u64 {
    1 << (layer.0 % 64)
}

/// Finds a layer in a list that is ordered by ID.
#[inline]
fn params_of(layers: &[LayerLookupParams], layer: TableLayerId) -> Option<LayerLookupParams> {
    let index = layers.binary_search_by_key(&layer, |params| params.id);
    layers.get(index.ok()?).copied()
}

/// Returns whether both are the same allocation, or both `None`.
fn is_shared<T: ?Sized>(one: Option<&Arc<T>>, other: Option<&Arc<T>>) -> bool {
    match (one, other) {
        (None, None) => true,
        (Some(one), Some(other)) => Arc::ptr_eq(one, other),
        _ => false,
    }
}

/// Splits a shard number into the indices of its group, block and shard.
#[inline]
fn tree_indices(number: u16) -> [usize; 3] {
    let number = usize::from(number);
    let block = number / SHARDS;
    [block / BLOCKS, block % BLOCKS, number % SHARDS]
}

/// The number of shard groups, the top level of a snapshot's copy-on-write tree.
const GROUPS: usize = 16;

/// The number of shard blocks in a `ShardGroup`.
const BLOCKS: usize = 16;

/// The number of shards in a `ShardBlock`.
const SHARDS: usize = 16;

pub(crate) const TOTAL_SHARDS: u16 = 4096;

const _: () = assert!(GROUPS * BLOCKS * SHARDS == TOTAL_SHARDS as usize);

/// Maximum number of names whose lookups are interleaved.
const MAX_LOOKUP_BATCH: usize = 32;
