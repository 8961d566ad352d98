//! A bounded map of cache entries; a cache has one for positive and one for negative answers.
//!
//! Eviction follows quick-cache's variant of CLOCK-Pro: entries that were never hit are evicted
//! before those that were, so that a million one-off names do not displace the few popular ones.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use portolan_proto::{Name, Rtype};
use quick_cache::{DefaultHashBuilder, Lifecycle, OptionsBuilder, Weighter, sync};

use super::config::CacheStoreLimits;
use super::key::{CacheKey, CacheKeyRef};
use super::{CacheEntry, CacheFlushSelector};
use crate::metrics::CacheStoreMetrics;

/// A concurrent map of cache entries, bounded in both entry count and memory.
#[derive(Debug)]
pub(crate) struct CacheStore {
    entries: sync::Cache<
        CacheKey,
        Arc<CacheEntry>,
        CacheEntryWeighter,
        DefaultHashBuilder,
        EvictionCounter,
    >,
    metrics: CacheStoreMetrics,
}

/// Weighs an entry by its memory use, but at least by the memory limit divided by the entry limit,
/// so that one weight limit enforces both.
#[derive(Clone, Debug)]
struct CacheEntryWeighter {
    min_weight: u64,
}

/// The minimum capacity of a shard, in octets: enough for several of the largest answers.
const MIN_SHARD_SIZE: u64 = 256 << 10;

/// Maximum number of shards. Each has its own lock.
const MAX_SHARDS: u64 = 16;

/// The share of the capacity for entries that have been hit or were stored first. New names use the
/// rest, because they displace none of those, even expired ones, until they are hit.
const HOT_SHARE: f64 = 0.5;

/// A lower bound on the memory of an entry, in octets.
const SMALLEST_ENTRY: u64 = 400;

/// A quick-cache lifecycle hook that counts evictions.
#[derive(Clone, Debug)]
struct EvictionCounter(CacheStoreMetrics);

impl CacheStore {
    pub(super) fn new(bounds: CacheStoreLimits, metrics: CacheStoreMetrics) -> Self {
        // Every entry weighs at least its share of the memory, so one capacity enforces both limits.
        let min_weight = bounds.octets / bounds.entries.max(1);
        let weight_capacity = match min_weight {
            0 => bounds.octets,
            _ => min_weight.saturating_mul(bounds.entries),
        };
        // This bounds how many evicted keys are remembered, too.
        let expected_entries = bounds.entries.min(bounds.octets / SMALLEST_ENTRY);
        let shards = 1
            << (weight_capacity / MIN_SHARD_SIZE)
                .clamp(1, MAX_SHARDS)
                .ilog2();
        let options = OptionsBuilder::new()
            .estimated_items_capacity(usize::try_from(expected_entries).unwrap_or(usize::MAX))
            .weight_capacity(weight_capacity)
            .hot_allocation(HOT_SHARE)
            .shards(shards)
            .build()
            .expect("the capacities are set");
        Self {
            entries: sync::Cache::with_options(
                options,
                CacheEntryWeighter { min_weight },
                DefaultHashBuilder::default(),
                EvictionCounter(metrics.clone()),
            ),
            metrics,
        }
    }

    pub(crate) fn get(&self, key: CacheKeyRef<'_>) -> Option<Arc<CacheEntry>> {
        self.entries.get(&key)
    }

    /// Returns the entry for `key` without marking it as used.
    pub(crate) fn peek(&self, key: CacheKeyRef<'_>) -> Option<Arc<CacheEntry>> {
        self.entries.peek(&key)
    }

    pub(crate) fn insert(&self, key: CacheKey, entry: Arc<CacheEntry>) {
        if let Some(before) = self.entries.peek(&key) {
            entry.inherit(&before);
        }
        self.entries.insert(key, entry);
    }

    pub(crate) fn remove(&self, key: CacheKeyRef<'_>) {
        self.entries.remove(&key);
    }

    /// Removes the entries that match `names`, and returns their number.
    pub(super) fn flush(&self, names: &CacheFlushSelector) -> usize {
        let dropped = AtomicUsize::new(0);
        self.entries.retain(|key, _| {
            let is_match = names.matches(&key.name, key.parameters.qtype);
            dropped.fetch_add(usize::from(is_match), Ordering::Relaxed);
            !is_match
        });
        dropped.into_inner()
    }

    /// Adds the entries of `other` whose questions are `wanted`. Both stores share them afterwards.
    pub(super) fn copy_from(&self, other: &Self, wanted: &mut dyn FnMut(&Name, Rtype) -> bool) {
        for (key, entry) in other.entries.iter() {
            if wanted(&key.name, key.parameters.qtype) {
                self.entries.insert(key, entry);
            }
        }
    }

    /// Returns the names of up to `limit` entries for IPv4 addresses, in no particular order.
    pub(crate) fn host_names(&self, limit: usize) -> Vec<Name> {
        self.entries
            .iter()
            .filter(|(key, _)| key.parameters.qtype == Rtype::A)
            .map(|(key, _)| key.name)
            .take(limit)
            .collect()
    }

    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(crate) fn metrics(&self) -> &CacheStoreMetrics {
        &self.metrics
    }
}

impl Weighter<CacheKey, Arc<CacheEntry>> for CacheEntryWeighter {
    fn weight(&self, _key: &CacheKey, entry: &Arc<CacheEntry>) -> u64 {
        entry.octets().max(self.min_weight)
    }
}

impl Lifecycle<CacheKey, Arc<CacheEntry>> for EvictionCounter {
    type RequestState = ();

    fn on_evict(&self, (): &mut (), _key: CacheKey, entry: Arc<CacheEntry>) {
        // Replacement by a newer entry with the same key is not an eviction.
        if !entry.is_replaced() {
            self.0.evictions.inc();
        }
    }
}
