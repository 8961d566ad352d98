//! Refuses an input that would take the process beyond its memory limit.

use std::io;

use crate::limit::MemoryLimit;

/// The memory that one load may take, which is what was free when it began.
#[derive(Clone, Debug, Default)]
pub struct MemoryBudget {
    spent: u64,
    /// The free memory, which is measured when the load exceeds [`UNCHECKED_BYTES`].
    room: Option<Room>,
}

/// The error for an input that does not fit into the free memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "not enough memory, because only {} of {} MiB are free: raise the memory limit, or make the input smaller",
    .0.free >> 20,
    .0.limit >> 20
)]
pub struct NotEnoughMemory(Room);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Room {
    free: u64,
    limit: u64,
}

/// The size up to which a load is never refused, so that small changes work on a full server.
const UNCHECKED_BYTES: u64 = 2 << 20;

/// One in this many bytes of the limit stay free for queries and for the program's code.
const RESERVE_DIVISOR: u64 = 8;

/// Checks that `bytes` more can be allocated.
///
/// # Errors
///
/// Fails if they would come too close to the memory limit.
pub fn ensure_room(bytes: usize) -> Result<(), NotEnoughMemory> {
    MemoryBudget::default().spend(bytes)
}

impl MemoryBudget {
    /// Counts `bytes` that the load is about to allocate, now or in a later step.
    ///
    /// # Errors
    ///
    /// Fails if the whole load no longer fits.
    #[inline]
    pub fn spend(&mut self, bytes: usize) -> Result<(), NotEnoughMemory> {
        self.spent = self.spent.saturating_add(bytes as u64);
        if self.spent <= UNCHECKED_BYTES {
            return Ok(());
        }
        let room = *self.room.get_or_insert_with(Room::measure);
        match self.spent > room.free {
            true => Err(NotEnoughMemory(room)),
            false => Ok(()),
        }
    }
}

impl Room {
    fn measure() -> Self {
        match MemoryLimit::read() {
            Some(limit) => Self::new(limit.bytes, limit.used_bytes()),
            None => Self::new(u64::MAX, 0),
        }
    }

    fn new(limit: u64, used: u64) -> Self {
        let free = (limit - limit / RESERVE_DIVISOR).saturating_sub(used);
        Self { free, limit }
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

    fn budget(used_mib: u64) -> MemoryBudget {
        MemoryBudget {
            spent: 0,
            room: Some(Room::new(128 << 20, used_mib << 20)),
        }
    }

    #[test]
    fn a_load_may_take_the_free_memory_except_for_the_reserve() {
        let mut budget = budget(12);
        budget.spend(60 << 20).unwrap();
        budget.spend(40 << 20).unwrap();
        let error = budget.spend(1).unwrap_err().to_string();
        assert!(error.contains("only 100 of 128 MiB are free"), "{error}");
    }

    #[test]
    fn a_small_load_fits_into_a_full_server() {
        assert_eq!(budget(127).spend(1 << 20), Ok(()));
    }
}
