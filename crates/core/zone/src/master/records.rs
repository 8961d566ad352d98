//! The records of a zone between parsing and building, in two allocations.

use portolan_proto::{Name, Rtype};

use crate::key::{self, NameSortKey};
use crate::tree::SortKeyPrefix;

/// The records that were parsed from master files or received in a transfer.
#[derive(Debug, Default)]
pub(crate) struct ParsedRecords {
    /// The records, in file order until they are sorted.
    pub(crate) list: Vec<ParsedRecord>,
    /// The sort key of each record's owner, followed by its RDATA in wire format.
    octets: Vec<u8>,
}

/// One of the [`ParsedRecords`], which hold its owner and its RDATA.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ParsedRecord {
    /// Spares most comparisons a cache miss.
    prefix: SortKeyPrefix,
    /// The offset of the key in `ParsedRecords::octets`.
    at: u32,
    key_length: u16,
    rdata_length: u16,
    pub(crate) rtype: Rtype,
    pub(crate) ttl: u32,
    /// The index of its file in `ParsedZone::files`.
    file: u16,
    line: u32,
}

/// A record that is about to be added to the [`ParsedRecords`].
#[derive(Clone, Copy, Debug)]
pub(super) struct NewRecord<'r> {
    pub(super) owner: &'r Name,
    pub(super) rtype: Rtype,
    pub(super) ttl: u32,
    pub(super) rdata: &'r [u8],
    pub(super) position: (u16, u32),
}

impl ParsedRecords {
    /// Adds a record whose owner is within `apex`.
    pub(super) fn push(&mut self, apex: &Name, record: NewRecord<'_>) {
        let key = key::encode(record.owner.as_wire(), apex.as_wire().len());
        let (file, line) = record.position;
        self.list.push(ParsedRecord {
            prefix: SortKeyPrefix::from_key(&key),
            at: u32::try_from(self.octets.len()).expect("the limits of a zone are far below 4 GiB"),
            key_length: u16::try_from(key.len()).expect("a name is short"),
            rdata_length: u16::try_from(record.rdata.len()).expect("its length was checked"),
            rtype: record.rtype,
            ttl: record.ttl,
            file,
            line,
        });
        self.octets.extend_from_slice(&key);
        self.octets.extend_from_slice(record.rdata);
    }

    /// Sorts the records by name and type. Those of one RRset keep their order.
    pub(crate) fn sort(&mut self) {
        let mut list = std::mem::take(&mut self.list);
        list.sort_unstable_by(|left, right| {
            let rest = |record: &ParsedRecord| (self.key(record), record.rtype, record.at);
            left.prefix
                .cmp(&right.prefix)
                .then_with(|| rest(left).cmp(&rest(right)))
        });
        self.list = list;
    }

    /// Iterates over the sorted records of each name.
    pub(crate) fn by_name(&self) -> impl Iterator<Item = &[ParsedRecord]> {
        self.list.chunk_by(|left, right| {
            left.prefix == right.prefix && self.key(left) == self.key(right)
        })
    }

    /// Returns the sort key of a record's owner.
    pub(crate) fn key(&self, record: &ParsedRecord) -> &[u8] {
        &self.octets[record.at as usize..][..usize::from(record.key_length)]
    }

    pub(crate) fn rdata(&self, record: &ParsedRecord) -> &[u8] {
        let start = record.at as usize + usize::from(record.key_length);
        &self.octets[start..][..usize::from(record.rdata_length)]
    }

    pub(crate) fn owner(&self, record: &ParsedRecord, apex: &Name) -> Name {
        NameSortKey::from_octets(self.key(record)).to_name(apex)
    }
}

impl ParsedRecord {
    /// Returns the index of its file in `ParsedZone::files`, and the line number.
    pub(crate) fn position(&self) -> (u16, u32) {
        (self.file, self.line)
    }

    pub(crate) fn is_at_apex(&self) -> bool {
        self.key_length == 0
    }
}
