//! Metrics of the response caches.

use prometheus::{IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts, Registry};

use super::{counters, register_family};

/// The metric families that all response caches share.
pub(super) struct CacheMetricFamilies {
    /// The number of entries.
    entries: IntGaugeVec,
    /// The memory used by the entries, in octets.
    size: IntGaugeVec,
    hits: IntCounterVec,
    evictions: IntCounterVec,
    requests: IntCounterVec,
    misses: IntCounterVec,
    /// The number of cache entries that were refreshed before they expired.
    prefetches: IntCounterVec,
    /// The number of responses that were not cached because their question did not match the query.
    drops: IntCounterVec,
    /// Answers from expired entries.
    stale: IntCounterVec,
}

/// The metric handles of one response cache.
#[derive(Clone, Debug)]
pub(crate) struct CacheMetrics {
    /// The metrics of the positive store.
    pub(crate) success: CacheStoreMetrics,
    /// The metrics of the negative store.
    pub(crate) denial: CacheStoreMetrics,
    pub(crate) requests: IntCounter,
    pub(crate) misses: IntCounter,
    /// The number of cache entries that were refreshed before they expired.
    pub(crate) prefetches: IntCounter,
    /// The number of responses that were not cached because their question did not match the query.
    pub(crate) drops: IntCounter,
    /// Answers from expired entries.
    pub(crate) stale: IntCounter,
}

/// The metric handles of a cache's positive or negative store.
#[derive(Clone, Debug)]
pub(crate) struct CacheStoreMetrics {
    /// The number of entries.
    pub(crate) entries: IntGauge,
    /// The memory used by the entries, in octets.
    pub(crate) size: IntGauge,
    pub(crate) hits: IntCounter,
    pub(crate) evictions: IntCounter,
}

impl CacheMetricFamilies {
    pub(super) fn register(registry: &Registry) -> prometheus::Result<Self> {
        let stores = ["server", "type", "zones", "view"];
        let whole = ["server", "zones", "view"];
        let of_store = |name, help| counters(registry, name, help, &stores);
        let of_cache = |name, help| counters(registry, name, help, &whole);
        let gauges = |name, help| {
            let gauges = IntGaugeVec::new(Opts::new(name, help), &stores)?;
            register_family(registry, gauges)
        };
        Ok(Self {
            entries: gauges("coredns_cache_entries", "Entries in the cache.")?,
            size: gauges(
                "portolan_cache_size_bytes",
                "Bytes used by the entries of the cache.",
            )?,
            hits: of_store("coredns_cache_hits_total", "Answers from the cache.")?,
            evictions: of_store(
                "coredns_cache_evictions_total",
                "Entries evicted from the cache.",
            )?,
            requests: of_cache("coredns_cache_requests_total", "Cache lookups.")?,
            misses: of_cache(
                "coredns_cache_misses_total",
                "Cache lookups that found no answer.",
            )?,
            prefetches: of_cache(
                "coredns_cache_prefetch_total",
                "Entries refreshed before they expired.",
            )?,
            drops: of_cache(
                "coredns_cache_drops_total",
                "Responses not cached because they do not match the query.",
            )?,
            stale: of_cache(
                "coredns_cache_served_stale_total",
                "Answers from entries that had expired.",
            )?,
        })
    }

    /// Creates the metric handles for one cache.
    pub(super) fn handles(&self, server: &str, zones: &str, view: &str) -> CacheMetrics {
        let labels = [server, zones, view];
        let store = |kind| {
            let labels = [server, kind, zones, view];
            CacheStoreMetrics {
                entries: self.entries.with_label_values(&labels),
                size: self.size.with_label_values(&labels),
                hits: self.hits.with_label_values(&labels),
                evictions: self.evictions.with_label_values(&labels),
            }
        };
        CacheMetrics {
            success: store("success"),
            denial: store("denial"),
            requests: self.requests.with_label_values(&labels),
            misses: self.misses.with_label_values(&labels),
            prefetches: self.prefetches.with_label_values(&labels),
            drops: self.drops.with_label_values(&labels),
            stale: self.stale.with_label_values(&labels),
        }
    }
}
