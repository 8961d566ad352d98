//! Metrics of caches.

use prometheus::IntCounter;
use prometheus::IntCounterVec;
use prometheus::IntGauge;
use prometheus::IntGaugeVec;
use prometheus::Opts;
use prometheus::Registry;

use super::counters;
use super::register_family;

/// The families of the cache.
pub(super) struct CacheFamilies {
    /// Entries held.
    entries: IntGaugeVec,
    /// Octets that they take.
    size: IntGaugeVec,
    /// Answers from the cache.
    hits: IntCounterVec,
    /// Entries that had to make room.
    evictions: IntCounterVec,
    /// Questions put to the cache.
    requests: IntCounterVec,
    /// Questions it had no answer to.
    misses: IntCounterVec,
    /// Refreshes before expiry.
    prefetches: IntCounterVec,
    /// Responses not kept because they answer another question.
    drops: IntCounterVec,
    /// Answers from expired entries.
    stale: IntCounterVec,
}

/// Handles of one cache.
#[derive(Clone, Debug)]
pub(crate) struct CacheMetrics {
    /// Of the positive answers.
    pub(crate) success: StoreMetrics,
    /// Of the negative answers.
    pub(crate) denial: StoreMetrics,
    /// Questions.
    pub(crate) requests: IntCounter,
    /// Questions without an answer.
    pub(crate) misses: IntCounter,
    /// Refreshes before expiry.
    pub(crate) prefetches: IntCounter,
    /// Responses that answer another question.
    pub(crate) drops: IntCounter,
    /// Answers from expired entries.
    pub(crate) stale: IntCounter,
}

/// Handles of one half of a cache.
#[derive(Clone, Debug)]
pub(crate) struct StoreMetrics {
    /// Entries held.
    pub(crate) entries: IntGauge,
    /// Octets that they take.
    pub(crate) size: IntGauge,
    /// Answers.
    pub(crate) hits: IntCounter,
    /// Entries that made room.
    pub(crate) evictions: IntCounter,
}

// === impl CacheFamilies ===

impl CacheFamilies {
    /// Registers the families.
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

    /// Handles of one cache.
    pub(super) fn handles(&self, server: &str, zones: &str, view: &str) -> CacheMetrics {
        let labels = [server, zones, view];
        let store = |kind| {
            let labels = [server, kind, zones, view];
            StoreMetrics {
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
