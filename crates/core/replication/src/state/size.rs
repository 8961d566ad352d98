//! The size of a record set, which is limited in records and in octets.

use std::ops::{Add, Sub};

use crate::rules::ReplicationRules;
use crate::wire::SourceRecords;

/// The size of a record set or of one of its sources, or a limit on it.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RecordSetSize {
    pub(super) records: usize,
    /// The wire size of the records.
    pub(super) octets: usize,
    /// The number of sources that came with their item. No limit applies to it.
    pub(super) items: usize,
    /// The wire size of the items. No limit applies to it.
    pub(super) item_octets: usize,
}

impl RecordSetSize {
    pub(super) fn of(source: &SourceRecords) -> Self {
        Self {
            records: source.row_count(),
            octets: source.encoded_size(),
            items: usize::from(!source.lacks_item()),
            item_octets: source.encoded_item.len(),
        }
    }

    pub(super) fn of_all(entries: &[(u64, SourceRecords)]) -> Self {
        entries
            .iter()
            .fold(Self::default(), |size, (_, source)| size + Self::of(source))
    }

    pub(super) fn allowed_by(rules: &ReplicationRules) -> Self {
        Self {
            records: rules.max_records,
            octets: rules.max_octets,
            ..Self::default()
        }
    }

    pub(super) fn is_within(self, limit: Self) -> bool {
        self.records <= limit.records && self.octets <= limit.octets
    }
}

impl Add for RecordSetSize {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            records: self.records + other.records,
            octets: self.octets + other.octets,
            items: self.items + other.items,
            item_octets: self.item_octets + other.item_octets,
        }
    }
}

impl Sub for RecordSetSize {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self {
            records: self.records - other.records,
            octets: self.octets - other.octets,
            items: self.items - other.items,
            item_octets: self.item_octets - other.item_octets,
        }
    }
}
