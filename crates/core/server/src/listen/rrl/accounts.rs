//! A fixed table of rate accounts that UDP workers share without a lock.

use std::hash::{BuildHasher as _, Hash, RandomState};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// The burst size of the rate limit: an idle client may get this much time's worth of responses at
/// once.
const BURST: Duration = Duration::from_secs(1);

/// The rate-limit accounts of one listener.
///
/// Each account is stored as the time, in nanoseconds since `epoch`, until which its allowance is
/// used up. Keys with the same hash share an account, so a flood of new keys cannot evict one that
/// is over its limit.
#[derive(Debug)]
pub(super) struct RateLimitAccounts {
    hasher: RandomState,
    epoch: Instant,
    size: usize,
    /// The hash table of rate-limit accounts, allocated when the first remote client is seen.
    table: OnceLock<Box<[AtomicU64]>>,
}

impl RateLimitAccounts {
    pub(super) fn new(size: usize, epoch: Instant) -> Self {
        Self {
            hasher: RandomState::new(),
            epoch,
            size: size.max(1),
            table: OnceLock::new(),
        }
    }

    pub(super) fn age(&self, now: Instant) -> Duration {
        now.saturating_duration_since(self.epoch)
    }

    /// Charges one response to an account, and returns whether it is within the rate.
    ///
    /// A response over the rate is charged too, up to a debt of `window`. A sustained flood
    /// therefore gets no full responses at all.
    pub(super) fn debit(
        &self,
        key: &impl Hash,
        cost: Duration,
        window: Duration,
        now: Instant,
    ) -> bool {
        let allocate = || (0..self.size).map(|_| AtomicU64::new(0)).collect();
        let hash = usize::try_from(self.hasher.hash_one(key) >> 32).unwrap_or_default();
        let account = &self.table.get_or_init(allocate)[hash % self.size];

        // An account holds the time until which its allowance is used up. Each response moves that
        // time forward by its cost.
        let now = nanoseconds(self.age(now));
        let cost = nanoseconds(cost);
        let burst_end = now + cost.max(nanoseconds(BURST));
        let debt_limit = burst_end + nanoseconds(window);
        let charge = |used_until: u64| (used_until.max(now) + cost).min(debt_limit);
        let previous = account.update(Ordering::Relaxed, Ordering::Relaxed, charge);
        charge(previous) <= burst_end
    }
}

fn nanoseconds(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX / 4)
}

#[cfg(test)]
mod tests {
    use super::*;

    const WINDOW: Duration = Duration::from_secs(15);

    /// Sends `count` responses, `every` milliseconds from `start` on. Returns how many pass.
    fn passed(
        accounts: &RateLimitAccounts,
        cost: u64,
        (start, every, count): (u64, u64, u64),
    ) -> usize {
        let passes = |number: &u64| {
            let now = accounts.epoch + Duration::from_millis(start + number * every);
            accounts.debit(&"key", Duration::from_millis(cost), WINDOW, now)
        };
        (0..count).filter(passes).count()
    }

    fn accounts() -> RateLimitAccounts {
        RateLimitAccounts::new(1_000, crate::clock::now())
    }

    #[test]
    fn a_burst_gets_the_allowance_of_one_second() {
        assert_eq!(passed(&accounts(), 5, (60_000, 0, 1_000)), 200);
    }

    #[test]
    fn a_client_at_the_rate_is_never_limited() {
        assert_eq!(passed(&accounts(), 5, (0, 5, 10_000)), 10_000);
        assert_eq!(passed(&accounts(), 2_000, (0, 2_000, 10)), 10);
    }

    #[test]
    fn a_sustained_flood_gets_nothing_and_is_forgotten_after_the_window() {
        let accounts = accounts();
        passed(&accounts, 5, (0, 1, 1_000));
        assert_eq!(passed(&accounts, 5, (1_000, 1, 59_000)), 0);
        assert_eq!(passed(&accounts, 5, (74_000, 0, 1)), 0);
        assert_eq!(passed(&accounts, 5, (76_100, 0, 1_000)), 200);
    }
}
