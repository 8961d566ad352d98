//! A flag that expires, used for features that an upstream was found to lack, since it may be
//! upgraded.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// The time for which a flag stays set.
const LIFETIME: Duration = Duration::from_secs(900);

/// A flag that clears itself after a fixed time and can be read without a lock.
#[derive(Debug, Default)]
pub(crate) struct ExpiringFlag {
    /// The time at which the flag was first set, as the base for `millis`.
    first: OnceLock<Instant>,
    /// The expiry time in milliseconds after `first`, or 0 if the flag is not set.
    millis: AtomicU64,
}

impl ExpiringFlag {
    /// Sets the flag, for [`LIFETIME`] from now.
    pub(crate) fn set(&self, now: Instant) {
        let first = self.first.get_or_init(|| now);
        let until = now.saturating_duration_since(*first) + LIFETIME;
        let millis = u64::try_from(until.as_millis()).unwrap_or(u64::MAX);
        self.millis.store(millis, Ordering::Release);
    }

    pub(crate) fn clear(&self) {
        self.millis.store(0, Ordering::Release);
    }

    /// Returns whether the flag is set and has not expired.
    pub(crate) fn is_set(&self, now: Instant) -> bool {
        let millis = self.millis.load(Ordering::Acquire);
        if millis == 0 {
            return false;
        }
        self.first.get().is_some_and(|&first| {
            now.saturating_duration_since(first) < Duration::from_millis(millis)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "a test needs some instant")]
    fn a_flag_expires_or_is_cleared() {
        let flag = ExpiringFlag::default();
        let now = Instant::now();
        assert!(!flag.is_set(now));
        for at in [now, now + 5 * LIFETIME] {
            flag.set(at);
            assert!(flag.is_set(at + LIFETIME / 2));
            assert!(!flag.is_set(at + LIFETIME));
        }
        flag.set(now);
        flag.clear();
        assert!(!flag.is_set(now));
    }
}
