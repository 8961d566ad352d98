//! Metrics of forwarding and caching, under the names that CoreDNS dashboards use.

mod cache;
mod tally;

use std::fmt;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use cache::CacheMetricFamilies;
pub(crate) use cache::{CacheMetrics, CacheStoreMetrics};
use portolan_metrics::{Nested, metrics};
use portolan_proto::Rcode;
use prometheus::core::Collector as _;
use prometheus::{
    Histogram, HistogramVec, IntCounter, IntCounterVec, Registry, exponential_buckets,
};
pub(crate) use tally::WorkerUpstreamMetrics;

/// The Prometheus metric families of forwarding and caching. Clones share them.
#[derive(Clone)]
pub struct ForwardMetrics {
    inner: Arc<ForwardMetricCollectors>,
}

metrics! {
    /// The collectors behind a `ForwardMetrics` handle.
    struct ForwardMetricCollectors {
        broken: IntCounter =
            ("coredns_forward_healthcheck_broken_total", "Queries that found all upstreams down."),
        rejects: IntCounter = (
            "coredns_forward_max_concurrent_rejects_total",
            "Queries refused because too many were waiting for upstreams.",
        ),
        duration: HistogramVec = (
            "coredns_proxy_request_duration_seconds",
            "Time an upstream took to answer.",
            ["proxy_name", "to", "rcode"],
            duration_buckets()?,
        ),
        health_failures: IntCounterVec = (
            "coredns_proxy_healthcheck_failures_total",
            "Failed probes of an upstream.",
            ["proxy_name", "to"],
        ),
        connection_hits: IntCounterVec = (
            "coredns_proxy_conn_cache_hits_total",
            "Queries sent on a socket or connection that was open already.",
            ["proxy_name", "to", "proto"],
        ),
        connection_misses: IntCounterVec = (
            "coredns_proxy_conn_cache_misses_total",
            "Queries sent on a new socket or connection.",
            ["proxy_name", "to", "proto"],
        ),
        handshakes: IntCounterVec = (
            "portolan_forward_tls_handshakes_total",
            "TLS handshakes made with an upstream.",
            ["to", "kind"],
        ),
        hedges: IntCounterVec = (
            "portolan_forward_hedges_total",
            "Queries sent to another upstream because this one was slow.",
            ["to"],
        ),
        loops: IntCounterVec = (
            "portolan_forward_loops_total",
            "Queries that an upstream sent back to this server.",
            ["to"],
        ),
        /// Duplicates of some metrics under the names that older CoreDNS dashboards use.
        legacy: LegacyMetricFamilies = Nested,
        cache: CacheMetricFamilies = Nested,
    }
}

metrics! {
    /// The metric families under the names that CoreDNS used before 1.11.
    struct LegacyMetricFamilies {
        requests: IntCounterVec =
            ("coredns_forward_requests_total", "Queries sent to an upstream.", ["to"]),
        responses: IntCounterVec = (
            "coredns_forward_responses_total",
            "Responses received from an upstream.",
            ["to", "rcode"],
        ),
        duration: HistogramVec = (
            "coredns_forward_request_duration_seconds",
            "Time an upstream took to answer.",
            ["to", "rcode"],
            duration_buckets()?,
        ),
        health_failures: IntCounterVec =
            ("coredns_forward_healthcheck_failures_total", "Failed probes of an upstream.", ["to"]),
    }
}

/// The metric handles of one upstream.
#[derive(Debug)]
pub(crate) struct UpstreamMetrics {
    /// The metric families, for creating the series of a response code on first use.
    families: ForwardMetrics,
    /// The upstream as `address:port`.
    to: Arc<str>,
    /// Queries sent.
    requests: IntCounter,
    /// The counters of failed health probes, under the current and the legacy metric name.
    health_failures: [IntCounter; 2],
    /// Exchanges on a reused connection.
    connection_hits: IntCounter,
    /// Exchanges on a new connection.
    connection_misses: IntCounter,
    /// Exchanges over UDP, on a reused socket and on a new one.
    datagrams: [IntCounter; 2],
    /// TLS handshakes.
    handshakes: HandshakeMetrics,
    /// Queries that were also sent to another upstream.
    hedges: IntCounter,
    /// Queries caught in a forwarding loop.
    loops: IntCounter,
    /// The response metrics, indexed by response code.
    answers: [OnceLock<UpstreamRcodeMetrics>; 16],
}

/// The counters of TLS handshakes with one upstream.
#[derive(Clone, Debug)]
pub(crate) struct HandshakeMetrics {
    /// Full handshakes.
    full: IntCounter,
    /// Handshakes that resumed a session.
    resumed: IntCounter,
}

/// The metric handles for one upstream and response code.
#[derive(Debug)]
struct UpstreamRcodeMetrics {
    responses: IntCounter,
    /// The histograms of response times, under the current and the legacy metric name.
    durations: [Histogram; 2],
}

impl ForwardMetrics {
    /// Registers the metric families with `registry`.
    ///
    /// # Errors
    ///
    /// Fails if a family of the same name is already registered.
    pub fn register(registry: &Registry) -> prometheus::Result<Self> {
        let inner = Arc::new(ForwardMetricCollectors::register(registry)?);
        Ok(Self { inner })
    }

    /// Counts a query that found every upstream down.
    pub(crate) fn count_all_down(&self) {
        self.inner.broken.inc();
    }

    /// Counts a query that was refused because of the concurrency limit.
    pub(crate) fn rejected(&self) {
        self.inner.rejects.inc();
    }

    /// Creates the metric handles for the upstream at `addr`. `proto` is the label value for its
    /// connections.
    pub(crate) fn upstream(
        &self,
        addr: SocketAddr,
        proto: &str,
        is_encrypted: bool,
    ) -> UpstreamMetrics {
        let to = addr.to_string();
        let inner = &self.inner;
        let connections =
            |family: &IntCounterVec, proto| family.with_label_values(&[PROXY, &to, proto]);
        // Do not create series that can never be used.
        let handshakes = |kind| {
            if is_encrypted {
                inner.handshakes.with_label_values(&[to.as_str(), kind])
            } else {
                unregistered_counter()
            }
        };
        UpstreamMetrics {
            requests: inner.legacy.requests.with_label_values(&[&to]),
            health_failures: [
                inner.health_failures.with_label_values(&[PROXY, &to]),
                inner.legacy.health_failures.with_label_values(&[&to]),
            ],
            connection_hits: connections(&inner.connection_hits, proto),
            connection_misses: connections(&inner.connection_misses, proto),
            datagrams: if is_encrypted {
                [unregistered_counter(), unregistered_counter()]
            } else {
                [&inner.connection_hits, &inner.connection_misses]
                    .map(|family| connections(family, "udp"))
            },
            handshakes: HandshakeMetrics {
                full: handshakes("full"),
                resumed: handshakes("resumed"),
            },
            hedges: inner.hedges.with_label_values(&[&to]),
            loops: inner.loops.with_label_values(&[&to]),
            answers: Default::default(),
            families: self.clone(),
            to: to.into(),
        }
    }

    /// Creates the metric handles for one cache.
    pub(crate) fn cache(&self, server: &str, zones: &str, view: &str) -> CacheMetrics {
        self.inner.cache.handles(server, zones, view)
    }

    /// Returns the upstreams that have sent queries back to this server, each with the number of
    /// queries.
    pub fn loops(&self) -> Vec<(String, f64)> {
        let families = self.inner.loops.collect();
        families
            .iter()
            .flat_map(|family| family.get_metric())
            .filter_map(|metric| {
                let to = metric.get_label().first()?;
                let count = metric.get_counter().get_value();
                (count > 0.0).then(|| (to.value().to_owned(), count))
            })
            .collect()
    }
}

impl fmt::Debug for ForwardMetrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ForwardMetrics").finish_non_exhaustive()
    }
}

impl UpstreamMetrics {
    /// Counts a query that was sent.
    pub(crate) fn sent(&self) {
        self.requests.inc();
    }

    /// Returns the number of queries that were sent.
    pub(crate) fn requests(&self) -> u64 {
        self.requests.get()
    }

    /// Counts an answer.
    pub(crate) fn answered(&self, rcode: Rcode, after: Duration) {
        let Some(metrics) = self.answers_with(rcode) else {
            return;
        };
        metrics.responses.inc();
        for duration in &metrics.durations {
            duration.observe(after.as_secs_f64());
        }
    }

    /// Counts a failed probe.
    pub(crate) fn probe_failed(&self) {
        for counter in &self.health_failures {
            counter.inc();
        }
    }

    /// Counts an exchange over UDP.
    pub(crate) fn count_udp_exchange(&self, reused: bool) {
        let [hits, misses] = &self.datagrams;
        if reused {
            hits.inc();
        } else {
            misses.inc();
        }
    }

    /// Counts an exchange over a connection.
    pub(crate) fn count_connection_exchange(&self, reused: bool) {
        if reused {
            self.connection_hits.inc();
        } else {
            self.connection_misses.inc();
        }
    }

    /// Counts a query that was also sent to another upstream.
    pub(crate) fn hedged(&self) {
        self.hedges.inc();
    }

    /// Counts a query caught in a forwarding loop.
    pub(crate) fn looped(&self) {
        self.loops.inc();
    }

    pub(crate) fn handshakes(&self) -> &HandshakeMetrics {
        &self.handshakes
    }

    /// Returns the handles for a response code, or `None` for an extended code.
    fn answers_with(&self, rcode: Rcode) -> Option<&UpstreamRcodeMetrics> {
        let slot = self.answers.get(usize::from(rcode.0))?;
        Some(slot.get_or_init(|| self.answer(rcode)))
    }

    /// Creates the handles for a response code.
    fn answer(&self, rcode: Rcode) -> UpstreamRcodeMetrics {
        let inner = &self.families.inner;
        let rcode = rcode
            .mnemonic()
            .map_or_else(|| rcode.0.to_string(), str::to_owned);
        UpstreamRcodeMetrics {
            responses: inner
                .legacy
                .responses
                .with_label_values(&[&*self.to, &rcode]),
            durations: [
                inner
                    .duration
                    .with_label_values(&[PROXY, &*self.to, &rcode]),
                inner
                    .legacy
                    .duration
                    .with_label_values(&[&*self.to, &rcode]),
            ],
        }
    }
}

impl HandshakeMetrics {
    /// Counts a handshake.
    pub(crate) fn count(&self, resumed: bool) {
        if resumed {
            self.resumed.inc();
        } else {
            self.full.inc();
        }
    }
}

/// Creates a counter that is not registered, and therefore not exported.
fn unregistered_counter() -> IntCounter {
    IntCounter::new("nothing", "Nothing.").expect("a constant name is valid")
}

/// Returns buckets that double from 250 µs to 8.192 s.
fn duration_buckets() -> prometheus::Result<Vec<f64>> {
    exponential_buckets(0.00025, 2.0, 16)
}

/// The value of the metric label `proxy_name`.
const PROXY: &str = "forward";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metric_names_match_the_dashboards() {
        let registry = Registry::new();
        let families = ForwardMetrics::register(&registry).unwrap();
        let upstream = families.upstream("192.0.2.53:53".parse().unwrap(), "tcp", false);
        upstream.sent();
        upstream.count_udp_exchange(true);
        upstream.count_connection_exchange(true);
        upstream.probe_failed();
        upstream.answered(Rcode::NOERROR, Duration::from_millis(1));
        families.cache("dns://:54", ".", "").requests.inc();
        let names: Vec<String> = registry
            .gather()
            .iter()
            .map(|family| family.name().to_owned())
            .collect();
        assert_eq!(
            names,
            [
                "coredns_cache_drops_total",
                "coredns_cache_entries",
                "coredns_cache_evictions_total",
                "coredns_cache_hits_total",
                "coredns_cache_misses_total",
                "coredns_cache_prefetch_total",
                "coredns_cache_requests_total",
                "coredns_cache_served_stale_total",
                "coredns_forward_healthcheck_broken_total",
                "coredns_forward_healthcheck_failures_total",
                "coredns_forward_max_concurrent_rejects_total",
                "coredns_forward_request_duration_seconds",
                "coredns_forward_requests_total",
                "coredns_forward_responses_total",
                "coredns_proxy_conn_cache_hits_total",
                "coredns_proxy_conn_cache_misses_total",
                "coredns_proxy_healthcheck_failures_total",
                "coredns_proxy_request_duration_seconds",
                "portolan_cache_size_bytes",
                "portolan_forward_hedges_total",
                "portolan_forward_loops_total",
            ]
        );
    }

    #[test]
    fn the_families_cannot_be_registered_twice() {
        let registry = Registry::new();
        ForwardMetrics::register(&registry).unwrap();
        assert!(ForwardMetrics::register(&registry).is_err());
    }
}
