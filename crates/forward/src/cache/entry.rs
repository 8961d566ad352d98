//! One response in the cache.

use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;
use std::time::Duration;
use std::time::Instant;

use portolan_proto::Message;

use super::PrefetchConfig;
use super::ResponseKind;
use super::key::CacheKey;
use super::memory::EntryMemoryGuard;
use crate::metrics::StoreMetrics;

/// A response and what is known about it.
#[derive(Debug)]
pub(crate) struct CacheEntry {
    /// The response, without OPT.
    message: Message,
    /// Whether it is positive, negative or a failure.
    kind: ResponseKind,
    /// When the response came.
    stored: Instant,
    /// For how long the response may be served, from then on.
    lifetime: Duration,
    /// How the entry is used.
    usage: Mutex<EntryUsage>,
    /// The memory that the entry takes, once it is in the cache.
    memory: Option<EntryMemoryGuard>,
}

/// How an entry is used.
#[derive(Debug, Default)]
struct EntryUsage {
    /// Hits without a long gap between them.
    hits: u32,
    /// The last hit.
    last_hit: Option<Instant>,
    /// Whether the entry is being refreshed.
    refreshing: bool,
    /// Whether the last refresh that ended has failed.
    has_failed: bool,
    /// When a refresh may begin, after one that failed or takes long.
    not_before: Option<Instant>,
    /// Whether a newer entry takes its place.
    replaced: bool,
}

// === impl Entry ===

impl CacheEntry {
    /// Keeps a response.
    pub(crate) fn new(
        mut message: Message,
        kind: ResponseKind,
        lifetime: Duration,
        stored: Instant,
    ) -> Self {
        message.shrink();
        Self {
            message,
            kind,
            stored,
            lifetime,
            usage: Mutex::default(),
            memory: None,
        }
    }

    /// For how long the response may be served in all.
    pub(crate) fn lifetime(&self) -> Duration {
        self.lifetime
    }

    /// The response.
    pub(crate) fn message(&self) -> &Message {
        &self.message
    }

    /// Whether it is positive, negative or a failure.
    pub(crate) fn kind(&self) -> ResponseKind {
        self.kind
    }

    /// The TTL of the response when it came, in seconds.
    pub(crate) fn ttl(&self) -> u32 {
        seconds(self.lifetime)
    }

    /// Seconds until the entry expires, begun ones included; `None` if it has.
    pub(crate) fn remaining(&self, now: Instant) -> Option<u32> {
        let left = self.lifetime.checked_sub(self.since_stored(now))?;
        (!left.is_zero()).then(|| seconds(left))
    }

    /// How long ago the entry has expired.
    pub(crate) fn time_since_expiry(&self, now: Instant) -> Duration {
        self.since_stored(now).saturating_sub(self.lifetime)
    }

    /// Counts the memory that it takes under a key, from now on.
    pub(super) fn count_memory(&mut self, key: &CacheKey, metrics: &StoreMetrics) {
        let (key, message) = (key.as_octets().len(), self.message.heap_sizes());
        self.memory = Some(EntryMemoryGuard::new(
            size_of::<Self>(),
            key,
            message,
            metrics,
        ));
    }

    /// Octets that the entry takes, once they are counted.
    pub(super) fn octets(&self) -> u64 {
        self.memory.as_ref().map_or(0, EntryMemoryGuard::octets)
    }

    /// Counts a hit. Says whether the entry is popular and near its end.
    pub(crate) fn wants_prefetch(
        &self,
        prefetch: &PrefetchConfig,
        remaining: u32,
        now: Instant,
    ) -> bool {
        let mut usage = self.usage();
        let gap = usage
            .last_hit
            .map(|last| now.saturating_duration_since(last));
        usage.hits = match gap {
            Some(gap) if gap < prefetch.duration => usage.hits.saturating_add(1),
            _ => 1,
        };
        usage.last_hit = Some(now);
        let share = u64::from(self.ttl()) * u64::from(prefetch.percentage);
        usage.hits >= prefetch.amount && u64::from(remaining) <= share.div_ceil(100).max(1)
    }

    /// Takes over the popularity of the entry that this one replaces.
    pub(crate) fn inherit(&self, before: &Self) {
        let (hits, last_hit) = {
            let mut before = before.usage();
            before.replaced = true;
            (before.hits, before.last_hit)
        };
        let mut usage = self.usage();
        usage.hits = hits;
        usage.last_hit = last_hit;
    }

    /// Whether another entry inherited from it.
    pub(super) fn is_replaced(&self) -> bool {
        self.usage().replaced
    }

    /// Whether a refresh may begin now.
    pub(crate) fn may_refresh(&self, now: Instant) -> bool {
        self.usage().may_refresh(now)
    }

    /// Begins a refresh, if none is at work and none has just failed.
    pub(crate) fn begin_refresh(&self, now: Instant) -> bool {
        let mut usage = self.usage();
        let begins = !usage.refreshing && usage.may_refresh(now);
        usage.refreshing |= begins;
        begins
    }

    /// Ends a refresh. One that failed is not repeated for `recheck`.
    pub(crate) fn end_refresh(&self, success: bool, now: Instant, recheck: Duration) {
        let mut usage = self.usage();
        usage.refreshing = false;
        usage.has_failed = !success;
        usage.not_before = (!success).then(|| now + recheck);
    }

    /// Has no other refresh begin for `recheck`, while one takes long.
    pub(crate) fn postpone_refresh(&self, now: Instant, recheck: Duration) {
        self.usage().not_before = Some(now + recheck);
    }

    /// The TTL of the answer once its time is up, in seconds: more after a
    /// failure, so that clients need not come back at once.
    pub(super) fn stale_ttl(&self) -> u32 {
        if self.usage().has_failed {
            STALE_TTL
        } else {
            REFRESHING_TTL
        }
    }

    /// Time since the response came.
    fn since_stored(&self, now: Instant) -> Duration {
        now.saturating_duration_since(self.stored)
    }

    /// The usage.
    fn usage(&self) -> MutexGuard<'_, EntryUsage> {
        self.usage.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl Usage ===

impl EntryUsage {
    /// Whether the last failure is long enough ago.
    fn may_refresh(&self, now: Instant) -> bool {
        self.not_before.is_none_or(|earliest| now >= earliest)
    }
}

/// TTL of a stale answer after a failure, in seconds (RFC 8767 §4).
const STALE_TTL: u32 = 30;

/// TTL of a stale answer while a newer one is asked for, in seconds: more than 0
/// (RFC 8767 §4), and soon over.
const REFRESHING_TTL: u32 = 1;

/// Whole seconds, begun ones included.
fn seconds(duration: Duration) -> u32 {
    let begun = u64::from(duration.subsec_nanos() > 0);
    u32::try_from(duration.as_secs().saturating_add(begun)).unwrap_or(u32::MAX)
}
