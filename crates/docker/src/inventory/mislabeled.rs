//! Containers with labels that cannot be used. They are kept apart from the others, because
//! one without any usable name is not followed.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::faults::{LabelFaults, Offender};
use crate::model::{Action, Event, Id, Kind};

/// Containers with labels that cannot be used, by id.
#[derive(Debug, Default)]
pub(super) struct Mislabeled(BTreeMap<Id, Entry>);

#[derive(Debug)]
struct Entry {
    name: Arc<str>,
    runs: bool,
    faults: Arc<LabelFaults>,
}

/// How many are remembered.
const MAX_MISLABELED: usize = 4_096;

// === impl Mislabeled ===

impl Mislabeled {
    /// Counts the running containers that have ignored labels.
    pub(super) fn count(&self) -> usize {
        let counts = |entry: &&Entry| entry.runs && entry.faults.ignored.count > 0;
        self.0.values().filter(counts).count()
    }

    /// Returns whether any container has a flagged name.
    pub(super) fn has_flagged(&self) -> bool {
        self.0.values().any(|it| !it.faults.flagged.is_empty())
    }

    /// Returns the running containers.
    pub(super) fn offenders(&self) -> impl Iterator<Item = Offender> {
        let running = self.0.iter().filter(|(_, entry)| entry.runs);
        running.map(|(id, entry)| Offender {
            kind: Kind::Container,
            id: Arc::clone(id),
            name: Arc::clone(&entry.name),
            faults: Arc::clone(&entry.faults),
        })
    }

    /// Notes what has come of reading the labels of a container.
    pub(super) fn note(
        &mut self,
        id: &Id,
        name: &Arc<str>,
        faults: Option<Arc<LabelFaults>>,
        runs: bool,
    ) {
        self.0.remove(id);
        if let Some(faults) = faults.filter(|_| self.0.len() < MAX_MISLABELED) {
            let name = Arc::clone(name);
            self.0.insert(Arc::clone(id), Entry { name, runs, faults });
        }
    }

    /// Takes an event.
    pub(super) fn handle_event(&mut self, event: &Event) {
        let Some(entry) = self.0.get_mut(&event.id) else {
            return;
        };
        match (event.action, &event.name) {
            (Action::Start, _) => entry.runs = true,
            (Action::Die | Action::Stop | Action::Destroy, _) => entry.runs = false,
            (Action::Rename, Some(name)) => entry.name = name.as_str().into(),
            _ => {}
        }
    }

    /// Notes whether a container runs.
    pub(super) fn set_running(&mut self, id: &str, runs: bool) {
        if let Some(entry) = self.0.get_mut(id) {
            entry.runs = runs;
        }
    }

    /// Prepares for a list, which tells which containers run, except for those that events
    /// have touched. The labels of those that are not followed are read again.
    pub(super) fn doubt(
        &mut self,
        is_touched: impl Fn(&str) -> bool,
        is_followed: impl Fn(&str) -> bool,
    ) {
        self.0.retain(|id, entry| {
            entry.runs &= is_touched(id);
            entry.runs || is_followed(id)
        });
    }
}
