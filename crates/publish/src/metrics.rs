//! What publishers count.

use prometheus::Histogram;
use prometheus::HistogramOpts;
use prometheus::HistogramVec;
use prometheus::IntCounterVec;
use prometheus::IntGauge;
use prometheus::IntGaugeVec;
use prometheus::Opts;
use prometheus::Registry;
use prometheus::core::Collector;

use crate::plan::Op;

/// What publishers count.
#[derive(Clone, Debug)]
pub struct Families {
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
    /// The same under the names that external-dns-docker has for it.
    pub(crate) former: Former,
}

/// What external-dns-docker counts: all publishers together.
#[derive(Clone, Debug)]
pub(crate) struct Former {
    /// `external_dns_docker_reconciliations_total`
    pub(crate) cycles: IntCounterVec,
    /// `external_dns_docker_reconciliation_duration_seconds`
    pub(crate) seconds: Histogram,
    /// `external_dns_docker_records_managed`
    pub(crate) records: IntGauge,
    /// `external_dns_docker_dns_operations_total`
    pub(crate) changes: IntCounterVec,
}

// === impl Families ===

impl Families {
    /// Registers the families.
    ///
    /// # Errors
    ///
    /// If they are registered already.
    pub fn register(registry: &Registry) -> prometheus::Result<Self> {
        let counter = |name: &str, help: &str, labels: &[&str]| {
            put(registry, IntCounterVec::new(Opts::new(name, help), labels)?)
        };
        let gauge = |name: &str, help: &str, labels: &[&str]| {
            put(registry, IntGaugeVec::new(Opts::new(name, help), labels)?)
        };
        let seconds = HistogramOpts::new(
            "portolan_publish_cycle_seconds",
            "Time to reconcile a zone with the desired records.",
        );
        let former_seconds = HistogramOpts::new(
            "external_dns_docker_reconciliation_duration_seconds",
            "Time to reconcile a zone, across all publishers.",
        );
        let former_records = IntGauge::new(
            "external_dns_docker_records_managed",
            "Names that are published by all publishers.",
        );
        Ok(Self {
            cycles: counter(
                "portolan_publish_cycles_total",
                "Reconciliations of a zone with the desired records.",
                &["publisher", "result"],
            )?,
            seconds: put(registry, HistogramVec::new(seconds, &["publisher"])?)?,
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
            former: Former {
                cycles: counter(
                    "external_dns_docker_reconciliations_total",
                    "Reconciliations of a zone, summed over all publishers.",
                    &["result"],
                )?,
                seconds: put(registry, Histogram::with_opts(former_seconds)?)?,
                records: put(registry, former_records?)?,
                changes: counter(
                    "external_dns_docker_dns_operations_total",
                    "Names changed at another server, summed over all publishers.",
                    &["op", "result"],
                )?,
            },
        })
    }

    /// Counts a cycle.
    pub(crate) fn count_cycle(&self, publisher: &str, is_good: bool, seconds: f64) {
        let result = result(is_good);
        self.cycles.with_label_values(&[publisher, result]).inc();
        self.seconds
            .with_label_values(&[publisher])
            .observe(seconds);
        self.former.cycles.with_label_values(&[result]).inc();
        self.former.seconds.observe(seconds);
    }

    /// Counts a change.
    pub(crate) fn count_change(&self, publisher: &str, op: Op, is_good: bool) {
        let (op, result) = (op.to_string(), result(is_good));
        self.changes
            .with_label_values(&[publisher, &op, result])
            .inc();
        self.former.changes.with_label_values(&[&op, result]).inc();
    }
}

/// A result in the words that both programs have.
fn result(is_good: bool) -> &'static str {
    if is_good { "success" } else { "error" }
}

/// Registers a collector.
fn put<C: Collector + Clone + 'static>(registry: &Registry, collector: C) -> prometheus::Result<C> {
    registry.register(Box::new(collector.clone()))?;
    Ok(collector)
}
