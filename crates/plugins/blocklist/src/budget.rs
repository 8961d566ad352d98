//! The limits that all lists share.

use std::sync::Arc;

use parking_lot::Mutex;
use portolan_filtering::load::{ListLoadError, MAX_PATTERNS};
use portolan_filtering::rule_set::RuleSetSize;

/// The memory and the number of patterns that no list uses yet. Clones share the same state.
#[derive(Clone, Debug)]
pub(crate) struct ListBudget(Arc<Mutex<RuleSetSize>>);

/// The part of the budget that one list uses. It is returned when this is dropped.
#[derive(Debug)]
pub(crate) struct ListBudgetShare {
    budget: ListBudget,
    used: RuleSetSize,
}

impl ListBudget {
    /// Creates the budget for a process that may use `memory_limit` bytes.
    pub(crate) fn new(memory_limit: u64) -> Self {
        Self(Arc::new(Mutex::new(RuleSetSize {
            bytes: usize::try_from(memory_limit / 2).unwrap_or(usize::MAX),
            patterns: MAX_PATTERNS,
        })))
    }

    pub(crate) fn share(&self) -> ListBudgetShare {
        ListBudgetShare {
            budget: self.clone(),
            used: RuleSetSize::default(),
        }
    }
}

impl ListBudgetShare {
    /// Returns what a new version of the list may use. It replaces the patterns of the old version,
    /// but both are in memory for a while.
    pub(crate) fn allowance(&self) -> RuleSetSize {
        let free = *self.budget.0.lock();
        RuleSetSize {
            bytes: free.bytes,
            patterns: free.patterns + self.used.patterns,
        }
    }

    /// Changes the share. This can fail within the allowance, if another list has grown meanwhile.
    pub(crate) fn resize(&mut self, size: RuleSetSize) -> Result<(), ListLoadError> {
        let mut free = self.budget.0.lock();
        let bytes = (free.bytes + self.used.bytes).checked_sub(size.bytes);
        let patterns = (free.patterns + self.used.patterns).checked_sub(size.patterns);
        *free = RuleSetSize {
            bytes: bytes.ok_or(ListLoadError::OutOfMemory)?,
            patterns: patterns.ok_or(ListLoadError::TooManyPatterns)?,
        };
        self.used = size;
        Ok(())
    }
}

impl Drop for ListBudgetShare {
    fn drop(&mut self) {
        let mut free = self.budget.0.lock();
        free.bytes += self.used.bytes;
        free.patterns += self.used.patterns;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_share_the_limits_and_return_their_part() {
        let size = |bytes, patterns| RuleSetSize { bytes, patterns };
        let budget = ListBudget::new(200);
        let mut first = budget.share();
        let mut second = budget.share();
        first.resize(size(60, 3_000)).unwrap();
        assert_eq!(first.allowance(), size(40, 5_000));
        assert_eq!(second.allowance(), size(40, 2_000));
        assert!(second.resize(size(41, 0)).is_err());
        assert!(second.resize(size(0, 2_001)).is_err());
        drop(first);
        assert_eq!(second.allowance(), size(100, 5_000));
    }
}
