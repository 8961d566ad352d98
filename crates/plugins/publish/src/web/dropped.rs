//! Detects ownership records that a provider accepts but does not store, as a firewall without TXT
//! support does.

use std::collections::{BTreeMap, BTreeSet};

use portolan_proto::{Rdata, Rtype};

use super::listing::{
    ProviderRecordMap, RrsetKey, {self},
};
use crate::ownership::OwnershipNameScheme;
use crate::plan::NameChange;

/// The RRsets of a zone whose ownership records were written but have not appeared in a listing.
#[derive(Debug, Default)]
pub(super) struct PendingOwnershipRecords {
    /// For each RRset, the values that we sent, by which it is recognized as ours.
    values: BTreeMap<RrsetKey, BTreeSet<Rdata>>,
    /// The number of RRsets that the provider last listed without the ownership record that we
    /// wrote for them.
    pub(super) dropped: usize,
}

impl PendingOwnershipRecords {
    /// Remembers the values of a change that is sent to the provider and, if the change
    /// `is_accepted`, the ownership records that it creates.
    pub(super) fn note(&mut self, change: &NameChange, is_accepted: bool) {
        for part in &change.parts {
            let key = (change.name.clone(), part.rtype);
            let creates_ownership = is_accepted && !part.is_owned;
            if let Some(after) = &part.after
                && (creates_ownership || self.values.contains_key(&key))
            {
                let values = self.values.entry(key).or_default();
                values.extend(after.data.iter().cloned());
            }
        }
    }

    /// Returns the RRsets that the provider lists with our values but without their ownership
    /// records, and stops tracking all other RRsets.
    pub(super) fn check(
        &mut self,
        records: &ProviderRecordMap,
        ownership_names: &OwnershipNameScheme,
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
