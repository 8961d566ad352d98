//! Copy-on-write editing of shards.

use std::ops::Range;
use std::sync::Arc;

use portolan_proto::Name;

use super::{
    HEADER_LEN, INDEX_SLOT_LEN, ShardRecordProvenance, ShardView, U32_LEN, decode_u32, offset_of,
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
        let mut builder = ShardBuilder::with_capacity(self.count() + edits.len(), self.0.len());
        let mut next = 0;
        let mut chunks = self.chunks();
        for edit in edits {
            let replaced = match self.position(edit.tag, edit.owner.as_wire()) {
                Ok(at) => at..at + 1,
                Err(at) => at..at,
            };
            chunks = builder.copy_names(self, next..replaced.start, chunks);
            next = replaced.end;

            let (_, after_replaced) = self.split_chunks(replaced, chunks);
            chunks = after_replaced;
            builder.push(edit);
        }
        builder.copy_names(self, next..self.count(), chunks);
        builder.finish()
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
                end + U32_LEN + length.copied().map_or(0, decode_u32)
            });
        chunks.split_at_checked(end).unwrap_or_default()
    }
}

impl ShardBuilder {
    fn with_capacity(names: usize, record_octets: usize) -> Self {
        Self {
            index: Vec::with_capacity(INDEX_SLOT_LEN * names),
            records: Vec::with_capacity(record_octets),
            provenances: Vec::with_capacity(U32_LEN * names),
            chunks: Vec::new(),
        }
    }

    /// Copies a range of names from another shard. `chunks` must begin with their per-record source
    /// data; the rest of it is returned.
    fn copy_names<'a>(
        &mut self,
        from: ShardView<'_>,
        range: Range<usize>,
        chunks: &'a [u8],
    ) -> &'a [u8] {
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
            self.push_slot(tag_of(slot), base + offset_of(slot) - start);
        }

        let records = from.0.get(start..stop).unwrap_or_default();
        self.records.extend_from_slice(records);

        let provenances = from.provenances().get(range.clone()).unwrap_or_default();
        self.provenances
            .extend_from_slice(provenances.as_flattened());

        let (copied, rest) = from.split_chunks(range, chunks);
        self.chunks.extend_from_slice(copied);
        rest
    }

    /// Appends a record, unless it has no entries.
    fn push(&mut self, edit: &ShardEdit) {
        if edit.entries.is_empty() {
            return;
        }
        self.push_slot(edit.tag, self.records.len());
        let owner = edit.owner.as_wire();
        self.records
            .push(u8::try_from(owner.len()).expect("a name has 255 octets at most"));
        self.records.extend_from_slice(owner);
        self.records.extend_from_slice(&edit.entries);
        self.provenances
            .extend_from_slice(&edit.provenance.octets());
        if edit.provenance == ShardRecordProvenance::PerRow {
            self.chunks.extend_from_slice(&encode_u32(edit.chunk.len()));
            self.chunks.extend_from_slice(&edit.chunk);
        }
    }

    fn push_slot(&mut self, tag: u16, offset: usize) {
        self.index.extend_from_slice(&tag.to_le_bytes());
        self.index.extend_from_slice(&encode_u32(offset));
    }

    /// Assembles the shard, or returns `None` if it has no records.
    fn finish(mut self) -> Option<Arc<[u8]>> {
        if self.index.is_empty() {
            return None;
        }

        // The offsets become relative to the start of the shard.
        let start = HEADER_LEN + self.index.len();
        let (slots, _) = self.index.as_chunks_mut::<INDEX_SLOT_LEN>();
        for slot in slots.iter_mut() {
            let offset = encode_u32(start + offset_of(slot));
            let [_, _, offset_field @ ..] = slot;
            *offset_field = offset;
        }

        let count = slots.len();
        let end = start + self.records.len();
        let parts = [
            &encode_u32(count)[..],
            &encode_u32(end),
            &self.index,
            &self.records,
            &self.provenances,
            &self.chunks,
        ];
        Some(parts.concat().into())
    }
}

fn encode_u32(number: usize) -> [u8; U32_LEN] {
    let number = u32::try_from(number).expect("memory ends before a shard does");
    number.to_le_bytes()
}
