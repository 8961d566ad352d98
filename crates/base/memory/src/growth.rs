//! Admits additions to something that stays in memory, such as containers or dynamic records.

use crate::limit::{MemoryLimit, cgroup_limit};
use crate::usage::{NotEnoughMemory, UNCHECKED_BYTES, Usage, add_spent, take_back_spent};

/// The memory by which a collection may grow in one step, such as one event or one list.
///
/// Many small steps add up, so the memory is measured whenever the whole collection passes a multiple
/// of 256 KiB. Half of its size then has to stay free, because it is read again or rebuilt at times.
/// An estimate is at most twice the truth, so what was admitted in steps also fits after a restart.
///
/// Only the limit of a cgroup counts. A process without one is refused nothing.
#[derive(Debug, Default)]
pub struct GrowthBudget {
    /// The estimate of the collection before this step.
    held: u64,
    spent: u64,
    /// The state of the memory when the step first had to be checked.
    start: Option<Usage>,
}

impl GrowthBudget {
    /// Creates the budget for a collection whose estimate is `held` bytes so far.
    pub fn new(held: usize) -> Self {
        Self {
            held: held as u64,
            ..Self::default()
        }
    }

    /// Creates the budget that a process would have if it were alone under the limit.
    pub fn of_new_process() -> Self {
        Self {
            start: Some(Usage::unused(cgroup_limit().unwrap_or(u64::MAX))),
            ..Self::default()
        }
    }

    /// Counts the estimate of an addition, which may be allocated later in the step.
    ///
    /// # Errors
    ///
    /// Fails if the addition does not fit. The earlier ones still count.
    pub fn spend(&mut self, bytes: usize) -> Result<(), NotEnoughMemory> {
        let bytes = bytes as u64;
        let spent = self.spent.saturating_add(bytes);
        let others = add_spent(bytes).wrapping_sub(spent);
        if self.held % UNCHECKED_BYTES + spent >= UNCHECKED_BYTES {
            self.start
                .get_or_insert_with(|| Usage::measure(MemoryLimit::of_cgroup(), others))
                .check(spent.saturating_add(self.held / 2), others)
                .inspect_err(|_| take_back_spent(bytes))?;
        }
        self.spent = spent;
        Ok(())
    }

    /// Checks that `bytes` more can be allocated for a moment, without counting them against other loads.
    ///
    /// # Errors
    ///
    /// Fails if they do not fit.
    pub fn check(bytes: usize) -> Result<(), NotEnoughMemory> {
        let mut budget = Self::default();
        budget.spend(bytes)?;
        budget.give_up();
        Ok(())
    }

    /// Checks that a later step can [`spend`](Self::spend) `bytes`, whether or not it measures the memory.
    ///
    /// # Errors
    ///
    /// Fails if it does not fit.
    pub fn check_addition(&self, bytes: usize) -> Result<(), NotEnoughMemory> {
        Usage::measure(MemoryLimit::of_cgroup(), 0).check(bytes as u64 + self.held / 2, 0)
    }

    /// Leaves the memory to other loads, because none of the additions will be made.
    pub fn give_up(self) {
        take_back_spent(self.spent);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::usage::{TEST_TURN, usage_for_test};

    const MIB: usize = 1 << 20;

    fn budget(held: usize, used_mib: u64) -> GrowthBudget {
        GrowthBudget {
            start: Some(usage_for_test(used_mib)),
            ..GrowthBudget::new(held)
        }
    }

    #[test]
    fn small_steps_are_refused_once_they_add_up() {
        let _turn = TEST_TURN.lock();
        let held = (0..).map(|step| step * 1_000);
        let refused = held
            .take(1_000)
            .find(|held| budget(*held, 127).spend(1_000).is_err());
        assert_eq!(refused, Some(262_000));
    }

    #[test]
    fn half_of_the_collection_stays_free() {
        let _turn = TEST_TURN.lock();
        assert_eq!(budget(40 * MIB, 90).spend(2 * MIB), Ok(()));
        assert!(budget(40 * MIB, 90).spend(3 * MIB).is_err());
    }

    #[test]
    fn a_refusal_leaves_the_earlier_additions_counted() {
        let _turn = TEST_TURN.lock();
        let mut budget = budget(0, 100);
        assert_eq!(budget.spend(10 * MIB), Ok(()));
        assert!(budget.spend(3 * MIB).is_err());
        assert_eq!(budget.spend(2 * MIB), Ok(()));
        assert!(budget.spend(1).is_err());
    }
}
