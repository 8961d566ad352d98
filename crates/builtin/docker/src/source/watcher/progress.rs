//! Tracks how far the inventory has caught up with the engine.

use std::time::Instant;

use portolan_table::LoadState;

/// How far the watcher has synchronized its containers with the engine, both since it started and
/// on the current connection.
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
    /// The furthest load state that has been announced.
    announced: LoadState,
}

impl SyncProgress {
    pub(super) fn new() -> Self {
        Self {
            synced_at: None,
            was_synced: false,
            awaits_inspections: false,
            engine_version: None,
            announced: LoadState::Starting,
        }
    }

    pub(crate) fn is_connection_synced(&self) -> bool {
        self.synced_at.is_some()
    }

    /// Records the inventory's `progress`. Returns whether that is news, and must be announced.
    pub(crate) fn advance_to(&mut self, progress: LoadState) -> bool {
        let is_further = progress > self.announced;
        if is_further {
            self.announced = progress;
        }
        is_further
    }
}
