//! The single writer of the record table.
//!
//! The builder works on a draft, which shares unchanged shards with the last published snapshot.
//! Publishing writes all pending changes at once and swaps the draft in, so an owner that many
//! sources assert, such as the address of a host with many containers, is written only once. Each
//! source's rows are compared with its previous ones. Only the owners that differ are rewritten,
//! along with their ancestors that begin or cease to exist.
//!
//! The source of each row is stored in the shards, next to the records. For each source the builder
//! keeps only the hash slots of its owners.

mod layer;
mod pending;
mod sources;
mod write;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use layer::TableLayerState;
use pending::PendingRows;
use portolan_proto::Name;
use sources::RecordSourceRegistry;

use crate::change_log::ChangeLog;
use crate::claim::{SourcedRecords, claims_at};
use crate::listing::explain;
use crate::snapshot::LayerLookupParams;
use crate::{
    EarlierNames, NameChange, NameCounts, NameHistory, RecordRow, RecordServingStatus,
    RecordSource, RecordTable, SourceRecordsUpdate, TableLayerId, TableLayerOptions,
    TableLayerStats, TableRecordListing, TableSnapshot, TableStats,
};

/// The single writer of a [`RecordTable`], which applies changes from sources and publishes
/// snapshots.
pub struct TableBuilder {
    table: Arc<RecordTable>,
    /// The snapshot published last.
    current: Arc<TableSnapshot>,
    /// The next snapshot under construction. Its per-layer lookup parameters are added when it is
    /// published.
    draft: TableSnapshot,
    /// The numbers of the shards in `draft` that were modified since `current` was published.
    written: BTreeSet<u16>,
    /// Replaced snapshots that a reader still held, oldest first. They are kept here so that no
    /// query has to free a large snapshot.
    retired: Vec<Arc<TableSnapshot>>,
    layers: BTreeMap<TableLayerId, TableLayerState>,
    sources: RecordSourceRegistry,
    /// The new rows of each changed source, until they are published.
    pending: BTreeMap<TableLayerId, BTreeMap<RecordSource, PendingRows>>,
    /// The most recently added and removed names.
    change_log: ChangeLog<NameChange>,
    name_counts: NameCounts,
}

impl TableBuilder {
    /// Creates the builder for a table. A table must have only one.
    pub fn new(table: Arc<RecordTable>) -> Self {
        let current = table.load_full();
        Self {
            draft: current.draft(),
            current,
            table,
            written: BTreeSet::new(),
            retired: Vec::new(),
            layers: BTreeMap::new(),
            sources: RecordSourceRegistry::default(),
            pending: BTreeMap::new(),
            change_log: ChangeLog::default(),
            name_counts: NameCounts::default(),
        }
    }

    /// Adds a layer to the record table, or updates the options of an existing one.
    pub fn add_layer(&mut self, id: TableLayerId, options: TableLayerOptions) {
        let domains = Arc::clone(self.table.top_level_domains());
        self.layers
            .entry(id)
            .and_modify(|layer| layer.options = options)
            .or_insert_with(|| TableLayerState::new(options, NameHistory::new(domains)));
    }

    /// Tells the history of a layer which names it had before this process started.
    pub(crate) fn recall(&self, id: TableLayerId, names: &EarlierNames) {
        if let Some(layer) = self.layers.get(&id) {
            layer.history.recall(names);
        }
    }

    /// Tells the history of a layer about a name that it may soon have.
    pub(crate) fn expect_name(&self, id: TableLayerId, name: &Name) {
        if let Some(layer) = self.layers.get(&id) {
            layer.history.record_removed(name);
        }
    }

    /// Removes a layer and all its records from the table.
    pub fn remove_layer(&mut self, id: TableLayerId) {
        let withdrawals = self
            .sources
            .of_layer(id)
            .into_iter()
            .map(|source| (source, PendingRows::default()))
            .collect();
        self.pending.insert(id, withdrawals);
        self.write_pending();
        self.layers.remove(&id);
    }

    /// Replaces all records of a source. The change becomes visible when it is published.
    ///
    /// Returns `false` and drops the change if its table layer does not exist, so that late updates
    /// cannot bring back a removed layer.
    pub fn apply(&mut self, change: SourceRecordsUpdate) -> bool {
        self.apply_rows(change.layer, change.source, change.rows)
    }

    /// Does the same as [`apply`](Self::apply) for rows that are made one after another.
    pub(crate) fn apply_rows(
        &mut self,
        layer: TableLayerId,
        source: RecordSource,
        rows: impl IntoIterator<Item = RecordRow>,
    ) -> bool {
        let is_known = self.layers.contains_key(&layer);
        if is_known {
            let rows = PendingRows::new(rows, source.facts().is_https(), &self.draft);
            let of_layer = self.pending.entry(layer).or_default();
            // An insertion would keep the known key, whose facts may be older.
            of_layer.remove(&source);
            of_layer.insert(source, rows);
        }
        is_known
    }

    /// Atomically makes all applied changes visible. Returns `false`, and keeps the current
    /// snapshot, if they have no effect.
    pub fn publish(&mut self) -> bool {
        self.write_pending();

        let written = std::mem::take(&mut self.written);
        let layers: Box<[LayerLookupParams]> = self
            .layers
            .iter()
            .map(|(&id, layer)| layer.lookup_params(id))
            .collect();
        let is_changed = *layers != *self.current.layers() || self.serves_other_records(&written);
        if is_changed {
            self.swap_in_draft(layers);
        }

        self.reclaim();
        is_changed
    }

    /// Returns whether lookups find other records in any of these shards of the draft than in the
    /// current snapshot.
    fn serves_other_records(&self, shards: &BTreeSet<u16>) -> bool {
        shards
            .iter()
            .any(|&number| self.draft.shard(number).served() != self.current.shard(number).served())
    }

    /// Makes the draft the snapshot that queries read, and retires the previous one.
    fn swap_in_draft(&mut self, layers: Box<[LayerLookupParams]>) {
        let histories = self
            .layers
            .values()
            .map(|layer| Arc::clone(&layer.history))
            .collect();
        self.current = Arc::new(self.current.next(&self.draft, layers, histories));
        let replaced = self.table.swap(Arc::clone(&self.current));
        self.retired.push(replaced);
    }

    /// Frees replaced snapshots that no reader holds any more. Publishing does this too; call it
    /// some time after a large change.
    pub fn reclaim(&mut self) {
        self.retired
            .retain(|snapshot| Arc::strong_count(snapshot) > 1);
        if self.retired.len() > MAX_RETIRED {
            self.retired.remove(0);
        }
    }

    /// Takes the names that were added or removed since the last call, oldest first. Only the last
    /// [`MAX_NAME_CHANGES`](crate::MAX_NAME_CHANGES) are kept.
    pub fn take_name_changes(&mut self) -> impl Iterator<Item = NameChange> + use<> {
        // The rows of another member move to the layer in which this one has the same name, and back.
        let is_move = |change: &NameChange| {
            let entries = self.current.find(change.name.as_wire());
            !change.is_added
                && change.source.local().is_none()
                && self
                    .current
                    .layers()
                    .iter()
                    .any(|layer| entries.has(layer.id))
        };
        let mut changes: Vec<_> = std::mem::take(&mut self.change_log).into_iter().collect();
        changes.retain(|change| !is_move(change));
        changes.into_iter()
    }

    /// Returns the name counts as of the last publish.
    pub fn name_counts(&self) -> &NameCounts {
        &self.name_counts
    }

    /// Returns a listing of all rows and their sources as of the last publish.
    pub fn listing(&self) -> TableRecordListing {
        // Use the draft, because `current` is not replaced when another source takes over the same
        // records.
        TableRecordListing::new(self.draft.draft(), self.sources.all())
    }

    /// Returns the records of a name in all table layers, each with the source that provides it.
    pub(crate) fn claims(&self, name: &Name) -> SourcedRecords<'_> {
        let hash_slot = self.draft.hash_slot(name.as_wire());
        let shard = self.draft.shard(hash_slot.shard);
        let at = shard.position(hash_slot.tag, name.as_wire());
        at.map_or_else(|_| SourcedRecords::new(), |at| claims_at(shard, at))
    }

    pub(crate) fn source(&self, number: u32) -> Option<&RecordSource> {
        self.sources.source(number)
    }

    /// Returns all records of a name as of the last publish, with their sources, sorted by table
    /// layer and value. A wildcard's records are listed under the wildcard's own name.
    pub fn explain(&self, name: &Name) -> Vec<RecordServingStatus> {
        explain(&self.claims(name), |number| self.source(number))
    }

    /// Returns the size of the table as of the last publish. The cost does not grow with the number
    /// of names.
    pub fn stats(&self) -> TableStats {
        let layers: Vec<TableLayerStats> = self
            .layers
            .iter()
            .map(|(&id, layer)| layer.stats(id))
            .collect();
        TableStats {
            names: layers.iter().map(|layer| layer.names).sum(),
            rows: layers.iter().map(|layer| layer.rows).sum(),
            hidden: layers.iter().map(|layer| layer.hidden).sum(),
            sources: self.sources.len(),
            layers,
        }
    }
}

/// Maximum number of replaced snapshots that are kept. Beyond it, the last reader of a snapshot
/// frees it.
const MAX_RETIRED: usize = 64;

#[cfg(test)]
mod model;
#[cfg(test)]
mod tests;
