//! Declares Prometheus metrics.
//!
//! [`metrics!`] declares a struct of metrics and registers them. The other types remove or adjust
//! gauges when a directive stops.

#![forbid(unsafe_code)]

mod declare;
mod held;
mod scraped;
mod share;

pub use declare::{Metric, Nested};
pub use held::{HeldGauge, HeldGaugeVec};
pub use prometheus::{Registry, Result};
pub use scraped::ScrapedGauges;
pub use share::GaugeShare;

/// Converts a count to the value of a gauge. A count that is too large gives the largest value.
pub fn gauge_value(count: impl TryInto<i64>) -> i64 {
    count.try_into().unwrap_or(i64::MAX)
}

/// Returns the values of all gauges in a registry.
#[cfg(test)]
fn gauge_values(registry: &Registry) -> Vec<f64> {
    let families = registry.gather();
    let series = families.iter().flat_map(|family| family.get_metric());
    series
        .map(|series| series.get_gauge().get_value())
        .collect()
}
