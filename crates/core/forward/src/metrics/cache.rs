//! Metrics of the response caches.

use portolan_metrics::metrics;
use prometheus::{IntCounter, IntCounterVec, IntGauge, IntGaugeVec};

metrics! {
    /// The metric families that all response caches share.
    pub(super) struct CacheMetricFamilies {
        entries: IntGaugeVec =
            ("coredns_cache_entries", "Entries in the cache.", ["server", "type", "zones", "view"]),
        size: IntGaugeVec = (
            "portolan_cache_size_bytes",
            "Bytes used by the entries of the cache.",
            ["server", "type", "zones", "view"],
        ),
        hits: IntCounterVec = (
            "coredns_cache_hits_total",
            "Answers from the cache.",
            ["server", "type", "zones", "view"],
        ),
        evictions: IntCounterVec = (
            "coredns_cache_evictions_total",
            "Entries evicted from the cache.",
            ["server", "type", "zones", "view"],
        ),
        requests: IntCounterVec =
            ("coredns_cache_requests_total", "Cache lookups.", ["server", "zones", "view"]),
        misses: IntCounterVec = (
            "coredns_cache_misses_total",
            "Cache lookups that found no answer.",
            ["server", "zones", "view"],
        ),
        prefetches: IntCounterVec = (
            "coredns_cache_prefetch_total",
            "Entries refreshed before they expired.",
            ["server", "zones", "view"],
        ),
        drops: IntCounterVec = (
            "coredns_cache_drops_total",
            "Responses not cached because they do not match the query.",
            ["server", "zones", "view"],
        ),
        stale: IntCounterVec = (
            "coredns_cache_served_stale_total",
            "Answers from entries that had expired.",
            ["server", "zones", "view"],
        ),
    }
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
