//! Finds the containers that have a DNS name, without a search through all of them.

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;

use portolan_proto::Name;

use crate::facts::ContainerId;
use crate::verdict::Verdict;

/// The containers and services that have rows, by the hashes of their names.
#[derive(Debug, Default)]
pub(super) struct NameIndex {
    hasher: RandomState,
    holders: BTreeSet<(u64, ContainerId)>,
}

impl NameIndex {
    /// Replaces the entries of a container's verdict `before` with those of its `next`.
    pub(super) fn replace(&mut self, before: &Verdict, next: &Verdict) {
        let old = self.hashes(before);
        let new = self.hashes(next);
        for hash in old.difference(&new) {
            self.holders.remove(&(*hash, Arc::clone(&next.id)));
        }
        for hash in new.difference(&old) {
            self.holders.insert((*hash, Arc::clone(&next.id)));
        }
    }

    /// Iterates over the containers that have a name. Another name may have the same hash.
    pub(super) fn candidates(&self, name: &Name) -> impl Iterator<Item = &ContainerId> + use<'_> {
        let hash = self.hasher.hash_one(name.as_wire());
        self.holders
            .range((hash, ContainerId::default())..)
            .take_while(move |(other, _)| *other == hash)
            .map(|(_, id)| id)
    }

    fn hashes(&self, verdict: &Verdict) -> BTreeSet<u64> {
        if verdict.served.is_none() {
            return BTreeSet::new();
        }
        let requested = verdict
            .records
            .iter()
            .flat_map(|records| records.names().wires());
        // After a rename, the rows have the former names too.
        let derived = verdict.derived_rows().map(|row| row.owner.as_wire());
        requested
            .chain(derived)
            .map(|name| self.hasher.hash_one(name))
            .collect()
    }
}
