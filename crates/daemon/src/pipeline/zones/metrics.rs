//! What zones count.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use portolan_config::ServerBlock;
use portolan_proto::Name;
use portolan_server::ListenAddr;
use portolan_zone::Zone;
use prometheus::{IntGaugeVec, Opts, Registry};

use crate::addresses;

/// Metric families of the zones of a block. Cloning is cheap, and the clones count together.
#[derive(Clone, Debug)]
pub(super) struct ZoneMetrics {
    /// Records by server, zone and view.
    records: IntGaugeVec,
    /// Serials by the same.
    serial: IntGaugeVec,
    /// How many have a series: of one block two while the configuration is read again.
    holders: Arc<Mutex<BTreeMap<ZoneLabels, usize>>>,
    /// The first listener of the block, and its view.
    block: [String; 2],
}

/// The figures of one zone. Where several have the series, the last that set it counts, and
/// it goes with the last one.
#[derive(Debug)]
pub(super) struct ZoneGauges {
    /// The families, to leave them.
    families: ZoneMetrics,
    /// What tells the zone from others.
    labels: ZoneLabels,
}

/// Server, zone and view.
type ZoneLabels = [String; 3];

// === impl Families ===

impl ZoneMetrics {
    /// Creates the families and adds them to a registry.
    ///
    /// # Errors
    ///
    /// If the registry has a family of one of the names already.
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

    /// The same for a block.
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

    /// The first listener of the block.
    pub(super) fn server(&self) -> &str {
        &self.block[0]
    }

    /// The figures of a zone.
    pub(super) fn zone(&self, apex: &Name) -> ZoneGauges {
        let [server, view] = self.block.clone();
        let labels = [server, apex.to_string(), view];
        let mut holders = self.holders.lock().unwrap_or_else(PoisonError::into_inner);
        *holders.entry(labels.clone()).or_default() += 1;
        let families = self.clone();
        ZoneGauges { families, labels }
    }
}

// === impl ZoneGauges ===

impl ZoneGauges {
    /// Takes the figures of the zone that is served.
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
                // Only a series that is not there cannot be removed.
                let _ = family.remove_label_values(&self.labels);
            }
        }
    }
}
