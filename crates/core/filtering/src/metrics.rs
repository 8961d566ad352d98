//! The Prometheus metrics of block lists.

use portolan_metrics::metrics;
use prometheus::{IntCounter, IntCounterVec, IntGauge, IntGaugeVec};

metrics! {
    /// The metric families, which all have the label `list`.
    #[derive(Clone, Debug)]
    pub struct BlocklistMetrics {
        blocked: IntCounterVec = (
            "portolan_blocklist_blocked_queries_total",
            "Blocked queries, by the list or kind of rule that blocked them.",
            ["list"],
        ),
        failures: IntCounterVec = (
            "portolan_blocklist_update_failures_total",
            "Failed attempts to download or read a list.",
            ["list"],
        ),
        rules: IntGaugeVec = ("portolan_blocklist_rules", "Rules in use, by list.", ["list"]),
        skipped_lines: IntGaugeVec = (
            "portolan_blocklist_skipped_lines",
            "Lines of a list that were not understood.",
            ["list"],
        ),
        last_success: IntGaugeVec = (
            "portolan_blocklist_last_success_timestamp_seconds",
            "Unix time at which a list was last read or confirmed by its server.",
            ["list"],
        ),
    }
}

/// The series of one list.
#[derive(Debug)]
pub struct ListMetrics {
    /// Blocked queries.
    pub blocked: IntCounter,
    /// Failed attempts to download or read the list.
    pub failures: IntCounter,
    /// Rules in use.
    pub rules: IntGauge,
    /// Lines that were not understood.
    pub skipped_lines: IntGauge,
    /// The Unix time at which the list was last read or confirmed.
    pub last_success: IntGauge,
}

impl BlocklistMetrics {
    /// Returns the counter of the queries that a list or a kind of rule has blocked.
    pub fn blocked(&self, label: &str) -> IntCounter {
        self.blocked.with_label_values(&[label])
    }

    pub(crate) fn add_list(&self, source: &str) -> ListMetrics {
        ListMetrics {
            blocked: self.blocked(source),
            failures: self.failures.with_label_values(&[source]),
            rules: self.rules.with_label_values(&[source]),
            skipped_lines: self.skipped_lines.with_label_values(&[source]),
            last_success: self.last_success.with_label_values(&[source]),
        }
    }

    pub(crate) fn remove_list(&self, source: &str) {
        for family in [&self.blocked, &self.failures] {
            drop(family.remove_label_values(&[source]));
        }
        for family in [&self.rules, &self.skipped_lines, &self.last_success] {
            drop(family.remove_label_values(&[source]));
        }
    }
}
