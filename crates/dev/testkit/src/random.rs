//! Seeded pseudo-random numbers for tests and benchmarks.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

/// A pseudo-random number generator whose seed determines its sequence.
///
/// A new version of `rand` may change the sequence, so a test must hold for any seed.
#[derive(Debug)]
pub struct SeededRng(StdRng);

/// Returns the number of cases for a large randomized test: `all` under `just test-long`, and otherwise `usual`.
pub fn case_count<T>(usual: T, all: T) -> T {
    match std::env::var_os("PORTOLAN_ALL_CASES") {
        Some(_) => all,
        None => usual,
    }
}

impl SeededRng {
    /// Creates a generator from a seed.
    pub fn new(seed: u64) -> Self {
        Self(StdRng::seed_from_u64(seed))
    }

    /// Returns any 64-bit number.
    pub fn next_u64(&mut self) -> u64 {
        self.0.random()
    }

    /// Returns a number in `0..limit`, or 0 if `limit` is 0.
    pub fn below(&mut self, limit: usize) -> usize {
        self.0.random_range(0..limit.max(1))
    }

    /// Returns `true` with a probability of `percent` percent.
    pub fn chance(&mut self, percent: usize) -> bool {
        self.below(100) < percent
    }

    /// Returns a copy of one of `items`.
    ///
    /// # Panics
    ///
    /// If `items` is empty.
    pub fn pick<T: Clone>(&mut self, items: &[T]) -> T {
        items[self.below(items.len())].clone()
    }

    /// Returns any byte.
    pub fn octet(&mut self) -> u8 {
        self.0.random()
    }

    /// Returns `count` bytes.
    pub fn octets(&mut self, count: usize) -> Vec<u8> {
        (0..count).map(|_| self.octet()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_seed_determines_the_sequence() {
        let mut one = SeededRng::new(7);
        let mut other = SeededRng::new(7);
        assert_eq!(one.octets(20), other.octets(20));
        assert_ne!(SeededRng::new(8).next_u64(), SeededRng::new(7).next_u64());
    }
}
