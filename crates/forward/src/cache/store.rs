//! One half of a cache: entries by key, within bounds.
//!
//! Which entry goes when there is no room is decided by quick-cache's kind of
//! CLOCK-Pro: an entry that was never asked for again goes before one that
//! was, so that a million names that are asked for once do not drive out the
//! few that everybody asks for.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering;

use quick_cache::DefaultHashBuilder;
use quick_cache::Lifecycle;
use quick_cache::OptionsBuilder;
use quick_cache::Weighter;
use quick_cache::sync;

use super::CacheEntry;
use super::FlushSelector;
use super::config::StoreLimits;
use super::key::CacheKey;
use crate::metrics::StoreMetrics;

/// Entries by key. The number of entries and the octets they take are both
/// bounded.
#[derive(Debug)]
pub(crate) struct CacheStore {
    /// The entries.
    entries:
        sync::Cache<Box<[u8]>, Arc<CacheEntry>, EntryWeighter, DefaultHashBuilder, EvictionCounter>,
    /// Metrics.
    metrics: StoreMetrics,
}

/// Weighs an entry by the octets it takes. Each weighs at least what it would
/// if as many as may be shared all octets, so that one bound is for both.
#[derive(Clone, Debug)]
struct EntryWeighter {
    /// The least weight.
    min_weight: u64,
}

/// Octets that a shard has room for: several of the largest answers.
const MIN_SHARD_SIZE: u64 = 256 << 10;

/// Most shards, each with a lock of its own.
const MAX_SHARDS: u64 = 16;

/// Less than any entry takes.
const SMALLEST_ENTRY: u64 = 256;

/// Counts the entries that have to make room.
#[derive(Clone, Debug)]
struct EvictionCounter(StoreMetrics);

// === impl Store ===

impl CacheStore {
    /// An empty store.
    pub(super) fn new(bounds: StoreLimits, metrics: StoreMetrics) -> Self {
        let min_weight = bounds.octets / bounds.entries.max(1);
        let weight = match min_weight {
            0 => bounds.octets,
            least => least.saturating_mul(bounds.entries),
        };
        // This bounds how many evicted keys are remembered, too.
        let expected = bounds.entries.min(bounds.octets / SMALLEST_ENTRY);
        let shards = 1 << (weight / MIN_SHARD_SIZE).clamp(1, MAX_SHARDS).ilog2();
        let options = OptionsBuilder::new()
            .estimated_items_capacity(usize::try_from(expected).unwrap_or(usize::MAX))
            .weight_capacity(weight)
            .shards(shards)
            .build()
            .expect("the capacities are set");
        Self {
            entries: sync::Cache::with_options(
                options,
                EntryWeighter { min_weight },
                DefaultHashBuilder::default(),
                EvictionCounter(metrics.clone()),
            ),
            metrics,
        }
    }

    /// The entry under a key.
    pub(crate) fn get(&self, key: &CacheKey) -> Option<Arc<CacheEntry>> {
        self.entries.get(key.as_octets())
    }

    /// The same, which does not count as a use of the entry.
    pub(crate) fn peek(&self, key: &CacheKey) -> Option<Arc<CacheEntry>> {
        self.entries.peek(key.as_octets())
    }

    /// Puts an entry under a key.
    pub(crate) fn insert(&self, key: &CacheKey, mut entry: CacheEntry) {
        entry.count_memory(key, &self.metrics);
        if let Some(before) = self.entries.peek(key.as_octets()) {
            entry.inherit(&before);
        }
        self.entries.insert(key.as_octets().into(), Arc::new(entry));
    }

    /// Drops the entry under a key.
    pub(crate) fn remove(&self, key: &CacheKey) {
        self.entries.remove(key.as_octets());
    }

    /// Drops the entries of some names. Says how many those were.
    pub(super) fn flush(&self, names: &FlushSelector) -> usize {
        let dropped = AtomicUsize::new(0);
        self.entries.retain(|key, _| {
            let is_match =
                CacheKey::parts_of(key).is_some_and(|(name, qtype)| names.matches(name, qtype));
            dropped.fetch_add(usize::from(is_match), Ordering::Relaxed);
            !is_match
        });
        dropped.into_inner()
    }

    /// How many entries there are.
    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// The metrics.
    pub(crate) fn metrics(&self) -> &StoreMetrics {
        &self.metrics
    }
}

// === impl ByWeight ===

impl Weighter<Box<[u8]>, Arc<CacheEntry>> for EntryWeighter {
    fn weight(&self, _key: &Box<[u8]>, entry: &Arc<CacheEntry>) -> u64 {
        entry.octets().max(self.min_weight)
    }
}

// === impl CountEvictions ===

impl Lifecycle<Box<[u8]>, Arc<CacheEntry>> for EvictionCounter {
    type RequestState = ();

    fn on_evict(&self, (): &mut (), _key: Box<[u8]>, entry: Arc<CacheEntry>) {
        // Nor does one that a newer one of its own key takes the place of
        // make room.
        if !entry.is_replaced() {
            self.0.evictions.inc();
        }
    }
}
