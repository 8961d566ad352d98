//! Decides when an input that did not fit into the memory is tried again.

use std::time::Duration;

/// The delays between the attempts to load one version of an input that does not fit into the memory.
///
/// Most shortages are brief, as during a reload or a command, so the delays start short and double up to
/// a minute. An input that never fits may be costly to refuse, and then they grow further.
#[derive(Clone, Copy, Debug, Default)]
pub struct MemoryRetry {
    last_delay: Duration,
}

const MIN_DELAY: Duration = Duration::from_secs(5);

/// The longest delay after an attempt that was refused quickly.
const USUAL_MAX_DELAY: Duration = Duration::from_mins(1);

/// The ratio of the longest delay to the time that an attempt takes.
const COST_FACTOR: u32 = 100;

impl MemoryRetry {
    /// Returns the delay after a refused attempt. `cost` is the time that the attempt took.
    pub fn next_delay(&mut self, cost: Duration) -> Duration {
        let max_delay = USUAL_MAX_DELAY.max(cost.saturating_mul(COST_FACTOR));
        self.last_delay = self
            .last_delay
            .saturating_mul(2)
            .clamp(MIN_DELAY, max_delay);
        self.last_delay
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_up_to_a_minute_or_a_hundred_times_the_cost() {
        for (cost_ms, expected) in [
            (10, [5, 10, 20, 40, 60, 60, 60, 60]),
            (3_000, [5, 10, 20, 40, 80, 160, 300, 300]),
        ] {
            let mut retry = MemoryRetry::default();
            let cost = Duration::from_millis(cost_ms);
            assert_eq!([(); 8].map(|()| retry.next_delay(cost).as_secs()), expected);
        }
    }
}
