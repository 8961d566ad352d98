//! Measures the free memory, and decides how much of it a load may take.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::limit::MemoryLimit;

/// The error for an input that does not fit into the free memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "not enough memory, because this needs more than the {free_mib} MiB that are free: raise the memory limit of \
     {limit_mib} MiB, or make the input smaller"
)]
pub struct NotEnoughMemory {
    /// The memory that the input could have had.
    pub free_mib: u64,
    /// The memory limit.
    pub limit_mib: u64,
}

/// The state of the memory when a load began.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Usage {
    limit: u64,
    used: u64,
    /// The part of [`SPENT`] that belongs to other loads.
    spent_by_others: u64,
}

/// The size up to which a load is never refused, so that small changes work on a full server.
pub(crate) const UNCHECKED_BYTES: u64 = 256 << 10;

/// The size up to which a load may take half of the reserve.
const SMALL_BYTES: u64 = 2 << 20;

/// One in this many bytes of the limit stay free for queries and for the program's code.
const RESERVE_DIVISOR: u64 = 8;

/// The sum of all budgets so far, except those that were refused. It wraps around.
static SPENT: AtomicU64 = AtomicU64::new(0);

/// Returns the sum of all estimates that were accepted so far, in bytes. It wraps around.
pub fn total_spent() -> u64 {
    SPENT.load(Ordering::Relaxed)
}

/// Adds to the sum of all budgets, and returns that sum.
#[inline]
pub(crate) fn add_spent(bytes: u64) -> u64 {
    SPENT
        .fetch_add(bytes, Ordering::Relaxed)
        .wrapping_add(bytes)
}

pub(crate) fn take_back_spent(bytes: u64) {
    SPENT.fetch_sub(bytes, Ordering::Relaxed);
}

impl Usage {
    pub(crate) fn measure(limit: Option<MemoryLimit>, spent_by_others: u64) -> Self {
        let (limit, used) = limit.map_or((u64::MAX, 0), |limit| (limit.bytes, limit.used_bytes()));
        Self {
            limit,
            used,
            spent_by_others,
        }
    }

    pub(crate) fn unused(limit: u64) -> Self {
        Self {
            limit,
            used: 0,
            spent_by_others: total_spent(),
        }
    }

    /// Checks that `bytes` fit beside what other loads have taken since the measurement.
    pub(crate) fn check(self, bytes: u64, spent_by_others: u64) -> Result<(), NotEnoughMemory> {
        // The sum of the others falls when one of them is refused.
        let taken = spent_by_others
            .wrapping_sub(self.spent_by_others)
            .cast_signed()
            .max(0)
            .cast_unsigned();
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

/// Returns a state under a limit of 128 MiB.
#[cfg(test)]
pub(crate) fn usage_for_test(used_mib: u64) -> Usage {
    Usage {
        limit: 128 << 20,
        used: used_mib << 20,
        spent_by_others: total_spent(),
    }
}

/// Held by each test that changes the sum of all budgets.
#[cfg(test)]
pub(crate) static TEST_TURN: parking_lot::Mutex<()> = parking_lot::Mutex::new(());
