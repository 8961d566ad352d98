//! The builder's registry of sources and the hash slots of their owners.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::pending::PendingRows;
use crate::listing::SourcesByNumber;
use crate::snapshot::NameHashSlot;
use crate::{NameCounts, RecordSource, TableLayerId};

/// A slab of all record sources, which assigns each a reusable number.
#[derive(Default)]
pub(super) struct RecordSourceRegistry {
    /// The slab number assigned to each record source.
    numbers: BTreeMap<Arc<TableSourceKey>, u32>,
    slots: Vec<Option<RecordSourceState>>,
    /// The numbers that can be reused.
    free: Vec<u32>,
}

/// The unique identity of a record source: its table layer and description.
type TableSourceKey = (TableLayerId, RecordSource);

/// The builder's bookkeeping for one source.
struct RecordSourceState {
    key: Arc<TableSourceKey>,
    /// The sorted hash slots of the names for which the source has records. Two names may share a
    /// slot.
    hash_slots: Box<[NameHashSlot]>,
    /// The number of names for which the source has records, excluding reverse names.
    names: usize,
}

impl RecordSourceRegistry {
    pub(super) fn len(&self) -> usize {
        self.numbers.len()
    }

    /// Returns the number of a source, registering it if it is new. Returns `None` for a new source
    /// without rows. New facts about a known source count as a change in `name_counts`.
    pub(super) fn find_or_open(
        &mut self,
        layer: TableLayerId,
        source: RecordSource,
        rows: &PendingRows,
        name_counts: &mut NameCounts,
    ) -> Option<u32> {
        let key = (layer, source);
        let Some((known, &number)) = self.numbers.get_key_value(&key) else {
            return (!rows.is_empty()).then(|| self.open(key));
        };
        // A withdrawal need not describe its source, but the log of changes does.
        if !rows.is_empty() && !known.1.is_described_like(&key.1) {
            self.replace_key(number, key);
            name_counts.revision += 1;
        }
        Some(number)
    }

    /// Replaces the key of a source with an equal one that has newer facts.
    fn replace_key(&mut self, number: u32, key: TableSourceKey) {
        if let Some(Some(slot)) = self.slots.get_mut(index(number)) {
            slot.key = Arc::new(key);
            self.numbers.remove(&slot.key);
            self.numbers.insert(Arc::clone(&slot.key), number);
        }
    }

    /// Registers a record source that has no names yet, and returns its number.
    fn open(&mut self, key: TableSourceKey) -> u32 {
        let key = Arc::new(key);
        let slot = RecordSourceState {
            key: Arc::clone(&key),
            hash_slots: Box::default(),
            names: 0,
        };
        let number = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            u32::try_from(self.slots.len() - 1).expect("memory ends before the numbers do")
        });
        if let Some(entry) = self.slots.get_mut(index(number)) {
            *entry = Some(slot);
        }
        self.numbers.insert(key, number);
        number
    }

    /// Removes a source whose rows are all gone.
    pub(super) fn close(&mut self, number: u32) {
        let slot = self.slots.get_mut(index(number)).and_then(Option::take);
        if let Some(slot) = slot {
            self.numbers.remove(&slot.key);
            self.free.push(number);
        }
    }

    /// Returns the record sources of one table layer.
    pub(super) fn of_layer(&self, layer: TableLayerId) -> Vec<RecordSource> {
        self.numbers
            .range((layer, RecordSource::lowest())..)
            .map(|(key, _)| &**key)
            .take_while(|(of, _)| *of == layer)
            .map(|(_, source)| source.clone())
            .collect()
    }

    pub(super) fn source(&self, number: u32) -> Option<&RecordSource> {
        self.slot(number).map(|slot| &slot.key.1)
    }

    /// Returns the keys of all sources, indexed by number.
    pub(super) fn all(&self) -> SourcesByNumber {
        self.slots
            .iter()
            .map(|slot| slot.as_ref().map(|slot| Arc::clone(&slot.key)))
            .collect()
    }

    /// Stores the hash slots of a source's owner names and returns the previous ones.
    pub(super) fn replace_hash_slots(
        &mut self,
        number: u32,
        hash_slots: Box<[NameHashSlot]>,
    ) -> Box<[NameHashSlot]> {
        match self.slots.get_mut(index(number)) {
            Some(Some(slot)) => std::mem::replace(&mut slot.hash_slots, hash_slots),
            _ => Box::default(),
        }
    }

    /// Updates the number of a source's names, here and in `name_counts`.
    pub(super) fn recount(&mut self, number: u32, names: usize, name_counts: &mut NameCounts) {
        if let Some(Some(slot)) = self.slots.get_mut(index(number)) {
            let before = std::mem::replace(&mut slot.names, names);
            name_counts.recount(&slot.key.1, before, names);
        }
    }

    fn slot(&self, number: u32) -> Option<&RecordSourceState> {
        self.slots.get(index(number))?.as_ref()
    }
}

/// Converts a source number to an index.
fn index(number: u32) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_freed_number_is_reused() {
        let mut sources = RecordSourceRegistry::default();
        let key = |layer| (TableLayerId(layer), RecordSource::config());
        let first = sources.open(key(0));
        let second = sources.open(key(1));
        sources.close(first);
        assert_eq!(sources.numbers.get(&key(0)), None);
        assert_eq!(sources.open(key(2)), first);
        assert_eq!(sources.numbers.get(&key(1)), Some(&second));
        assert_eq!(sources.of_layer(TableLayerId(1)), [RecordSource::config()]);
    }
}
