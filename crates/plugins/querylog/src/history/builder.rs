//! Collects entries and encodes them as a chunk.

use std::sync::Arc;

use super::chunk::{ChunkHeader, ChunkRow, ChunkSections, SealedChunk};
use super::intern::InternTable;
use crate::encoding::{ByteReader, write_bytes, write_number};
use crate::entry::EncodedEntry;

/// The entries of a future chunk, which can still be changed.
#[derive(Debug, Default)]
pub(super) struct ChunkBuilder {
    pub(super) rows: Vec<ChunkRow>,
    pub(super) clients: InternTable,
    pub(super) names: InternTable,
    pub(super) details: InternTable,
    answers: InternTable,
}

/// The maximum number of entries in a chunk. Even if each has its details replaced once, the
/// positions in the tables fit in 16 bits.
const MAX_ROWS: usize = 32_000;

/// The typical size of an encoded row, in bytes.
const ENCODED_ROW_BYTES: usize = 9;

/// Encodes the entries of `chunks` again in as few chunks as possible. `edit` may change an entry,
/// and returns whether to keep it.
pub(super) fn rebuild(
    chunks: &[Arc<SealedChunk>],
    mut edit: impl FnMut(&mut EncodedEntry<'_>) -> bool,
) -> Vec<Arc<SealedChunk>> {
    let mut rebuilt = Vec::new();
    let mut builder = ChunkBuilder::default();
    for chunk in chunks {
        chunk.for_each_entry(|entry| {
            let mut entry = *entry;
            if edit(&mut entry) {
                builder.push(&entry);
            }
            if builder.is_full() {
                rebuilt.extend(std::mem::take(&mut builder).encode());
            }
        });
    }
    rebuilt.extend(builder.encode());
    rebuilt
}

impl ChunkBuilder {
    pub(super) fn push(&mut self, entry: &EncodedEntry<'_>) {
        self.rows.push(ChunkRow {
            id: entry.id,
            first_ms: entry.first_ms,
            span_ms: entry.span_ms,
            count: entry.count,
            duration_us: entry.duration_us,
            client: self.clients.intern(entry.client),
            name: self.names.intern(entry.name),
            details: self.details.intern(entry.details),
            answer: self.answers.intern(entry.answer),
        });
    }

    pub(super) fn is_full(&self) -> bool {
        self.rows.len() >= MAX_ROWS
    }

    /// Returns the memory in use, in bytes.
    pub(super) fn size(&self) -> usize {
        let tables = [&self.clients, &self.names, &self.details, &self.answers];
        size_of_val(self.rows.as_slice()) + tables.map(InternTable::size).iter().sum::<usize>()
    }

    /// Encodes the entries. Returns `None` if there are none.
    pub(super) fn encode(&self) -> Option<Arc<SealedChunk>> {
        let header = ChunkHeader {
            entries: self.rows.len() as u64,
            first_id: self.rows.first()?.id,
            last_id: self.rows.last()?.id,
            oldest_ms: self.rows.iter().map(|row| row.first_ms).min()?,
            newest_ms: self.rows.iter().map(ChunkRow::last_ms).max()?,
        };
        let mut parents = InternTable::default();
        let mut names = Vec::new();
        for name in self.names.iter() {
            let mut reader = ByteReader(name);
            write_bytes(&mut names, reader.bytes().unwrap_or_default());
            write_number(&mut names, parents.intern(reader.0).into());
        }
        let mut rows = Vec::with_capacity(self.rows.len() * ENCODED_ROW_BYTES);
        let mut previous = &ChunkRow::default();
        for row in &self.rows {
            row.write(&mut rows, previous);
            previous = row;
        }
        let sections = ChunkSections {
            weights: &self.encode_weights(),
            clients: &self.clients.encode(),
            details: &self.details.encode(),
            answers: &self.answers.encode(),
            parents: &parents.encode(),
            names: &names,
            rows: &rows,
        };
        Some(Arc::new(SealedChunk::new(header, &sections)))
    }

    fn encode_weights(&self) -> Vec<u8> {
        let mut weights = vec![0; self.clients.len()];
        for row in &self.rows {
            if let Some(weight) = weights.get_mut(usize::from(row.client)) {
                *weight += ENCODED_ROW_BYTES + self.names.get(row.name).len();
            }
        }
        let mut out = Vec::new();
        for weight in weights {
            write_number(&mut out, weight as u64);
        }
        out
    }
}
