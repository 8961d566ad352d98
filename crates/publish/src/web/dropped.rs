//! Marks that a provider accepts and does not store, as a firewall without TXT records does.

use std::collections::{BTreeMap, BTreeSet};

use portolan_proto::{Rdata, Rtype};

use super::listing::{self, ListedRecords, RrsetKey};
use crate::ownership::OwnershipNames;
use crate::plan::NameChange;

/// The RRsets of a zone whose marks were written but have not been listed.
#[derive(Debug, Default)]
pub(super) struct UnlistedOwnership {
    /// The values that each RRset may have while it is ours.
    values: BTreeMap<RrsetKey, BTreeSet<Rdata>>,
    /// How many of them the last listing showed without their marks.
    pub(super) dropped: usize,
}

// === impl UnlistedMarks ===

impl UnlistedOwnership {
    /// Notes the values of a change that is sent, and its new marks once it `is_accepted`.
    pub(super) fn note(&mut self, change: &NameChange, is_accepted: bool) {
        for part in &change.parts {
            let key = (change.name.clone(), part.rtype);
            if let Some(after) = &part.after
                && (is_accepted && !part.is_owned || self.values.contains_key(&key))
            {
                let values = self.values.entry(key).or_default();
                values.extend(after.data.iter().cloned());
            }
        }
    }

    /// Returns the RRsets that a listing shows with our values but without their marks, and
    /// forgets the others.
    pub(super) fn check(
        &mut self,
        records: &ListedRecords,
        ownership_names: &OwnershipNames,
    ) -> Vec<RrsetKey> {
        self.values.retain(|key, values| {
            let ownership_name = ownership_names.name_for(&key.0, key.1);
            let has_ownership_record =
                ownership_name.is_some_and(|it| records.contains_key(&(it, Rtype::TXT)));
            let found = records.get(key).map(|found| listing::data(key.1, found));
            *values = found
                .filter(|found| !has_ownership_record && found.is_subset(values))
                .unwrap_or_default();
            !values.is_empty()
        });
        self.dropped = self.values.len();
        self.values.keys().cloned().collect()
    }
}
