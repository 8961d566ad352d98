//! The interface between a zone's writer and the place where its records are stored.

mod database;
pub(crate) mod embedded;
pub(crate) mod etcd;
pub(crate) mod format;
mod known;

use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::Arc;

use portolan_proto::{Name, Rtype};
use tokio::time::Instant;

use crate::records::{DynamicRrset, ZoneChange, ZoneRecords, ZoneTotals};

/// The store of one zone. Only the zone's writer calls it, one method at a time.
///
/// The writer keeps the records in memory. It applies the changes that the store returns, in
/// order, and its own changes once the store has committed them. A store may also return a change
/// that the writer has already applied, unless that would undo a later one.
pub(crate) trait ZoneStore: Send {
    /// Returns the fixed properties of the store.
    fn properties(&self) -> StoreProperties;

    /// Loads the zone, and returns it unless an earlier call has. This may wait for as long as the
    /// store is unreachable. After an error, the writer reports it and calls this again a few
    /// seconds later.
    fn open(&mut self) -> StoreFuture<'_, Option<StoreChanges>>;

    /// Returns what brings the writer up to date. The writer calls this before it plans.
    fn catch_up(&mut self, deadline: Instant) -> StoreFuture<'_, Option<StoreChanges>>;

    /// Makes a change durable, unless the zone differs from what the writer has seen.
    fn commit(&mut self, commit: ZoneCommit) -> StoreFuture<'_, CommitOutcome>;

    /// Waits for changes that were made elsewhere. The future may be dropped at any time, and must
    /// not lose a change then. After an error, the writer reports it and calls this again a few
    /// seconds later.
    fn changed(&mut self) -> StoreFuture<'_, Option<StoreChanges>>;

    /// Sets a damaged file aside, and creates an empty one.
    fn replace_damaged(&mut self) -> StoreFuture<'_, ()> {
        Box::pin(std::future::ready(Ok(())))
    }

    /// Returns the number of commits that a shared store had made when it was last read or written.
    fn commits(&self) -> u64 {
        0
    }

    /// Returns whether the store's own summary says that the zone has valid records.
    fn expects_names(&self) -> bool {
        false
    }

    /// Returns the names whose stored records cannot be read. They count as having none.
    fn invalid_names(&self) -> BTreeSet<Name> {
        BTreeSet::new()
    }
}

/// The changes that were read from a store.
#[derive(Debug)]
pub(crate) struct StoreChanges {
    pub(crate) content: StoredContent,
    pub(crate) history: StoreHistory,
}

/// The records that a store reads or writes.
#[derive(Clone, Debug)]
pub(crate) enum StoredContent {
    /// The whole zone. It may exceed the limits of [`StoreProperties`].
    Whole(Box<ZoneRecords>),
    Names(Arc<ZoneChange>),
}

/// The relation of a store's content to what this host has seen there before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StoreHistory {
    /// Commits have led to it.
    Continued,
    /// Commits are missing, because the store was emptied, restored or replaced.
    Broken,
    /// An operator has decided on it with `portolan record recover`. Records that were put back
    /// come with the number of commits that they included.
    Recovered(Option<u64>),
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
    /// The maximum sum of [`format::stored_size`] and `name_overhead` over the names of one commit.
    pub(crate) max_bytes: usize,
    pub(crate) name_overhead: usize,
}

/// A change to be committed.
#[derive(Clone, Debug)]
pub(crate) struct ZoneCommit {
    /// The change, or a seed. It always has a serial. A seed conflicts if the store contains the
    /// zone.
    pub(crate) content: StoredContent,
    /// Whether the commit ends a [broken history](StoreHistory::Broken) for all hosts. A whole zone
    /// then replaces the stored one.
    pub(crate) is_recovery: bool,
    /// The number of commits that the records of a recovery include, unless it accepts the loss.
    pub(crate) restored_commits: Option<u64>,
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
    pub(crate) kind: StoreErrorKind,
}

/// The classes of errors that the writer treats differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StoreErrorKind {
    /// The error ends when the store can be read again.
    Other,
    /// The store has refused a write, so only a successful one ends the error.
    Write,
    /// The file is damaged, which ends when it is [replaced](ZoneStore::replace_damaged).
    Damaged,
    /// The seed file cannot be read, which is an error of the configuration.
    Seed,
}

impl StoredContent {
    /// Applies this to `records`, and returns the names and types of the RRsets that are removed.
    pub(crate) fn apply_to(self, records: &mut ZoneRecords) -> Vec<(Name, Rtype)> {
        match self {
            Self::Whole(whole) => records.replace(*whole),
            Self::Names(change) => records.apply(&change),
        }
    }

    /// Returns whether no name is left once this is applied to `records`.
    pub(crate) fn leaves_no_name(&self, records: &ZoneRecords) -> bool {
        match self {
            Self::Whole(whole) => whole.tree().is_empty(),
            Self::Names(change) => {
                let mut names = records.tree().iter();
                change.names.values().all(Vec::is_empty)
                    && names.all(|(name, _)| change.names.contains_key(&name))
            }
        }
    }

    /// Iterates over the names to write. A name without RRsets is to be deleted.
    pub(crate) fn names(&self) -> Box<dyn Iterator<Item = (Name, Vec<DynamicRrset>)> + Send + '_> {
        match self {
            Self::Whole(records) => Box::new(records.iter()),
            Self::Names(change) => Box::new(change.names.clone().into_iter()),
        }
    }

    /// Returns the serial and its base.
    fn serials(&self) -> (Option<u32>, Option<u32>) {
        match self {
            Self::Whole(records) => (records.serial, records.serial_base),
            Self::Names(change) => (change.serial, change.serial_base),
        }
    }
}

impl StoreProperties {
    /// The properties of a store that belongs to this process.
    pub(crate) const LOCAL: Self = Self {
        is_shared: false,
        max_names: usize::MAX,
        max_bytes: usize::MAX,
        name_overhead: 0,
    };

    /// Returns the serial that follows `serial` at the Unix time `clock`.
    pub(crate) fn next_serial(self, serial: Option<u32>, clock: u32) -> u32 {
        // RFC 1982: serials are numbers modulo 2^32. RFC 2136 section 7.11 excludes zero.
        let next = serial.map_or(clock, |serial| serial.wrapping_add(1));
        self.serial_base(next, clock).max(1)
    }

    /// Returns the [base](ZoneRecords::serial_base) for a zone that has none and has this serial.
    pub(crate) fn serial_base(self, serial: u32, clock: u32) -> u32 {
        if self.is_shared {
            portolan_zone::newest(clock, serial)
        } else {
            serial
        }
    }
}

impl StoreError {
    pub(crate) fn new(cause: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self {
            cause: cause.into(),
            remedy: remedy.into(),
            kind: StoreErrorKind::Other,
        }
    }

    pub(crate) fn with_kind(self, kind: StoreErrorKind) -> Self {
        Self { kind, ..self }
    }
}

/// Runs `work` on a thread that may block.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, StoreError> {
    tokio::task::spawn_blocking(work)
        .await
        .map_err(|error| StoreError::new(error.to_string(), "Restart the server."))
}
