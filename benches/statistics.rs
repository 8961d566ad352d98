//! Medians, percentiles and units.

use std::time::Duration;

/// Returns the median. For an even count it is the mean of the two middle values.
pub(crate) fn median(values: impl IntoIterator<Item = f64>) -> f64 {
    let values = sorted(values);
    let at = |index: usize| values.get(index).copied().unwrap_or(f64::NAN);
    at(values.len().saturating_sub(1) / 2).midpoint(at(values.len() / 2))
}

/// Returns the lowest value that is above each given percentage of the values. 100 gives the
/// highest value.
pub(crate) fn percentiles<const N: usize>(
    values: impl IntoIterator<Item = f64>,
    percentages: [usize; N],
) -> [f64; N] {
    let values = sorted(values);
    percentages.map(|percent| {
        values
            .get(values.len() * percent / 100)
            .or_else(|| values.last())
            .copied()
            .unwrap_or(f64::NAN)
    })
}

/// Returns the lower and upper quartiles.
pub(crate) fn quartiles(values: impl IntoIterator<Item = f64>) -> [f64; 2] {
    percentiles(values, [25, 75])
}

pub(crate) fn milliseconds(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

pub(crate) fn microseconds(time: Duration) -> f64 {
    time.as_secs_f64() * 1e6
}

pub(crate) fn mebibytes(kib: u64) -> f64 {
    kib as f64 / 1024.0
}

pub(crate) fn megabytes(kib: u64) -> f64 {
    kib as f64 * 1024.0 / 1e6
}

fn sorted(values: impl IntoIterator<Item = f64>) -> Vec<f64> {
    let mut values: Vec<f64> = values.into_iter().collect();
    values.sort_by(f64::total_cmp);
    values
}
