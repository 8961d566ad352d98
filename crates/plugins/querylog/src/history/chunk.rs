//! The compact, immutable form of a run of entries, which is the same in memory and on disk.
//!
//! A chunk is a header of five numbers followed by seven sections, each a byte string:
//!
//! | Section | Contents |
//! |---|---|
//! | weights | For each client, the approximate size of its entries |
//! | clients, details, answers | The distinct values of these fields |
//! | parents | The distinct names without their first label |
//! | names | For each distinct name, its first label and the number of its parent |
//! | rows | The numbers of each entry: see [`ChunkRow::write`] |

use parking_lot::Mutex;

use crate::encoding::{ByteReader, write_bytes, write_difference, write_number};
use crate::entry::EncodedEntry;

/// A run of encoded entries in ascending order of their IDs.
#[derive(Debug)]
pub(crate) struct SealedChunk {
    pub(crate) header: ChunkHeader,
    /// The CRC-32 of the bytes.
    pub(crate) checksum: u32,
    bytes: Box<[u8]>,
    /// The result of the last search that has read all entries, for its later pages.
    pub(crate) last_count: Mutex<Option<ChunkCount>>,
}

/// The number of a chunk's entries that meet a filter, and of their queries.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ChunkCount {
    pub(crate) filter_hash: u64,
    pub(crate) entries: u64,
    pub(crate) queries: u64,
}

/// The summary of a chunk, with which searches and evictions skip it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ChunkHeader {
    pub(crate) entries: u64,
    pub(crate) first_id: u64,
    pub(crate) last_id: u64,
    /// The time of the earliest query, in milliseconds since the Unix epoch.
    pub(crate) oldest_ms: u64,
    /// The time of the latest query.
    pub(crate) newest_ms: u64,
}

/// The encoded sections of a chunk.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ChunkSections<'a> {
    pub(crate) weights: &'a [u8],
    pub(crate) clients: &'a [u8],
    pub(crate) details: &'a [u8],
    pub(crate) answers: &'a [u8],
    pub(crate) parents: &'a [u8],
    pub(crate) names: &'a [u8],
    pub(crate) rows: &'a [u8],
}

/// An entry whose byte strings are replaced by their positions in the tables of its chunk.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ChunkRow {
    pub(crate) id: u64,
    pub(crate) first_ms: u64,
    pub(crate) span_ms: u16,
    pub(crate) count: u32,
    pub(crate) duration_us: u32,
    pub(crate) client: u16,
    pub(crate) name: u16,
    pub(crate) details: u16,
    pub(crate) answer: u16,
}

/// The tables of a chunk, indexed for random access.
#[derive(Debug)]
pub(crate) struct ChunkTables<'a> {
    pub(crate) clients: Vec<&'a [u8]>,
    pub(crate) details: Vec<&'a [u8]>,
    pub(crate) names: Vec<SplitName<'a>>,
    answers: Vec<&'a [u8]>,
}

/// A name as a chunk stores it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SplitName<'a> {
    /// The first label without its length; empty for the root.
    label: &'a [u8],
    /// The rest of the name in wire form; empty for the root.
    parent: &'a [u8],
}

/// The size of one client's entries in a chunk.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClientWeight<'a> {
    pub(crate) client: &'a [u8],
    pub(crate) weight: u64,
}

/// The memory that a chunk needs besides its bytes, with its reference counts and allocator headers.
const CHUNK_OVERHEAD: usize = size_of::<SealedChunk>() + 64;

impl SealedChunk {
    pub(crate) fn new(header: ChunkHeader, sections: &ChunkSections<'_>) -> Self {
        let sections = [
            sections.weights,
            sections.clients,
            sections.details,
            sections.answers,
            sections.parents,
            sections.names,
            sections.rows,
        ];
        let mut bytes = Vec::with_capacity(sections.iter().map(|it| it.len() + 10).sum());
        for number in [
            header.entries,
            header.first_id,
            header.last_id,
            header.oldest_ms,
            header.newest_ms,
        ] {
            write_number(&mut bytes, number);
        }
        for section in sections {
            write_bytes(&mut bytes, section);
        }
        Self {
            header,
            checksum: crc32fast::hash(&bytes),
            bytes: bytes.into(),
            last_count: Mutex::default(),
        }
    }

    /// Restores a stored chunk. Returns `None` if it is damaged.
    pub(crate) fn from_bytes(bytes: &[u8], checksum: u32) -> Option<Self> {
        let (header, _) = parse(bytes)?;
        if crc32fast::hash(bytes) != checksum {
            return None;
        }
        Some(Self {
            header,
            checksum,
            bytes: bytes.into(),
            last_count: Mutex::default(),
        })
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Returns the memory that the chunk occupies, in bytes.
    pub(crate) fn size(&self) -> usize {
        self.bytes.len() + CHUNK_OVERHEAD
    }

    pub(crate) fn sections(&self) -> ChunkSections<'_> {
        parse(&self.bytes).unwrap_or_default().1
    }

    pub(crate) fn client_weights(&self) -> impl Iterator<Item = ClientWeight<'_>> {
        let sections = self.sections();
        let mut weights = ByteReader(sections.weights);
        let clients = ByteReader(sections.clients).strings();
        clients.map_while(move |client| {
            let weight = weights.number::<u32>()?.into();
            Some(ClientWeight { client, weight })
        })
    }

    pub(crate) fn tables(&self) -> ChunkTables<'_> {
        let sections = self.sections();
        let strings = |section| ByteReader(section).strings().collect::<Vec<_>>();
        let parents = strings(sections.parents);
        let mut reader = ByteReader(sections.names);
        let mut names = Vec::with_capacity(self.header.entries.try_into().unwrap_or_default());
        names.extend(std::iter::from_fn(|| {
            Some(SplitName {
                label: reader.bytes()?,
                parent: parents.get(reader.number::<usize>()?)?,
            })
        }));
        ChunkTables {
            names,
            clients: strings(sections.clients),
            details: strings(sections.details),
            answers: strings(sections.answers),
        }
    }

    /// Iterates over the rows, oldest first.
    pub(crate) fn rows(&self) -> impl Iterator<Item = ChunkRow> {
        let mut reader = ByteReader(self.sections().rows);
        let mut previous = ChunkRow::default();
        std::iter::from_fn(move || {
            previous = ChunkRow::read(&mut reader, &previous)?;
            Some(previous)
        })
    }

    /// Calls `visit` with each entry, oldest first.
    pub(crate) fn for_each_entry(&self, mut visit: impl FnMut(&EncodedEntry<'_>)) {
        let tables = self.tables();
        let mut name = Vec::new();
        for row in self.rows() {
            if let Some(entry) = tables.entry(&row, &mut name) {
                visit(&entry);
            }
        }
    }
}

impl ChunkRow {
    /// Appends the row. Fields that tend to rise by small steps are written as differences from the
    /// `previous` row. The lowest bit of the first number says whether a count and a span follow.
    pub(crate) fn write(&self, out: &mut Vec<u8>, previous: &Self) {
        let has_repeats = self.count > 1;
        write_number(
            out,
            (self.id.wrapping_sub(previous.id) << 1) | u64::from(has_repeats),
        );
        if has_repeats {
            write_number(out, self.count.into());
            write_number(out, self.span_ms.into());
        }
        write_difference(out, previous.first_ms, self.first_ms);
        write_number(out, self.duration_us.into());
        write_number(out, self.client.into());
        write_number(out, self.details.into());
        write_difference(out, previous.name.into(), self.name.into());
        write_difference(out, previous.answer.into(), self.answer.into());
    }

    #[inline]
    fn read(reader: &mut ByteReader<'_>, previous: &Self) -> Option<Self> {
        let first: u64 = reader.number()?;
        let has_repeats = first & 1 == 1;
        Some(Self {
            id: previous.id.wrapping_add(first >> 1),
            count: if has_repeats { reader.number()? } else { 1 },
            span_ms: if has_repeats { reader.number()? } else { 0 },
            first_ms: reader.difference(previous.first_ms)?,
            duration_us: reader.number()?,
            client: reader.number()?,
            details: reader.number()?,
            name: reader.difference(previous.name.into())?.try_into().ok()?,
            answer: reader.difference(previous.answer.into())?.try_into().ok()?,
        })
    }

    /// Returns the time of the last query, in milliseconds since the Unix epoch.
    pub(crate) fn last_ms(&self) -> u64 {
        self.first_ms.saturating_add(self.span_ms.into())
    }
}

impl ChunkTables<'_> {
    /// Returns the entry that `row` stands for, whose name is assembled in the buffer `name`.
    pub(crate) fn entry<'e>(
        &'e self,
        row: &ChunkRow,
        name: &'e mut Vec<u8>,
    ) -> Option<EncodedEntry<'e>> {
        Some(EncodedEntry {
            id: row.id,
            first_ms: row.first_ms,
            span_ms: row.span_ms,
            count: row.count,
            duration_us: row.duration_us,
            client: self.clients.get(usize::from(row.client))?,
            name: self.names.get(usize::from(row.name))?.join(name),
            details: self.details.get(usize::from(row.details))?,
            answer: self.answers.get(usize::from(row.answer))?,
        })
    }
}

impl SplitName<'_> {
    /// Assembles the wire form of the name in `buffer`, and returns it.
    pub(crate) fn join<'b>(&self, buffer: &'b mut Vec<u8>) -> &'b [u8] {
        buffer.clear();
        write_bytes(buffer, self.label);
        buffer.extend_from_slice(self.parent);
        buffer
    }
}

fn parse(bytes: &[u8]) -> Option<(ChunkHeader, ChunkSections<'_>)> {
    let mut reader = ByteReader(bytes);
    let header = ChunkHeader {
        entries: reader.number::<u16>()?.into(),
        first_id: reader.number()?,
        // Reading the ID as a signed number leaves room for all later IDs.
        last_id: reader.number::<i64>()?.cast_unsigned(),
        oldest_ms: reader.number()?,
        newest_ms: reader.number()?,
    };
    let sections = ChunkSections {
        weights: reader.bytes()?,
        clients: reader.bytes()?,
        details: reader.bytes()?,
        answers: reader.bytes()?,
        parents: reader.bytes()?,
        names: reader.bytes()?,
        rows: reader.bytes()?,
    };
    Some((header, sections))
}
