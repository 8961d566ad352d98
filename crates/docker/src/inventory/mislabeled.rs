//! Containers with labels that cannot be used. They are kept apart from the others, because
//! one without any usable name is not followed.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::model::Action;

/// Containers with labels that cannot be used, by id, and whether each runs.
#[derive(Debug, Default)]
pub(super) struct Mislabeled(BTreeMap<Arc<str>, bool>);

/// How many are remembered.
const MAX_MISLABELED: usize = 4_096;

// === impl Mislabeled ===

impl Mislabeled {
    /// How many of them run.
    pub(super) fn count(&self) -> usize {
        self.0.values().filter(|runs| **runs).count()
    }

    /// Notes what has come of reading the labels of a container.
    pub(super) fn note(&mut self, id: &Arc<str>, is_mislabeled: bool, runs: bool) {
        if !is_mislabeled {
            self.0.remove(id);
        } else if self.0.len() < MAX_MISLABELED {
            self.0.insert(Arc::clone(id), runs);
        }
    }

    /// Takes an event.
    pub(super) fn handle_event(&mut self, id: &str, action: Action) {
        match action {
            Action::Start => self.set_running(id, true),
            Action::Die | Action::Stop | Action::Destroy => self.set_running(id, false),
            _ => {}
        }
    }

    /// Notes whether a container runs.
    pub(super) fn set_running(&mut self, id: &str, runs: bool) {
        if let Some(known) = self.0.get_mut(id) {
            *known = runs;
        }
    }

    /// Prepares for a list, which tells which containers run, except for those that events
    /// have touched. The labels of those that are not followed are read again.
    pub(super) fn doubt(
        &mut self,
        is_touched: impl Fn(&str) -> bool,
        is_followed: impl Fn(&str) -> bool,
    ) {
        self.0.retain(|id, runs| {
            *runs &= is_touched(id);
            *runs || is_followed(id)
        });
    }
}
