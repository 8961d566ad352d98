//! Prometheus metrics for Traefik files.

use portolan_metrics::{GaugeShare, Metric, metrics};
use portolan_proto::Rtype;
use prometheus::{IntCounter, IntCounterVec, IntGauge, Registry};

metrics! {
    /// The metrics of all `traefik-externals` directives. Clones share the same metrics.
    #[derive(Clone, Debug)]
    pub struct TraefikMetrics {
        records: IntGauge =
            ("coredns_traefik_externals_records_total", "Names in the rules of Traefik's files."),
        bad_routers: IntGauge = (
            "portolan_traefik_externals_bad_routers",
            "Traefik routers that are ignored, wholly or in part.",
        ),
        pub(crate) reloads: IntCounter = (
            "coredns_traefik_externals_reloads_total",
            "Times that Traefik's files were read again after a change.",
        ),
        pub(crate) parse_errors: IntCounter = (
            "coredns_traefik_externals_parse_errors_total",
            "Traefik files that could not be read; their previous names are kept.",
        ),
        queries: QueryCounters = (
            "coredns_traefik_externals_queries_total",
            "Address queries that no earlier directive answered, by type and result.",
        ),
    }
}

/// The query counters, by type (A, AAAA) and then by result (success, miss).
#[derive(Clone, Debug)]
struct QueryCounters([[IntCounter; 2]; 2]);

/// One directive's contribution to the Traefik gauges. Dropping this removes the contribution.
#[derive(Debug)]
pub(crate) struct TraefikGauges {
    records: GaugeShare,
    bad_routers: GaugeShare,
}

impl Metric<(&str, &str)> for QueryCounters {
    fn declare(registry: &Registry, (name, help): (&str, &str)) -> prometheus::Result<Self> {
        let queries = IntCounterVec::declare(registry, (name, help, ["type", "result"]))?;
        Ok(Self(["A", "AAAA"].map(|qtype| {
            ["success", "miss"].map(|result| queries.with_label_values(&[qtype, result]))
        })))
    }
}

impl TraefikMetrics {
    /// Counts an A or AAAA query that no earlier directive answered. Other types are ignored.
    pub fn count_query(&self, qtype: Rtype, is_known: bool) {
        let [v4, v6] = &self.queries.0;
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
            records: GaugeShare::new(self.records.clone()),
            bad_routers: GaugeShare::new(self.bad_routers.clone()),
        }
    }
}

impl TraefikGauges {
    /// Sets the directive's current counts.
    pub(crate) fn set(&self, records: usize, bad_routers: usize) {
        self.records.set(records);
        self.bad_routers.set(bad_routers);
    }
}
