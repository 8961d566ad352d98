//! Answers the questions of a server block: a cache in front of stanzas.

mod fetcher;
pub(crate) mod in_flight;
mod inline_query;
mod loop_timer;
pub(crate) mod loops;
mod preview;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use std::time::Instant;

use portolan_proto::Qname;
use portolan_proto::Rtype;

use crate::CacheHit;
use crate::ForwardAnswer;
use crate::ForwardContext;
use crate::ForwardError;
use crate::ForwardStanza;
use crate::QueryOrigin;
use crate::Question;
use crate::ResponseCache;
use crate::cache::CacheEntry;
use crate::cache::CacheLookup;
use crate::resolver::loops::LoopDetector;
use fetcher::UpstreamFetcher;
use fetcher::clock;
pub(crate) use inline_query::InlineQuery;
pub(crate) use inline_query::InlineVerdict;
pub use inline_query::UnfinishedQuery;
pub use preview::ForwardPreview;

/// Answers questions from the cache and from upstreams.
///
/// Ask [`Self::cached`] first, and [`Self::resolve`] if there is nothing.
/// Cloning is cheap.
#[derive(Clone, Debug)]
pub struct Resolver {
    /// Cache and stanzas, shared by clones and by refreshes at work.
    fetcher: Arc<UpstreamFetcher>,
}

/// An answer that needs no upstream.
#[derive(Debug)]
pub enum ImmediateAnswer {
    /// An answer of the cache.
    Cached(CacheHit),
    /// An answer about a special-use name.
    Synthesized(ForwardAnswer),
}

/// A refresh at work. When a refresh is broken off, by a reload for example, the
/// next one may begin.
struct RefreshGuard {
    /// The entry.
    entry: Arc<CacheEntry>,
    /// How long after a failure the next one may begin.
    recheck: Duration,
    /// Whether the refresh has succeeded, or was broken off.
    success: bool,
}

// === impl Known ===

impl ImmediateAnswer {
    /// The answer.
    pub fn into_answer(self) -> ForwardAnswer {
        match self {
            Self::Cached(hit) => hit.to_answer(),
            Self::Synthesized(answer) => answer,
        }
    }
}

// === impl Resolver ===

impl Resolver {
    /// A resolver for one server block. The cache may be one that another
    /// resolver had before a reload.
    pub fn new(
        cache: Option<Arc<ResponseCache>>,
        stanzas: Vec<Arc<ForwardStanza>>,
        context: &ForwardContext,
    ) -> Self {
        Self {
            fetcher: Arc::new(UpstreamFetcher {
                cache,
                stanzas,
                context: context.clone(),
                in_flight: Arc::default(),
                loops: LoopDetector::default(),
            }),
        }
    }

    /// The stanzas, in order.
    pub fn stanzas(&self) -> &[Arc<ForwardStanza>] {
        &self.fetcher.stanzas
    }

    /// Whether a stanza is there for a name.
    pub fn claims(&self, qname: &Qname) -> bool {
        self.fetcher.matching_stanza(qname, 0).is_some()
    }

    /// Whether a client may have a name resolved. A client that may not is to
    /// be refused (EDE 18) before the cache is asked.
    pub fn allows(&self, qname: &Qname, client: IpAddr) -> bool {
        self.fetcher
            .matching_stanza(qname, 0)
            .is_some_and(|(_, stanza)| stanza.allows(client))
    }

    /// Answers at once, from the cache or about a special-use name. An entry that
    /// has to be refreshed is refreshed meanwhile. Any thread may call this.
    pub fn cached(&self, question: &Question, now: Instant) -> Option<ForwardAnswer> {
        Some(self.immediate_answer(question, now)?.into_answer())
    }

    /// The answer of [`Self::cached`], not copied where the cache has it.
    pub fn immediate_answer(&self, question: &Question, now: Instant) -> Option<ImmediateAnswer> {
        if let Some(answer) = self.fetcher.special_use_answer(question) {
            return Some(ImmediateAnswer::Synthesized(answer));
        }
        let cache = self.fetcher.cache.as_ref()?;
        match cache.lookup(question, now) {
            CacheLookup::Miss | CacheLookup::Verify => None,
            CacheLookup::Hit { hit, refresh } => {
                if let Some(entry) = refresh {
                    self.spawn_refresh(question.clone(), entry);
                }
                Some(ImmediateAnswer::Cached(hit))
            }
        }
    }

    /// Asks upstreams, and keeps what they say. For a question that
    /// [`Self::cached`] has no answer to.
    ///
    /// # Errors
    ///
    /// [`Failure`] if nobody gave an answer, or too many queries are waiting
    /// for one.
    pub async fn resolve(
        &self,
        question: &Arc<Question>,
        origin: QueryOrigin,
    ) -> Result<ForwardAnswer, ForwardError> {
        // A zone is not one message (RFC 5936 §2.2), and not for passing on.
        if matches!(question.qtype, Rtype::AXFR | Rtype::IXFR) {
            return Err(ForwardError::transfer());
        }
        if self.fetcher.loops.intercepts(question, clock().into()) {
            return Err(ForwardError::looped());
        }
        if let Some(answer) = self.fetcher.special_use_answer(question) {
            return Ok(answer);
        }
        let Some(cache) = &self.fetcher.cache else {
            return self.fetcher.fetch(question, Some(origin)).await;
        };
        cache.count_miss(question);
        let Some(entry) = cache.stale(question, clock()) else {
            return self.fetcher.fetch(question, Some(origin)).await;
        };
        // The attempt goes on when the wait is over: its answer is for the
        // next client.
        let fetcher = Arc::clone(&self.fetcher);
        let shared_question = Arc::clone(question);
        let stale_entry = Arc::clone(&entry);
        let attempt = self.fetcher.context.tracker.spawn(async move {
            let result = fetcher.fetch(&shared_question, Some(origin)).await;
            let is_better = fetcher.refreshes(&stale_entry, &shared_question, &result);
            stale_entry.end_refresh(is_better, clock(), fetcher.recheck());
            result.ok().filter(|_| is_better)
        });
        match tokio::time::timeout(self.fetcher.verify_timeout(), attempt).await {
            Ok(Ok(Some(answer))) => return Ok(answer),
            Ok(_) => {}
            Err(_) => entry.postpone_refresh(clock(), self.fetcher.recheck()),
        }
        Ok(cache.stale_answer(&entry))
    }

    /// Begins a question in a lane that [`Self::known`] has no answer to, if it
    /// is an ordinary one: nobody asks the same, there is no expired answer to
    /// fall back on, the upstream is well. All others are for [`Self::resolve`].
    pub(crate) fn begin_inline(
        &self,
        question: &Question,
        now: tokio::time::Instant,
    ) -> Option<InlineQuery> {
        let fetcher = &self.fetcher;
        if matches!(question.qtype, Rtype::AXFR | Rtype::IXFR)
            || fetcher.loops.intercepts(question, now)
            || fetcher.has_stale(question)
        {
            return None;
        }
        let (_, stanza) = fetcher.matching_stanza(&question.qname, 0)?;
        let guard = fetcher.in_flight.begin_inline(question, now)?;
        let first = stanza.first_attempt(question, now)?;
        Some(InlineQuery {
            fetcher: Arc::clone(fetcher),
            guard,
            first,
            generation: fetcher.generation(),
        })
    }

    /// Refreshes an entry in the background.
    fn spawn_refresh(&self, question: Question, entry: Arc<CacheEntry>) {
        let fetcher = Arc::clone(&self.fetcher);
        let guard = RefreshGuard {
            entry,
            recheck: fetcher.recheck(),
            success: true,
        };
        self.fetcher.context.spawn(async move {
            // Moved as a whole: a closure that names one field captures that
            // alone.
            let mut guard = guard;
            guard.success = fetcher.refresh(question, &guard.entry).await;
        });
    }
}

// === impl Refreshing ===

impl Drop for RefreshGuard {
    fn drop(&mut self) {
        self.entry.end_refresh(self.success, clock(), self.recheck);
    }
}
