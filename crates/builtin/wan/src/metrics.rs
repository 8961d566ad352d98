//! Prometheus metrics for the public address, mostly with the names that esddns uses.

use portolan_metrics::metrics;
use prometheus::{HistogramVec, IntCounter, IntCounterVec, IntGaugeVec};

metrics! {
    /// The Prometheus metrics for public address discovery and record updates.
    pub(crate) struct WanMetrics {
        pub(crate) updates: IntCounterVec = (
            "esddns_dns_updates_total",
            "Times that a record was changed to the public address.",
            ["domain", "record_type"],
        ),
        pub(crate) failures: IntCounterVec = (
            "esddns_dns_update_failures_total",
            "Failed attempts to publish the record.",
            ["domain", "record_type", "error_type"],
        ),
        pub(crate) duration: HistogramVec = (
            "esddns_dns_update_duration_seconds",
            "Time for which a record was out of sync before it was updated.",
            ["domain"],
            vec![0.5, 1.0, 2.0, 5.0, 10.0, 30.0],
        ),
        pub(crate) updated: IntGaugeVec = (
            "esddns_last_dns_update_timestamp",
            "Unix time at which a name was last updated to the public address.",
            ["domain"],
        ),
        pub(crate) in_sync: IntGaugeVec = (
            "esddns_state_in_sync",
            "Whether a name has the public address locally and at every publisher.",
            ["domain"],
        ),
        pub(crate) address: IntGaugeVec =
            ("esddns_current_wan_ip_info", "The public addresses.", ["ip_address"]),
        pub(crate) changes: IntCounter =
            ("esddns_wan_ip_changes_total", "Changes of the public address."),
        pub(crate) health: IntGaugeVec = (
            "esddns_service_health",
            "Whether the last lookup of the public address reached its quorum.",
            ["component"],
        ),
        pub(crate) success: IntGaugeVec = (
            "portolan_wan_last_success_timestamp_seconds",
            "Unix time at which a public address lookup last reached its quorum.",
            ["family"],
        ),
    }
}

/// Returns the current Unix time in seconds.
pub(crate) fn timestamp() -> i64 {
    portolan_runtime::clock::unix_time().as_secs().cast_signed()
}
