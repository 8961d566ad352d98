//! The atomic pointer to the current snapshot.

use std::sync::Arc;

use arc_swap::{ArcSwap, Guard};
use portolan_namespace::OwnTopLevelDomains;

use crate::TableSnapshot;

/// The table of local records: an atomic pointer to the current snapshot, shared by one
/// [`TableBuilder`](crate::TableBuilder) and all readers.
pub struct RecordTable {
    /// The snapshot that queries are answered from.
    current: ArcSwap<TableSnapshot>,
    top_level_domains: Arc<OwnTopLevelDomains>,
}

/// A cheap, short-lived borrow of the current snapshot, which should be dropped within one query.
pub type SnapshotGuard = Guard<Arc<TableSnapshot>>;

impl RecordTable {
    /// Creates an empty table.
    pub fn new() -> Self {
        Self {
            current: ArcSwap::from_pointee(TableSnapshot::empty()),
            top_level_domains: Arc::default(),
        }
    }

    /// Returns the current snapshot, without locking or waiting.
    pub fn load(&self) -> SnapshotGuard {
        self.current.load()
    }

    /// Returns an owned reference to the current snapshot, for use beyond one query.
    pub fn load_full(&self) -> Arc<TableSnapshot> {
        self.current.load_full()
    }

    /// Returns the top-level domains that are not public, and in which any layer has had or expects a name.
    pub fn top_level_domains(&self) -> &Arc<OwnTopLevelDomains> {
        &self.top_level_domains
    }

    /// Installs a new snapshot and returns the previous one.
    pub(crate) fn swap(&self, snapshot: Arc<TableSnapshot>) -> Arc<TableSnapshot> {
        self.current.swap(snapshot)
    }
}

impl Default for RecordTable {
    fn default() -> Self {
        Self::new()
    }
}
