//! The pools of one server block.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use portolan_target::Pool;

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

    /// The pools that depend on the public address.
    pub fn public(&self) -> Vec<Arc<Pool>> {
        self.lock()
            .iter()
            .filter(|it| it.pool.is_public())
            .map(|it| Arc::clone(&it.pool))
            .collect()
    }

    /// The pools, locked.
    pub(crate) fn lock(&self) -> MutexGuard<'_, Vec<Running>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
