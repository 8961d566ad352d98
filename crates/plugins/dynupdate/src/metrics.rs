//! The Prometheus metrics of dynamic zones.

use portolan_metrics::metrics;
use portolan_proto::{Name, Rcode};
use prometheus::{IntCounter, IntCounterVec, IntGauge, IntGaugeVec};

metrics! {
    /// The metric families, which all have the label `zone`.
    #[derive(Clone, Debug)]
    pub(crate) struct DynupdateMetrics {
        updates: IntCounterVec = (
            "portolan_dynupdate_updates_total",
            "Updates of a dynamic zone and changes through the API, by response code.",
            ["zone", "rcode"],
        ),
        commits: IntCounterVec = (
            "portolan_dynupdate_commits_total",
            "Writes to the store, each of which holds one or more updates.",
            ["zone"],
        ),
        store_failures: IntCounterVec = (
            "portolan_dynupdate_store_failures_total",
            "Failed attempts to read or write the store.",
            ["zone"],
        ),
        records: IntGaugeVec =
            ("portolan_dynupdate_records", "Dynamic records, by zone.", ["zone"]),
        bytes: IntGaugeVec = (
            "portolan_dynupdate_record_bytes",
            "Size of the dynamic records, as max_bytes counts it.",
            ["zone"],
        ),
    }
}

/// The series of one zone.
#[derive(Debug)]
pub(crate) struct ZoneMetrics {
    zone: String,
    updates: IntCounterVec,
    pub(crate) commits: IntCounter,
    pub(crate) store_failures: IntCounter,
    pub(crate) records: IntGauge,
    pub(crate) bytes: IntGauge,
}

impl DynupdateMetrics {
    pub(crate) fn add_zone(&self, apex: &Name) -> ZoneMetrics {
        let zone = apex.to_string();
        drop(self.updates.with_label_values(&[zone.as_str(), "NOERROR"]));
        ZoneMetrics {
            updates: self.updates.clone(),
            commits: self.commits.with_label_values(&[&zone]),
            store_failures: self.store_failures.with_label_values(&[&zone]),
            records: self.records.with_label_values(&[&zone]),
            bytes: self.bytes.with_label_values(&[&zone]),
            zone,
        }
    }

    pub(crate) fn remove_zone(&self, apex: &Name) {
        let zone = apex.to_string();
        for rcode in (Rcode::NOERROR.0..=Rcode::NOTZONE.0).map(Rcode) {
            drop(
                self.updates
                    .remove_label_values(&[&zone, &rcode.to_string()]),
            );
        }
        for family in [&self.commits, &self.store_failures] {
            drop(family.remove_label_values(&[&zone]));
        }
        for family in [&self.records, &self.bytes] {
            drop(family.remove_label_values(&[&zone]));
        }
    }
}

impl ZoneMetrics {
    pub(crate) fn count_update(&self, rcode: Rcode) {
        let labels = [self.zone.as_str(), rcode.mnemonic().unwrap_or_default()];
        self.updates.with_label_values(&labels).inc();
    }
}
