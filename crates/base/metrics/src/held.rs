//! Gauges that are exported only while something holds them.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use prometheus::{IntGauge, IntGaugeVec, Registry, Result};

use crate::Metric;

/// A vector of gauges that removes a series when its last holder is dropped. During a reload, the
/// old and the new directive both hold a series, so it never disappears in between.
#[derive(Clone, Debug)]
pub struct HeldGaugeVec {
    gauges: IntGaugeVec,
    /// The number of holders, by label values.
    holders: Arc<Mutex<BTreeMap<Vec<String>, usize>>>,
}

/// A hold on one series of a [`HeldGaugeVec`].
#[derive(Debug)]
pub struct HeldGauge {
    vector: HeldGaugeVec,
    labels: Vec<String>,
}

impl<const N: usize> Metric<(&str, &str, [&str; N])> for HeldGaugeVec {
    fn declare(registry: &Registry, declaration: (&str, &str, [&str; N])) -> Result<Self> {
        Ok(Self {
            gauges: Metric::declare(registry, declaration)?,
            holders: Arc::default(),
        })
    }
}

impl HeldGaugeVec {
    /// Holds the series with these label values.
    pub fn hold(&self, labels: &[&str]) -> HeldGauge {
        let labels: Vec<_> = labels.iter().map(|&label| label.to_owned()).collect();
        *self.holders.lock().entry(labels.clone()).or_default() += 1;
        HeldGauge {
            vector: self.clone(),
            labels,
        }
    }
}

impl HeldGauge {
    /// Returns the gauge. The series is exported from the first call on.
    pub fn gauge(&self) -> IntGauge {
        self.vector.gauges.with_label_values(&self.labels)
    }
}

impl Drop for HeldGauge {
    fn drop(&mut self) {
        let mut holders = self.vector.holders.lock();
        match holders.get_mut(&self.labels) {
            Some(count @ 2..) => *count -= 1,
            _ => {
                holders.remove(&self.labels);
                // This fails only if the gauge was never used.
                drop(self.vector.gauges.remove_label_values(&self.labels));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gauge_values;

    #[test]
    fn a_series_lasts_until_its_last_holder_is_dropped() {
        let registry = Registry::new();
        let vector = HeldGaugeVec::declare(&registry, ("serial", "Serial.", ["zone"])).unwrap();
        let old = vector.hold(&["a"]);
        let other = vector.hold(&["b"]);
        old.gauge().set(7);
        assert_eq!(gauge_values(&registry), [7.0]);

        other.gauge().set(8);
        let new = vector.hold(&["a"]);
        drop(old);
        assert_eq!(gauge_values(&registry), [7.0, 8.0]);

        drop(new);
        assert_eq!(gauge_values(&registry), [8.0]);
    }
}
