//! The accounting that keeps a copy within its limits.

use std::collections::HashMap;
use std::hash::BuildHasher as _;

use portolan_memory::ensure_room;

use super::{KeyChange, MirrorLimits};
use crate::error::EtcdError;
use crate::messages::KeyValue;

/// The size of each key of a copy, with its value.
#[derive(Debug, Default)]
pub(super) struct KeySizes {
    /// The sizes by a hash of the key, which saves a copy of all keys. A collision only makes the
    /// count one too low.
    sizes: HashMap<u64, usize>,
    total: usize,
    /// The memory of the keys that changes have written since the last check.
    unchecked_growth: usize,
}

/// The growth of a watched copy after which the free memory is checked again.
const CHECKED_GROWTH: usize = 4 << 20;

/// Returns the most memory that a key takes in a consumer's copy.
pub(super) fn memory(entry: &KeyValue) -> usize {
    400 + 2 * (entry.key.len() + entry.value.len())
}

impl KeySizes {
    pub(super) fn keys(&self) -> usize {
        self.sizes.len()
    }

    pub(super) fn insert(&mut self, entry: &KeyValue) {
        let size = entry.key.len() + entry.value.len();
        let old = self.sizes.insert(self.hash(&entry.key), size);
        self.total = self.total + size - old.unwrap_or(0);
    }

    pub(super) fn apply(&mut self, change: &KeyChange) {
        match change {
            KeyChange::Put(entry) => {
                let before = self.total;
                self.insert(entry);
                if self.total > before {
                    self.unchecked_growth += memory(entry);
                }
            }
            KeyChange::Delete(key) => self.total -= self.sizes.remove(&self.hash(key)).unwrap_or(0),
        }
    }

    pub(super) fn check(&mut self, limits: MirrorLimits) -> Result<(), EtcdError> {
        if self.keys() > limits.keys {
            Err(EtcdError::TooManyKeys(limits.keys))
        } else if self.total > limits.bytes {
            Err(EtcdError::TooManyBytes(limits.bytes))
        } else if self.unchecked_growth > CHECKED_GROWTH {
            Ok(ensure_room(std::mem::take(&mut self.unchecked_growth))?)
        } else {
            Ok(())
        }
    }

    fn hash(&self, key: &[u8]) -> u64 {
        self.sizes.hasher().hash_one(key)
    }
}
