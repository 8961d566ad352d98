//! Refuses an input that would take the process beyond its memory limit.

use crate::limit::MemoryLimit;
use crate::usage::{NotEnoughMemory, UNCHECKED_BYTES, Usage, add_spent, take_back_spent};

/// The memory that one load may take: what was free when it began, less what other loads have taken
/// since.
#[derive(Debug, Default)]
pub struct MemoryBudget {
    spent: u64,
    /// The state of the memory when the load exceeded [`UNCHECKED_BYTES`].
    start: Option<Usage>,
}

/// Checks that `bytes` more can be allocated for a moment.
///
/// # Errors
///
/// Fails if they would come too close to the memory limit.
pub fn ensure_room(bytes: usize) -> Result<(), NotEnoughMemory> {
    match bytes as u64 {
        ..=UNCHECKED_BYTES => Ok(()),
        bytes => Usage::measure(MemoryLimit::read(), 0).check(bytes, 0),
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
        let all = add_spent(bytes);
        if self.spent <= UNCHECKED_BYTES {
            return Ok(());
        }
        let others = all.wrapping_sub(self.spent);
        let start = *self
            .start
            .get_or_insert_with(|| Usage::measure(MemoryLimit::read(), others));
        start
            .check(self.spent, others)
            .inspect_err(|_| take_back_spent(std::mem::take(self).spent))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::usage::{TEST_TURN, usage_for_test as usage};

    #[test]
    fn concurrent_loads_share_the_free_memory_and_a_refused_one_leaves_its_part() {
        let _turn = TEST_TURN.lock();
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
