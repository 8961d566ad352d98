//! The request that replaces some names with their records in a backup.
//!
//! Unlike an update, it also stores records that another source hides, as the zone had them.

use std::collections::{BTreeMap, BTreeSet};

use portolan_proto::{Name, Rrset};
use portolan_zone::{is_newer, newest};

use super::draft::DraftOutcome;
use super::{BatchPlanner, RrsetChange};
use crate::records::{DynamicRrset, ZoneChange, with_serial};

/// The new content of some names, which fits into one commit.
#[derive(Debug, Default)]
pub(crate) struct RestoredNames {
    /// The RRsets of each name, sorted by type. An empty list removes the name.
    pub(crate) names: BTreeMap<Name, Vec<DynamicRrset>>,
    /// The serial of the backup, which secondaries may have seen.
    pub(crate) serial: Option<u32>,
    pub(crate) serial_base: Option<u32>,
}

impl RestoredNames {
    pub(super) fn outcome(&self, batch: &BatchPlanner<'_>) -> DraftOutcome {
        let mut names = BTreeMap::new();
        let mut changes = Vec::new();
        let raises_serial = is_ahead(self.serial, batch.change.serial)
            || is_ahead(self.serial_base, batch.change.serial_base);
        for (name, wanted) in &self.names {
            let old = batch.rrsets(name);
            let mut sets = Vec::new();
            let earlier_changes = changes.len();
            let types: BTreeSet<_> = old.iter().chain(wanted).map(DynamicRrset::rtype).collect();
            for rtype in types {
                let before = old.iter().find(|set| set.rtype() == rtype).cloned();
                let after = wanted.iter().find(|set| set.rtype() == rtype).cloned();
                if has_same_records(before.as_slice(), after.as_slice()) {
                    sets.extend(before);
                    continue;
                }
                sets.extend(after.clone());
                changes.push(RrsetChange {
                    name: name.clone(),
                    rtype,
                    before,
                    after,
                });
            }
            if changes.len() > earlier_changes || raises_serial {
                names.insert(name.clone(), sets);
            }
        }
        DraftOutcome {
            names,
            changes,
            serial: None,
        }
    }

    /// Makes the serials of a change pass those of the backup.
    pub(super) fn raise_serials(&self, change: &mut ZoneChange) {
        // RFC 2136 section 7.11 excludes zero.
        let next = self.serial.map(|serial| serial.wrapping_add(1).max(1));
        change.serial = change.serial.into_iter().chain(next).reduce(newest);
        change.serial_base = change
            .serial_base
            .into_iter()
            .chain(self.serial_base)
            .reduce(newest);
    }
}

/// Returns whether a serial of a backup is newer than the stored one.
pub(crate) fn is_ahead(saved: Option<u32>, stored: Option<u32>) -> bool {
    saved
        .zip(stored)
        .is_some_and(|(saved, stored)| is_newer(saved, stored))
}

/// Compares the RRsets of a name, without their serials and origins.
pub(crate) fn has_same_records(one: &[DynamicRrset], other: &[DynamicRrset]) -> bool {
    let unnumbered = |set: &DynamicRrset| -> Rrset { with_serial(&set.rrset, Some(0)) };
    one.iter().map(unnumbered).eq(other.iter().map(unnumbered))
}
