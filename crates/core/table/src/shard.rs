//! The binary format of a shard, which stores its names in one contiguous buffer.
//!
//! ```text
//! count u32, end of the records u32
//! index       count times: tag u16, offset of the record u32
//! records     count times: owner, then entries
//! provenance  count times: the source of the record, u32
//! chunks      one for each record with provenance PER_ROW: length u32, claims
//! ```
//!
//! Numbers are little-endian. Records are sorted by tag (a part of the owner's hash) and owner. A
//! lookup reads the index and one record, each usually within one or two cache lines. Only the
//! builder reads provenance and chunks.
//!
//! An entry is one RRset of the owner in one layer, or the marker of an empty non-terminal: layer
//! u16, kind and priority u8, length u16, records in wire form. Entries are sorted by layer and kind. Within a
//! layer, the owner's own RRsets come first, then those of the wildcard directly below it, so that
//! finding the closest encloser also finds the source of synthesis (RFC 4592 §3.3.1). A name exists
//! in a layer exactly if it has entries there, and its first entry is never a wildcard's.

mod edit;

pub(crate) use edit::ShardEdit;
use portolan_proto::{RrsetRef, are_equal};

use crate::TableLayerId;
use crate::claim::RecordPriority;
use crate::row_marks::{https_bits, read_https_bits};

/// A read-only view of one encoded shard of the record table.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ShardView<'a>(&'a [u8]);

/// The consecutive encoded RRset entries of one name, in all table layers or in one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ShardEntrySlice<'a>(&'a [u8]);

/// One RRset of a name in one table layer, or the marker of an empty non-terminal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ShardEntry<'a> {
    pub(crate) layer: TableLayerId,
    pub(crate) kind: ShardEntryKind,
    /// The priority of the records, which matters only for the owner's own ones.
    pub(crate) priority: RecordPriority,
    /// Whether they belong to a site with TLS, or only to sites without. It is `None` otherwise.
    pub(crate) is_https: Option<bool>,
    /// The RRset, which has no records for [`ShardEntryKind::Empty`].
    pub(crate) rrset: RrsetRef<'a>,
}

/// The relation of a shard entry's RRset to the name it is stored under. Within a table layer,
/// entries are sorted in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ShardEntryKind {
    /// The owner exists and holds no RRset: an empty non-terminal
    /// (RFC 4592 §2.2.2).
    Empty,
    /// An RRset of the owner.
    Own,
    /// An RRset of the wildcard right below the owner.
    Wildcard,
}

/// A compact description of which sources provide a name's records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ShardRecordProvenance {
    /// No source: the name exists only as an ancestor of others.
    NoSource,
    /// The source with this number provides all of the name's records, in one table layer and
    /// exactly as they are served.
    SingleSource(u32),
    /// The source is stored for each record separately, in a chunk at the end of the shard.
    PerRow,
}

/// The number of bits for an entry's kind. The rest of their octet contains its priority.
const KIND_BITS: u8 = 2;

/// The position of the bits about TLS in the same octet, above the three of the priority.
const HTTPS_SHIFT: u8 = KIND_BITS + 3;

impl<'a> ShardView<'a> {
    /// Wraps an encoded shard. An empty slice is a shard without names.
    pub(crate) fn new(octets: &'a [u8]) -> Self {
        Self(octets)
    }

    /// Returns a name's entries in all table layers, which are empty if the name is absent. `tag`
    /// is part of the name's hash.
    #[inline]
    pub(crate) fn find(self, tag: u16, owner: &[u8]) -> ShardEntrySlice<'a> {
        self.find_from(self.first(tag), tag, owner)
    }

    /// Returns the index of the first name with the hash tag `tag`, or its insertion point.
    #[inline]
    pub(crate) fn first(self, tag: u16) -> usize {
        first_of(self.index(), tag)
    }

    /// Returns a name's entries in all table layers, searching the shard from index `at` on.
    #[inline]
    pub(crate) fn find_from(self, mut at: usize, tag: u16, owner: &[u8]) -> ShardEntrySlice<'a> {
        while let Some(record) = self.of_tag_at(at, tag) {
            if let Some(entries) = entries_if_owner(record, owner) {
                return entries;
            }
            at += 1;
        }
        ShardEntrySlice::default()
    }

    /// Returns the encoded name and entries at index `at`, or `None` if that name does not have the
    /// hash tag `tag`.
    #[inline]
    pub(crate) fn of_tag_at(self, at: usize, tag: u16) -> Option<&'a [u8]> {
        let index = self.index();
        let slot = index.get(at).filter(|slot| tag_of(slot) == tag)?;
        let end = index.get(at + 1).map_or_else(|| self.end(), offset_of);
        self.0.get(offset_of(slot)..end)
    }

    /// Returns the index of a name's record, or `Err` with its insertion point.
    pub(crate) fn position(self, tag: u16, owner: &[u8]) -> Result<usize, usize> {
        let index = self.index();
        let mut at = first_of(index, tag);
        while index.get(at).is_some_and(|slot| tag_of(slot) == tag) {
            match self.owner(at).cmp(owner) {
                std::cmp::Ordering::Less => at += 1,
                std::cmp::Ordering::Equal => return Ok(at),
                std::cmp::Ordering::Greater => break,
            }
        }
        Err(at)
    }

    /// Iterates over the indices of the names with the hash tag `tag`.
    pub(crate) fn of_tag(self, tag: u16) -> impl Iterator<Item = usize> {
        let index = self.index();
        let first = first_of(index, tag);
        (first..index.len()).take_while(move |&at| index.get(at).is_some_and(|s| tag_of(s) == tag))
    }

    /// Returns the owner of the record at index `at`.
    pub(crate) fn owner(self, at: usize) -> &'a [u8] {
        let record = self.record(at);
        let length = record.first().copied().map_or(0, usize::from);
        record.get(1..1 + length).unwrap_or_default()
    }

    /// Iterates over the owners with the indices of their records.
    pub(crate) fn owners(self) -> impl Iterator<Item = (usize, &'a [u8])> {
        (0..self.count()).map(move |at| (at, self.owner(at)))
    }

    /// Returns the hash tag (sort key) of the name at index `at`.
    pub(crate) fn tag(self, at: usize) -> u16 {
        self.index().get(at).map_or(0, tag_of)
    }

    /// Returns the RRset entries of the name at index `at`, in all table layers.
    #[inline]
    pub(crate) fn entries_at(self, at: usize) -> ShardEntrySlice<'a> {
        let record = self.record(at);
        let length = record.first().copied().map_or(0, usize::from);
        ShardEntrySlice(record.get(1 + length..).unwrap_or_default())
    }

    /// Returns which sources provide the records of the name at index `at`.
    pub(crate) fn provenance(self, at: usize) -> ShardRecordProvenance {
        self.provenances()
            .get(at)
            .map_or(ShardRecordProvenance::NoSource, |word| {
                read_provenance(*word)
            })
    }

    /// Returns the encoded records and sources of the name at index `at`. The slice is empty unless
    /// its provenance is `ShardRecordProvenance::PerRow`.
    pub(crate) fn chunk(self, at: usize) -> &'a [u8] {
        if self.provenance(at) != ShardRecordProvenance::PerRow {
            return &[];
        }
        let before = self
            .provenances()
            .iter()
            .take(at)
            .filter(|word| read_provenance(**word) == ShardRecordProvenance::PerRow)
            .count();
        ProvenanceChunkIter(self.chunks())
            .nth(before)
            .unwrap_or_default()
    }

    /// Returns the part of the shard that lookups read, without the trailing data on record
    /// sources.
    pub(crate) fn served(self) -> &'a [u8] {
        self.0.get(..self.end()).unwrap_or_default()
    }

    /// Reads the first byte, to prefetch the header into the CPU cache.
    #[inline]
    pub(crate) fn touch_head(self) -> u8 {
        self.0.first().copied().unwrap_or(0)
    }

    /// Returns the number of names in the shard.
    pub(crate) fn count(self) -> usize {
        self.head()[0]
    }

    /// Returns the offset just past the records.
    fn end(self) -> usize {
        self.head()[1]
    }

    #[inline]
    fn head(self) -> [usize; 2] {
        match self.0.first_chunk::<HEADER_LEN>() {
            Some([c0, c1, c2, c3, e0, e1, e2, e3]) => {
                [[*c0, *c1, *c2, *c3], [*e0, *e1, *e2, *e3]].map(decode_u32)
            }
            None => [0; 2],
        }
    }

    #[inline]
    fn index(self) -> &'a [[u8; INDEX_SLOT_LEN]] {
        let end = HEADER_LEN + INDEX_SLOT_LEN * self.count();
        let octets = self.0.get(HEADER_LEN..end).unwrap_or_default();
        octets.as_chunks().0
    }

    /// Returns the encoded record at index `at`: its owner and entries.
    #[inline]
    fn record(self, at: usize) -> &'a [u8] {
        let index = self.index();
        let Some(start) = index.get(at).map(offset_of) else {
            return &[];
        };
        let end = index.get(at + 1).map_or_else(|| self.end(), offset_of);
        self.0.get(start..end).unwrap_or_default()
    }

    fn provenances(self) -> &'a [[u8; U32_LEN]] {
        let start = self.end();
        let end = start + U32_LEN * self.count();
        let octets = self.0.get(start..end).unwrap_or_default();
        octets.as_chunks().0
    }

    fn chunks(self) -> &'a [u8] {
        let start = self.end() + U32_LEN * self.count();
        self.0.get(start..).unwrap_or_default()
    }
}

impl<'a> ShardEntrySlice<'a> {
    /// Wraps consecutive encoded entries.
    pub(crate) fn new(entries: &'a [u8]) -> Self {
        Self(entries)
    }

    pub(crate) fn as_octets(self) -> &'a [u8] {
        self.0
    }

    /// Returns the entries of one table layer.
    #[inline]
    pub(crate) fn of_layer(self, layer: TableLayerId) -> Self {
        let mut start = self.0;
        while let Some((entry_layer, length)) = first_entry_header(start)
            && entry_layer < layer
        {
            start = start.get(length..).unwrap_or_default();
        }
        let mut end = 0;
        while let Some((entry_layer, length)) =
            first_entry_header(start.get(end..).unwrap_or_default())
            && entry_layer == layer
        {
            end += length;
        }
        Self(start.get(..end).unwrap_or_default())
    }

    /// Returns a copy of all entries, with those of one table layer replaced by the encoded entries
    /// in `run`.
    pub(crate) fn with_layer(self, layer: TableLayerId, run: &[u8]) -> Vec<u8> {
        let replaced = self.of_layer(layer).0.len();
        let mut before = 0;
        while let Some((entry_layer, length)) =
            first_entry_header(self.0.get(before..).unwrap_or_default())
            && entry_layer < layer
        {
            before += length;
        }
        let (before, rest) = self.0.split_at(before);
        let after = rest.get(replaced..).unwrap_or_default();
        [before, run, after].concat()
    }

    #[inline]
    pub(crate) fn is_empty(self) -> bool {
        self.0.is_empty()
    }

    #[inline]
    pub(crate) fn entries(self) -> impl Iterator<Item = ShardEntry<'a>> {
        let mut rest = self.0;
        std::iter::from_fn(move || {
            let (layer, length) = first_entry_header(rest)?;
            let (entry, next) = rest.split_at_checked(length)?;
            rest = next;
            let octet = entry.get(2).copied()?;
            Some(ShardEntry {
                layer,
                kind: ShardEntryKind::read(octet & ((1 << KIND_BITS) - 1)),
                priority: RecordPriority::read(octet >> KIND_BITS & 0b111),
                is_https: read_https_bits(octet >> HTTPS_SHIFT),
                rrset: RrsetRef::from_wire(entry.get(ENTRY_HEADER_LEN..)?),
            })
        })
    }

    /// Iterates over the entries of one kind.
    #[inline]
    pub(crate) fn of_kind(self, kind: ShardEntryKind) -> impl Iterator<Item = ShardEntry<'a>> {
        self.entries().filter(move |entry| entry.kind == kind)
    }
}

impl ShardEntryKind {
    #[inline]
    fn read(octet: u8) -> Self {
        match octet {
            0 => Self::Empty,
            1 => Self::Own,
            _ => Self::Wildcard,
        }
    }

    fn octet(self) -> u8 {
        match self {
            Self::Empty => 0,
            Self::Own => 1,
            Self::Wildcard => 2,
        }
    }
}

impl ShardRecordProvenance {
    fn octets(self) -> [u8; U32_LEN] {
        match self {
            Self::NoSource => NO_SOURCE,
            Self::PerRow => PER_ROW,
            Self::SingleSource(source) => source,
        }
        .to_le_bytes()
    }
}

/// Returns a record's entries if its owner is `owner`.
#[inline]
pub(crate) fn entries_if_owner<'a>(record: &'a [u8], owner: &[u8]) -> Option<ShardEntrySlice<'a>> {
    let (length, rest) = record.split_first()?;
    let (found, entries) = rest.split_at_checked(usize::from(*length))?;
    are_equal(found, owner).then_some(ShardEntrySlice(entries))
}

/// Reads the start of a record, to prefetch it into the CPU cache.
#[inline]
pub(crate) fn touch(record: &[u8]) -> u8 {
    let last = record.get(CACHE_LINE - 1).or_else(|| record.last());
    record.first().unwrap_or(&0) ^ last.unwrap_or(&0)
}

/// Appends an entry to `entries`. `write` appends its RRset.
pub(crate) fn write_entry(
    entries: &mut Vec<u8>,
    layer: TableLayerId,
    kind: ShardEntryKind,
    (priority, is_https): (RecordPriority, Option<bool>),
    write: impl FnOnce(&mut Vec<u8>),
) {
    entries.extend_from_slice(&layer.0.to_le_bytes());
    let rank = (priority as u8) << KIND_BITS | https_bits(is_https) << HTTPS_SHIFT;
    entries.extend_from_slice(&[kind.octet() | rank, 0, 0]);
    let start = entries.len();
    write(entries);
    let length = u16::try_from(entries.len() - start).expect("an RRset fits a message");
    if let Some(length_field) = entries.get_mut(start - 2..start) {
        length_field.copy_from_slice(&length.to_le_bytes());
    }
}

/// An iterator over a shard's length-prefixed chunks, each of which lists one name's records with
/// their sources.
struct ProvenanceChunkIter<'a>(&'a [u8]);

impl<'a> Iterator for ProvenanceChunkIter<'a> {
    type Item = &'a [u8];

    fn next(&mut self) -> Option<&'a [u8]> {
        let (length, rest) = self.0.split_first_chunk::<U32_LEN>()?;
        let (chunk, rest) = rest.split_at_checked(decode_u32(*length))?;
        self.0 = rest;
        Some(chunk)
    }
}

/// Returns the table layer and total length in octets of the first encoded entry.
#[inline]
fn first_entry_header(entries: &[u8]) -> Option<(TableLayerId, usize)> {
    let [a0, a1, _, l0, l1] = *entries.first_chunk::<ENTRY_HEADER_LEN>()?;
    let length = usize::from(u16::from_le_bytes([l0, l1]));
    Some((
        TableLayerId(u16::from_le_bytes([a0, a1])),
        ENTRY_HEADER_LEN + length,
    ))
}

/// Returns the index that a hash tag would have among `count` evenly distributed tags.
#[inline]
fn interpolated_index(tag: u16, count: usize) -> usize {
    (usize::from(tag) * count) >> u16::BITS
}

/// Returns the index of the first record with `tag`, or its insertion point.
///
/// Tags are spread evenly, so a linear search from the interpolated position touches less of the
/// index than a binary search.
#[inline]
fn first_of(index: &[[u8; INDEX_SLOT_LEN]], tag: u16) -> usize {
    let mut at = interpolated_index(tag, index.len());
    let is_below = |at: usize| index.get(at).is_some_and(|slot| tag_of(slot) < tag);
    while is_below(at) {
        at += 1;
    }
    while at > 0 && !is_below(at - 1) {
        at -= 1;
    }
    at
}

/// Returns the hash tag stored in one slot of a shard's index.
#[inline]
fn tag_of(slot: &[u8; INDEX_SLOT_LEN]) -> u16 {
    let [t0, t1, ..] = *slot;
    u16::from_le_bytes([t0, t1])
}

/// Returns the record offset of an index slot.
#[inline]
fn offset_of(slot: &[u8; INDEX_SLOT_LEN]) -> usize {
    let [_, _, offset @ ..] = *slot;
    decode_u32(offset)
}

#[inline]
fn decode_u32(octets: [u8; U32_LEN]) -> usize {
    usize::try_from(u32::from_le_bytes(octets)).unwrap_or(usize::MAX)
}

fn read_provenance(octets: [u8; U32_LEN]) -> ShardRecordProvenance {
    match u32::from_le_bytes(octets) {
        NO_SOURCE => ShardRecordProvenance::NoSource,
        PER_ROW => ShardRecordProvenance::PerRow,
        source => ShardRecordProvenance::SingleSource(source),
    }
}

/// Length of the shard header, which precedes the index.
const HEADER_LEN: usize = 8;

const INDEX_SLOT_LEN: usize = 6;

const U32_LEN: usize = 4;

/// Length of an entry's fixed fields, which precede its RRset.
const ENTRY_HEADER_LEN: usize = 5;

/// The encoding of `ShardRecordProvenance::NoSource`.
const NO_SOURCE: u32 = u32::MAX;

/// The encoding of `ShardRecordProvenance::PerRow`.
const PER_ROW: u32 = u32::MAX - 1;

const CACHE_LINE: usize = 64;

#[cfg(test)]
mod tests;
