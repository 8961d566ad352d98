//! The interface between a zone's writer and the place where its records are stored.

mod database;
pub(crate) mod embedded;
pub(crate) mod etcd;
pub(crate) mod format;

use std::pin::Pin;
use std::sync::Arc;

use tokio::time::Instant;

use crate::records::{ZoneChange, ZoneTotals};

/// The store of one zone. Only the zone's writer calls it, one method at a time.
///
/// The writer keeps the records in memory. It applies the changes that the store returns, in
/// order, and its own changes once the store has committed them. A store may also return a change
/// that the writer has already applied, unless that would undo a later one.
pub(crate) trait ZoneStore: Send {
    /// Returns the fixed properties of the store.
    fn properties(&self) -> StoreProperties;

    /// Loads the zone as a change that replaces everything. Its serial is `None` if the store does
    /// not contain the zone. This may wait for as long as the store is unreachable. After an
    /// error, the writer reports it and calls this again a few seconds later.
    fn open(&mut self) -> StoreFuture<'_, ZoneChange>;

    /// Returns the changes that bring the writer up to date. The writer calls this before it plans.
    fn catch_up(&mut self, deadline: Instant) -> StoreFuture<'_, Vec<ZoneChange>>;

    /// Makes a change durable, unless the zone differs from what the writer has seen.
    ///
    /// A change that [replaces all](ZoneChange::replaces_all) is a seed. It may exceed the limits
    /// of [`StoreProperties`], and it conflicts if the store already contains the zone.
    fn commit(&mut self, commit: ZoneCommit) -> StoreFuture<'_, CommitOutcome>;

    /// Waits for changes that were made elsewhere. The future may be dropped at any time, and must
    /// not lose a change then. After an error, the writer reports it and calls this again a few
    /// seconds later.
    fn changed(&mut self) -> StoreFuture<'_, Vec<ZoneChange>> {
        Box::pin(std::future::pending())
    }
}

/// The result of a method of [`ZoneStore`].
pub(crate) type StoreFuture<'a, T> =
    Pin<Box<dyn Future<Output = Result<T, StoreError>> + Send + 'a>>;

/// The fixed properties of a store.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StoreProperties {
    /// Whether several hosts use the store. Each change then stores a serial that is at least the
    /// Unix time, and the zone is published with that serial even if it has no seed.
    pub(crate) is_shared: bool,
    /// The maximum number of names in one commit.
    pub(crate) max_names: usize,
    /// The maximum sum of [`format::stored_size`] over the names of one commit.
    pub(crate) max_bytes: usize,
}

/// A change to be committed.
#[derive(Clone, Debug)]
pub(crate) struct ZoneCommit {
    /// The change. It always has a serial.
    pub(crate) change: Arc<ZoneChange>,
    /// The totals of the zone after the change.
    pub(crate) totals: ZoneTotals,
    /// The time at which a store that depends on the network gives up.
    pub(crate) deadline: Instant,
}

/// The result of a commit that did not fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CommitOutcome {
    /// The change is durable.
    Done,
    /// Another host changed the zone, so nothing was written. The writer catches up and retries.
    Conflict,
}

/// The reason why a store cannot be read or written.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{cause}")]
pub(crate) struct StoreError {
    /// The cause with the name of the store, as a sentence without a capital or a full stop.
    pub(crate) cause: String,
    /// The fix, in full sentences.
    pub(crate) remedy: String,
}

impl StoreProperties {
    /// The properties of a store that belongs to this process.
    pub(crate) const LOCAL: Self = Self {
        is_shared: false,
        max_names: usize::MAX,
        max_bytes: usize::MAX,
    };
}

impl StoreError {
    pub(crate) fn new(cause: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self {
            cause: cause.into(),
            remedy: remedy.into(),
        }
    }
}

/// Runs `work` on a thread that may block.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, StoreError> {
    let result = tokio::task::spawn_blocking(work).await;
    result.map_err(|error| StoreError::new(error.to_string(), "Restart the server."))
}
