//! The builder's bookkeeping for one layer.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use foldhash::quality::RandomState;
use portolan_proto::{Name, is_reverse};

use crate::snapshot::LayerLookupParams;
use crate::{NameHistory, TableLayerId, TableLayerOptions, TableLayerStats, wire};

/// The table builder's counters and name index for one layer of the record table.
pub(super) struct TableLayerState {
    pub(super) options: TableLayerOptions,
    /// The layer's recently removed names and the parents of its names, shared with the snapshots.
    pub(super) history: Arc<NameHistory>,
    /// The number of rows of all sources.
    rows: usize,
    /// The number of owner names.
    names: usize,
    /// The number of owners that are reverse names.
    reverse_names: usize,
    /// The number of wildcard names, keyed by the wire length of their parent name.
    wildcards: BTreeMap<usize, usize>,
    /// The number of owners below each ancestor name. A key that is not itself an owner is an empty
    /// non-terminal (RFC 4592 §2.2.2).
    owners_below: HashMap<Name, u32, RandomState>,
    /// The number of records that are stored but not served, such as standby records.
    hidden: usize,
}

/// The number of an owner's rows in one layer, and how many of them are not served.
#[derive(Clone, Copy)]
pub(super) struct RowCounts {
    pub(super) rows: usize,
    pub(super) hidden: usize,
}

impl TableLayerState {
    pub(super) fn new(options: TableLayerOptions, history: NameHistory) -> Self {
        Self {
            options,
            history: Arc::new(history),
            rows: 0,
            names: 0,
            reverse_names: 0,
            wildcards: BTreeMap::new(),
            owners_below: HashMap::default(),
            hidden: 0,
        }
    }

    /// Registers a new owner name. Ancestor names that begin to exist are added to
    /// `stale_ancestors`, so that their entries are rewritten.
    pub(super) fn add_owner(&mut self, owner: &Name, stale_ancestors: &mut Vec<Name>) {
        self.history.record_added(owner);
        self.names += 1;
        self.reverse_names += usize::from(is_reverse(owner.as_wire()));
        if let Some(length) = wildcard_parent_length(owner) {
            *self.wildcards.entry(length).or_default() += 1;
        }
        for above in wire::ancestors(owner.as_wire()) {
            if let Some(count) = self.owners_below.get_mut(above) {
                *count += 1;
                continue;
            }
            let name = Name::from_wire(above).expect("what is above a name is a name");
            stale_ancestors.push(name.clone());
            self.owners_below.insert(name, 1);
        }
    }

    /// Unregisters an owner name. Ancestor names that may cease to exist are added to
    /// `stale_ancestors`, so that their entries are rewritten.
    pub(super) fn remove_owner(&mut self, owner: &Name, stale_ancestors: &mut Vec<Name>) {
        self.history.record_removed(owner);
        self.names -= 1;
        self.reverse_names -= usize::from(is_reverse(owner.as_wire()));
        if let Some(length) = wildcard_parent_length(owner) {
            match self.wildcards.get_mut(&length) {
                Some(count) if *count > 1 => *count -= 1,
                _ => _ = self.wildcards.remove(&length),
            }
        }
        for above in wire::ancestors(owner.as_wire()) {
            match self.owners_below.get_mut(above) {
                Some(count) if *count > 1 => *count -= 1,
                _ => {
                    if let Some((name, _)) = self.owners_below.remove_entry(above) {
                        stale_ancestors.push(name);
                    }
                }
            }
        }
        if self.owners_below.is_empty() {
            self.owners_below.shrink_to_fit();
        }
    }

    /// Returns whether any name below `name` has records in this table layer.
    pub(super) fn has_below(&self, name: &Name) -> bool {
        self.owners_below.contains_key(name)
    }

    pub(super) fn has_wildcards(&self) -> bool {
        !self.wildcards.is_empty()
    }

    /// Updates the layer's totals for one changed owner name.
    pub(super) fn recount(&mut self, before: RowCounts, after: RowCounts) {
        self.rows = self.rows + after.rows - before.rows;
        self.hidden = self.hidden + after.hidden - before.hidden;
    }

    /// Returns the layer's lookup parameters for a snapshot.
    pub(super) fn lookup_params(&self, id: TableLayerId) -> LayerLookupParams {
        LayerLookupParams {
            id,
            is_used: self.names > 0 || !self.history.is_empty(),
            wildcard_depth: self.options.wildcard_depth,
            shortest_wildcard_parent: self.wildcards.keys().next().copied(),
        }
    }

    /// Returns the layer's size statistics.
    pub(super) fn stats(&self, layer: TableLayerId) -> TableLayerStats {
        TableLayerStats {
            layer,
            names: self.names,
            reverse_names: self.reverse_names,
            rows: self.rows,
            hidden: self.hidden,
        }
    }
}

fn wildcard_parent_length(owner: &Name) -> Option<usize> {
    if !owner.is_wildcard() {
        return None;
    }
    wire::parent(owner.as_wire()).map(<[u8]>::len)
}
