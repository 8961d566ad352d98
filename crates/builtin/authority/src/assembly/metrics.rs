//! The metrics of served zones.

use portolan_metrics::{HeldGauge, HeldGaugeVec, gauge_value, metrics};
use portolan_proto::Name;
use portolan_zone::Zone;

metrics! {
    /// The Prometheus metric families for zones, labeled for one server block. Clones are cheap and
    /// share their series.
    #[derive(Clone, Debug)]
    pub(crate) struct ZoneMetrics {
        records: HeldGaugeVec = (
            "portolan_zone_records",
            "Records of a zone that are served.",
            ["server", "zone", "view"],
        ),
        serial: HeldGaugeVec = (
            "portolan_zone_serial",
            "Serial of the SOA that is served.",
            ["server", "zone", "view"],
        ),
        /// The `server` and `view` labels: the block's first listener and its view.
        block: [String; 2],
    }
}

/// The Prometheus gauges of one zone. If several instances share a series, the last write wins, and
/// the series is removed when the last instance is dropped.
#[derive(Debug)]
pub(crate) struct ZoneGauges {
    records: HeldGauge,
    serial: HeldGauge,
}

impl ZoneMetrics {
    /// Returns a clone with the `server` and `view` labels of a block.
    pub(crate) fn for_block(&self, server: &str, view: &str) -> Self {
        Self {
            block: [server.to_owned(), view.to_owned()],
            ..self.clone()
        }
    }

    /// Returns the gauges of a zone, holding a reference to its series.
    pub(crate) fn zone(&self, apex: &Name) -> ZoneGauges {
        let [server, view] = &self.block;
        let zone = apex.to_string();
        ZoneGauges {
            records: self.records.hold(&[server, &zone, view]),
            serial: self.serial.hold(&[server, &zone, view]),
        }
    }
}

impl ZoneGauges {
    /// Updates the gauges from the served zone.
    pub(crate) fn set(&self, zone: &Zone) {
        self.records.gauge().set(gauge_value(zone.record_count()));
        self.serial.gauge().set(zone.soa().serial.into());
    }
}
