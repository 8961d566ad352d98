//! Prometheus metrics for the public address, mostly with the names that esddns uses.

use std::time::UNIX_EPOCH;

use prometheus::core::Collector;
use prometheus::{
    HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGaugeVec, Opts, Registry,
};

/// The Prometheus metrics for public address discovery and record updates.
pub(crate) struct WanMetrics {
    /// `esddns_dns_updates_total`
    pub(crate) updates: IntCounterVec,
    /// `esddns_dns_update_failures_total`
    pub(crate) failures: IntCounterVec,
    /// `esddns_dns_update_duration_seconds`
    pub(crate) duration: HistogramVec,
    /// `esddns_last_dns_update_timestamp`
    pub(crate) updated: IntGaugeVec,
    /// `esddns_state_in_sync`
    pub(crate) in_sync: IntGaugeVec,
    /// `esddns_current_wan_ip_info`
    pub(crate) address: IntGaugeVec,
    /// `esddns_wan_ip_changes_total`
    pub(crate) changes: IntCounter,
    /// `esddns_service_health`
    pub(crate) health: IntGaugeVec,
    /// `portolan_wan_last_success_timestamp_seconds`
    pub(crate) success: IntGaugeVec,
}

impl WanMetrics {
    pub(crate) fn register(registry: &Registry) -> prometheus::Result<Self> {
        let gauge = |name: &str, help: &str, label| {
            add(registry, IntGaugeVec::new(Opts::new(name, help), &[label])?)
        };
        let counter = |name: &str, help: &str, labels: &[&str]| {
            add(registry, IntCounterVec::new(Opts::new(name, help), labels)?)
        };
        let duration = HistogramOpts::new(
            "esddns_dns_update_duration_seconds",
            "Time for which a record was out of sync before it was updated.",
        );
        let duration = duration.buckets(vec![0.5, 1.0, 2.0, 5.0, 10.0, 30.0]);
        Ok(Self {
            updates: counter(
                "esddns_dns_updates_total",
                "Times that a record was changed to the public address.",
                &["domain", "record_type"],
            )?,
            failures: counter(
                "esddns_dns_update_failures_total",
                "Failed attempts to publish the record.",
                &["domain", "record_type", "error_type"],
            )?,
            duration: add(registry, HistogramVec::new(duration, &["domain"])?)?,
            updated: gauge(
                "esddns_last_dns_update_timestamp",
                "Unix time at which a name was last updated to the public address.",
                "domain",
            )?,
            in_sync: gauge(
                "esddns_state_in_sync",
                "Whether a name has the public address locally and at every publisher.",
                "domain",
            )?,
            address: gauge(
                "esddns_current_wan_ip_info",
                "The public addresses.",
                "ip_address",
            )?,
            changes: add(
                registry,
                IntCounter::new(
                    "esddns_wan_ip_changes_total",
                    "Changes of the public address.",
                )?,
            )?,
            health: gauge(
                "esddns_service_health",
                "Whether the last lookup of the public address reached its quorum.",
                "component",
            )?,
            success: gauge(
                "portolan_wan_last_success_timestamp_seconds",
                "Unix time at which a public address lookup last reached its quorum.",
                "family",
            )?,
        })
    }
}

/// Returns the current Unix time in seconds.
pub(crate) fn timestamp() -> i64 {
    UNIX_EPOCH
        .elapsed()
        .unwrap_or_default()
        .as_secs()
        .cast_signed()
}

/// Registers a metric family and returns it.
fn add<T: Collector + Clone + 'static>(registry: &Registry, family: T) -> prometheus::Result<T> {
    registry.register(Box::new(family.clone()))?;
    Ok(family)
}
