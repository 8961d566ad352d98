//! The response cache, which stores upstream answers until their TTL expires.
//!
//! Each server block has one cache with two stores: positive answers (`success`), and negative
//! answers and failures (`denial`). A message is cached as a whole under the question that it
//! answers; none of its records is used to answer another question.
//!
//! The cache does no I/O: the question, the response and the clocks are arguments.
//! The [`crate::Resolver`] refreshes entries.
//!
//! A response to a query with the CD bit may not have been validated. Unless it has the AD bit, it
//! is therefore served only as a stale answer. A validator's verdict replaces any entry, unless an
//! outage may have caused it. Other failures never replace one that is still valid or may be served
//! stale.

mod config;
mod entry;
mod key;
mod lifetime;
mod memory;
mod names;
mod peek;
pub mod setup;
mod store;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

pub use config::{
    CacheConfig, CacheMetricLabels, CacheStoreConfig, PrefetchConfig, ServeStaleConfig,
    ServeStaleMode,
};
pub(crate) use entry::CacheEntry;
pub(crate) use key::CacheKey;
use key::{CacheKeyRef, QueryParameters};
pub(crate) use lifetime::CachedResponseKind;
pub use names::CacheFlushSelector;
pub use peek::PeekedCacheAnswer;
use portolan_proto::{ExtendedDnsError, Flags, Message, Name, Rcode, Rtype, Section};
use store::CacheStore;

use crate::metrics::CacheMetrics;
use crate::query_key::QueryKey;
use crate::{ForwardAnswer, ForwardContext, Question};

/// The time for which our own failures are cached. It is the minimum that RFC 9520 §3.2 allows,
/// because upstreams recover sooner than zones are repaired.
const FAILURE_TTL: Duration = Duration::from_secs(1);

/// A server block's cache of upstream responses, with support for prefetching and serving stale
/// answers.
#[derive(Debug)]
pub struct ResponseCache {
    config: CacheConfig,
    /// Positive answers.
    success: CacheStore,
    /// Negative answers and failures.
    denial: CacheStore,
    /// The number of cache flushes so far, used to avoid caching answers to queries sent before a
    /// flush.
    generation: AtomicU64,
    metrics: CacheMetrics,
}

/// What the `forward` directives know about a name, which decides how its expired answer is served.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct NameForwardingState {
    /// Whether the configuration gives the name to the server of a zone or of a private network.
    pub(crate) is_private: bool,
    /// Whether an upstream for the name works.
    pub(crate) is_resolvable: bool,
}

/// The result of a cache lookup.
#[derive(Debug)]
pub(crate) enum CacheLookup {
    /// There is no usable entry.
    Miss,
    /// There is an answer to serve.
    Hit {
        hit: CacheHit,
        /// The entry to refresh in the background, if a refresh is due.
        refresh: Option<Arc<CacheEntry>>,
    },
    /// There is an expired entry, to be served only if the upstreams fail
    /// ([`ResponseCache::find_stale`]).
    Verify,
}

/// A reference to a cached response, with the TTLs and extended error needed to send it without
/// copying.
#[derive(Debug)]
pub struct CacheHit {
    entry: Arc<CacheEntry>,
    ttls: TtlAdjustment,
    /// The extended DNS error to add.
    ede: Option<ExtendedDnsError>,
}

/// The rule for deriving the TTLs to send from those of a cached response.
#[derive(Clone, Copy, Debug)]
enum TtlAdjustment {
    /// The original TTLs minus this many seconds.
    Aged(u32),
    /// One TTL for all records, in seconds.
    Fixed(u32),
}

/// A cache entry that is fresh or may be served stale, with its remaining lifetime.
struct UsableCacheEntry {
    entry: Arc<CacheEntry>,
    /// The remaining lifetime in seconds, or `None` if the entry has expired.
    remaining: Option<u32>,
    /// Whether a newer, unexpired answer to the question is cached, so that the upstreams need not
    /// be queried.
    is_outdated: bool,
}

/// # Creation
impl ResponseCache {
    /// Creates an empty cache.
    pub fn new(
        config: CacheConfig,
        labels: &CacheMetricLabels,
        context: &ForwardContext,
    ) -> Arc<Self> {
        let metrics = context
            .families
            .cache(&labels.server, &labels.zones, &labels.view);
        let (success, denial) = config.bounds();
        Arc::new(Self {
            success: CacheStore::new(success, metrics.success.clone()),
            denial: CacheStore::new(denial, metrics.denial.clone()),
            generation: AtomicU64::new(0),
            config,
            metrics,
        })
    }

    pub(crate) fn config(&self) -> &CacheConfig {
        &self.config
    }

    /// Removes the entries that match `names`, and returns their number.
    pub fn flush(&self, names: &CacheFlushSelector) -> usize {
        self.generation.fetch_add(1, Ordering::SeqCst);
        self.success.flush(names) + self.denial.flush(names)
    }

    /// Takes over the answers of `previous` to the questions that are `wanted`.
    pub(crate) fn copy_from(&self, previous: &Self, wanted: &mut dyn FnMut(&Name, Rtype) -> bool) {
        self.success.copy_from(&previous.success, wanted);
        self.denial.copy_from(&previous.denial, wanted);
    }

    /// Returns up to `limit` names whose addresses clients have asked for and got.
    pub(crate) fn host_names(&self, limit: usize) -> Vec<Name> {
        self.success.host_names(limit)
    }

    /// Returns a counter that is incremented before each cache flush. An answer must not be cached
    /// if the counter has changed since its query was sent.
    pub(crate) fn generation(&self) -> u64 {
        self.generation.load(Ordering::SeqCst)
    }

    /// Removes the entries for one question.
    pub(crate) fn remove(&self, key: &CacheKey) {
        self.success.remove(key.borrowed());
        self.denial.remove(key.borrowed());
    }

    /// Removes the entries for one question that were stored at or after `since`.
    pub(crate) fn remove_stored_since(&self, key: &CacheKey, since: Instant) {
        for store in [&self.success, &self.denial] {
            let entry = store.peek(key.borrowed());
            if entry.is_some_and(|entry| entry.stored() >= since) {
                store.remove(key.borrowed());
            }
        }
    }
}

/// # Lookup
impl ResponseCache {
    /// Looks up the answer to a question. `forwarding` is called only if that has expired.
    pub(crate) fn lookup(
        &self,
        question: &Question,
        forwarding: impl FnOnce() -> NameForwardingState,
        now: Instant,
    ) -> CacheLookup {
        if !self.covers(question.qname.as_wire()) {
            return CacheLookup::Miss;
        }
        let Some(found) = self.find(question, now) else {
            return CacheLookup::Miss;
        };
        match (found.remaining, &self.config.serve_stale) {
            (Some(remaining), _) => self.serve_fresh(found.entry, remaining, now),
            (None, Some(stale)) => self.serve_expired(found, stale, forwarding(), now),
            (None, None) => CacheLookup::Miss,
        }
    }

    /// Counts a cache miss for a query that goes upstream. Hits are counted when they are served,
    /// so repeated lookups of one query do not inflate the metrics.
    pub(crate) fn count_miss(&self, question: &Question) {
        if self.covers(question.qname.as_wire()) {
            self.metrics.requests.inc();
            self.metrics.misses.inc();
        }
    }

    /// Returns the expired entry that can answer `question` if the upstreams fail.
    pub(crate) fn find_stale(&self, question: &Question, now: Instant) -> Option<Arc<CacheEntry>> {
        if !self.covers(question.qname.as_wire()) {
            return None;
        }
        self.find(question, now)
            .filter(|found| found.remaining.is_none())
            .map(|found| found.entry)
    }

    /// Returns whether a response to `question` replaces `entry`.
    pub(crate) fn replaces_entry(
        &self,
        entry: &CacheEntry,
        question: &Question,
        message: &Message,
    ) -> bool {
        if !lifetime::is_refresh(message) {
            return false;
        }
        // A truncated response is retried over TCP, and that result decides.
        if message.flags().has(Flags::TRUNCATED) {
            return true;
        }
        let keeps_positive = self.prefers_positive() && entry.kind() == CachedResponseKind::Success;
        !keeps_positive || lifetime::replaces_positive(message, &CacheKey::new(question))
    }

    /// Builds the answer from an expired entry that the upstreams have not replaced in time.
    pub(crate) fn stale_answer(&self, entry: &Arc<CacheEntry>) -> ForwardAnswer {
        self.count_stale(entry);
        self.expired_hit(entry, false).to_answer()
    }

    fn count_stale(&self, entry: &CacheEntry) {
        self.metrics.stale.inc();
        self.store_for(entry.kind()).metrics().hits.inc();
    }

    /// Returns a hit for an expired entry without updating the metrics. `expects_refresh` is
    /// whether an upstream that works is being asked for a new answer.
    fn expired_hit(&self, entry: &Arc<CacheEntry>, expects_refresh: bool) -> CacheHit {
        let stale = self.config.serve_stale.as_ref();
        let ttl = stale.and_then(|stale| stale.reply_ttl);
        let ttls = TtlAdjustment::Fixed(ttl.unwrap_or_else(|| entry.stale_ttl(expects_refresh)));
        // RFC 8914 §4.4, §4.20: Stale Answer and Stale NXDOMAIN Answer.
        let ede = if entry.message().rcode() == Rcode::NXDOMAIN {
            STALE_NXDOMAIN
        } else {
            ExtendedDnsError::STALE_ANSWER
        };
        CacheHit {
            entry: Arc::clone(entry),
            ttls,
            ede: Some(ede),
        }
    }

    /// Returns whether a name in wire form is within the zones that are cached.
    fn covers(&self, name: &[u8]) -> bool {
        self.config
            .zones
            .iter()
            .any(|zone| zone.encloses_wire(name))
    }

    /// Returns the better of the positive and the negative cache entry for a question, or `None` if
    /// neither is usable. A negative answer wins, because it is newer than the positive entry,
    /// unless `prefer_positive` is set. A cached failure comes last, because it says nothing about
    /// the name.
    fn find(&self, question: &Question, now: Instant) -> Option<UsableCacheEntry> {
        self.find_by(CacheStore::get, question, now)
    }

    /// Returns the best usable cache entry for a question, as `find` does, but reads the positive
    /// and the negative store through `get`.
    fn find_by(
        &self,
        get: impl Fn(&CacheStore, CacheKeyRef<'_>) -> Option<Arc<CacheEntry>>,
        question: &Question,
        now: Instant,
    ) -> Option<UsableCacheEntry> {
        let key = CacheKeyRef::new(question);
        let find_in = |store: &CacheStore| {
            let entry = get(store, key)?;
            let remaining = entry.remaining(now);
            let is_usable = remaining.is_some() || self.may_serve_stale(&entry, now);
            is_usable.then_some(UsableCacheEntry {
                entry,
                remaining,
                is_outdated: false,
            })
        };

        let success = find_in(&self.success);
        // For most queries, one lookup is enough.
        if success.as_ref().is_some_and(UsableCacheEntry::is_fresh) {
            return success;
        }

        let denial = find_in(&self.denial);
        let is_denied = denial
            .as_ref()
            .is_some_and(|denial| denial.entry.kind() == CachedResponseKind::Denial);
        match success {
            Some(success) if !is_denied => Some(success),
            Some(success) if self.prefers_positive() => Some(UsableCacheEntry {
                is_outdated: denial.is_some_and(|denial| denial.is_fresh()),
                ..success
            }),
            _ => denial,
        }
    }

    /// Returns whether an entry expired recently enough to be served under `serve_stale`. Cached
    /// failures are never served stale.
    fn may_serve_stale(&self, entry: &CacheEntry, now: Instant) -> bool {
        self.config.serve_stale.as_ref().is_some_and(|stale| {
            entry.kind() != CachedResponseKind::Failure
                && entry.time_since_expiry(now) < stale.duration
        })
    }

    /// Returns whether a positive entry takes precedence over a negative one for as long as it may
    /// be served.
    fn prefers_positive(&self) -> bool {
        self.config
            .serve_stale
            .as_ref()
            .is_some_and(|stale| stale.prefer_positive)
    }

    /// Answers from an unexpired entry, and starts a prefetch if the entry is popular and about to
    /// expire.
    fn serve_fresh(&self, entry: Arc<CacheEntry>, remaining: u32, now: Instant) -> CacheLookup {
        self.metrics.requests.inc();
        self.store_for(entry.kind()).metrics().hits.inc();

        let is_prefetch_due = self.config.prefetch.as_ref().is_some_and(|prefetch| {
            entry.kind() != CachedResponseKind::Failure
                && entry.wants_prefetch(prefetch, remaining, now)
        });
        let refresh = is_prefetch_due && entry.begin_refresh(now);
        if refresh {
            self.metrics.prefetches.inc();
        }
        CacheLookup::Hit {
            refresh: refresh.then(|| Arc::clone(&entry)),
            hit: self.fresh_hit(entry, remaining),
        }
    }

    /// Returns a hit for an unexpired entry.
    fn fresh_hit(&self, entry: Arc<CacheEntry>, remaining: u32) -> CacheHit {
        let ttls = if self.config.keepttl {
            TtlAdjustment::Aged(0)
        } else {
            TtlAdjustment::Aged(entry.ttl().saturating_sub(remaining))
        };
        // The upstream's extended error is more informative than Cached Error.
        let ede = entry.message().ede().or_else(|| {
            (entry.kind() == CachedResponseKind::Failure).then_some(ExtendedDnsError::CACHED_ERROR)
        });
        CacheHit { entry, ttls, ede }
    }

    /// Answers from an expired entry, or returns `Verify` if the upstreams have to be queried
    /// first.
    fn serve_expired(
        &self,
        found: UsableCacheEntry,
        stale: &ServeStaleConfig,
        forwarding: NameForwardingState,
        now: Instant,
    ) -> CacheLookup {
        if found.must_verify_now(stale, forwarding, now) {
            return CacheLookup::Verify;
        }

        let needs_verification = found.needs_verification(stale, forwarding, now);
        let hit = self.expired_hit(&found.entry, found.expects_refresh(forwarding, now));
        let UsableCacheEntry {
            entry, is_outdated, ..
        } = found;
        self.metrics.requests.inc();
        self.count_stale(&entry);

        let refresh = !needs_verification && !is_outdated && entry.begin_refresh(now);
        CacheLookup::Hit {
            hit,
            refresh: refresh.then_some(entry),
        }
    }

    /// Returns the positive or the negative cache store, whichever holds responses of this kind.
    fn store_for(&self, kind: CachedResponseKind) -> &CacheStore {
        match kind {
            CachedResponseKind::Success => &self.success,
            CachedResponseKind::Denial | CachedResponseKind::Failure => &self.denial,
        }
    }
}

/// # Insertion
impl ResponseCache {
    /// Caches a response if it is cacheable, and sets its TTLs to those that the cache will serve.
    /// `max_ttl` overrules the configured minimum. An uncacheable response removes the older entries.
    /// `epoch` returns the time in seconds since 1970. Returns the kind of the new entry, if any.
    pub(crate) fn store_response(
        &self,
        query: &QueryKey,
        message: &mut Message,
        max_ttl: u32,
        now: Instant,
        epoch: impl FnOnce() -> u32,
    ) -> Option<CachedResponseKind> {
        let key = &query.cache_key;
        // A response to RD=0 contains only what the upstream happens to have cached.
        if !self.covers(key.name.as_wire()) || !query.recursion_desired {
            return None;
        }
        if !message.has_question(&key.name, key.parameters.qtype, key.parameters.qclass) {
            self.metrics.drops.inc();
            return None;
        }
        let Some((kind, ttl)) = self.cache_lifetime(key, message, epoch) else {
            self.supersede(key, message);
            return None;
        };
        let ttl = ttl.min(Duration::from_secs(max_ttl.into()));
        // The first client gets the TTLs that the next ones get from the cache.
        if !ttl.is_zero() {
            self.bound_ttls(kind, message, max_ttl);
        }
        self.insert(key.clone(), message.clone(), kind, ttl, now);
        Some(kind)
    }

    /// Removes the cached entries for `key` that a newer, uncacheable response makes obsolete.
    /// They were only served for lack of a newer answer (RFC 8767 §4).
    fn supersede(&self, key: &CacheKey, message: &Message) {
        // A truncated response is retried over TCP, and that result decides.
        if !lifetime::is_refresh(message) || message.flags().has(Flags::TRUNCATED) {
            return;
        }
        self.denial.remove(key.borrowed());
        if !self.prefers_positive() || lifetime::replaces_positive(message, key) {
            self.success.remove(key.borrowed());
        }
    }

    /// Caches the fact that no upstream answered, so that the query is not repeated immediately
    /// (RFC 9520 §3.2).
    pub(crate) fn store_failure(&self, question: &Question, now: Instant) {
        let ttl = FAILURE_TTL.min(self.config.servfail);
        let key = CacheKey::new(question);
        if ttl.is_zero()
            || !self.covers(key.name.as_wire())
            || self.is_disabled(CachedResponseKind::Failure, &key.name)
        {
            return;
        }
        if let Some(message) = failure_message(question) {
            self.insert(key, message, CachedResponseKind::Failure, ttl, now);
        }
    }

    /// Inserts a response into the store for its kind, replacing older ones.
    fn insert(
        &self,
        key: CacheKey,
        message: Message,
        kind: CachedResponseKind,
        lifetime: Duration,
        now: Instant,
    ) {
        let borrowed = key.borrowed();
        let denial = self.denial.peek(borrowed);
        match kind {
            // The older answer may be from an upstream that does not validate.
            CachedResponseKind::Failure if lifetime::is_certain_verdict(&message) => {
                self.success.remove(borrowed);
            }
            // The query for this response was sent before the verdict arrived.
            _ if denial.as_ref().is_some_and(|known| known.is_bogus(now)) => return,
            // A removal takes a write lock, and there is rarely an entry.
            CachedResponseKind::Success if denial.is_some() => self.denial.remove(borrowed),
            CachedResponseKind::Denial if !self.prefers_positive() => self.success.remove(borrowed),
            // A denial stays while it cannot be refreshed.
            CachedResponseKind::Failure if self.is_denied(borrowed, now) => return,
            CachedResponseKind::Success
            | CachedResponseKind::Denial
            | CachedResponseKind::Failure => {}
        }
        let store = self.store_for(kind);
        let entry = CacheEntry::new(&key, message, kind, lifetime, now, store.metrics());
        store.insert(key, entry);
    }

    /// Returns whether a negative answer is cached for `key` that is fresh or may be served stale.
    fn is_denied(&self, key: CacheKeyRef<'_>, now: Instant) -> bool {
        self.denial.get(key).is_some_and(|known| {
            known.kind() == CachedResponseKind::Denial
                && (known.remaining(now).is_some() || self.may_serve_stale(&known, now))
        })
    }

    /// Returns whether caching of this kind of entry is disabled for `name`.
    fn is_disabled(&self, kind: CachedResponseKind, name: &Name) -> bool {
        let zones: &[Name] = match kind {
            CachedResponseKind::Success => &self.config.disable_success,
            CachedResponseKind::Denial | CachedResponseKind::Failure => &self.config.disable_denial,
        };
        zones.iter().any(|zone| name.is_within(zone))
    }

    /// Returns a response's kind and cache lifetime, or `None` if it is not cacheable. A lifetime
    /// of zero means that it is only served stale, during an outage. `epoch` returns the time in
    /// seconds since 1970.
    fn cache_lifetime(
        &self,
        key: &CacheKey,
        message: &Message,
        epoch: impl FnOnce() -> u32,
    ) -> Option<(CachedResponseKind, Duration)> {
        let kind = lifetime::classify(message, key, epoch)?;
        if self.is_disabled(kind, &key.name) {
            return None;
        }
        let Some(limits) = self.ttl_limits(kind) else {
            let servfail = self.config.servfail;
            return (!servfail.is_zero()).then_some((kind, servfail));
        };
        let ttl = lifetime::lowest_ttl(kind, message);
        // RFC 1035 §3.2.1: TTL 0 is for the transaction in progress only.
        if ttl == 0 {
            return None;
        }
        // RFC 6840 §5.9: a query with CD may be answered before the upstream has validated the
        // data, and without the proofs. The next client should get a new answer, unless the
        // upstream has stopped responding.
        if is_unverified(key.parameters, message) {
            let serves_stale = self.config.serve_stale.is_some();
            return serves_stale.then_some((kind, Duration::ZERO));
        }
        Some((kind, Duration::from_secs(limits.bound(ttl).into())))
    }

    /// Clamps the TTLs of a cached response to the configured limits, and to `max_ttl`.
    fn bound_ttls(&self, kind: CachedResponseKind, message: &mut Message, max_ttl: u32) {
        let Some(limits) = self.ttl_limits(kind) else {
            return;
        };
        // RFC 2308 §5: a denial does not outlive the MINIMUM field of its SOA.
        if kind == CachedResponseKind::Denial
            && let Some(minimum) = lifetime::negative_ttl(message)
        {
            message.cap_ttls(Section::Authority, minimum);
        }
        message.map_ttls(|ttl| limits.bound(ttl).min(max_ttl));
    }

    /// Returns the TTL limits for a kind of response, or `None` for failures.
    fn ttl_limits(&self, kind: CachedResponseKind) -> Option<&CacheStoreConfig> {
        match kind {
            CachedResponseKind::Success => Some(&self.config.success),
            CachedResponseKind::Denial => Some(&self.config.denial),
            CachedResponseKind::Failure => None,
        }
    }
}

impl UsableCacheEntry {
    #[inline]
    fn is_fresh(&self) -> bool {
        self.remaining.is_some()
    }

    /// Returns whether this expired entry is refreshed while a client waits, rather than in the
    /// background.
    fn needs_verification(
        &self,
        stale: &ServeStaleConfig,
        forwarding: NameForwardingState,
        now: Instant,
    ) -> bool {
        let entry = &self.entry;
        let is_immediate = match stale.immediate_addresses {
            Some(limit) => {
                entry.time_since_expiry(now) < limit
                    && !forwarding.is_private
                    && lifetime::describes_public_host(entry.kind(), entry.message())
            }
            None => stale.mode == ServeStaleMode::Immediate,
        };
        // An entry with zero lifetime is only served during an outage.
        !is_immediate || entry.lifetime().is_zero()
    }

    /// Returns whether the upstreams have to be queried before this expired entry is served.
    fn must_verify_now(
        &self,
        stale: &ServeStaleConfig,
        forwarding: NameForwardingState,
        now: Instant,
    ) -> bool {
        // RFC 8767 §5: after a failure, no other attempt for a while.
        self.needs_verification(stale, forwarding, now)
            && !self.is_outdated
            && self.entry.may_refresh(now)
    }

    /// Returns whether a new answer is about to replace this one, even if an earlier refresh failed.
    fn expects_refresh(&self, forwarding: NameForwardingState, now: Instant) -> bool {
        if !forwarding.is_resolvable || self.is_outdated {
            return false;
        }
        self.entry.may_refresh(now) && !self.entry.has_just_failed(now)
    }
}

impl CacheHit {
    /// Returns the upstream's response. Its TTLs must be adjusted with `ttl` before it is sent.
    pub fn message(&self) -> &Message {
        self.entry.message()
    }

    /// Returns the TTL to send for a record that was cached with `ttl`, in seconds.
    pub fn ttl(&self, ttl: u32) -> u32 {
        self.ttls.apply(ttl)
    }

    /// Returns the extended DNS error to add, if any.
    pub fn ede(&self) -> Option<ExtendedDnsError> {
        self.ede
    }

    /// Copies the response into an answer with adjusted TTLs.
    pub fn to_answer(&self) -> ForwardAnswer {
        let mut message = self.message().clone();
        message.map_ttls(|ttl| self.ttl(ttl));
        ForwardAnswer {
            message,
            ede: self.ede,
            upstream: None,
        }
    }
}

impl TtlAdjustment {
    fn apply(self, ttl: u32) -> u32 {
        match self {
            Self::Aged(seconds) => ttl.saturating_sub(seconds),
            Self::Fixed(seconds) => seconds,
        }
    }
}

/// Returns whether a response may have skipped DNSSEC validation: the query has the CD bit set, and
/// the response lacks the AD bit.
fn is_unverified(parameters: QueryParameters, message: &Message) -> bool {
    parameters.checking_disabled && !message.flags().has(Flags::AUTHENTIC_DATA)
}

/// Builds a SERVFAIL response without records.
fn failure_message(question: &Question) -> Option<Message> {
    let flags = Flags::RESPONSE | Flags::RECURSION_AVAILABLE | Rcode::SERVFAIL.0;
    let mut wire = vec![0, 0];
    wire.extend_from_slice(&flags.to_be_bytes());
    wire.extend_from_slice(&[0, 1, 0, 0, 0, 0, 0, 0]);
    wire.extend_from_slice(question.octets());
    Message::parse(wire).ok()
}

/// The extended DNS error Stale NXDOMAIN Answer (RFC 8914 §4.20).
const STALE_NXDOMAIN: ExtendedDnsError = ExtendedDnsError(19);

#[cfg(test)]
mod tests;
