//! The number of patterns that all lists share.

use std::sync::Arc;

use parking_lot::Mutex;
use portolan_filtering::load::{ListLoadError, MAX_PATTERNS};

/// The number of patterns that no list uses yet. Clones share the same state.
#[derive(Clone, Debug)]
pub(crate) struct PatternBudget(Arc<Mutex<usize>>);

/// The part of the budget that one list uses. It is returned when this is dropped.
#[derive(Debug)]
pub(crate) struct PatternShare {
    budget: PatternBudget,
    used: usize,
}

impl PatternBudget {
    pub(crate) fn new() -> Self {
        Self(Arc::new(Mutex::new(MAX_PATTERNS)))
    }

    pub(crate) fn share(&self) -> PatternShare {
        PatternShare {
            budget: self.clone(),
            used: 0,
        }
    }
}

impl PatternShare {
    /// Returns the number of patterns that a new version of the list may have in place of the old one's.
    pub(crate) fn allowance(&self) -> usize {
        *self.budget.0.lock() + self.used
    }

    /// Changes the share. This can fail within the allowance, if another list has grown meanwhile.
    pub(crate) fn resize(&mut self, count: usize) -> Result<(), ListLoadError> {
        let mut free = self.budget.0.lock();
        *free = (*free + self.used)
            .checked_sub(count)
            .ok_or(ListLoadError::TooManyPatterns)?;
        self.used = count;
        Ok(())
    }
}

impl Drop for PatternShare {
    fn drop(&mut self) {
        *self.budget.0.lock() += self.used;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_share_the_limit_and_return_their_part() {
        let budget = PatternBudget::new();
        let mut first = budget.share();
        let mut second = budget.share();
        first.resize(3_000).unwrap();
        assert_eq!(first.allowance(), 5_000);
        assert_eq!(second.allowance(), 2_000);
        assert!(second.resize(2_001).is_err());
        drop(first);
        assert_eq!(second.allowance(), 5_000);
    }
}
