//! Estimation of an upstream's round-trip time.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// An estimate of an upstream's round-trip time and its variation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RttEstimate {
    /// The smoothed round-trip time.
    pub(crate) smoothed: Duration,
    /// The smoothed deviation from `smoothed`.
    pub(crate) variation: Duration,
}

/// A lock-free estimator of the round-trip time and its variation (RFC 6298 §2). A new sample has a
/// weight of 1/8. Its deviation has a weight of 1/4, or 1/32 if it is below the current variation,
/// because a few cache hits do not make a resolver's cache misses any faster.
///
/// Responses that arrive after another upstream has answered are measured too. Otherwise the
/// estimate would include only fast responses, and ever more would count as slow.
#[derive(Debug, Default)]
pub(crate) struct RttEstimator {
    /// The round-trip time and the variation in microseconds, 32 bits each; 0 before the first
    /// sample.
    micros: AtomicU64,
}

impl RttEstimator {
    /// Returns the estimate, or `None` before the first sample.
    pub(crate) fn get(&self) -> Option<RttEstimate> {
        let micros = self.micros.load(Ordering::Relaxed);
        (micros != 0).then(|| RttEstimate {
            smoothed: Duration::from_micros(micros >> 32),
            variation: Duration::from_micros(micros & MASK),
        })
    }

    /// Adds a sample. Of two concurrent samples, one may be lost.
    pub(crate) fn add(&self, sample: Duration) {
        let sample = u64::try_from(sample.as_micros())
            .unwrap_or(MASK)
            .clamp(1, MASK);
        let (smoothed, variation) = match self.micros.load(Ordering::Relaxed) {
            0 => (sample, sample / 2),
            packed => {
                let old_smoothed = packed >> 32;
                let old_variation = packed & MASK;
                let deviation = old_smoothed.abs_diff(sample);
                // The variation falls slowly, because cache hits do not make misses any faster.
                let variation = if deviation > old_variation {
                    old_variation + (deviation - old_variation) / 4
                } else {
                    old_variation - (old_variation - deviation) / 32
                };
                (old_smoothed - old_smoothed / 8 + sample / 8, variation)
            }
        };
        let micros = smoothed.clamp(1, MASK) << 32 | variation.min(MASK);
        self.micros.store(micros, Ordering::Relaxed);
    }
}

/// A mask for the lower 32 bits of the packed round-trip estimate.
const MASK: u64 = u32::MAX as u64;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_trip_is_smoothed_by_an_eighth() {
        let measured = RttEstimator::default();
        assert_eq!(measured.get(), None);
        measured.add(Duration::from_millis(8));
        let known = measured.get().unwrap();
        assert_eq!(known.smoothed, Duration::from_millis(8));
        assert_eq!(known.variation, Duration::from_millis(4));
        measured.add(Duration::from_millis(16));
        let known = measured.get().unwrap();
        assert_eq!(known.smoothed, Duration::from_millis(9));
        assert_eq!(known.variation, Duration::from_millis(5));
        measured.add(Duration::ZERO);
        assert!(measured.get().is_some());
        for _ in 0..100 {
            measured.add(Duration::from_hours(1));
        }
        assert!(measured.get().unwrap().smoothed > Duration::from_mins(50));
    }
}
