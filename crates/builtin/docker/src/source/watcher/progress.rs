//! Tracks how far the inventory has caught up with the engine.

use std::time::Instant;

/// How far the watcher has synchronized its containers with the engine, both since it started and
/// on the current connection.
#[derive(Default)]
pub(crate) struct SyncProgress {
    /// The time at which the current connection first synced, or `None` until it has.
    pub(crate) synced_at: Option<Instant>,
    /// Whether the containers have been synchronized with the engine at least once, on any
    /// connection.
    pub(crate) was_synced: bool,
    /// Whether the watcher's first sync has its list, and still waits for inspections.
    pub(crate) awaits_inspections: bool,
    /// The engine's version, if it reports one. It is logged when a connection has synced.
    pub(crate) engine_version: Option<String>,
}

impl SyncProgress {
    pub(crate) fn is_connection_synced(&self) -> bool {
        self.synced_at.is_some()
    }
}
