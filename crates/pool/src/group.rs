//! The pools of one server block.

use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::running::Running;
use crate::status::PoolStatus;

/// The pools of one server block, at work.
pub struct Group(pub(crate) Mutex<Vec<Running>>);

// === impl Group ===

impl Group {
    /// How the pool of a name is.
    pub fn status(&self, name: &str) -> Option<PoolStatus> {
        self.lock()
            .iter()
            .find(|it| *it.name == *name)
            .map(Running::status)
    }

    /// The pools, locked.
    pub(crate) fn lock(&self) -> MutexGuard<'_, Vec<Running>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
