//! The most recent entries, whose counts can still rise.

use std::hash::BuildHasher as _;
use std::sync::{Arc, OnceLock};

use foldhash::fast::RandomState;
use hashbrown::HashTable;

use super::builder::ChunkBuilder;
use super::chunk::{ChunkRow, SealedChunk};
use super::intern::INDEX_BYTES;
use crate::entry::{EncodedEntry, QueryDetails};

/// The time after the first query during which repeats raise its count, in milliseconds.
pub(super) const REPEAT_WINDOW_MS: u64 = 60_000;

/// The entries of at most one minute, indexed so that repeats are found.
#[derive(Debug, Default)]
pub(super) struct RecentEntries {
    builder: ChunkBuilder,
    /// The result of [`Self::encode`], until an entry changes. Each page of a search needs it.
    encoded: OnceLock<Option<Arc<SealedChunk>>>,
    /// The positions of the rows, by their [`RepeatKey`].
    index: HashTable<u16>,
    hasher: RandomState,
}

/// The fields that a repeat has in common with the first query.
#[derive(PartialEq, Eq, Hash)]
struct RepeatKey<'a> {
    name: &'a [u8],
    client: &'a [u8],
    type_and_outcome: &'a [u8],
}

impl RecentEntries {
    /// Counts `query` as a repeat of an entry, and returns whether there was one.
    #[inline]
    pub(super) fn count_repeat(&mut self, query: &EncodedEntry<'_>) -> bool {
        let builder = &self.builder;
        let key = RepeatKey::of_entry(query);
        let is_repeated = |position: &u16| {
            builder.rows.get(usize::from(*position)).is_some_and(|row| {
                row.first_ms.abs_diff(query.first_ms) < REPEAT_WINDOW_MS
                    && RepeatKey::of_row(builder, row) == key
            })
        };
        let position = self.index.find(self.hasher.hash_one(&key), is_repeated);
        let Some(row) = position.and_then(|it| self.builder.rows.get_mut(usize::from(*it))) else {
            return false;
        };
        let span_ms = query.first_ms.saturating_sub(row.first_ms);
        row.span_ms = row.span_ms.max(span_ms.try_into().unwrap_or(u16::MAX));
        row.count = row.count.saturating_add(1);
        self.encoded.take();
        true
    }

    pub(super) fn push(&mut self, entry: &EncodedEntry<'_>) {
        let position = u16::try_from(self.builder.rows.len()).unwrap_or(u16::MAX);
        self.builder.push(entry);
        self.encoded.take();
        let builder = &self.builder;
        let hasher = &self.hasher;
        let hash = |position: &u16| {
            let row = builder.rows.get(usize::from(*position));
            row.map_or(0, |row| hasher.hash_one(RepeatKey::of_row(builder, row)))
        };
        self.index.insert_unique(hash(&position), position, hash);
    }

    /// Sets the source of the entry `id`, if it is one of these entries.
    pub(super) fn set_source(&mut self, id: u64, source: &str) -> Option<()> {
        let ChunkBuilder { rows, details, .. } = &mut self.builder;
        let position = rows.binary_search_by_key(&id, |row| row.id).ok()?;
        let row = rows.get_mut(position)?;
        let before = QueryDetails::read(details.get(row.details))?;
        let mut encoded = Vec::new();
        QueryDetails { source, ..before }.write(&mut encoded);
        row.details = details.intern(&encoded);
        self.encoded.take();
        Some(())
    }

    /// Returns the entries as they are now, or `None` if there are none.
    pub(super) fn encode(&self) -> Option<Arc<SealedChunk>> {
        self.encoded.get_or_init(|| self.builder.encode()).clone()
    }

    pub(super) fn entry_count(&self) -> u64 {
        self.builder.rows.len() as u64
    }

    /// Returns whether an entry for a query at `now_ms` may be added, within `max_size` bytes.
    pub(super) fn accepts(&self, now_ms: u64, max_size: usize) -> bool {
        let first = self.builder.rows.first();
        first.is_none_or(|row| row.first_ms.abs_diff(now_ms) < REPEAT_WINDOW_MS)
            && !self.builder.is_full()
            && self.size() < max_size
    }

    /// Returns whether a query at `now_ms` could be a repeat of one of the entries.
    pub(super) fn may_be_repeated(&self, now_ms: u64) -> bool {
        self.builder
            .rows
            .last()
            .is_some_and(|row| row.first_ms.abs_diff(now_ms) < REPEAT_WINDOW_MS)
    }

    /// Returns the memory in use, in bytes.
    pub(super) fn size(&self) -> usize {
        self.builder.size() + self.index.len() * INDEX_BYTES
    }
}

impl<'a> RepeatKey<'a> {
    #[inline]
    fn of_entry(entry: &EncodedEntry<'a>) -> Self {
        Self {
            name: entry.name,
            client: entry.client,
            type_and_outcome: EncodedEntry::type_and_outcome(entry.details),
        }
    }

    #[inline]
    fn of_row(builder: &'a ChunkBuilder, row: &ChunkRow) -> Self {
        Self {
            name: builder.names.get(row.name),
            client: builder.clients.get(row.client),
            type_and_outcome: EncodedEntry::type_and_outcome(builder.details.get(row.details)),
        }
    }
}
