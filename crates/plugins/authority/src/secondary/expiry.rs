//! The metric `portolan_zone_expiry_timestamp_seconds`, which shows when secondary zones expire.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use portolan_proto::Name;
use prometheus::{IntGaugeVec, Opts, Registry};

use crate::primary::PrimaryServer;

/// The gauge of the expiry times of all secondary zones. Clones share the same gauge.
#[derive(Clone, Debug)]
pub(crate) struct ZoneExpiryMetrics {
    gauge: IntGaugeVec,
    /// The reference count of each series. It is briefly 2 during a reload.
    holders: Arc<Mutex<BTreeMap<ZoneExpiryLabels, usize>>>,
}

/// A handle to one secondary zone's time series in the zone expiry gauge. Dropping the last handle
/// removes the series.
#[derive(Debug)]
pub(crate) struct ZoneExpiryGauge {
    all: ZoneExpiryMetrics,
    labels: ZoneExpiryLabels,
}

/// The label values of a series: the zone and its primaries.
type ZoneExpiryLabels = [String; 2];

impl ZoneExpiryMetrics {
    /// Registers the gauge, initially without any series.
    ///
    /// # Errors
    ///
    /// Fails if the registry already contains a metric of this name.
    pub(crate) fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let gauge = IntGaugeVec::new(
            Opts::new(
                "portolan_zone_expiry_timestamp_seconds",
                "Unix time at which the copy of a zone expires unless a primary confirms it.",
            ),
            &["zone", "primaries"],
        )?;
        registry.register(Box::new(gauge.clone()))?;
        Ok(Self {
            gauge,
            holders: Arc::default(),
        })
    }

    /// Returns a handle to the series of a zone and its primaries.
    pub(crate) fn series(&self, apex: &Name, primaries: &[PrimaryServer]) -> ZoneExpiryGauge {
        let servers = primaries.iter().map(|primary| primary.server.to_string());
        let labels = [apex.to_string(), servers.collect::<Vec<_>>().join(" ")];
        *self.holders.lock().entry(labels.clone()).or_default() += 1;
        let all = self.clone();
        ZoneExpiryGauge { all, labels }
    }
}

impl ZoneExpiryGauge {
    /// Sets the expiry time, in Unix seconds.
    pub(crate) fn set(&self, end: u64) {
        let end = i64::try_from(end).unwrap_or(i64::MAX);
        self.all.gauge.with_label_values(&self.labels).set(end);
    }
}

impl Drop for ZoneExpiryGauge {
    fn drop(&mut self) {
        let mut holders = self.all.holders.lock();
        let Some(count) = holders.get_mut(&self.labels) else {
            return;
        };
        *count -= 1;
        if *count == 0 {
            holders.remove(&self.labels);
            // Removal fails only if the series was never set.
            let _ = self.all.gauge.remove_label_values(&self.labels);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_secondary_zone_has_a_series_until_its_last_handle_is_dropped() {
        let registry = Registry::new();
        let all = ZoneExpiryMetrics::register(&registry).unwrap();
        let apex: Name = "example.org".parse().unwrap();
        let handle = |last: u8| {
            let server = ([192, 0, 2, last], 53).into();
            all.series(&apex, &[PrimaryServer { server, key: None }])
        };
        let gauge_values = || {
            let families = registry.gather();
            let series = families.iter().flat_map(|family| family.get_metric());
            let values = series.map(|metric| metric.get_gauge().get_value().to_string());
            values.collect::<Vec<_>>().join(" ")
        };
        let (one, other) = (handle(1), handle(2));
        one.set(7);
        other.set(8);
        assert_eq!(gauge_values(), "7 8");
        // A reload creates the new handle before it drops the old one.
        let again = handle(1);
        again.set(9);
        drop(one);
        assert_eq!(gauge_values(), "9 8");
        drop((again, other));
        assert_eq!(gauge_values(), "");
    }
}
