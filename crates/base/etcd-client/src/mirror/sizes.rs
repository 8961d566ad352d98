//! The accounting that keeps a copy within its limits.

use std::collections::HashMap;

use super::{KeyChange, MirrorLimits};
use crate::error::EtcdError;
use crate::messages::KeyValue;

/// The size of each key of a copy, with its value.
#[derive(Debug, Default)]
pub(super) struct KeySizes {
    sizes: HashMap<Box<[u8]>, usize>,
    total: usize,
}

impl KeySizes {
    pub(super) fn keys(&self) -> usize {
        self.sizes.len()
    }

    pub(super) fn insert(&mut self, entry: &KeyValue) {
        let size = entry.key.len() + entry.value.len();
        let old = self.sizes.insert(entry.key.as_slice().into(), size);
        self.total = self.total + size - old.unwrap_or(0);
    }

    pub(super) fn apply(&mut self, change: &KeyChange) {
        match change {
            KeyChange::Put(entry) => self.insert(entry),
            KeyChange::Delete(key) => self.total -= self.sizes.remove(key.as_slice()).unwrap_or(0),
        }
    }

    pub(super) fn check(&self, limits: MirrorLimits) -> Result<(), EtcdError> {
        if self.keys() > limits.keys {
            Err(EtcdError::TooManyKeys(limits.keys))
        } else if self.total > limits.bytes {
            Err(EtcdError::TooManyBytes(limits.bytes))
        } else {
            Ok(())
        }
    }
}
