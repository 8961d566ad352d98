//! Names that came and went.

use std::collections::VecDeque;
use std::collections::vec_deque::IntoIter;

use portolan_proto::Name;

use crate::LayerId;
use crate::RecordSource;

/// A name that a layer has from now on, or has no more.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NameChange {
    /// The name.
    pub name: Name,
    /// The layer.
    pub layer: LayerId,
    /// Who asserts it, or did so last.
    pub source: RecordSource,
    /// Whether it came.
    pub is_added: bool,
}

/// How many changes are remembered: the last ones.
pub const MAX_NAME_CHANGES: usize = 1_024;

/// The last [`MAX_TURNOVER`] of some changes.
#[derive(Debug)]
pub(crate) struct ChangeLog<T>(VecDeque<T>);

// === impl Turnover ===

impl<T> ChangeLog<T> {
    /// Adds a change.
    pub(crate) fn add(&mut self, change: T) {
        if self.0.len() >= MAX_NAME_CHANGES {
            self.0.pop_front();
        }
        self.0.push_back(change);
    }
}

impl<T> Default for ChangeLog<T> {
    fn default() -> Self {
        Self(VecDeque::new())
    }
}

impl<T> IntoIterator for ChangeLog<T> {
    type Item = T;
    type IntoIter = IntoIter<T>;

    fn into_iter(self) -> IntoIter<T> {
        self.0.into_iter()
    }
}
