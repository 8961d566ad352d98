//! The budget for hedged queries, which a stanza sends to a second upstream when the first is slow.
//!
//! A hedge is useful if the first query was lost, and wasted if its answer is on the way. That is
//! only known later: after another upstream has answered, the slow attempt continues in the
//! background. If its answer arrives, the hedge was unnecessary and costs the credit that
//! [`QUERIES_PER_HEDGE`] queries earn; if not, the hedge is free.
//!
//! Some answers arrive too late to wait for ([`LOSS_GRACE`]): the hedge is refunded, and charged
//! again if the answer does arrive.
//!
//! When the budget is used up, upstreams get more time
//! ([`crate::upstream::hedge_delay::HedgeDelay`]). A hedge is never forbidden, because under packet
//! loss every one is needed. The balance may therefore be negative.

use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The number of queries that earn the budget for one hedged query (a copy sent to another
/// upstream), which allows a rate of 5 %.
const QUERIES_PER_HEDGE: i32 = 20;

/// Maximum number of hedged queries that the token bucket can save up for.
const MAX_SAVED: i32 = 10;

/// Maximum number of hedged queries by which the token bucket can be overdrawn.
const MAX_OWED: i32 = 100;

/// The time for which a slow attempt may continue after another has answered the query, before it
/// is considered lost.
pub(crate) const LOSS_GRACE: Duration = Duration::from_millis(250);

/// Maximum number of queries whose slow attempts continue in the background.
const MAX_BACKGROUND: usize = 256;

/// A token bucket that limits the share of a stanza's queries that are hedged.
#[derive(Debug)]
pub(crate) struct HedgeBudget {
    /// The balance of the token bucket, to which each query adds 1. It is negative if more queries
    /// were hedged than the budget allows.
    saved: AtomicI32,
    /// One permit for each query whose slow attempts continue in the background.
    background: Arc<Semaphore>,
}

impl HedgeBudget {
    pub(crate) fn new() -> Self {
        Self {
            saved: AtomicI32::new(0),
            background: Arc::new(Semaphore::new(MAX_BACKGROUND)),
        }
    }

    /// Adds one query's credit to the hedge budget.
    pub(crate) fn count_query(&self) {
        self.change(1);
    }

    /// Returns whether the balance covers a hedge.
    pub(crate) fn can_spend(&self) -> bool {
        self.saved.load(Ordering::Relaxed) >= QUERIES_PER_HEDGE
    }

    /// Deducts the cost of one hedged query from the budget.
    pub(crate) fn spend(&self) {
        self.change(-QUERIES_PER_HEDGE);
    }

    /// Refunds `count` hedges that turned out to be necessary.
    pub(crate) fn refund(&self, count: usize) {
        let count = i32::try_from(count).unwrap_or(MAX_OWED);
        self.change(count.saturating_mul(QUERIES_PER_HEDGE));
    }

    /// Acquires a permit to continue slow attempts in the background, if one is free.
    pub(crate) fn acquire_background_permit(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.background).try_acquire_owned().ok()
    }

    /// Adjusts the balance, within its limits.
    fn change(&self, by: i32) {
        let changed = |saved: i32| {
            let bounds = (-QUERIES_PER_HEDGE * MAX_OWED, QUERIES_PER_HEDGE * MAX_SAVED);
            let changed = saved.saturating_add(by).clamp(bounds.0, bounds.1);
            // The balance is usually at its maximum, so the write can be skipped.
            (changed != saved).then_some(changed)
        };
        let _ = self
            .saved
            .try_update(Ordering::Relaxed, Ordering::Relaxed, changed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_in_twenty_queries_may_be_hedged_from_the_start() {
        let hedging = HedgeBudget::new();
        let mut second = 0;
        for queries in 1..=2000 {
            hedging.count_query();
            if hedging.can_spend() {
                hedging.spend();
                second += 1;
            }
            assert_eq!(second, queries / 20);
        }
    }

    #[test]
    fn the_balance_is_bounded_in_both_directions() {
        let hedging = HedgeBudget::new();
        let affordable = || {
            let mut count = 0;
            while hedging.can_spend() {
                hedging.spend();
                count += 1;
            }
            count
        };
        hedging.refund(1000);
        assert_eq!(affordable(), MAX_SAVED);
        for _ in 0..1000 {
            hedging.spend();
        }
        for _ in 0..QUERIES_PER_HEDGE * (MAX_OWED + 1) {
            assert!(!hedging.can_spend());
            hedging.count_query();
        }
        assert_eq!(affordable(), 1);
    }

    #[test]
    fn necessary_hedges_are_free() {
        let hedging = HedgeBudget::new();
        hedging.refund(1);
        for _ in 0..1000 {
            assert!(hedging.can_spend());
            hedging.spend();
            hedging.refund(1);
        }
    }
}
