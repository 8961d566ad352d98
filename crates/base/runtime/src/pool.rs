//! Values that server blocks share, and that outlive a reload.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;

/// Finds the running value for a key. A value lives for as long as a configuration holds it, so one
/// that the configurations before and after a reload both ask for is never interrupted. Clones
/// share their values.
#[derive(Debug)]
pub struct UsagePool<K, V>(Arc<Mutex<Vec<PoolEntry<K, V>>>>);

type PoolEntry<K, V> = (K, Weak<V>);

impl<K: PartialEq, V> UsagePool<K, V> {
    /// Returns the value that is in use for `key`.
    pub fn get(&self, key: &K) -> Option<Arc<V>> {
        let entries = self.0.lock();
        entries
            .iter()
            .filter(|(other, _)| other == key)
            .find_map(|(_, value)| value.upgrade())
    }

    /// Returns the value that is in use for `key`, or starts one.
    pub fn get_or_start(&self, key: K, start: impl FnOnce() -> V) -> Arc<V> {
        self.get(&key).unwrap_or_else(|| self.insert(key, start()))
    }

    /// Adds a value, after any others that are in use for the same key.
    pub fn insert(&self, key: K, value: V) -> Arc<V> {
        let value = Arc::new(value);
        let mut entries = self.0.lock();
        entries.retain(|(_, value)| value.strong_count() > 0);
        entries.push((key, Arc::downgrade(&value)));
        value
    }

    /// Returns all values that are in use, oldest first.
    pub fn values(&self) -> Vec<Arc<V>> {
        let entries = self.0.lock();
        entries
            .iter()
            .filter_map(|(_, value)| value.upgrade())
            .collect()
    }
}

impl<K, V> Default for UsagePool<K, V> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<K, V> Clone for UsagePool<K, V> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_shared_until_its_last_user_drops_it() {
        let pool = UsagePool::default();
        let before = pool.get_or_start("a", || 1);
        let other = pool.get_or_start("b", || 2);
        let after = pool.get_or_start("a", || 3);
        drop(before);
        assert_eq!(pool.values(), [Arc::new(1), other]);
        drop(after);
        assert_eq!(*pool.get_or_start("a", || 4), 4);
    }
}
