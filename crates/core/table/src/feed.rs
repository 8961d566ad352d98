//! Distributes the current records of sources to listeners.
//!
//! A [`RecordChangeFeed`] records the rows of the sources in one layer of the table. A consumer, such as
//! the cluster, holds a [`RecordFeedSubscription`], which returns the sources that changed since its last
//! read, each with all of its rows.
//!
//! **Recording a change never waits for a listener.** A slow listener misses intermediate states of
//! a source, but never its current state. The memory kept for a listener is bounded by the sources
//! that it has received plus those that exist.
//!
//! `DesiredRecordStore` holds the records that sources want published on other DNS servers, separately
//! from those that are served here. A `PublisherElection` holds the desired records of other
//! members and decides which member publishes them.
//!
//! The crate has no clock and no tasks, and does not depend on its consumers.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::{RecordRow, RecordSource, SourceRecordsUpdate};

/// The current records of this server's own sources in one table layer, with subscriptions to their
/// changes. Clones share the state.
///
/// Records from other cluster members are ignored, because they came from a subscriber and must not
/// be sent back.
#[derive(Clone, Debug, Default)]
pub struct RecordChangeFeed(Arc<Mutex<RecordFeedState>>);

/// A subscription to the record changes of a `RecordChangeFeed`. Dropping it unsubscribes.
#[derive(Debug)]
pub struct RecordFeedSubscription {
    feed: RecordChangeFeed,
    /// The subscription's ID in the feed.
    number: u64,
}

/// The shared state of a feed: the current rows and each subscriber's pending changes.
#[derive(Debug, Default)]
struct RecordFeedState {
    /// The rows of each source that has any.
    rows: BTreeMap<RecordSource, Arc<[RecordRow]>>,
    /// The pending changes of each subscription, by its ID.
    pending: BTreeMap<u64, PendingFeedChanges>,
    /// The ID of the next subscription.
    next: u64,
}

/// The changes that one subscriber has not yet taken.
#[derive(Debug)]
struct PendingFeedChanges {
    /// The changed sources, each with whether the subscriber already has records from it. A source
    /// that the subscriber has never seen is removed from this map when it is withdrawn.
    sources: BTreeMap<RecordSource, bool>,
    /// Wakes the subscriber when there are changes.
    changed: Arc<Notify>,
}

impl RecordChangeFeed {
    /// Applies changes atomically and notifies the subscribers.
    pub fn apply(&self, changes: &[SourceRecordsUpdate]) {
        let mut own = changes
            .iter()
            .filter(|change| !matches!(change.source, RecordSource::Remote { .. }))
            .peekable();
        if own.peek().is_none() {
            return;
        }
        let mut state = self.0.lock();
        for change in own {
            state.replace_rows(change);
        }
        for pending in state.pending.values() {
            pending.changed.notify_one();
        }
    }

    /// Adds a subscription, which starts with all current sources marked as changed. `changed` is
    /// notified of each later change.
    pub fn subscribe(&self, changed: Arc<Notify>) -> RecordFeedSubscription {
        let mut state = self.0.lock();
        let sources = state
            .rows
            .keys()
            .map(|source| (source.clone(), false))
            .collect();
        let number = state.next;
        state.next += 1;
        state
            .pending
            .insert(number, PendingFeedChanges { sources, changed });
        RecordFeedSubscription {
            feed: self.clone(),
            number,
        }
    }
}

impl RecordFeedSubscription {
    /// Returns the sources that changed since the last call, each with all its rows; empty rows
    /// mean that it was withdrawn. The first call returns all sources.
    pub fn take(&self) -> Vec<(RecordSource, Arc<[RecordRow]>)> {
        let mut state = self.feed.0.lock();
        let RecordFeedState { rows, pending, .. } = &mut *state;
        let Some(pending) = pending.get_mut(&self.number) else {
            return Vec::new();
        };
        std::mem::take(&mut pending.sources)
            .into_keys()
            .map(|source| {
                let rows = rows.get(&source).cloned().unwrap_or_default();
                (source, rows)
            })
            .collect()
    }
}

impl Drop for RecordFeedSubscription {
    fn drop(&mut self) {
        self.feed.0.lock().pending.remove(&self.number);
    }
}

impl RecordFeedState {
    /// Replaces the rows of one source and marks it as pending for all subscribers.
    fn replace_rows(&mut self, change: &SourceRecordsUpdate) {
        let source = &change.source;
        let is_withdrawn = change.rows.is_empty();
        // Both maps get the source as a new key, because its facts may have changed.
        let had_rows = self.rows.remove(source).is_some();
        if !is_withdrawn {
            let rows = change.rows.as_slice().into();
            self.rows.insert(source.clone(), rows);
        }
        for PendingFeedChanges { sources, .. } in self.pending.values_mut() {
            // If the source was not pending, the subscriber has seen its previous state.
            let is_known = sources.remove(source).unwrap_or(had_rows);
            if is_known || !is_withdrawn {
                sources.insert(source.clone(), is_known);
            }
        }
    }
}

#[cfg(test)]
mod tests;
