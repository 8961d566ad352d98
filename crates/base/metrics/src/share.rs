//! Gauges whose value is the sum of several parts.

use std::sync::atomic::{AtomicI64, Ordering};

use prometheus::IntGauge;

use crate::gauge_value;

/// One part of a gauge's value, such as that of one directive. Dropping it subtracts the part.
#[derive(Debug)]
pub struct GaugeShare {
    gauge: IntGauge,
    value: AtomicI64,
}

impl GaugeShare {
    /// Creates a share of zero.
    pub fn new(gauge: IntGauge) -> Self {
        Self {
            gauge,
            value: AtomicI64::new(0),
        }
    }

    /// Sets the share, and changes the gauge by the difference.
    pub fn set(&self, count: usize) {
        let value = gauge_value(count);
        self.gauge
            .add(value - self.value.swap(value, Ordering::Relaxed));
    }
}

impl Drop for GaugeShare {
    fn drop(&mut self) {
        self.set(0);
    }
}
