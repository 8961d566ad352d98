//! The names that came and went last, and when.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::SystemTime;

use portolan_proto::Name;
use portolan_table::{MAX_NAME_CHANGES, NameChange};
use tokio::sync::watch;

/// The names that came and went last. Clones are the same.
#[derive(Clone, Debug, Default)]
pub(crate) struct NameChangeLog {
    /// The changes.
    state: Arc<Mutex<ChangeLogState>>,
    /// Says how many there were in all.
    count: watch::Sender<u64>,
}

/// What the clones share.
#[derive(Debug, Default)]
struct ChangeLogState {
    /// The changes, oldest first.
    changes: VecDeque<ChangeLogEntry>,
    /// How many there were in all.
    count: u64,
}

/// A name that came or went, and when.
#[derive(Clone, Debug)]
pub(crate) struct ChangeLogEntry {
    /// Rises with each.
    pub(crate) id: u64,
    /// When.
    pub(crate) time: SystemTime,
    /// What.
    pub(crate) change: NameChange,
}

// === impl Turnover ===

impl NameChangeLog {
    /// Notes what has changed just now.
    pub(crate) fn record(&self, changes: impl Iterator<Item = NameChange>) {
        let time = now();
        let mut state = self.lock();
        for change in changes {
            state.count += 1;
            let id = state.count;
            state.changes.push_back(ChangeLogEntry { id, time, change });
        }
        let excess = state.changes.len().saturating_sub(MAX_NAME_CHANGES);
        state.changes.drain(..excess);
        let count = state.count;
        drop(state);
        self.count.send_if_modified(|known| {
            let has_changed = *known != count;
            *known = count;
            has_changed
        });
    }

    /// When a name went, and who had it; `None` if it has come back since, or if that is
    /// long ago.
    pub(crate) fn last_removal(&self, name: &Name) -> Option<ChangeLogEntry> {
        let state = self.lock();
        let mut changes = state.changes.iter().rev();
        let last = changes.find(|entry| entry.change.name == *name)?;
        (!last.change.is_added).then(|| last.clone())
    }

    /// Follows how many changes there were in all, which is the id of the last one.
    pub(crate) fn count(&self) -> watch::Receiver<u64> {
        self.count.subscribe()
    }

    /// The changes behind the one with an id, oldest first, of those that are not forgotten.
    pub(crate) fn since(&self, id: u64) -> Vec<ChangeLogEntry> {
        let state = self.lock();
        let changes = state.changes.iter().filter(|entry| entry.id > id);
        changes.cloned().collect()
    }

    /// The last changes, newest first.
    pub(crate) fn last(&self, count: usize) -> Vec<ChangeLogEntry> {
        self.lock()
            .changes
            .iter()
            .rev()
            .take(count)
            .cloned()
            .collect()
    }

    /// The last changes of names that are wanted, newest first.
    pub(crate) fn last_matching(
        &self,
        count: usize,
        is_wanted: impl Fn(&Name) -> bool,
    ) -> Vec<ChangeLogEntry> {
        let state = self.lock();
        let wanted = state
            .changes
            .iter()
            .rev()
            .filter(|it| is_wanted(&it.change.name));
        wanted.take(count).cloned().collect()
    }

    /// The changes, locked. A panic elsewhere leaves them as good as they were.
    fn lock(&self) -> MutexGuard<'_, ChangeLogState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The time on the clock.
#[expect(clippy::disallowed_methods, reason = "people want to know when")]
pub(crate) fn now() -> SystemTime {
    SystemTime::now()
}

#[cfg(test)]
mod tests {
    use portolan_table::{LayerId, RecordSource};

    use super::*;

    #[test]
    fn a_removal_is_reported_until_the_name_returns_and_old_changes_are_dropped() {
        let log = NameChangeLog::default();
        let change = |name: &str, is_added| NameChange {
            name: name.parse().unwrap(),
            layer: LayerId(0),
            source: RecordSource::Inline,
            is_added,
        };
        let is_gone = || log.last_removal(&"a".parse().unwrap()).is_some();
        for came in [true, false, true, false] {
            log.record([change("a", came), change("b", true)].into_iter());
            assert_eq!(is_gone(), !came);
        }
        assert_eq!(log.last(1).first().map(|entry| entry.id), Some(8));
        let since = log.since(6).into_iter().map(|entry| entry.id);
        assert_eq!(since.collect::<Vec<_>>(), [7, 8]);
        assert_eq!(*log.count().borrow(), 8);
        log.record((0..MAX_NAME_CHANGES).map(|n| change(&n.to_string(), true)));
        assert!(!is_gone());
        assert_eq!(log.last(usize::MAX).len(), MAX_NAME_CHANGES);
    }
}
