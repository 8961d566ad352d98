//! The names that came and went last, and when.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::SystemTime;

use portolan_proto::Name;
use portolan_table::{MAX_TURNOVER, NameChange};
use tokio::sync::watch;

/// The names that came and went last. Clones are the same.
#[derive(Clone, Debug, Default)]
pub(crate) struct Turnover {
    /// The changes.
    noted: Arc<Mutex<Noted>>,
    /// Says how many there were in all.
    count: watch::Sender<u64>,
}

/// What the clones share.
#[derive(Debug, Default)]
struct Noted {
    /// The changes, oldest first.
    changes: VecDeque<Dated>,
    /// How many there were in all.
    count: u64,
}

/// A name that came or went, and when.
#[derive(Clone, Debug)]
pub(crate) struct Dated {
    /// Rises with each.
    pub(crate) id: u64,
    /// When.
    pub(crate) time: SystemTime,
    /// What.
    pub(crate) change: NameChange,
}

// === impl Turnover ===

impl Turnover {
    /// Notes what has changed just now.
    pub(crate) fn note(&self, changes: impl Iterator<Item = NameChange>) {
        let time = now();
        let mut noted = self.lock();
        for change in changes {
            noted.count += 1;
            let id = noted.count;
            noted.changes.push_back(Dated { id, time, change });
        }
        let excess = noted.changes.len().saturating_sub(MAX_TURNOVER);
        noted.changes.drain(..excess);
        let count = noted.count;
        drop(noted);
        self.count.send_if_modified(|known| {
            let has_changed = *known != count;
            *known = count;
            has_changed
        });
    }

    /// When a name went, and who had it; `None` if it has come back since, or if that is
    /// long ago.
    pub(crate) fn gone(&self, name: &Name) -> Option<Dated> {
        let noted = self.lock();
        let mut changes = noted.changes.iter().rev();
        let last = changes.find(|dated| dated.change.name == *name)?;
        (!last.change.came).then(|| last.clone())
    }

    /// Follows how many changes there were in all, which is the id of the last one.
    pub(crate) fn count(&self) -> watch::Receiver<u64> {
        self.count.subscribe()
    }

    /// The changes behind the one with an id, oldest first, of those that are not forgotten.
    pub(crate) fn since(&self, id: u64) -> Vec<Dated> {
        let noted = self.lock();
        let changes = noted.changes.iter().filter(|dated| dated.id > id);
        changes.cloned().collect()
    }

    /// The last changes, newest first.
    pub(crate) fn last(&self, count: usize) -> Vec<Dated> {
        self.lock()
            .changes
            .iter()
            .rev()
            .take(count)
            .cloned()
            .collect()
    }

    /// The last changes of names that are wanted, newest first.
    pub(crate) fn last_of(&self, count: usize, is_wanted: impl Fn(&Name) -> bool) -> Vec<Dated> {
        let noted = self.lock();
        let wanted = noted
            .changes
            .iter()
            .rev()
            .filter(|it| is_wanted(&it.change.name));
        wanted.take(count).cloned().collect()
    }

    /// The changes, locked. A panic elsewhere leaves them as good as they were.
    fn lock(&self) -> MutexGuard<'_, Noted> {
        self.noted.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The time on the clock.
#[expect(clippy::disallowed_methods, reason = "people want to know when")]
pub(crate) fn now() -> SystemTime {
    SystemTime::now()
}

#[cfg(test)]
mod tests {
    use portolan_table::{LayerId, Source};

    use super::*;

    #[test]
    fn a_name_is_gone_until_it_comes_back_and_old_changes_are_forgotten() {
        let turnover = Turnover::default();
        let change = |name: &str, came| NameChange {
            name: name.parse().unwrap(),
            layer: LayerId(0),
            source: Source::Inline,
            came,
        };
        let is_gone = || turnover.gone(&"a".parse().unwrap()).is_some();
        for came in [true, false, true, false] {
            turnover.note([change("a", came), change("b", true)].into_iter());
            assert_eq!(is_gone(), !came);
        }
        assert_eq!(turnover.last(1).first().map(|dated| dated.id), Some(8));
        let since = turnover.since(6).into_iter().map(|dated| dated.id);
        assert_eq!(since.collect::<Vec<_>>(), [7, 8]);
        assert_eq!(*turnover.count().borrow(), 8);
        turnover.note((0..MAX_TURNOVER).map(|n| change(&n.to_string(), true)));
        assert!(!is_gone());
        assert_eq!(turnover.last(usize::MAX).len(), MAX_TURNOVER);
    }
}
