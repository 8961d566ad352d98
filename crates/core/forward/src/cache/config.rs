//! The configuration of the response cache.

use std::time::Duration;

use portolan_proto::Name;

/// The settings of a `cache` directive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CacheConfig {
    /// The zones whose names are cached. The directive defaults to those of its block.
    pub zones: Vec<Name>,
    /// The limits for positive answers. Default: 9,984 entries, with TTLs from 5 s to 3600 s.
    pub success: CacheStoreConfig,
    /// The limits for negative answers. Default: 9,984 entries, with TTLs from 5 s to 1800 s.
    pub denial: CacheStoreConfig,
    /// The memory limit for all entries, in octets. Default: 840 per entry of capacity, which is 16
    /// MiB for the default capacities. It is split between the stores in proportion to their
    /// capacities.
    pub max_size: Option<u64>,
    /// The settings for refreshing popular entries before they expire. `None`, the default,
    /// disables prefetching.
    pub prefetch: Option<PrefetchConfig>,
    /// The settings for serving expired entries. With `None`, the default, they are never served.
    pub serve_stale: Option<ServeStaleConfig>,
    /// The time for which SERVFAIL is cached, up to 5 min; 0 disables it. Default: 5 s.
    pub servfail: Duration,
    /// The zones for which positive answers are not cached.
    pub disable_success: Vec<Name>,
    /// The zones for which negative answers are not cached.
    pub disable_denial: Vec<Name>,
    /// Whether cached answers keep their original TTLs instead of counting down. Default: false.
    pub keepttl: bool,
    /// Whether a reload empties the cache even if its settings are unchanged. Default: false.
    pub flush_on_reload: bool,
}

/// The capacity and TTL limits of the cache's positive or negative store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CacheStoreConfig {
    /// Maximum number of entries.
    pub capacity: usize,
    /// Maximum lifetime of an entry, in seconds.
    pub max_ttl: u32,
    /// Minimum lifetime of an entry, in seconds. A TTL of 0 is not raised, and such a response is
    /// not cached.
    pub min_ttl: u32,
}

/// The limits on the entry count and memory of one cache store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct CacheStoreLimits {
    pub(super) entries: u64,
    pub(super) octets: u64,
}

/// The criteria for refreshing a popular cache entry before it expires.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PrefetchConfig {
    /// The number of hits that make an entry popular.
    pub amount: u32,
    /// The gap between hits that resets the hit count. Default: 1 min.
    pub duration: Duration,
    /// The remaining share of the TTL at which the entry is refreshed, from 10 to 90 %.
    /// Default: 10.
    pub percentage: u8,
}

/// The settings for serving expired cache entries (RFC 8767).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServeStaleConfig {
    /// The time after expiry for which an entry may be served. Default: 1 h.
    pub duration: Duration,
    /// Whether a stale answer is served immediately or only if the upstreams fail. Default:
    /// immediately.
    pub mode: ServeStaleMode,
    /// The time after expiry for which addresses are served immediately. If it is set, all other
    /// answers are verified, whatever `mode` says. Default: none.
    pub immediate_addresses: Option<Duration>,
    /// The TTL of a stale answer, in seconds. Default: 1 during a refresh, and 30 after a failed
    /// one.
    pub reply_ttl: Option<u32>,
    /// The delay between a failed refresh and the next attempt, up to 5 min. Default: 0, so that
    /// the next query retries.
    pub recheck: Duration,
    /// Whether a positive entry takes precedence over a negative one for as long as it may be
    /// served. Default: false.
    pub prefer_positive: bool,
}

/// The condition under which an expired cache entry is served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServeStaleMode {
    /// The entry is served immediately and refreshed in the background.
    Immediate,
    /// The entry is served only if the upstreams fail or do not answer within the timeout.
    Verify {
        /// The time to wait for the upstreams. Zero means 1.8 s (RFC 8767 §5).
        timeout: Duration,
    },
}

/// The label values of a cache's metrics.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CacheMetricLabels {
    /// The value of the `server` metric label: the listen address, such as `dns://:54`.
    pub server: String,
    /// The value of the `zones` metric label: the zone names, joined by commas.
    pub zones: String,
    /// The value of the `view` metric label: the name of the server block's view, or an empty
    /// string.
    pub view: String,
}

/// The average memory per entry that the default `max_size` allows: twice the size of a typical
/// address entry.
const OCTETS_PER_ENTRY: u64 = 840;

impl CacheConfig {
    /// Returns the limits of the positive and the negative store.
    pub(super) fn bounds(&self) -> (CacheStoreLimits, CacheStoreLimits) {
        let capacity =
            |store: &CacheStoreConfig| u64::try_from(store.capacity.max(1)).unwrap_or(u64::MAX);
        let success = capacity(&self.success);
        let denial = capacity(&self.denial);
        let both = success.saturating_add(denial);
        let size = self
            .max_size
            .unwrap_or_else(|| both.saturating_mul(OCTETS_PER_ENTRY));
        // The product cannot overflow 128 bits.
        let share = u128::from(size) * u128::from(success) / u128::from(both);
        let of_success = u64::try_from(share).unwrap_or(size);
        let bounds = |entries, octets| CacheStoreLimits { entries, octets };
        (
            bounds(success, of_success),
            bounds(denial, size - of_success),
        )
    }
}

impl Default for CacheConfig {
    fn default() -> Self {
        Self {
            zones: vec![Name::root()],
            success: CacheStoreConfig {
                capacity: 9984,
                max_ttl: 3600,
                min_ttl: 5,
            },
            denial: CacheStoreConfig {
                capacity: 9984,
                max_ttl: 1800,
                min_ttl: 5,
            },
            max_size: None,
            prefetch: None,
            serve_stale: None,
            servfail: Duration::from_secs(5),
            disable_success: Vec::new(),
            disable_denial: Vec::new(),
            keepttl: false,
            flush_on_reload: false,
        }
    }
}

impl CacheStoreConfig {
    /// Clamps a TTL to the configured range.
    pub(super) fn bound(&self, ttl: u32) -> u32 {
        ttl.max(self.min_ttl).min(self.max_ttl.max(self.min_ttl))
    }
}

impl PrefetchConfig {
    /// Creates the default settings for entries with at least `amount` hits.
    pub fn new(amount: u32) -> Self {
        Self {
            amount,
            duration: Duration::from_secs(60),
            percentage: 10,
        }
    }
}

impl Default for ServeStaleConfig {
    fn default() -> Self {
        Self {
            duration: Duration::from_secs(3600),
            mode: ServeStaleMode::Immediate,
            immediate_addresses: None,
            reply_ttl: None,
            recheck: Duration::ZERO,
            prefer_positive: false,
        }
    }
}
