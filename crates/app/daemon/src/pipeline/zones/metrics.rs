//! The metrics of served zones.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::PoisonError;

use portolan_config::ServerBlock;
use portolan_proto::Name;
use portolan_server::ListenAddr;
use portolan_zone::Zone;
use prometheus::IntGaugeVec;
use prometheus::Opts;
use prometheus::Registry;

use crate::addresses;

/// The zone metric families, labeled for one block. Clones are cheap and share their series.
#[derive(Clone, Debug)]
pub(super) struct ZoneMetrics {
    /// The number of records, by server, zone and view.
    records: IntGaugeVec,
    /// The SOA serial, by server, zone and view.
    serial: IntGaugeVec,
    /// The reference count of each series. During a reload, the old and the new block both hold it.
    holders: Arc<Mutex<BTreeMap<ZoneLabels, usize>>>,
    /// The `server` and `view` labels: the block's first listener and its view.
    block: [String; 2],
}

/// The gauges of one zone. If several share a series, the last write wins, and the series is
/// removed when the last one is dropped.
#[derive(Debug)]
pub(super) struct ZoneGauges {
    families: ZoneMetrics,
    labels: ZoneLabels,
}

/// The `server`, `zone` and `view` labels of a zone's metrics.
type ZoneLabels = [String; 3];

impl ZoneMetrics {
    /// Creates the families and adds them to a registry.
    ///
    /// # Errors
    ///
    /// Fails if the registry already contains a family with one of the names.
    pub(super) fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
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

    /// Returns a clone that is labeled for `block`.
    pub(super) fn for_block(&self, block: &ServerBlock) -> anyhow::Result<Self> {
        let first = block.keys.first();
        let (scheme, port) = first
            .map(|key| (key.value.scheme, key.value.port))
            .unwrap_or_default();
        let listeners = addresses::listeners(&block.bind, scheme, port)?;
        let server = listeners.keys().next().map(ListenAddr::label);
        Ok(Self {
            block: [server.unwrap_or_default(), block.view_name().to_owned()],
            ..self.clone()
        })
    }

    /// Returns the `server` label: the block's first listener.
    pub(super) fn server(&self) -> &str {
        &self.block[0]
    }

    /// Returns the gauges of a zone, holding a reference to its series.
    pub(super) fn zone(&self, apex: &Name) -> ZoneGauges {
        let [server, view] = self.block.clone();
        let labels = [server, apex.to_string(), view];
        let mut holders = self.holders.lock().unwrap_or_else(PoisonError::into_inner);
        *holders.entry(labels.clone()).or_default() += 1;
        let families = self.clone();
        ZoneGauges { families, labels }
    }
}

impl ZoneGauges {
    /// Updates the gauges from the served zone.
    pub(super) fn set(&self, zone: &Zone) {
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
        let mut holders = holders.lock().unwrap_or_else(PoisonError::into_inner);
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
