//! Prometheus metrics of health checks.

use std::time::{Duration, UNIX_EPOCH};

use prometheus::{Gauge, Histogram, HistogramOpts, IntCounter, IntCounterVec, Opts, Registry};

/// The Prometheus metrics of health check probes.
pub(crate) struct ProbeMetrics {
    /// The number of probes by kind and result, exported as `portolan_checks_total`.
    results: IntCounterVec,
    /// The duration of probes, exported as `portolan_check_seconds`.
    seconds: Histogram,
    /// The number of probes that started late, exported as `portolan_check_late_total`.
    pub(crate) late: IntCounter,
    /// The Unix time of the latest probe, exported as `portolan_check_last_timestamp_seconds`.
    last: Gauge,
}

impl ProbeMetrics {
    pub(crate) fn register(registry: &Registry) -> prometheus::Result<Self> {
        let families = Self {
            results: IntCounterVec::new(
                Opts::new("portolan_checks_total", "Probes, by kind and result."),
                &["kind", "result"],
            )?,
            seconds: Histogram::with_opts(HistogramOpts::new(
                "portolan_check_seconds",
                "Duration of health check probes.",
            ))?,
            late: IntCounter::new(
                "portolan_check_late_total",
                "Probes sent more than a second late.",
            )?,
            last: Gauge::new(
                "portolan_check_last_timestamp_seconds",
                "Unix time at which the last probe ended.",
            )?,
        };
        registry.register(Box::new(families.results.clone()))?;
        registry.register(Box::new(families.seconds.clone()))?;
        registry.register(Box::new(families.late.clone()))?;
        registry.register(Box::new(families.last.clone()))?;
        Ok(families)
    }

    /// Counts a probe that has just ended.
    pub(crate) fn count(&self, kind: &str, result: &str, took: Duration) {
        self.results.with_label_values(&[kind, result]).inc();
        self.seconds.observe(took.as_secs_f64());
        self.last
            .set(UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64());
    }
}
