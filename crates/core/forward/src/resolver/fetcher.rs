//! Queries upstreams and stores their answers in the cache.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::{Duration, Instant};

use portolan_proto::{Class, Flags, Message, Rtype};
use portolan_runtime::clock;
use portolan_runtime::clock::wrapping_seconds;
use tokio::sync::SemaphorePermit;

use super::challenges::CHALLENGE_TTL;
use super::in_flight::{InFlightQueries, UpstreamFetchResult};
use super::loop_timer::LoopCheckTimer;
use super::loops::{CLIENT_CHECK_DELAY, LoopDetector, QueryOrigin, UPSTREAM_CHECK_DELAY};
use crate::cache::{CacheEntry, CacheKey, CachedResponseKind, NameForwardingState};
use crate::query_key::QueryKey;
use crate::stanza::availability::can_resolve;
use crate::stanza::race::LateAnswerHandler;
use crate::stanza::table::StanzaTable;
use crate::{
    ForwardAnswer, ForwardContext, ForwardError, ForwardStanza, Question, ResponseCache,
    ServeStaleMode, TOTAL_BUDGET, Transport, special_use,
};

/// The default time to wait for upstreams when a stale answer is available (RFC 8767 §5: the client
/// response timer).
const VERIFY_TIMEOUT: Duration = Duration::from_millis(1800);

/// The longest such wait while all upstreams are failing. It is enough for one that is just back.
const OUTAGE_VERIFY_TIMEOUT: Duration = Duration::from_millis(250);

/// The shared part of a resolver, which queries the upstreams on a cache miss and caches the
/// result.
#[derive(Debug)]
pub(super) struct UpstreamFetcher {
    pub(super) cache: Option<Arc<ResponseCache>>,
    pub(super) stanzas: Arc<StanzaTable>,
    /// The runtime for refreshes, and the limit on waiting queries.
    pub(super) context: ForwardContext,
    /// The queries in flight, for deduplication.
    pub(super) in_flight: Arc<InFlightQueries>,
    pub(super) loops: LoopDetector,
}

/// Caches an answer that arrives after the deadline, for the benefit of the next client.
#[derive(Clone, Debug)]
pub(super) struct LateAnswerCacher {
    fetcher: Arc<UpstreamFetcher>,
    question: Arc<Question>,
    /// The cache's flush generation when the query was sent. The answer is not cached if the cache
    /// has been flushed since.
    generation: u64,
    /// A time before any upstream's answer to the query was cached.
    started: Instant,
}

impl UpstreamFetcher {
    /// Returns the first `forward` directive that matches a question, with its index.
    pub(super) fn matching_stanza(
        &self,
        question: &Question,
    ) -> Option<(usize, &Arc<ForwardStanza>)> {
        self.stanzas.find(&question.qname, question.qtype, 0)
    }

    /// Iterates over the stanzas that may be asked `question`, in order. It leaves out those that
    /// the client may not use, and those that do not forward the name because it is special-use.
    pub(super) fn usable_stanzas(
        &self,
        question: &Question,
    ) -> impl Iterator<Item = &Arc<ForwardStanza>> {
        let qname = &question.qname;
        let qtype = question.qtype;
        let limit = question.stanza_limit.map_or(usize::MAX, usize::from);
        self.stanzas
            .reachable(qname, qtype)
            .take(limit)
            .filter(move |stanza| {
                question.qclass != Class::IN || stanza.withholds(qname, qtype).is_none()
            })
    }

    /// Synthesizes the answer for a special-use name. Returns `None` for other names, and for those
    /// that are to be forwarded.
    pub(super) fn special_use_answer(&self, question: &Question) -> Option<ForwardAnswer> {
        let qname = &question.qname;
        let qtype = question.qtype;
        self.stanzas.withheld_zones.find(qname, qtype)?;
        let (_, first) = self.matching_stanza(question)?;
        let zone = first.withholds(qname, qtype)?;
        if self.usable_stanzas(question).next().is_some() {
            return None;
        }
        special_use::answer(question, zone)
    }

    /// Queries the upstreams again for a cache entry. Returns whether their answer replaced the
    /// entry.
    pub(super) async fn refresh(self: &Arc<Self>, question: Question, entry: &CacheEntry) -> bool {
        let mut question = Arc::new(question);
        let mut result = self.fetch(&question, None).await;
        let truncated = result
            .as_ref()
            .is_ok_and(|answer| answer.message.flags().has(Flags::TRUNCATED));
        // There is no client that would retry over TCP.
        if truncated && question.transport == Transport::Udp {
            Arc::make_mut(&mut question).transport = Transport::Tcp;
            result = self.fetch(&question, None).await;
        }
        if let Err(failure) = &result {
            tracing::debug!(plugin = "cache", %failure, "refresh failed");
        }
        self.replaces_entry(entry, &question, &result)
    }

    /// Returns whether the result of an upstream query replaces `entry`.
    pub(super) fn replaces_entry(
        &self,
        entry: &CacheEntry,
        question: &Question,
        result: &UpstreamFetchResult,
    ) -> bool {
        match (&self.cache, result) {
            (Some(cache), Ok(answer)) => cache.replaces_entry(entry, question, &answer.message),
            _ => false,
        }
    }

    /// Returns the delay between a failed refresh and the next attempt.
    pub(super) fn recheck_delay(&self) -> Duration {
        self.cache
            .as_ref()
            .and_then(|cache| cache.config().serve_stale.as_ref())
            .map_or(Duration::ZERO, |stale| stale.recheck)
    }

    /// Returns what the stanzas that may be asked `question` know about its name.
    pub(super) fn forwarding_state(&self, question: &Question) -> NameForwardingState {
        let mut state = NameForwardingState::default();
        for stanza in self.usable_stanzas(question) {
            state.is_private |= stanza.is_private(&question.qname, question.qtype);
            state.is_resolvable |=
                can_resolve(stanza.upstreams_for(&question.qname, question.qtype).all());
        }
        state
    }

    /// Returns the time to wait for upstreams before a stale answer is served.
    pub(super) fn verify_timeout(&self, question: &Question) -> Duration {
        let stale = self
            .cache
            .as_ref()
            .and_then(|cache| cache.config().serve_stale.as_ref());
        let timeout = match stale.map(|stale| stale.mode) {
            Some(ServeStaleMode::Verify { timeout }) if !timeout.is_zero() => timeout,
            _ => VERIFY_TIMEOUT,
        };
        if self.forwarding_state(question).is_resolvable {
            timeout
        } else {
            timeout.min(OUTAGE_VERIFY_TIMEOUT)
        }
    }

    /// Queries the upstreams and caches the result. Identical concurrent queries share one upstream
    /// query. `origin` is `None` if no client is waiting.
    pub(super) async fn fetch(
        self: &Arc<Self>,
        question: &Arc<Question>,
        origin: Option<QueryOrigin>,
    ) -> UpstreamFetchResult {
        let fetcher = Arc::clone(self);
        let shared_question = Arc::clone(question);
        let start = |timer: Arc<LoopCheckTimer>| async move {
            let generation = fetcher.cache_generation();
            let query = pin!(fetcher.query_stanzas(&shared_question, generation));
            fetcher
                .await_and_cache(&shared_question, &timer, generation, query)
                .await
        };
        let loop_check_delay = || self.loop_check_delay(question, origin);
        self.in_flight.join(question, loop_check_delay, start).await
    }

    /// Returns the age at which an in-flight query is checked for a forwarding loop, after an
    /// identical query has arrived from `origin`.
    fn loop_check_delay(&self, question: &Question, origin: Option<QueryOrigin>) -> Duration {
        let Some(origin) = origin else {
            return CLIENT_CHECK_DELAY;
        };
        if self.context.sockets.contains(origin.client) {
            return Duration::ZERO;
        }
        let is_upstream = |address| {
            let stanza = self.matching_stanza(question);
            stanza.is_some_and(|(_, stanza)| stanza.has_upstream_at(address))
        };
        match origin.remote_address() {
            Some(address) if is_upstream(address) => UPSTREAM_CHECK_DELAY,
            _ => CLIENT_CHECK_DELAY,
        }
    }

    /// Returns the cache's flush generation, or `None` without a cache.
    pub(super) fn cache_generation(&self) -> Option<u64> {
        self.cache.as_ref().map(|cache| cache.generation())
    }

    /// Returns whether there is a stale answer to fall back on.
    pub(super) fn has_stale(&self, question: &Question, now: Instant) -> bool {
        self.cache.as_ref().is_some_and(|cache| {
            cache.config().serve_stale.is_some() && cache.find_stale(question, now).is_some()
        })
    }

    /// Awaits `query` and caches its result, unless the cache has been flushed since `generation`.
    /// Checks for a forwarding loop once `timer` fires. The caller pins `query`, because it would
    /// otherwise be stored twice.
    pub(super) async fn await_and_cache(
        &self,
        question: &Question,
        timer: &LoopCheckTimer,
        generation: Option<u64>,
        query: Pin<&mut impl Future<Output = UpstreamFetchResult>>,
    ) -> UpstreamFetchResult {
        let mut outcome = tokio::select! {
            biased;
            outcome = query => outcome,
            () = self.detect_loop(question, timer) => Err(ForwardError::looped()),
        };
        let key = QueryKey::new(question);
        match &mut outcome {
            Ok(answer) => self.cache_response(&key, generation, &mut answer.message, clock::now()),
            Err(failure) if failure.is_upstream_error() => {
                self.update_cache(&key.cache_key, generation, |cache| {
                    cache.store_failure(question, clock::now());
                });
            }
            Err(_) => {}
        }
        outcome
    }

    /// Caches an upstream's response, and gives it the TTLs that clients get.
    pub(super) fn cache_response(
        &self,
        key: &QueryKey,
        generation: Option<u64>,
        message: &mut Message,
        now: Instant,
    ) {
        let max_ttl = self.limit_challenge(&key.cache_key, message);

        // If the host uses this server for DNS, a stale answer would hide that an upstream has moved.
        if self.stanzas.upstream_names.contains(&key.cache_key.name) {
            return;
        }

        self.update_cache(&key.cache_key, generation, |cache| {
            let kind = cache.store_response(key, message, max_ttl, now, wrapping_seconds);
            if kind == Some(CachedResponseKind::Failure) {
                tracing::debug!(plugin = "cache", "failure cached");
            }
        });
    }

    /// Shortens the TTLs of a response if it is about an ACME challenge. Returns their limit.
    fn limit_challenge(&self, key: &CacheKey, message: &mut Message) -> u32 {
        if !self
            .context
            .challenges
            .contains(&key.name, key.parameters.qtype)
        {
            return u32::MAX;
        }
        message.map_ttls(|ttl| ttl.min(CHALLENGE_TTL));

        // A target may have been cached before it was known as one.
        for target in self.context.challenges.add_targets(message) {
            if let Some(cache) = &self.cache {
                cache.remove(&key.with_question(target.clone(), Rtype::TXT));
                cache.remove(&key.with_question(target, Rtype::CNAME));
            }
        }
        CHALLENGE_TTL
    }

    /// Modifies the cache through the given closure, unless the cache has been flushed since the
    /// query started in `generation`.
    fn update_cache(
        &self,
        key: &CacheKey,
        generation: Option<u64>,
        change: impl FnOnce(&ResponseCache),
    ) {
        let Some(cache) = &self.cache else {
            return;
        };
        // An answer that was in flight during a flush may be outdated.
        if generation != Some(cache.generation()) {
            return;
        }
        change(cache);
        // A flush may have happened just before the entry was inserted.
        if generation != Some(cache.generation()) {
            cache.remove(key);
        }
    }

    /// Acquires a permit to wait for upstreams, or fails if the process-wide limit is reached.
    pub(super) fn acquire_permit(&self) -> Result<SemaphorePermit<'_>, ForwardError> {
        self.context.in_flight.try_acquire().map_err(|_| {
            self.context.families.rejected();
            ForwardError::overload(self.context.max_in_flight)
        })
    }

    /// Completes if the query is found to be in a forwarding loop, and never otherwise.
    async fn detect_loop(&self, question: &Question, timer: &LoopCheckTimer) {
        timer.wait().await;
        if !self.check_for_loop(question).await {
            std::future::pending::<()>().await;
        }
    }

    /// Returns whether the upstreams for `question` send queries back to this server. Returns
    /// `false` without asking them if too many such checks are running.
    async fn check_for_loop(&self, question: &Question) -> bool {
        let Some(stanza) = self.usable_stanzas(question).next() else {
            return false;
        };
        let Ok(_permit) = self.context.loop_checks.try_acquire() else {
            return false;
        };
        let upstreams = stanza.upstreams_for(&question.qname, question.qtype);
        // Boxed, because the future is large and few queries get this far.
        Box::pin(self.loops.detect(upstreams.main(), question)).await
    }

    /// Queries the upstreams of the first `forward` directive that matches the name, and then of
    /// the directives that the query falls through to. `generation` is the cache's flush generation
    /// at the start.
    async fn query_stanzas(
        self: &Arc<Self>,
        question: &Arc<Question>,
        generation: Option<u64>,
    ) -> UpstreamFetchResult {
        let _permit = self.acquire_permit()?;
        // One deadline for all stanzas, since clients do not wait any longer.
        let deadline = tokio::time::Instant::now() + TOTAL_BUDGET;
        // Boxed because few answers fall through, and it would enlarge the future of every waiting query.
        let mut last_answer: Option<Box<ForwardAnswer>> = None;
        for stanza in self.usable_stanzas(question) {
            let late = LateAnswerCacher::new(self, question, generation);
            let exchange = stanza.exchange(question, deadline, late).await?;
            if !exchange.falls_through {
                return Ok(exchange.answer);
            }
            last_answer = Some(Box::new(exchange.answer));
        }
        // The last stanza has nothing to fall through to.
        last_answer
            .map(|answer| *answer)
            .ok_or_else(ForwardError::no_stanza)
    }
}

impl LateAnswerCacher {
    /// Creates the handler for late answers to a query that started in the cache's flush
    /// `generation`. Returns `None` if there is no cache.
    pub(super) fn new(
        fetcher: &Arc<UpstreamFetcher>,
        question: &Arc<Question>,
        generation: Option<u64>,
    ) -> Option<Self> {
        Some(Self {
            fetcher: Arc::clone(fetcher),
            question: Arc::clone(question),
            generation: generation?,
            started: clock::now(),
        })
    }
}

impl LateAnswerHandler for LateAnswerCacher {
    fn store(self, mut message: Message) {
        let key = QueryKey::new(&self.question);
        // Even a verdict that spares older answers overrules that of a faster upstream, which may
        // not validate.
        if message.is_bogus()
            && let Some(cache) = &self.fetcher.cache
        {
            cache.remove_stored_since(&key.cache_key, self.started);
        }
        self.fetcher
            .cache_response(&key, Some(self.generation), &mut message, clock::now());
    }
}
