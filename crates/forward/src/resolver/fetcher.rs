//! Asks upstreams, and keeps what they say in the cache.

use std::sync::Arc;
use std::time::Duration;
use std::time::Instant;
use std::time::SystemTime;

use portolan_proto::Flags;
use portolan_proto::Message;
use portolan_proto::Qname;
use tokio::sync::SemaphorePermit;

use super::in_flight::FetchResult;
use super::in_flight::InFlightQueries;
use super::loop_timer::LoopCheckTimer;
use super::loops::CLIENT_CHECK_DELAY;
use super::loops::LoopDetector;
use super::loops::QueryOrigin;
use super::loops::UPSTREAM_CHECK_DELAY;
use crate::ForwardAnswer;
use crate::ForwardContext;
use crate::ForwardError;
use crate::ForwardStanza;
use crate::Question;
use crate::ResponseCache;
use crate::StaleMode;
use crate::TOTAL_BUDGET;
use crate::Transport;
use crate::cache::CacheEntry;
use crate::cache::ResponseKind;
use crate::special_use;
use crate::stanza::race::LateAnswerHandler;

/// How long upstreams may take when there is an expired answer to fall back
/// on (RFC 8767 §5: the client response timer).
const VERIFY_TIMEOUT: Duration = Duration::from_millis(1800);

/// Asks upstreams about what the cache does not know.
#[derive(Debug)]
pub(super) struct UpstreamFetcher {
    /// The cache in front of the stanzas.
    pub(super) cache: Option<Arc<ResponseCache>>,
    /// Whom to ask, in order.
    pub(super) stanzas: Vec<Arc<ForwardStanza>>,
    /// Where refreshes run, and how many queries may wait.
    pub(super) context: ForwardContext,
    /// The questions that are being asked.
    pub(super) in_flight: Arc<InFlightQueries>,
    /// Detects forwarding loops.
    pub(super) loops: LoopDetector,
}

/// Keeps the answer to a question for the next client, once it comes.
#[derive(Clone, Debug)]
pub(super) struct LateAnswerSink {
    /// Who keeps the answer.
    fetcher: Arc<UpstreamFetcher>,
    /// The question.
    question: Arc<Question>,
    /// Generation of the cache when the question was asked.
    generation: u64,
}

// === impl Fetcher ===

impl UpstreamFetcher {
    /// The first stanza for a name, from one on, and its position.
    pub(super) fn matching_stanza(
        &self,
        qname: &Qname,
        from: usize,
    ) -> Option<(usize, &Arc<ForwardStanza>)> {
        self.stanzas
            .iter()
            .enumerate()
            .skip(from)
            .find(|(_, stanza)| stanza.claims(qname))
    }

    /// The answer to a question about a special-use name, unless that is for the
    /// upstreams.
    pub(super) fn special_use_answer(&self, question: &Question) -> Option<ForwardAnswer> {
        let zone = special_use::zone(&question.qname)?;
        let (_, stanza) = self.matching_stanza(&question.qname, 0)?;
        if stanza.forwards_special(&question.qname, zone.kind) {
            return None;
        }
        special_use::answer(question, zone)
    }

    /// Asks upstreams anew what an entry answers. Says whether their answer takes
    /// its place.
    pub(super) async fn refresh(self: &Arc<Self>, question: Question, entry: &CacheEntry) -> bool {
        let mut question = Arc::new(question);
        let mut result = self.fetch(&question, None).await;
        let truncated = result
            .as_ref()
            .is_ok_and(|answer| answer.message.flags().has(Flags::TRUNCATED));
        // No client is there to ask again over TCP.
        if truncated && question.transport == Transport::Udp {
            Arc::make_mut(&mut question).transport = Transport::Tcp;
            result = self.fetch(&question, None).await;
        }
        if let Err(failure) = &result {
            tracing::debug!(plugin = "cache", %failure, "refresh failed");
        }
        self.refreshes(entry, &question, &result)
    }

    /// Whether the result of asking upstreams takes the place of an entry.
    pub(super) fn refreshes(
        &self,
        entry: &CacheEntry,
        question: &Question,
        result: &FetchResult,
    ) -> bool {
        let cache = self.cache.as_ref();
        let answer = result.as_ref().ok();
        cache
            .zip(answer)
            .is_some_and(|(cache, answer)| cache.refreshes(entry, question, &answer.message))
    }

    /// How long after a failed refresh the next one may begin.
    pub(super) fn recheck(&self) -> Duration {
        self.cache
            .as_ref()
            .and_then(|cache| cache.config().serve_stale.as_ref())
            .map_or(Duration::ZERO, |stale| stale.recheck)
    }

    /// How long to wait for upstreams before an expired answer is used.
    pub(super) fn verify_timeout(&self) -> Duration {
        let stale = self
            .cache
            .as_ref()
            .and_then(|cache| cache.config().serve_stale.as_ref());
        match stale.map(|stale| stale.mode) {
            Some(StaleMode::Verify { timeout }) if !timeout.is_zero() => timeout,
            _ => VERIFY_TIMEOUT,
        }
    }

    /// Asks upstreams and keeps what comes of it, once for all who ask the same at
    /// the same time. Without an asker, no client waits for the answer.
    pub(super) async fn fetch(
        self: &Arc<Self>,
        question: &Arc<Question>,
        origin: Option<QueryOrigin>,
    ) -> FetchResult {
        let (fetcher, shared_question) = (Arc::clone(self), Arc::clone(question));
        let start = |timer: Arc<LoopCheckTimer>| async move {
            let generation = fetcher.generation();
            let answered = fetcher.query_stanzas(&shared_question, generation);
            fetcher
                .await_and_cache(&shared_question, &timer, generation, answered)
                .await
        };
        let loop_check_delay = || self.loop_check_delay(question, origin);
        self.in_flight.join(question, loop_check_delay, start).await
    }

    /// How long after its beginning a question is suspicious that this client asks
    /// too.
    fn loop_check_delay(&self, question: &Question, origin: Option<QueryOrigin>) -> Duration {
        let Some(origin) = origin else {
            return CLIENT_CHECK_DELAY;
        };
        if self.context.sockets.contains(origin.client) {
            return Duration::ZERO;
        }
        let is_upstream = |address| {
            let stanza = self.matching_stanza(&question.qname, 0);
            stanza.is_some_and(|(_, stanza)| stanza.has_upstream_at(address))
        };
        match origin.remote_address() {
            Some(address) if is_upstream(address) => UPSTREAM_CHECK_DELAY,
            _ => CLIENT_CHECK_DELAY,
        }
    }

    /// Generation of the cache, if there is one.
    pub(super) fn generation(&self) -> Option<u64> {
        self.cache.as_ref().map(|cache| cache.generation())
    }

    /// Whether there is an expired answer to fall back on.
    pub(super) fn has_stale(&self, question: &Question) -> bool {
        self.cache.as_ref().is_some_and(|cache| {
            cache.config().serve_stale.is_some() && cache.stale(question, clock()).is_some()
        })
    }

    /// Keeps what comes of `asking`, which began in a `generation` of the cache.
    /// Once `timer` tells that the question is suspicious, looks for a forwarding
    /// loop.
    pub(super) async fn await_and_cache(
        &self,
        question: &Question,
        timer: &LoopCheckTimer,
        generation: Option<u64>,
        query: impl Future<Output = FetchResult>,
    ) -> FetchResult {
        let mut outcome = tokio::select! {
            biased;
            outcome = query => outcome,
            () = self.detect_loop(question, timer) => Err(ForwardError::looped()),
        };
        match &mut outcome {
            Ok(answer) => self.cache_response(question, generation, &mut answer.message),
            Err(failure) if failure.is_upstream_error() => {
                self.update_cache(question, generation, |cache| {
                    cache.store_failure(question, clock());
                });
            }
            Err(_) => {}
        }
        outcome
    }

    /// Keeps what an upstream has answered.
    pub(super) fn cache_response(
        &self,
        question: &Question,
        generation: Option<u64>,
        message: &mut Message,
    ) {
        self.update_cache(question, generation, |cache| {
            let kind = cache.store_response(question, message, clock(), epoch());
            if kind == Some(ResponseKind::Failure) {
                tracing::debug!(plugin = "cache", "failure cached");
            }
        });
    }

    /// Changes the cache for a question that began in a `generation` of the
    /// cache.
    fn update_cache(
        &self,
        question: &Question,
        generation: Option<u64>,
        keep: impl FnOnce(&ResponseCache),
    ) {
        let Some(cache) = &self.cache else {
            return;
        };
        // An answer that was on its way when names were to be forgotten may be
        // old.
        if generation != Some(cache.generation()) {
            return;
        }
        keep(cache);
        // The names may have been forgotten just before this was kept.
        if generation != Some(cache.generation()) {
            cache.remove(question);
        }
    }

    /// A permit for one more query to wait for upstreams.
    pub(super) fn permit(&self) -> Result<SemaphorePermit<'_>, ForwardError> {
        self.context.in_flight.try_acquire().map_err(|_| {
            self.context.families.rejected();
            ForwardError::overload(self.context.max_in_flight)
        })
    }

    /// Waits until a question has proved to go through a forwarding loop; for ever
    /// if it does not.
    async fn detect_loop(&self, question: &Question, timer: &LoopCheckTimer) {
        timer.wait().await;
        // Boxed: the search is large, and few questions come so far.
        if let Ok(_permit) = self.context.loop_checks.try_acquire()
            && let Some((_, stanza)) = self.matching_stanza(&question.qname, 0)
            && let upstreams = stanza.upstreams_for(&question.qname)
            && Box::pin(self.loops.detect(&upstreams, question)).await
        {
            return;
        }
        std::future::pending::<()>().await;
    }

    /// Asks the stanza that claims the name, and those that it leaves the
    /// question to, in a `generation` of the cache.
    async fn query_stanzas(
        self: &Arc<Self>,
        question: &Arc<Question>,
        generation: Option<u64>,
    ) -> FetchResult {
        let _permit = self.permit()?;
        // For all stanzas together: clients wait no longer.
        let deadline = tokio::time::Instant::now() + TOTAL_BUDGET;
        let mut from = 0;
        let mut last_answer: Option<ForwardAnswer> = None;
        while let Some((position, stanza)) = self.matching_stanza(&question.qname, from) {
            let late = LateAnswerSink::new(self, question, generation);
            let exchange = stanza.exchange(question, deadline, late).await?;
            if !exchange.next {
                return Ok(exchange.answer);
            }
            last_answer = Some(exchange.answer);
            from = position + 1;
        }
        // The last stanza has no other to leave the question to.
        last_answer.ok_or_else(ForwardError::no_stanza)
    }
}

// === impl Late ===

impl LateAnswerSink {
    /// Keeps the answer to a question that is asked in a `generation` of the
    /// cache. Without a cache there is nowhere to keep the answer.
    pub(super) fn new(
        fetcher: &Arc<UpstreamFetcher>,
        question: &Arc<Question>,
        generation: Option<u64>,
    ) -> Option<Self> {
        Some(Self {
            fetcher: Arc::clone(fetcher),
            question: Arc::clone(question),
            generation: generation?,
        })
    }
}

impl LateAnswerHandler for LateAnswerSink {
    fn store(self, mut message: Message) {
        self.fetcher
            .cache_response(&self.question, Some(self.generation), &mut message);
    }
}

/// The time, read from tokio so that tests can set it.
pub(super) fn clock() -> Instant {
    tokio::time::Instant::now().into_std()
}

/// Seconds since 1970, for signatures.
#[expect(clippy::disallowed_methods, reason = "the shell reads the clock")]
fn epoch() -> u32 {
    let since = SystemTime::now()
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default();
    // RFC 4034 §3.1.5: times of signatures wrap in 2106.
    u32::try_from(since.as_secs() & u64::from(u32::MAX)).unwrap_or(u32::MAX)
}
