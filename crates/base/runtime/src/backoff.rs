//! Exponential backoff between retries.

use std::time::Duration;

/// The fraction of a delay that is randomized, so that many clients do not retry at the same
/// moment.
const JITTER: f64 = 0.25;

/// Exponential backoff with jitter: the delay doubles from a minimum up to a maximum.
#[derive(Clone, Debug)]
pub struct Backoff {
    min_delay: Duration,
    max_delay: Duration,
    /// The next delay, before jitter is applied.
    next: Duration,
}

impl Backoff {
    /// Creates a backoff that starts at `min_delay`.
    pub fn new(min_delay: Duration, max_delay: Duration) -> Self {
        Self {
            min_delay,
            max_delay,
            next: min_delay,
        }
    }

    /// Returns the next delay. `random` must be uniform in `0.0..1.0`, or 0 for no jitter.
    pub fn next(&mut self, random: f64) -> Duration {
        let delay = self.next;
        self.next = (delay * 2).min(self.max_delay);
        delay.mul_f64(1.0 - JITTER * random).max(self.min_delay)
    }

    /// Resets the delay to the minimum.
    pub fn reset(&mut self) {
        self.next = self.min_delay;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_up_to_the_maximum_and_reset() {
        let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(10));
        let delays: Vec<u64> = (0..6).map(|_| backoff.next(0.0).as_secs()).collect();
        assert_eq!(delays, [1, 2, 4, 8, 10, 10]);
        backoff.reset();
        assert_eq!(backoff.next(0.0), Duration::from_secs(1));
    }

    #[test]
    fn jitter_shortens_a_delay_by_at_most_a_quarter() {
        let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(10));
        assert_eq!(backoff.next(0.99), Duration::from_secs(1));
        assert_eq!(backoff.next(1.0), Duration::from_millis(1500));
    }
}
