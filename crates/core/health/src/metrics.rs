//! Prometheus metrics of health checks.

use std::time::{Duration, UNIX_EPOCH};

use portolan_metrics::metrics;
use prometheus::{DEFAULT_BUCKETS, Gauge, Histogram, IntCounter, IntCounterVec};

metrics! {
    /// The Prometheus metrics of health check probes.
    pub(crate) struct ProbeMetrics {
        results: IntCounterVec =
            ("portolan_checks_total", "Probes, by kind and result.", ["kind", "result"]),
        seconds: Histogram = (
            "portolan_check_seconds",
            "Duration of health check probes.",
            DEFAULT_BUCKETS.to_vec(),
        ),
        pub(crate) late: IntCounter =
            ("portolan_check_late_total", "Probes sent more than a second late."),
        last: Gauge =
            ("portolan_check_last_timestamp_seconds", "Unix time at which the last probe ended."),
    }
}

impl ProbeMetrics {
    /// Counts a probe that has just ended.
    pub(crate) fn count(&self, kind: &str, result: &str, took: Duration) {
        self.results.with_label_values(&[kind, result]).inc();
        self.seconds.observe(took.as_secs_f64());
        self.last
            .set(UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64());
    }
}
