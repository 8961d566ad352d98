//! Limits hedging: second queries that a stanza sends because an upstream is slow.
//!
//! A second query is worth its while when the first is lost, and a waste when the
//! answer to it is under way. Which it was shows later: when another upstream has
//! answered, the slow attempt goes on in the background. If its answer comes, the
//! second query was needless, and costs what [`SHARE`] queries earn; if not, the
//! second query is free.
//!
//! Some answers come so late that nobody waits for them to find out ([`GRACE`]):
//! the second query counts as free, and is charged after all if they come.
//!
//! When nothing is saved, upstreams are given more time
//! ([`crate::upstream::patience::Patience`]). A second query is never forbidden:
//! under loss, each is needed. A stanza may therefore owe some.

use std::sync::Arc;
use std::sync::atomic::AtomicI32;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::sync::OwnedSemaphorePermit;
use tokio::sync::Semaphore;

/// Queries that earn one second query: 5 %.
const QUERIES_PER_HEDGE: i32 = 20;

/// Most second queries that can be saved up.
const MAX_SAVED: i32 = 10;

/// Most second queries that can be owed.
const MAX_OWED: i32 = 100;

/// How long after its query was answered an attempt is held to be lost.
pub(crate) const LOSS_GRACE: Duration = Duration::from_millis(250);

/// Most queries whose slow attempts go on in the background.
const MAX_BACKGROUND: usize = 256;

/// The second queries that one stanza has saved or owes.
#[derive(Debug)]
pub(crate) struct HedgeBudget {
    /// What is saved, in queries; what is owed is negative.
    saved: AtomicI32,
    /// A permit for each query whose slow attempts go on.
    background: Arc<Semaphore>,
}

// === impl Hedging ===

impl HedgeBudget {
    /// Nothing is saved yet.
    pub(crate) fn new() -> Self {
        Self {
            saved: AtomicI32::new(0),
            background: Arc::new(Semaphore::new(MAX_BACKGROUND)),
        }
    }

    /// Counts a query, which earns its share.
    pub(crate) fn count_query(&self) {
        self.change(1);
    }

    /// Whether enough is saved for a second query.
    pub(crate) fn can_spend(&self) -> bool {
        self.saved.load(Ordering::Relaxed) >= QUERIES_PER_HEDGE
    }

    /// Charges a second query.
    pub(crate) fn spend(&self) {
        self.change(-QUERIES_PER_HEDGE);
    }

    /// Gives back what so many second queries cost, as they were needed.
    pub(crate) fn refund(&self, count: usize) {
        let count = i32::try_from(count).unwrap_or(MAX_OWED);
        self.change(count.saturating_mul(QUERIES_PER_HEDGE));
    }

    /// A permit for slow attempts to go on in the background, if there is one
    /// left.
    pub(crate) fn background(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.background).try_acquire_owned().ok()
    }

    /// Changes what is saved, within bounds.
    fn change(&self, by: i32) {
        let changed = |saved: i32| {
            let bounds = (-QUERIES_PER_HEDGE * MAX_OWED, QUERIES_PER_HEDGE * MAX_SAVED);
            let changed = saved.saturating_add(by).clamp(bounds.0, bounds.1);
            // Mostly all that may be is saved up.
            (changed != saved).then_some(changed)
        };
        let _ = self
            .saved
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, changed);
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
