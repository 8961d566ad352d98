//! Noting what sources say, and telling listeners what changed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;

use portolan_table::RecordRow;
use portolan_table::RecordSource;
use portolan_table::SourceChange;
use tokio::sync::Notify;

/// What the sources of one layer say now. Clones are the same feed.
///
/// What other members of a cluster say is not noted: it comes from one who listens, and
/// does not go back.
#[derive(Clone, Debug, Default)]
pub struct SourceFeed(Arc<Mutex<FeedState>>);

/// Gives what changed in a feed since it was asked last. Dropping it ends that.
#[derive(Debug)]
pub struct FeedSubscription {
    /// The feed.
    feed: SourceFeed,
    /// Its number there.
    number: u64,
}

/// What a feed has noted.
#[derive(Debug, Default)]
struct FeedState {
    /// The sources that assert something, and their rows.
    rows: BTreeMap<RecordSource, Arc<[RecordRow]>>,
    /// What each listener has not been told, by its number.
    pending: BTreeMap<u64, PendingChanges>,
    /// The number of the next listener.
    next: u64,
}

/// What a listener has not been told.
#[derive(Debug)]
struct PendingChanges {
    /// The sources that changed, and whether the listener knows rows of them. One that it
    /// does not know is of no interest once it is withdrawn.
    sources: BTreeMap<RecordSource, bool>,
    /// Tells the listener that there is something.
    changed: Arc<Notify>,
}

// === impl Feed ===

impl SourceFeed {
    /// Notes changes. Listeners see all of them or none.
    pub fn apply(&self, changes: &[SourceChange]) {
        let is_own = |change: &&SourceChange| !matches!(change.source, RecordSource::Remote { .. });
        let mut own = changes.iter().filter(is_own).peekable();
        if own.peek().is_none() {
            return;
        }
        let mut state = self.lock();
        for change in own {
            state.change(change);
        }
        for pending in state.pending.values() {
            pending.changed.notify_one();
        }
    }

    /// A new listener, which has not been told anything yet. From now on `changed` is
    /// notified of each change.
    pub fn subscribe(&self, changed: Arc<Notify>) -> FeedSubscription {
        let mut state = self.lock();
        let sources = state.rows.keys().map(|source| (source.clone(), false));
        let sources = sources.collect();
        let number = state.next;
        state.next += 1;
        state
            .pending
            .insert(number, PendingChanges { sources, changed });
        FeedSubscription {
            feed: self.clone(),
            number,
        }
    }

    /// What is noted, locked.
    fn lock(&self) -> MutexGuard<'_, FeedState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl Listener ===

impl FeedSubscription {
    /// The sources that changed since the last time, and all rows of each: none if it was
    /// withdrawn. The first time, these are all sources that there are.
    pub fn take(&self) -> Vec<(RecordSource, Arc<[RecordRow]>)> {
        let mut state = self.feed.lock();
        let FeedState { rows, pending, .. } = &mut *state;
        let pending = pending.get_mut(&self.number);
        let sources = pending.map(|pending| std::mem::take(&mut pending.sources));
        let with_rows = |source: RecordSource| {
            let rows = rows.get(&source).cloned().unwrap_or_default();
            (source, rows)
        };
        let sources = sources.unwrap_or_default().into_keys();
        sources.map(with_rows).collect()
    }
}

impl Drop for FeedSubscription {
    fn drop(&mut self) {
        self.feed.lock().pending.remove(&self.number);
    }
}

// === impl Notes ===

impl FeedState {
    /// Notes what one source says from now on.
    fn change(&mut self, change: &SourceChange) {
        let source = &change.source;
        let is_withdrawn = change.rows.is_empty();
        let had_rows = if is_withdrawn {
            self.rows.remove(source).is_some()
        } else {
            let rows = change.rows.as_slice().into();
            self.rows.insert(source.clone(), rows).is_some()
        };
        for PendingChanges { sources, .. } in self.pending.values_mut() {
            // What had not changed, it has been told.
            let is_known = *sources.entry(source.clone()).or_insert(had_rows);
            if is_withdrawn && !is_known {
                sources.remove(source);
            }
        }
    }
}

#[cfg(test)]
mod tests;
