//! The cache: answers of upstreams, kept until their TTL is over.
//!
//! There is one cache for a server block, in two halves: positive answers
//! (`success`), and negative answers and failures (`denial`). A message is kept
//! as a whole, under the question it answers; nothing in it is taken for an
//! answer to another question.
//!
//! Everything here is decided by arguments: the question, the response and the
//! time. The [`crate::Resolver`] refreshes entries.

mod config;
mod entry;
mod key;
mod lifetime;
mod memory;
mod names;
mod peek;
mod store;

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering;
use std::time::Duration;
use std::time::Instant;

use portolan_proto::Ede;
use portolan_proto::Flags;
use portolan_proto::Message;
use portolan_proto::Name;
use portolan_proto::Qname;
use portolan_proto::Rcode;
use portolan_proto::Section;

use crate::ForwardAnswer;
use crate::ForwardContext;
use crate::Question;
use crate::metrics::CacheMetrics;
pub use config::CacheConfig;
pub use config::CacheLabels;
pub use config::CacheStoreConfig;
pub use config::PrefetchConfig;
pub use config::ServeStaleConfig;
pub use config::StaleMode;
pub(crate) use entry::CacheEntry;
pub(crate) use key::CacheKey;
pub(crate) use lifetime::ResponseKind;
pub use names::FlushSelector;
pub use peek::PeekedAnswer;
use store::CacheStore;

/// How long a failure of our own is kept: the least that RFC 9520 §3.2
/// allows, for upstreams come back sooner than zones are repaired.
const FAILURE_TTL: Duration = Duration::from_secs(1);

/// Answers of upstreams, kept until their TTL is over.
#[derive(Debug)]
pub struct ResponseCache {
    /// Settings.
    config: CacheConfig,
    /// Positive answers.
    success: CacheStore,
    /// Negative answers and failures.
    denial: CacheStore,
    /// How often names were to be forgotten.
    generation: AtomicU64,
    /// Metrics.
    metrics: CacheMetrics,
}

/// The result of a look-up.
#[derive(Debug)]
pub(crate) enum CacheLookup {
    /// Nothing of use.
    Miss,
    /// An answer.
    Hit {
        /// The answer.
        hit: CacheHit,
        /// An entry to be refreshed meanwhile.
        refresh: Option<Arc<CacheEntry>>,
    },
    /// An expired entry, of use if upstreams have nothing better
    /// ([`Cache::stale`]).
    Verify,
}

/// An answer that is still in the cache: what it takes to send it without a copy.
#[derive(Debug)]
pub struct CacheHit {
    /// The entry.
    entry: Arc<CacheEntry>,
    /// The TTLs.
    ttls: TtlAdjustment,
    /// Extended error to add.
    ede: Option<Ede>,
}

/// The TTLs of records that were kept, in seconds.
#[derive(Clone, Copy, Debug)]
enum TtlAdjustment {
    /// Those of the response, less so many seconds.
    Aged(u32),
    /// One TTL for all records.
    Fixed(u32),
}

/// An entry that may be of use, and whether it has expired.
struct UsableEntry {
    /// The entry.
    entry: Arc<CacheEntry>,
    /// Seconds left; `None` if expired.
    remaining: Option<u32>,
    /// Whether a newer answer to the question is known that has not expired:
    /// there is no need to ask upstreams.
    is_outdated: bool,
}

// === impl Cache ===

/// # Creation
impl ResponseCache {
    /// An empty cache.
    pub fn new(config: CacheConfig, labels: &CacheLabels, context: &ForwardContext) -> Arc<Self> {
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

    /// The settings of the cache.
    pub(crate) fn config(&self) -> &CacheConfig {
        &self.config
    }

    /// Drops the entries of some names. Says how many those were.
    pub fn flush(&self, names: &FlushSelector) -> usize {
        self.generation.fetch_add(1, Ordering::SeqCst);
        self.success.flush(names) + self.denial.flush(names)
    }

    /// A number that changes before names are forgotten. The answer to a
    /// question that was asked in one generation is not to be kept in the next.
    pub(crate) fn generation(&self) -> u64 {
        self.generation.load(Ordering::SeqCst)
    }

    /// Drops the entries of one question.
    pub(crate) fn remove(&self, question: &Question) {
        let key = CacheKey::new(question);
        self.success.remove(&key);
        self.denial.remove(&key);
    }
}

/// # Looking up
impl ResponseCache {
    /// Looks up the answer to a question.
    pub(crate) fn lookup(&self, question: &Question, now: Instant) -> CacheLookup {
        if !self.covers(&question.qname) {
            return CacheLookup::Miss;
        }
        let Some(found) = self.find(question, now) else {
            return CacheLookup::Miss;
        };
        match (found.remaining, &self.config.serve_stale) {
            (Some(remaining), _) => self.fresh(found.entry, remaining, now),
            (None, Some(stale)) => self.expired(found, stale, now),
            (None, None) => CacheLookup::Miss,
        }
    }

    /// Counts a question that goes to upstreams. Questions with an answer are
    /// counted as they get it, so that it does not matter how often one is
    /// looked up.
    pub(crate) fn count_miss(&self, question: &Question) {
        if self.covers(&question.qname) {
            self.metrics.requests.inc();
            self.metrics.misses.inc();
        }
    }

    /// The expired entry that a question may be answered from should
    /// upstreams fail.
    pub(crate) fn stale(&self, question: &Question, now: Instant) -> Option<Arc<CacheEntry>> {
        if !self.covers(&question.qname) {
            return None;
        }
        self.find(question, now)
            .filter(|found| found.remaining.is_none())
            .map(|found| found.entry)
    }

    /// Whether a response to a question takes the place of an entry.
    pub(crate) fn refreshes(
        &self,
        entry: &CacheEntry,
        question: &Question,
        message: &Message,
    ) -> bool {
        let keeps_positive = || self.prefers_positive() && entry.kind() == ResponseKind::Success;
        // A truncated answer is asked for again, over TCP, and judged then.
        let is_truncated = message.flags().has(Flags::TRUNCATED);
        lifetime::is_refresh(message)
            && (is_truncated || !keeps_positive() || lifetime::answers(message, question))
    }

    /// The answer that an expired entry gives.
    pub(crate) fn stale_answer(&self, entry: &Arc<CacheEntry>) -> ForwardAnswer {
        self.stale_hit(entry).to_answer()
    }

    /// The answer that an expired entry gives, not copied.
    fn stale_hit(&self, entry: &Arc<CacheEntry>) -> CacheHit {
        self.metrics.stale.inc();
        self.store_for(entry.kind()).metrics().hits.inc();
        self.expired_hit(entry)
    }

    /// The same, not counted.
    fn expired_hit(&self, entry: &Arc<CacheEntry>) -> CacheHit {
        let stale = self.config.serve_stale.as_ref();
        let ttl = stale.and_then(|stale| stale.reply_ttl);
        let ttls = TtlAdjustment::Fixed(ttl.unwrap_or_else(|| entry.stale_ttl()));
        // RFC 8914 §4.4, §4.20: stale, and stale that it does not exist.
        let ede = if entry.message().rcode() == Rcode::NXDOMAIN {
            STALE_NXDOMAIN
        } else {
            Ede::STALE_ANSWER
        };
        CacheHit {
            entry: Arc::clone(entry),
            ttls,
            ede: Some(ede),
        }
    }

    /// Whether an entry for the name may be here.
    fn covers(&self, qname: &Qname) -> bool {
        self.config.zones.iter().any(|zone| qname.is_within(zone))
    }

    /// The better of the two entries that there may be. What does not exist
    /// comes first, for it is newer than what did exist, unless the settings
    /// prefer that; a failure comes last, for it says nothing about the name.
    fn find(&self, question: &Question, now: Instant) -> Option<UsableEntry> {
        self.find_by(CacheStore::get, question, now)
    }

    /// The same, the entries being found by `get`.
    fn find_by(
        &self,
        get: impl Fn(&CacheStore, &CacheKey) -> Option<Arc<CacheEntry>>,
        question: &Question,
        now: Instant,
    ) -> Option<UsableEntry> {
        let key = CacheKey::new(question);
        let usable = |store: &CacheStore| {
            let entry = get(store, &key)?;
            let remaining = entry.remaining(now);
            let usable = remaining.is_some() || self.may_serve_stale(&entry, now);
            usable.then_some(UsableEntry {
                entry,
                remaining,
                is_outdated: false,
            })
        };
        let success = usable(&self.success);
        // For most questions, one look-up is enough.
        if success.as_ref().is_some_and(|it| it.remaining.is_some()) {
            return success;
        }
        let denial = usable(&self.denial);
        let is_denied = denial
            .as_ref()
            .is_some_and(|it| it.entry.kind() == ResponseKind::Denial);
        match success {
            Some(success) if !is_denied => Some(success),
            Some(success) if self.prefers_positive() => Some(UsableEntry {
                is_outdated: denial.is_some_and(|it| it.remaining.is_some()),
                ..success
            }),
            _ => denial,
        }
    }

    /// Whether an entry is expired, but not for too long. A failure is not
    /// served a second longer than it has to be.
    fn may_serve_stale(&self, entry: &CacheEntry, now: Instant) -> bool {
        self.config.serve_stale.as_ref().is_some_and(|stale| {
            entry.kind() != ResponseKind::Failure && entry.time_since_expiry(now) < stale.duration
        })
    }

    /// Whether a positive entry goes before a negative one as long as it may be
    /// served.
    fn prefers_positive(&self) -> bool {
        self.config
            .serve_stale
            .as_ref()
            .is_some_and(|stale| stale.prefer_positive)
    }

    /// Answers from an entry that has not expired, and has it refreshed if it is
    /// popular and about to.
    fn fresh(&self, entry: Arc<CacheEntry>, remaining: u32, now: Instant) -> CacheLookup {
        self.metrics.requests.inc();
        self.store_for(entry.kind()).metrics().hits.inc();
        let refresh = self.config.prefetch.as_ref().is_some_and(|prefetch| {
            entry.kind() != ResponseKind::Failure && entry.wants_prefetch(prefetch, remaining, now)
        }) && entry.begin_refresh(now);
        if refresh {
            self.metrics.prefetches.inc();
        }
        CacheLookup::Hit {
            refresh: refresh.then(|| Arc::clone(&entry)),
            hit: self.fresh_hit(entry, remaining),
        }
    }

    /// The answer that an entry gives which has not expired.
    fn fresh_hit(&self, entry: Arc<CacheEntry>, remaining: u32) -> CacheHit {
        let ttls = if self.config.keepttl {
            TtlAdjustment::Aged(0)
        } else {
            TtlAdjustment::Aged(entry.ttl().saturating_sub(remaining))
        };
        // The reason that the upstream gave says more than that the failure is
        // cached.
        let ede = entry
            .message()
            .ede()
            .or_else(|| (entry.kind() == ResponseKind::Failure).then_some(Ede::CACHED_ERROR));
        CacheHit { entry, ttls, ede }
    }

    /// Answers from an expired entry, or leaves it to be verified.
    fn expired(&self, found: UsableEntry, stale: &ServeStaleConfig, now: Instant) -> CacheLookup {
        if found.must_verify_now(stale, now) {
            return CacheLookup::Verify;
        }
        let verify = found.needs_verification(stale);
        let UsableEntry {
            entry, is_outdated, ..
        } = found;
        self.metrics.requests.inc();
        let refresh = !verify && !is_outdated && entry.begin_refresh(now);
        CacheLookup::Hit {
            hit: self.stale_hit(&entry),
            refresh: refresh.then_some(entry),
        }
    }

    /// The half that a kind of entry is kept in.
    fn store_for(&self, kind: ResponseKind) -> &CacheStore {
        match kind {
            ResponseKind::Success => &self.success,
            ResponseKind::Denial | ResponseKind::Failure => &self.denial,
        }
    }
}

/// # Keeping
impl ResponseCache {
    /// Keeps a response, if it may be kept, and gives it the TTL that it will
    /// have from the cache. One that may not be kept ends what was known before.
    /// `epoch` is the time in seconds since 1970. Says what was kept.
    pub(crate) fn store_response(
        &self,
        question: &Question,
        message: &mut Message,
        now: Instant,
        epoch: u32,
    ) -> Option<ResponseKind> {
        // An answer to RD=0 is what the upstream happens to know.
        if !self.covers(&question.qname) || !question.recursion_desired {
            return None;
        }
        if !lifetime::is_answer_to(message, question) {
            self.metrics.drops.inc();
            return None;
        }
        let Some((kind, ttl)) = self.cache_lifetime(question, message, epoch) else {
            self.supersede(question, message);
            return None;
        };
        // The first client gets the TTLs that the next ones get from the cache.
        if !ttl.is_zero() {
            self.bound_ttls(kind, message);
        }
        self.insert(
            question,
            CacheEntry::new(message.clone(), kind, ttl, now),
            now,
        );
        Some(kind)
    }

    /// Drops the entries that are older than a response which is not kept: they
    /// were served for want of a newer answer (RFC 8767 §4).
    fn supersede(&self, question: &Question, message: &Message) {
        // A truncated answer is asked for again, over TCP, and judged then.
        if !lifetime::is_refresh(message) || message.flags().has(Flags::TRUNCATED) {
            return;
        }
        let key = CacheKey::new(question);
        self.denial.remove(&key);
        if !self.prefers_positive() || lifetime::answers(message, question) {
            self.success.remove(&key);
        }
    }

    /// Keeps that no upstream answered, so that the question is not asked
    /// over and over (RFC 9520 §3.2).
    pub(crate) fn store_failure(&self, question: &Question, now: Instant) {
        let ttl = FAILURE_TTL.min(self.config.servfail);
        let qname = &question.qname;
        if ttl.is_zero() || !self.covers(qname) || self.is_disabled(ResponseKind::Failure, qname) {
            return;
        }
        if let Some(message) = failure_message(question) {
            self.insert(
                question,
                CacheEntry::new(message, ResponseKind::Failure, ttl, now),
                now,
            );
        }
    }

    /// Adds an entry to its half, in place of older ones.
    fn insert(&self, question: &Question, entry: CacheEntry, now: Instant) {
        let key = CacheKey::new(question);
        match entry.kind() {
            ResponseKind::Success => self.denial.remove(&key),
            ResponseKind::Denial if !self.prefers_positive() => self.success.remove(&key),
            // A denial stays while it cannot be refreshed.
            ResponseKind::Failure if self.is_denied(&key, now) => return,
            ResponseKind::Denial | ResponseKind::Failure => {}
        }
        self.store_for(entry.kind()).insert(&key, entry);
    }

    /// Whether there is a denial that is still good, or that may be served
    /// stale.
    fn is_denied(&self, key: &CacheKey, now: Instant) -> bool {
        self.denial.get(key).is_some_and(|known| {
            known.kind() == ResponseKind::Denial
                && (known.remaining(now).is_some() || self.may_serve_stale(&known, now))
        })
    }

    /// Whether a kind of entry is not kept for a name.
    fn is_disabled(&self, kind: ResponseKind, qname: &Qname) -> bool {
        let zones: &[Name] = match kind {
            ResponseKind::Success => &self.config.disable_success,
            ResponseKind::Denial | ResponseKind::Failure => &self.config.disable_denial,
        };
        zones.iter().any(|zone| qname.is_within(zone))
    }

    /// The kind of a response, and for how long it is kept; zero is for an outage
    /// only, `None` not at all. `epoch` is the time in seconds since 1970.
    fn cache_lifetime(
        &self,
        question: &Question,
        message: &Message,
        epoch: u32,
    ) -> Option<(ResponseKind, Duration)> {
        let kind = lifetime::kind(message, question, epoch)?;
        if self.is_disabled(kind, &question.qname) {
            return None;
        }
        let Some(limits) = self.limits(kind) else {
            let servfail = self.config.servfail;
            return (!servfail.is_zero()).then_some((kind, servfail));
        };
        let ttl = lifetime::ttl(kind, message);
        // RFC 1035 §3.2.1: TTL 0 is for the transaction in progress only.
        if ttl == 0 {
            return None;
        }
        // RFC 6840 §5.9: who sets CD may be answered before the upstream has
        // verified what it says, and without the proofs. The next one is to
        // hear what it says then, unless it says nothing any more.
        if is_unverified(question, message) {
            let is_of_use = self.config.serve_stale.is_some();
            return is_of_use.then_some((kind, Duration::ZERO));
        }
        Some((kind, Duration::from_secs(limits.bound(ttl).into())))
    }

    /// Puts the TTLs of a response that is kept within bounds.
    fn bound_ttls(&self, kind: ResponseKind, message: &mut Message) {
        let Some(limits) = self.limits(kind) else {
            return;
        };
        // RFC 2308 §5: a denial does not outlive the last field of its SOA.
        if kind == ResponseKind::Denial
            && let Some(minimum) = lifetime::negative_ttl(message)
        {
            message.cap_ttls(Section::Authority, minimum);
        }
        message.map_ttls(|ttl| limits.bound(ttl));
    }

    /// What bounds the TTLs of a kind of response; failures have none.
    fn limits(&self, kind: ResponseKind) -> Option<&CacheStoreConfig> {
        match kind {
            ResponseKind::Success => Some(&self.config.success),
            ResponseKind::Denial => Some(&self.config.denial),
            ResponseKind::Failure => None,
        }
    }
}

// === impl Found ===

impl UsableEntry {
    /// Whether upstreams are asked as long as somebody waits for an expired answer.
    fn needs_verification(&self, stale: &ServeStaleConfig) -> bool {
        // An entry without a lifetime is for an outage only.
        matches!(stale.mode, StaleMode::Verify { .. }) || self.entry.lifetime().is_zero()
    }

    /// Whether upstreams are asked before an expired answer is given.
    fn must_verify_now(&self, stale: &ServeStaleConfig, now: Instant) -> bool {
        // RFC 8767 §5: after a failure, no other attempt for a while.
        self.needs_verification(stale) && !self.is_outdated && self.entry.may_refresh(now)
    }
}

// === impl Kept ===

impl CacheHit {
    /// The response of the upstream. Its TTLs are not those to be sent.
    pub fn message(&self) -> &Message {
        self.entry.message()
    }

    /// The TTL to be sent with a record that has `ttl`, in seconds.
    pub fn ttl(&self, ttl: u32) -> u32 {
        self.ttls.apply(ttl)
    }

    /// Extended error to add.
    pub fn ede(&self) -> Option<Ede> {
        self.ede
    }

    /// The answer, copied.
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

// === impl Ttls ===

impl TtlAdjustment {
    /// The TTL to be sent with a record that has `ttl`.
    fn apply(self, ttl: u32) -> u32 {
        match self {
            Self::Aged(seconds) => ttl.saturating_sub(seconds),
            Self::Fixed(seconds) => seconds,
        }
    }
}

/// Whether the upstream may have more to say of an answer in a moment.
fn is_unverified(question: &Question, message: &Message) -> bool {
    question.checking_disabled && !message.flags().has(Flags::AUTHENTIC_DATA)
}

/// A SERVFAIL without records.
fn failure_message(question: &Question) -> Option<Message> {
    let flags = Flags::RESPONSE | Flags::RECURSION_AVAILABLE | Rcode::SERVFAIL.0;
    let mut wire = vec![0, 0];
    wire.extend_from_slice(&flags.to_be_bytes());
    wire.extend_from_slice(&[0, 1, 0, 0, 0, 0, 0, 0]);
    wire.extend_from_slice(question.octets());
    Message::parse(wire).ok()
}

/// The name did not exist when it was last asked about (RFC 8914 §4.20).
const STALE_NXDOMAIN: Ede = Ede(19);

#[cfg(test)]
mod tests;
