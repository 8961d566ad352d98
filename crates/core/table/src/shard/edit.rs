//! Copy-on-write editing of shards.

use std::ops::Range;
use std::sync::Arc;

use portolan_proto::Name;

use super::{
    HEADER_LEN, INDEX_SLOT_LEN, ShardRecordProvenance, ShardView, U32_LEN, number, offset_of,
    read_provenance, tag_of,
};

/// The replacement for one name's record in a shard.
#[derive(Debug)]
pub(crate) struct ShardEdit {
    /// The part of the owner name's hash that is its sort key within the shard.
    pub(crate) tag: u16,
    pub(crate) owner: Name,
    /// The new entries; empty if the name is removed.
    pub(crate) entries: Vec<u8>,
    pub(crate) provenance: ShardRecordProvenance,
    /// The encoded records with their sources, if the provenance is [`ShardRecordProvenance::PerRow`].
    pub(crate) chunk: Vec<u8>,
}

/// A builder for a new shard of the record table, with one buffer for each of its four sections.
#[derive(Default)]
struct ShardBuilder {
    /// The index, with offsets relative to the start of the records.
    index: Vec<u8>,
    records: Vec<u8>,
    provenances: Vec<u8>,
    chunks: Vec<u8>,
}

impl ShardView<'_> {
    /// Returns a copy of the shard with `edits` applied, or `None` if no record is left. `edits`
    /// must be sorted by tag and owner, with each owner at most once.
    pub(crate) fn rebuilt(self, edits: &[ShardEdit]) -> Option<Arc<[u8]>> {
        let mut draft = ShardBuilder::default();
        draft.records.reserve(self.0.len());
        draft
            .index
            .reserve(INDEX_SLOT_LEN * (self.count() + edits.len()));
        draft
            .provenances
            .reserve(U32_LEN * (self.count() + edits.len()));
        let mut copied = 0;
        let mut chunks = self.chunks();
        for edit in edits {
            let (at, replaced) = match self.position(edit.tag, edit.owner.as_wire()) {
                Ok(at) => (at, 1),
                Err(at) => (at, 0),
            };
            chunks = draft.copy(self, copied..at, chunks);
            copied = at + replaced;
            (_, chunks) = self.split_chunks(at..copied, chunks);
            draft.push(edit);
        }
        draft.copy(self, copied..self.count(), chunks);
        draft.finish()
    }

    /// Splits the per-record source data `chunks` after the part that belongs to the given index
    /// range. `chunks` must begin with that part.
    fn split_chunks(self, records: Range<usize>, chunks: &[u8]) -> (&[u8], &[u8]) {
        let provenances = self.provenances().get(records).unwrap_or_default();
        let end = provenances
            .iter()
            .filter(|word| read_provenance(**word) == ShardRecordProvenance::PerRow)
            .fold(0, |end, _| {
                let length = chunks.get(end..).and_then(<[u8]>::first_chunk);
                end + U32_LEN + length.copied().map_or(0, number)
            });
        chunks.split_at_checked(end).unwrap_or_default()
    }
}

impl ShardBuilder {
    /// Copies a range of names from another shard. `chunks` must begin with their per-record source
    /// data; the rest of it is returned.
    fn copy<'a>(&mut self, from: ShardView<'_>, range: Range<usize>, chunks: &'a [u8]) -> &'a [u8] {
        let slots = from.index().get(range.clone()).unwrap_or_default();
        let Some(start) = slots.first().map(offset_of) else {
            return chunks;
        };
        let stop = from
            .index()
            .get(range.end)
            .map_or_else(|| from.end(), offset_of);
        let base = self.records.len();
        for slot in slots {
            self.slot(tag_of(slot), base + offset_of(slot) - start);
        }
        let records = from.0.get(start..stop).unwrap_or_default();
        self.records.extend_from_slice(records);
        let provenances = from.provenances().get(range.clone()).unwrap_or_default();
        self.provenances
            .extend_from_slice(provenances.as_flattened());
        let (passed, rest) = from.split_chunks(range, chunks);
        self.chunks.extend_from_slice(passed);
        rest
    }

    /// Appends a record, unless it has no entries.
    fn push(&mut self, edit: &ShardEdit) {
        if edit.entries.is_empty() {
            return;
        }
        self.slot(edit.tag, self.records.len());
        let owner = edit.owner.as_wire();
        self.records
            .push(u8::try_from(owner.len()).expect("a name has 255 octets at most"));
        self.records.extend_from_slice(owner);
        self.records.extend_from_slice(&edit.entries);
        self.provenances
            .extend_from_slice(&edit.provenance.octets());
        if edit.provenance == ShardRecordProvenance::PerRow {
            self.chunks.extend_from_slice(&as_number(edit.chunk.len()));
            self.chunks.extend_from_slice(&edit.chunk);
        }
    }

    fn slot(&mut self, tag: u16, offset: usize) {
        self.index.extend_from_slice(&tag.to_le_bytes());
        self.index.extend_from_slice(&as_number(offset));
    }

    /// Assembles the shard, or returns `None` if it has no records.
    fn finish(mut self) -> Option<Arc<[u8]>> {
        if self.index.is_empty() {
            return None;
        }
        let start = HEADER_LEN + self.index.len();
        let (slots, _) = self.index.as_chunks_mut::<INDEX_SLOT_LEN>();
        for slot in slots.iter_mut() {
            let offset = as_number(start + offset_of(slot));
            let [_, _, offset_field @ ..] = slot;
            *offset_field = offset;
        }
        let count = slots.len();
        let end = start + self.records.len();
        let parts = [
            &as_number(count)[..],
            &as_number(end),
            &self.index,
            &self.records,
            &self.provenances,
            &self.chunks,
        ];
        Some(parts.concat().into())
    }
}

fn as_number(number: usize) -> [u8; U32_LEN] {
    let number = u32::try_from(number).expect("memory ends before a shard does");
    number.to_le_bytes()
}
