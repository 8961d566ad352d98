//! Prometheus metrics of the publishers.

use portolan_metrics::{Nested, metrics};
use prometheus::{DEFAULT_BUCKETS, Histogram, HistogramVec, IntCounterVec, IntGauge, IntGaugeVec};

use crate::plan::NameChangeKind;

metrics! {
    /// The Prometheus metric families that all publishers share.
    #[derive(Clone, Debug)]
    pub struct PublishMetrics {
        pub(crate) cycles: IntCounterVec = (
            "portolan_publish_cycles_total",
            "Reconciliations of a zone with the desired records.",
            ["publisher", "result"],
        ),
        pub(crate) seconds: HistogramVec = (
            "portolan_publish_cycle_seconds",
            "Time to reconcile a zone with the desired records.",
            ["publisher"],
            DEFAULT_BUCKETS.to_vec(),
        ),
        pub(crate) records: IntGaugeVec =
            ("portolan_publish_records", "Names by state.", ["publisher", "state"]),
        pub(crate) changes: IntCounterVec = (
            "portolan_publish_changes_total",
            "Names that were changed at another server.",
            ["publisher", "op", "result"],
        ),
        pub(crate) success: IntGaugeVec = (
            "portolan_publish_last_success_timestamp_seconds",
            "Unix time at which all zones of a publisher were last in sync.",
            ["publisher"],
        ),
        pub(crate) failures: IntGaugeVec = (
            "portolan_publish_failures",
            "Consecutive failed cycles, for the zone with the most failures.",
            ["publisher"],
        ),
        pub(crate) active: IntGaugeVec = (
            "portolan_publish_active",
            "1 if this server publishes, or 0 if another cluster member does.",
            ["publisher"],
        ),
        /// Copies of these metrics under the names that external-dns-docker uses.
        pub(crate) legacy: LegacyMetrics = Nested,
    }
}

metrics! {
    /// Metrics under the names that external-dns-docker uses, summed over all publishers.
    #[derive(Clone, Debug)]
    pub(crate) struct LegacyMetrics {
        pub(crate) cycles: IntCounterVec = (
            "external_dns_docker_reconciliations_total",
            "Reconciliations of a zone, summed over all publishers.",
            ["result"],
        ),
        pub(crate) seconds: Histogram = (
            "external_dns_docker_reconciliation_duration_seconds",
            "Time to reconcile a zone, across all publishers.",
            DEFAULT_BUCKETS.to_vec(),
        ),
        pub(crate) records: IntGauge =
            ("external_dns_docker_records_managed", "Names that are published by all publishers."),
        pub(crate) changes: IntCounterVec = (
            "external_dns_docker_dns_operations_total",
            "Names changed at another server, summed over all publishers.",
            ["op", "result"],
        ),
    }
}

impl PublishMetrics {
    pub(crate) fn count_cycle(&self, publisher: &str, is_success: bool, seconds: f64) {
        let result = result_label(is_success);
        self.cycles.with_label_values(&[publisher, result]).inc();
        self.seconds
            .with_label_values(&[publisher])
            .observe(seconds);
        self.legacy.cycles.with_label_values(&[result]).inc();
        self.legacy.seconds.observe(seconds);
    }

    pub(crate) fn count_change(&self, publisher: &str, op: NameChangeKind, is_success: bool) {
        let op = op.to_string();
        let result = result_label(is_success);
        self.changes
            .with_label_values(&[publisher, &op, result])
            .inc();
        self.legacy.changes.with_label_values(&[&op, result]).inc();
    }
}

/// Returns the value of the `result` label, which is the same as in external-dns-docker.
fn result_label(is_success: bool) -> &'static str {
    if is_success { "success" } else { "error" }
}
