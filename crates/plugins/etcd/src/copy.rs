//! The in-memory copy of the keys below one path. Queries read an immutable version of it.

mod sorted;

use std::sync::Arc;

use portolan_proto::{Name, Rtype};

pub(crate) use self::sorted::SortedEntries;
use crate::entry::{Entry, EntryPosition};
use crate::key::path_of;
use crate::value::{Host, Service};

/// The query types that have a list of the entries that can contribute to their answers.
const INDEXED_TYPES: [Rtype; 5] = [Rtype::A, Rtype::AAAA, Rtype::SRV, Rtype::MX, Rtype::TXT];

/// The keys at one revision. A clone shares nearly all memory with the original.
#[derive(Clone, Debug, Default)]
pub(crate) struct KeyCopy {
    pub(crate) revision: i64,
    /// The entries that are served.
    pub(crate) valid: SortedEntries,
    /// The entries with an invalid key or value.
    pub(crate) skipped: SortedEntries,
    /// The valid entries for each of [`INDEXED_TYPES`]. They let a query find the one mail server
    /// among 100,000 addresses without scanning them.
    by_type: [SortedEntries; INDEXED_TYPES.len()],
}

impl KeyCopy {
    /// Adds an entry, and returns the one that it replaces.
    pub(crate) fn put(&mut self, entry: &Arc<Entry>) -> Option<Arc<Entry>> {
        let replaced = self.delete(&entry.position);
        match entry.skip_reason {
            Some(_) => self.skipped.insert(Arc::clone(entry)),
            None => self.valid.insert(Arc::clone(entry)),
        }
        for index in self.indexes_of(&entry.service) {
            index.insert(Arc::clone(entry));
        }
        replaced
    }

    /// Removes and returns the entry of a key.
    pub(crate) fn delete(&mut self, position: &EntryPosition) -> Option<Arc<Entry>> {
        let removed = self
            .valid
            .remove(position)
            .or_else(|| self.skipped.remove(position))?;
        for index in self.indexes_of(&removed.service) {
            index.remove(position);
        }
        Some(removed)
    }

    /// Returns a list that contains all entries that can contribute to an answer of this type.
    pub(crate) fn candidates(&self, qtype: Rtype) -> &SortedEntries {
        INDEXED_TYPES
            .iter()
            .zip(&self.by_type)
            .find(|(rtype, _)| **rtype == qtype)
            .map_or(&self.valid, |(_, index)| index)
    }

    /// Returns the wildcard at the closest encloser of a name that has no keys (RFC 4592 §3.3.1).
    pub(crate) fn wildcard(&self, apex: &Name, name: &Name) -> Option<Name> {
        let shared = self.valid.shared_labels(&path_of(name));
        let encloser = name
            .ancestors()
            .nth(name.label_count().checked_sub(shared)?)?;
        encloser
            .is_within(apex)
            .then(|| encloser.wildcard_child())?
    }

    fn indexes_of(&mut self, service: &Service) -> impl Iterator<Item = &mut SortedEntries> {
        INDEXED_TYPES
            .iter()
            .zip(&mut self.by_type)
            .filter_map(|(rtype, index)| contributes(service, *rtype).then_some(index))
    }
}

fn contributes(service: &Service, rtype: Rtype) -> bool {
    match (rtype, &service.host) {
        (Rtype::TXT, _) => service.text.is_some(),
        (Rtype::MX, Some(_)) => service.is_mail,
        (_, None) | (Rtype::A, Some(Host::V6(_))) | (Rtype::AAAA, Some(Host::V4(_))) => false,
        _ => true,
    }
}
