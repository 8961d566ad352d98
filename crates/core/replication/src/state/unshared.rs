//! Reports the records of this member that are not shared, because they are invalid or too many.

use std::collections::BTreeMap;

use super::own::LocalRecordSet;
use super::{RecordRejectionCounts, ReplicationActions, ReplicationNotice};

/// The counts of our records that other members do not get.
#[derive(Debug, Default)]
pub(super) struct UnsharedRecords {
    /// The records that fail validation, by source.
    invalid: BTreeMap<u64, RecordRejectionCounts>,
    /// The last reported number of records that exceed the limit.
    reported_excess: usize,
    /// The limit to which `reported_excess` refers.
    reported_limit: usize,
}

impl UnsharedRecords {
    /// Replaces the counts of one source's invalid records.
    pub(super) fn set_invalid(&mut self, key: u64, counts: &RecordRejectionCounts) {
        if counts.is_empty() {
            self.invalid.remove(&key);
        } else {
            self.invalid.insert(key, counts.clone());
        }
    }

    /// Counts the invalid records of all sources.
    pub(super) fn count_invalid(&self) -> RecordRejectionCounts {
        let mut counts = RecordRejectionCounts::new();
        for (reason, records) in self.invalid.values().flatten() {
            *counts.entry(*reason).or_default() += records;
        }
        counts
    }

    /// Reports the number of records that exceed the limit, if it or their limit has changed.
    pub(super) fn report_excess(&mut self, own: &LocalRecordSet, actions: &mut ReplicationActions) {
        let excess = own.waiting_records();
        let limit = own.limit();
        let has_new_limit = excess > 0 && limit != self.reported_limit;
        if excess != self.reported_excess || has_new_limit {
            actions.notices.push(ReplicationNotice::TooMany {
                unshared: excess,
                shared: own.records(),
                limit,
                source: own.first_waiting(),
            });
        }

        self.reported_excess = excess;
        self.reported_limit = limit;
    }
}
