//! What the builder counts in one layer.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use foldhash::quality::RandomState;
use portolan_proto::Name;

use crate::LayerId;
use crate::LayerOptions;
use crate::LayerStats;
use crate::NameHistory;
use crate::counts::is_reverse;
use crate::snapshot::LayerLookupParams;
use crate::wire;

/// What the builder counts in one layer.
pub(super) struct LayerState {
    /// How its names are read.
    pub(super) options: LayerOptions,
    /// The recent names, which are shared with the snapshots.
    pub(super) history: Arc<NameHistory>,
    /// Rows of all its sources.
    rows: usize,
    /// Owners.
    names: usize,
    /// Owners that are reverse names.
    reverse_names: usize,
    /// The number of wildcards, by the wire length of their parent.
    wildcards: BTreeMap<usize, usize>,
    /// How many owners are below a name, where there are any. A name of this
    /// map that is no owner is an empty non-terminal (RFC 4592 §2.2.2).
    below: HashMap<Name, u32, RandomState>,
    /// Rows that are in no RRset.
    hidden: usize,
}

// === impl Layer ===

impl LayerState {
    /// A layer without rows.
    pub(super) fn new(options: LayerOptions) -> Self {
        Self {
            options,
            history: Arc::default(),
            rows: 0,
            names: 0,
            reverse_names: 0,
            wildcards: BTreeMap::new(),
            below: HashMap::default(),
            hidden: 0,
        }
    }

    /// Counts a name that becomes an owner; names above it that begin to exist
    /// are added to `stale`.
    pub(super) fn add_owner(&mut self, owner: &Name, stale: &mut Vec<Name>) {
        self.history.record_added(owner);
        self.names += 1;
        self.reverse_names += usize::from(is_reverse(owner.as_wire()));
        if let Some(length) = wildcard_parent_length(owner) {
            *self.wildcards.entry(length).or_default() += 1;
        }
        for above in wire::ancestors(owner.as_wire()) {
            if let Some(count) = self.below.get_mut(above) {
                *count += 1;
                continue;
            }
            let name = Name::from_wire(above).expect("what is above a name is a name");
            stale.push(name.clone());
            self.below.insert(name, 1);
        }
    }

    /// Counts a name that is no owner any more; names above it that may cease
    /// to exist are added to `stale`.
    pub(super) fn remove_owner(&mut self, owner: &Name, stale: &mut Vec<Name>) {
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
            match self.below.get_mut(above) {
                Some(count) if *count > 1 => *count -= 1,
                _ => {
                    if let Some((name, _)) = self.below.remove_entry(above) {
                        stale.push(name);
                    }
                }
            }
        }
        if self.below.is_empty() {
            self.below.shrink_to_fit();
        }
    }

    /// Whether there are owners below a name.
    pub(super) fn has_below(&self, name: &Name) -> bool {
        self.below.contains_key(name)
    }

    /// Whether there are wildcards.
    pub(super) fn has_wildcards(&self) -> bool {
        !self.wildcards.is_empty()
    }

    /// Counts the rows of an owner, and how many of them are hidden: no longer
    /// so many, but so many.
    pub(super) fn recount(&mut self, before: (usize, usize), after: (usize, usize)) {
        self.rows = self.rows + after.0 - before.0;
        self.hidden = self.hidden + after.1 - before.1;
    }

    /// How the layer is read.
    pub(super) fn view(&self, id: LayerId) -> LayerLookupParams {
        LayerLookupParams {
            id,
            wildcard_depth: self.options.wildcard_depth,
            shortest_wildcard_parent: self.wildcards.keys().next().copied(),
        }
    }

    /// How large the layer is.
    pub(super) fn stats(&self, layer: LayerId) -> LayerStats {
        LayerStats {
            layer,
            names: self.names,
            reverse_names: self.reverse_names,
            rows: self.rows,
            hidden: self.hidden,
        }
    }
}

fn wildcard_parent_length(owner: &Name) -> Option<usize> {
    let parent = wire::parent(owner.as_wire()).filter(|_| owner.is_wildcard())?;
    Some(parent.len())
}
