//! The only writer of the table.
//!
//! The builder works on a draft: the shards of the snapshot published last,
//! and those that changed since. Publishing writes all changes since the last
//! time at once and swaps the draft in: an owner of which many sources say
//! something, as of the address of a host with many containers, is written once
//! and not once for each. What a source asserts is compared with what it did
//! before; only the records of owners that differ are written anew, and those
//! of the names above them that begin or cease to exist.
//!
//! Who asserts what stands in the shards, beside the records. Of a source no
//! more is kept than where its owners belong.

mod layer;
mod sources;
mod write;

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::Arc;

use portolan_proto::Name;

use crate::LayerId;
use crate::LayerOptions;
use crate::LayerStats;
use crate::NameChange;
use crate::NameCounts;
use crate::RecordSource;
use crate::RecordTable;
use crate::RowExplanation;
use crate::RowListing;
use crate::SourceChange;
use crate::TableSnapshot;
use crate::TableStats;
use crate::change_log::ChangeLog;
use crate::claim::RowClaims;
use crate::claim::claims_at;
use crate::listing::explain;
use crate::packed::PackedRows;
use crate::snapshot::LayerLookupParams;

use layer::LayerState;
use sources::SourceRegistry;

/// The only writer of a [`Table`].
pub struct TableBuilder {
    /// Where snapshots are published.
    table: Arc<RecordTable>,
    /// The snapshot published last.
    current: Arc<TableSnapshot>,
    /// The snapshot to be published next, but for its layers.
    draft: TableSnapshot,
    /// The shards of `draft` that were written since `current`.
    written: BTreeSet<u16>,
    /// Earlier snapshots that a reader held when they were replaced, oldest
    /// first. What frees a large snapshot is not to be a query.
    retired: Vec<Arc<TableSnapshot>>,
    /// The layers.
    layers: BTreeMap<LayerId, LayerState>,
    /// The sources.
    sources: SourceRegistry,
    /// What sources assert from now on, until it is published.
    pending: BTreeMap<LayerId, BTreeMap<RecordSource, PackedRows>>,
    /// The names that came or went last.
    change_log: ChangeLog<NameChange>,
    /// How many names there are.
    name_counts: NameCounts,
}

// === impl Builder ===

impl TableBuilder {
    /// The builder of a table that has none yet.
    pub fn new(table: Arc<RecordTable>) -> Self {
        let current = table.load_full();
        Self {
            draft: current.draft(),
            current,
            table,
            written: BTreeSet::new(),
            retired: Vec::new(),
            layers: BTreeMap::new(),
            sources: SourceRegistry::default(),
            pending: BTreeMap::new(),
            change_log: ChangeLog::default(),
            name_counts: NameCounts::default(),
        }
    }

    /// Adds a layer, or changes the options of one that is there.
    pub fn add_layer(&mut self, id: LayerId, options: LayerOptions) {
        self.layers
            .entry(id)
            .and_modify(|layer| layer.options = options)
            .or_insert_with(|| LayerState::new(options));
    }

    /// Removes a layer and all its rows.
    pub fn remove_layer(&mut self, id: LayerId) {
        let nothing = |source| (source, PackedRows::default());
        let gone = self.sources.of_layer(id).into_iter().map(nothing);
        self.pending.insert(id, gone.collect());
        self.write_pending();
        self.layers.remove(&id);
    }

    /// Takes over what a source asserts from now on. Visible once published.
    ///
    /// A change to a layer that is not there is dropped, and the result is
    /// false: what a removed layer's source still had to say must not come
    /// back.
    pub fn apply(&mut self, change: SourceChange) -> bool {
        let is_known = self.layers.contains_key(&change.layer);
        if is_known {
            let of_layer = self.pending.entry(change.layer).or_default();
            of_layer.insert(change.source, PackedRows::new(&change.rows));
        }
        is_known
    }

    /// Makes all changes applied so far visible, in one step. False if they
    /// amount to nothing; then the snapshot stays.
    pub fn publish(&mut self) -> bool {
        self.write_pending();
        let written = std::mem::take(&mut self.written);
        let layers: Box<[LayerLookupParams]> = self
            .layers
            .iter()
            .map(|(&id, layer)| layer.view(id))
            .collect();
        let is_changed = *layers != *self.current.layers()
            || written.into_iter().any(|number| {
                self.draft.shard(number).served() != self.current.shard(number).served()
            });
        if is_changed {
            let histories = self.layers.values().map(|it| Arc::clone(&it.history));
            self.current = Arc::new(self.current.next(&self.draft, layers, histories.collect()));
            self.retired
                .push(self.table.swap(Arc::clone(&self.current)));
        }
        self.reclaim();
        is_changed
    }

    /// Frees earlier snapshots that no reader holds any more. Publishing does
    /// so too; call it some time after a large change.
    pub fn reclaim(&mut self) {
        self.retired
            .retain(|snapshot| Arc::strong_count(snapshot) > 1);
        if self.retired.len() > MAX_RETIRED {
            self.retired.remove(0);
        }
    }

    /// The names that came or went since this was asked last, oldest first; the last
    /// [`MAX_TURNOVER`](crate::MAX_TURNOVER) of them.
    pub fn take_name_changes(&mut self) -> impl Iterator<Item = NameChange> + use<> {
        std::mem::take(&mut self.change_log).into_iter()
    }

    /// How many names there are, as published last.
    pub fn name_counts(&self) -> &NameCounts {
        &self.name_counts
    }

    /// All that sources say, as published last.
    pub fn listing(&self) -> RowListing {
        // Not `current`: that stays when another source takes over the same records.
        RowListing::new(self.draft.draft(), self.sources.all())
    }

    /// The claims to a name in all layers.
    pub(crate) fn claims(&self, name: &Name) -> RowClaims<'_> {
        let hash_slot = self.draft.hash_slot(name.as_wire());
        let shard = self.draft.shard(hash_slot.shard);
        let at = shard.position(hash_slot.tag, name.as_wire());
        at.map_or_else(|_| RowClaims::new(), |at| claims_at(shard, at))
    }

    /// A source by number.
    pub(crate) fn source(&self, number: u32) -> Option<&RecordSource> {
        self.sources.source(number)
    }

    /// All rows of a name, by layer and value, as published last. Rows of a
    /// wildcard are told of the wildcard's own
    /// name.
    pub fn explain(&self, name: &Name) -> Vec<RowExplanation> {
        explain(&self.claims(name), |number| self.source(number))
    }

    /// How large the table is, as published last. Costs nothing that grows with it.
    pub fn stats(&self) -> TableStats {
        let layers = self.layers.iter().map(|(&id, layer)| layer.stats(id));
        let layers: Vec<LayerStats> = layers.collect();
        TableStats {
            names: layers.iter().map(|layer| layer.names).sum(),
            rows: layers.iter().map(|layer| layer.rows).sum(),
            hidden: layers.iter().map(|layer| layer.hidden).sum(),
            sources: self.sources.len(),
            layers,
        }
    }
}

/// Most earlier snapshots that are kept for readers. Beyond, the reader that
/// lets go of one frees it.
const MAX_RETIRED: usize = 64;

#[cfg(test)]
mod model;
#[cfg(test)]
mod tests;
