//! Statistics over repeated time measurements.

use std::fmt;
use std::time::Duration;

/// A series of measured durations, summarized by its median and maximum.
#[derive(Clone, Debug, Default)]
pub struct DurationSeries {
    times: Vec<Duration>,
}

impl DurationSeries {
    /// Adds a measurement.
    pub fn add(&mut self, time: Duration) {
        self.times.push(time);
    }

    /// Returns the number of measurements.
    pub fn len(&self) -> usize {
        self.times.len()
    }

    /// Returns whether there are no measurements.
    pub fn is_empty(&self) -> bool {
        self.times.is_empty()
    }

    /// Returns the lower median, or zero if the series is empty.
    pub fn median(&self) -> Duration {
        let mut sorted = self.times.clone();
        sorted.sort_unstable();
        let middle = sorted.len().div_ceil(2).saturating_sub(1);
        sorted.get(middle).copied().unwrap_or_default()
    }

    /// Returns the minimum, or zero if the series is empty.
    pub fn best(&self) -> Duration {
        self.times.iter().copied().min().unwrap_or_default()
    }

    /// Returns the maximum, or zero if the series is empty.
    pub fn worst(&self) -> Duration {
        self.times.iter().copied().max().unwrap_or_default()
    }
}

impl Extend<Duration> for DurationSeries {
    fn extend<I: IntoIterator<Item = Duration>>(&mut self, times: I) {
        self.times.extend(times);
    }
}

impl fmt::Display for DurationSeries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "median {:.0?}, worst {:.0?} of {}",
            self.median(),
            self.worst(),
            self.len()
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_is_one_of_the_times() {
        let mut series = DurationSeries::default();
        assert_eq!(series.median(), Duration::ZERO);
        series.extend([5, 1, 9, 3].map(Duration::from_millis));
        assert_eq!(series.median(), Duration::from_millis(3));
        assert_eq!(series.worst(), Duration::from_millis(9));
        assert_eq!(series.to_string(), "median 3ms, worst 9ms of 4");
    }
}
