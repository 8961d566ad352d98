//! A bounded log of the names that were added and removed.

use std::collections::VecDeque;
use std::collections::vec_deque::IntoIter;

use portolan_proto::Name;

use crate::{RecordSource, TableLayerId};

/// The addition or removal of a name in one layer of the record table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NameChange {
    /// The name that was added or removed.
    pub name: Name,
    /// The record table layer in which the name was added or removed.
    pub layer: TableLayerId,
    /// The source that added the name, or that last provided it.
    pub source: RecordSource,
    /// Whether the name was added rather than removed.
    pub is_added: bool,
}

/// Maximum number of name changes that are remembered. Older ones are dropped.
pub const MAX_NAME_CHANGES: usize = 1_024;

/// A ring buffer of the last [`MAX_NAME_CHANGES`] changes.
#[derive(Debug)]
pub(crate) struct ChangeLog<T>(VecDeque<T>);

impl<T> ChangeLog<T> {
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
