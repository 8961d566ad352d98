//! The leases of the keys in the copy, each of which is looked up once.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::AtomicU32;
use std::sync::{Arc, Weak};

use crate::entry::Lease;

/// The number of leases that the table may hold before it first removes those without keys.
const MIN_CAPACITY: usize = 1_024;

/// The leases that keys refer to. It holds about twice as many as are in use, at most.
#[derive(Debug, Default)]
pub(super) struct LeaseTable {
    known: BTreeMap<i64, Weak<Lease>>,
    /// The leases whose granted time has not been looked up.
    unresolved: VecDeque<Weak<Lease>>,
    /// The size at which the leases without keys are removed.
    capacity: usize,
}

impl LeaseTable {
    /// Returns the lease with this ID, and queues its lookup if it is new. The ID 0 means no lease.
    pub(super) fn get(&mut self, id: i64) -> Option<Arc<Lease>> {
        if id == 0 {
            return None;
        }
        if let Some(lease) = self.known.get(&id).and_then(Weak::upgrade) {
            return Some(lease);
        }
        if self.known.len().max(self.unresolved.len()) >= self.capacity {
            self.known.retain(|_, lease| lease.strong_count() > 0);
            self.unresolved.retain(|lease| lease.strong_count() > 0);
            self.capacity = MIN_CAPACITY.max(2 * self.known.len());
        }
        let granted = AtomicU32::new(0);
        let lease = Arc::new(Lease { id, granted });
        self.known.insert(id, Arc::downgrade(&lease));
        self.enqueue(&lease);
        Some(lease)
    }

    pub(super) fn enqueue(&mut self, lease: &Arc<Lease>) {
        self.unresolved.push_back(Arc::downgrade(lease));
    }

    /// Removes up to `limit` leases that still have keys from the queue.
    pub(super) fn dequeue(&mut self, limit: usize) -> Vec<Arc<Lease>> {
        std::iter::from_fn(|| self.unresolved.pop_front())
            .filter_map(|lease| lease.upgrade())
            .take(limit)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_is_queued_once_and_forgotten_with_its_last_key() {
        let mut table = LeaseTable::default();
        let kept = [table.get(1), table.get(1)];
        (2..10_000).for_each(|id| drop(table.get(id)));
        assert!(table.known.len() <= MIN_CAPACITY && table.unresolved.len() <= MIN_CAPACITY);
        assert_eq!(table.dequeue(10).len(), 1);
        drop(kept);
    }
}
