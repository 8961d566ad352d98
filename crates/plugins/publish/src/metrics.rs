//! Prometheus metrics of the publishers.

use prometheus::core::Collector;
use prometheus::{
    Histogram, HistogramOpts, HistogramVec, IntCounterVec, IntGauge, IntGaugeVec, Opts, Registry,
};

use crate::plan::NameChangeKind;

/// The Prometheus metric families that all publishers share.
#[derive(Clone, Debug)]
pub struct PublishMetrics {
    /// `portolan_publish_cycles_total`
    pub(crate) cycles: IntCounterVec,
    /// `portolan_publish_cycle_seconds`
    pub(crate) seconds: HistogramVec,
    /// `portolan_publish_records`
    pub(crate) records: IntGaugeVec,
    /// `portolan_publish_changes_total`
    pub(crate) changes: IntCounterVec,
    /// `portolan_publish_last_success_timestamp_seconds`
    pub(crate) success: IntGaugeVec,
    /// `portolan_publish_failures`
    pub(crate) failures: IntGaugeVec,
    /// `portolan_publish_active`
    pub(crate) active: IntGaugeVec,
    /// Copies of these metrics under the names that external-dns-docker uses.
    pub(crate) legacy: LegacyMetrics,
}

/// Metrics under the names that external-dns-docker uses, summed over all publishers.
#[derive(Clone, Debug)]
pub(crate) struct LegacyMetrics {
    /// `external_dns_docker_reconciliations_total`
    pub(crate) cycles: IntCounterVec,
    /// `external_dns_docker_reconciliation_duration_seconds`
    pub(crate) seconds: Histogram,
    /// `external_dns_docker_records_managed`
    pub(crate) records: IntGauge,
    /// `external_dns_docker_dns_operations_total`
    pub(crate) changes: IntCounterVec,
}

impl PublishMetrics {
    /// Registers the metric families with `registry`.
    ///
    /// # Errors
    ///
    /// Fails if they are already registered.
    pub fn register(registry: &Registry) -> prometheus::Result<Self> {
        let counter = |name: &str, help: &str, labels: &[&str]| {
            register_collector(registry, IntCounterVec::new(Opts::new(name, help), labels)?)
        };
        let gauge = |name: &str, help: &str, labels: &[&str]| {
            register_collector(registry, IntGaugeVec::new(Opts::new(name, help), labels)?)
        };
        let seconds = HistogramOpts::new(
            "portolan_publish_cycle_seconds",
            "Time to reconcile a zone with the desired records.",
        );
        let legacy_seconds = HistogramOpts::new(
            "external_dns_docker_reconciliation_duration_seconds",
            "Time to reconcile a zone, across all publishers.",
        );
        let legacy_records = IntGauge::new(
            "external_dns_docker_records_managed",
            "Names that are published by all publishers.",
        );
        Ok(Self {
            cycles: counter(
                "portolan_publish_cycles_total",
                "Reconciliations of a zone with the desired records.",
                &["publisher", "result"],
            )?,
            seconds: register_collector(registry, HistogramVec::new(seconds, &["publisher"])?)?,
            records: gauge(
                "portolan_publish_records",
                "Names by state.",
                &["publisher", "state"],
            )?,
            changes: counter(
                "portolan_publish_changes_total",
                "Names that were changed at another server.",
                &["publisher", "op", "result"],
            )?,
            success: gauge(
                "portolan_publish_last_success_timestamp_seconds",
                "Unix time at which all zones of a publisher were last in sync.",
                &["publisher"],
            )?,
            failures: gauge(
                "portolan_publish_failures",
                "Consecutive failed cycles, for the zone with the most failures.",
                &["publisher"],
            )?,
            active: gauge(
                "portolan_publish_active",
                "1 if this server publishes, or 0 if another cluster member does.",
                &["publisher"],
            )?,
            legacy: LegacyMetrics {
                cycles: counter(
                    "external_dns_docker_reconciliations_total",
                    "Reconciliations of a zone, summed over all publishers.",
                    &["result"],
                )?,
                seconds: register_collector(registry, Histogram::with_opts(legacy_seconds)?)?,
                records: register_collector(registry, legacy_records?)?,
                changes: counter(
                    "external_dns_docker_dns_operations_total",
                    "Names changed at another server, summed over all publishers.",
                    &["op", "result"],
                )?,
            },
        })
    }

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
        let (op, result) = (op.to_string(), result_label(is_success));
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

fn register_collector<C: Collector + Clone + 'static>(
    registry: &Registry,
    collector: C,
) -> prometheus::Result<C> {
    registry.register(Box::new(collector.clone()))?;
    Ok(collector)
}
