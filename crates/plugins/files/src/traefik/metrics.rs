//! Prometheus metrics for Traefik files.

use portolan_proto::Rtype;
use prometheus::{IntCounter, IntCounterVec, IntGauge, Opts, Registry};

/// The metrics of all `traefik-externals` directives. Clones share the same metrics.
#[derive(Clone, Debug)]
pub struct TraefikMetrics {
    /// The number of loaded names.
    records: IntGauge,
    /// The number of skipped routers.
    bad_routers: IntGauge,
    /// The number of scans that found a change.
    pub(crate) reloads: IntCounter,
    /// The number of files that could not be read or parsed.
    pub(crate) parse_errors: IntCounter,
    /// The query counters, indexed by type (A, AAAA) and then by whether the name was known (known
    /// first).
    queries: [[IntCounter; 2]; 2],
}

/// One directive's contribution to the Traefik gauges. Dropping this removes the contribution.
#[derive(Debug)]
pub(crate) struct TraefikGauges {
    families: TraefikMetrics,
    records: i64,
    bad_routers: i64,
}

impl TraefikMetrics {
    /// Creates the metrics and adds them to `registry`.
    ///
    /// # Errors
    ///
    /// Fails if the registry already contains a metric with one of the names.
    pub fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let queries = IntCounterVec::new(
            Opts::new(
                "coredns_traefik_externals_queries_total",
                "Address queries that no earlier directive answered, by type and result.",
            ),
            &["type", "result"],
        )?;
        registry.register(Box::new(queries.clone()))?;
        let families = Self {
            queries: ["A", "AAAA"].map(|qtype| {
                ["success", "miss"].map(|result| queries.with_label_values(&[qtype, result]))
            }),
            records: IntGauge::new(
                "coredns_traefik_externals_records_total",
                "Names in the rules of Traefik's files.",
            )?,
            bad_routers: IntGauge::new(
                "portolan_traefik_externals_bad_routers",
                "Traefik routers that are ignored, wholly or in part.",
            )?,
            reloads: IntCounter::new(
                "coredns_traefik_externals_reloads_total",
                "Times that Traefik's files were read again after a change.",
            )?,
            parse_errors: IntCounter::new(
                "coredns_traefik_externals_parse_errors_total",
                "Traefik files that could not be read; their previous names are kept.",
            )?,
        };
        registry.register(Box::new(families.records.clone()))?;
        registry.register(Box::new(families.bad_routers.clone()))?;
        registry.register(Box::new(families.reloads.clone()))?;
        registry.register(Box::new(families.parse_errors.clone()))?;
        Ok(families)
    }

    /// Counts an A or AAAA query that no earlier directive answered. Other types are ignored.
    pub fn count_query(&self, qtype: Rtype, is_known: bool) {
        let [v4, v6] = &self.queries;
        let [success, miss] = match qtype {
            Rtype::A => v4,
            Rtype::AAAA => v6,
            _ => return,
        };
        if is_known { success.inc() } else { miss.inc() }
    }

    /// Returns a new contribution to the gauges, initially zero.
    pub(crate) fn share(&self) -> TraefikGauges {
        TraefikGauges {
            families: self.clone(),
            records: 0,
            bad_routers: 0,
        }
    }
}

impl TraefikGauges {
    /// Sets the directive's current counts.
    pub(crate) fn set(&mut self, records: usize, bad_routers: usize) {
        update_gauge(&self.families.records, &mut self.records, records);
        update_gauge(
            &self.families.bad_routers,
            &mut self.bad_routers,
            bad_routers,
        );
    }
}

impl Drop for TraefikGauges {
    fn drop(&mut self) {
        self.set(0, 0);
    }
}

/// Sets `part`, one directive's share of `gauge`, to `value`, and adjusts the gauge by the
/// difference.
fn update_gauge(gauge: &IntGauge, part: &mut i64, value: usize) {
    let value = i64::try_from(value).unwrap_or(i64::MAX);
    gauge.add(value - *part);
    *part = value;
}
