//! Refuses an input that would take the process beyond its memory limit.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::limit::MemoryLimit;

/// The memory that one load may take: what was free when it began, less what other loads have taken
/// since.
#[derive(Debug, Default)]
pub struct MemoryBudget {
    spent: u64,
    /// The state of the memory when the load exceeded [`UNCHECKED_BYTES`].
    start: Option<Usage>,
}

/// The error for an input that does not fit into the free memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "not enough memory, because only {free_mib} of {limit_mib} MiB are free: raise the memory limit, or make the input smaller"
)]
pub struct NotEnoughMemory {
    /// The memory that the input could have had.
    pub free_mib: u64,
    /// The memory limit.
    pub limit_mib: u64,
}

#[derive(Clone, Copy, Debug)]
struct Usage {
    limit: u64,
    used: u64,
    /// The part of [`SPENT`] that belongs to other loads.
    spent_by_others: u64,
}

/// The size up to which a load is never refused, so that small changes work on a full server.
const UNCHECKED_BYTES: u64 = 256 << 10;

/// The size up to which a load may take half of the reserve.
const SMALL_BYTES: u64 = 2 << 20;

/// One in this many bytes of the limit stay free for queries and for the program's code.
const RESERVE_DIVISOR: u64 = 8;

/// The sum of all budgets so far, except those that were refused. It wraps around.
static SPENT: AtomicU64 = AtomicU64::new(0);

/// Checks that `bytes` more can be allocated for a moment.
///
/// # Errors
///
/// Fails if they would come too close to the memory limit.
pub fn ensure_room(bytes: usize) -> Result<(), NotEnoughMemory> {
    match bytes as u64 {
        ..=UNCHECKED_BYTES => Ok(()),
        bytes => Usage::measure(0).check(bytes, 0),
    }
}

impl MemoryBudget {
    /// Counts `bytes` that the load is about to allocate, now or in a later step.
    ///
    /// # Errors
    ///
    /// Fails if the whole load no longer fits. It must then be given up, and the budget is as new.
    #[inline]
    pub fn spend(&mut self, bytes: usize) -> Result<(), NotEnoughMemory> {
        let bytes = bytes as u64;
        self.spent = self.spent.saturating_add(bytes);
        let all = SPENT
            .fetch_add(bytes, Ordering::Relaxed)
            .wrapping_add(bytes);
        if self.spent <= UNCHECKED_BYTES {
            return Ok(());
        }
        let others = all.wrapping_sub(self.spent);
        let start = *self.start.get_or_insert_with(|| Usage::measure(others));
        // The sum of the others falls when one of them is refused.
        let taken = others
            .wrapping_sub(start.spent_by_others)
            .cast_signed()
            .max(0)
            .cast_unsigned();
        start.check(self.spent, taken).inspect_err(|_| {
            SPENT.fetch_sub(std::mem::take(self).spent, Ordering::Relaxed);
        })
    }
}

impl Usage {
    fn measure(spent_by_others: u64) -> Self {
        let (limit, used) =
            MemoryLimit::read().map_or((u64::MAX, 0), |limit| (limit.bytes, limit.used_bytes()));
        Self {
            limit,
            used,
            spent_by_others,
        }
    }

    /// Checks that `bytes` fit beside those that other loads have `taken` since the measurement.
    fn check(self, bytes: u64, taken: u64) -> Result<(), NotEnoughMemory> {
        let reserve = self.limit / RESERVE_DIVISOR / if bytes <= SMALL_BYTES { 2 } else { 1 };
        let free = (self.limit - reserve).saturating_sub(self.used + taken);
        if bytes > free {
            Err(NotEnoughMemory {
                free_mib: free >> 20,
                limit_mib: self.limit >> 20,
            })
        } else {
            Ok(())
        }
    }
}

impl From<NotEnoughMemory> for io::Error {
    fn from(error: NotEnoughMemory) -> Self {
        Self::new(io::ErrorKind::OutOfMemory, error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn usage(used_mib: u64) -> Usage {
        Usage {
            limit: 128 << 20,
            used: used_mib << 20,
            spent_by_others: SPENT.load(Ordering::Relaxed),
        }
    }

    #[test]
    fn concurrent_loads_share_the_free_memory_and_a_refused_one_leaves_its_part() {
        let [mut one, mut other] = [(); 2].map(|()| MemoryBudget {
            spent: 0,
            start: Some(usage(12)),
        });
        one.spend(60 << 20).unwrap();
        other.spend(40 << 20).unwrap();
        assert_eq!(
            other.spend(1),
            Err(NotEnoughMemory {
                free_mib: 40,
                limit_mib: 128
            })
        );
        one.spend(40 << 20).unwrap();
        one.spend(1).unwrap_err();
    }

    #[test]
    fn a_small_load_may_take_half_of_the_reserve() {
        assert_eq!(
            [118, 120].map(|used| usage(used).check(1 << 20, 0).is_ok()),
            [true, false]
        );
    }
}
