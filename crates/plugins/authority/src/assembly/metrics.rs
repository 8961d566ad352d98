//! The metrics of served zones.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use portolan_proto::Name;
use portolan_zone::Zone;
use prometheus::{IntGaugeVec, Opts, Registry};

/// The Prometheus metric families for zones, labeled for one server block. Clones are cheap and
/// share their series.
#[derive(Clone, Debug)]
pub(crate) struct ZoneMetrics {
    /// The number of records, by server, zone and view.
    records: IntGaugeVec,
    /// The SOA serial, by server, zone and view.
    serial: IntGaugeVec,
    /// The reference count of each metric series. During a reload, the old and the new server block
    /// both hold the series.
    holders: Arc<Mutex<BTreeMap<ZoneMetricLabels, usize>>>,
    /// The `server` and `view` labels: the block's first listener and its view.
    block: [String; 2],
}

/// The Prometheus gauges of one zone. If several instances share a series, the last write wins, and
/// the series is removed when the last instance is dropped.
#[derive(Debug)]
pub(crate) struct ZoneGauges {
    families: ZoneMetrics,
    labels: ZoneMetricLabels,
}

/// The `server`, `zone` and `view` labels of a zone's metrics.
type ZoneMetricLabels = [String; 3];

impl ZoneMetrics {
    /// Creates the families and adds them to a registry.
    ///
    /// # Errors
    ///
    /// Fails if the registry already contains a family with one of the names.
    pub(crate) fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let gauge = |name: &str, help: &str| {
            let gauge = IntGaugeVec::new(Opts::new(name, help), &["server", "zone", "view"])?;
            registry.register(Box::new(gauge.clone()))?;
            Ok::<_, prometheus::Error>(gauge)
        };
        Ok(Self {
            records: gauge(
                "portolan_zone_records",
                "Records of a zone that are served.",
            )?,
            serial: gauge("portolan_zone_serial", "Serial of the SOA that is served.")?,
            holders: Arc::default(),
            block: Default::default(),
        })
    }

    /// Returns a clone with the `server` and `view` labels of a block.
    pub(crate) fn for_block(&self, server: &str, view: &str) -> Self {
        Self {
            block: [server.to_owned(), view.to_owned()],
            ..self.clone()
        }
    }

    /// Returns the gauges of a zone, holding a reference to its series.
    pub(crate) fn zone(&self, apex: &Name) -> ZoneGauges {
        let [server, view] = self.block.clone();
        let labels = [server, apex.to_string(), view];
        let mut holders = self.holders.lock();
        *holders.entry(labels.clone()).or_default() += 1;
        let families = self.clone();
        ZoneGauges { families, labels }
    }
}

impl ZoneGauges {
    /// Updates the gauges from the served zone.
    pub(crate) fn set(&self, zone: &Zone) {
        let Self { families, labels } = self;
        let records = i64::try_from(zone.record_count()).unwrap_or(i64::MAX);
        families.records.with_label_values(labels).set(records);
        let serial = zone.soa().serial.into();
        families.serial.with_label_values(labels).set(serial);
    }
}

impl Drop for ZoneGauges {
    fn drop(&mut self) {
        let holders = &self.families.holders;
        let mut holders = holders.lock();
        let Some(count) = holders.get_mut(&self.labels) else {
            return;
        };
        *count -= 1;
        if *count == 0 {
            holders.remove(&self.labels);
            for family in [&self.families.records, &self.families.serial] {
                // Removal fails only if the series does not exist.
                let _ = family.remove_label_values(&self.labels);
            }
        }
    }
}
