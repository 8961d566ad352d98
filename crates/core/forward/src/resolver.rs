//! The resolver of a server block: a cache in front of its `forward` stanzas.

pub(crate) mod challenges;
mod fetcher;
pub(crate) mod in_flight;
mod inheritance;
mod inline_query;
mod loop_timer;
pub(crate) mod loop_watch;
pub(crate) mod loops;
mod preview;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use fetcher::UpstreamFetcher;
pub use inline_query::UnfinishedQuery;
pub(crate) use inline_query::{InlineResponseKind, InlineUpstreamQuery};
use portolan_proto::{Qname, Rtype};
use portolan_runtime::clock;
pub use preview::ForwardPreview;
use tokio::task::JoinHandle;

use crate::cache::{CacheEntry, CacheLookup};
use crate::query_key::QueryKey;
use crate::resolver::loops::LoopDetector;
use crate::special_use::SpecialUseZoneKind;
use crate::stanza::table::StanzaTable;
use crate::{
    CacheHit, ForwardAnswer, ForwardContext, ForwardError, ForwardStanza, QueryOrigin, Question,
    ResponseCache,
};

/// Answers queries from the cache and from upstreams.
///
/// Call [`Self::cached`] first, and [`Self::resolve`] on a miss. Cloning is cheap.
#[derive(Clone, Debug)]
pub struct Resolver {
    /// The cache and the `forward` directives, shared with clones and with running cache refreshes.
    fetcher: Arc<UpstreamFetcher>,
}

/// An answer that is available without querying an upstream.
#[derive(Debug)]
pub enum ImmediateAnswer {
    /// An answer from the cache.
    Cached(CacheHit),
    /// An answer synthesized for a special-use name.
    Synthesized(ForwardAnswer),
}

/// A guard that ends the refresh of a cache entry when dropped. If the refresh is cancelled, for
/// example by a reload, the next one may start immediately.
struct CacheRefreshGuard {
    entry: Arc<CacheEntry>,
    /// The delay before the next refresh after a failure.
    recheck: Duration,
    /// Whether the refresh succeeded or was cancelled.
    success: bool,
}

impl ImmediateAnswer {
    /// Converts this into an owned answer, copying a cached response.
    pub fn into_answer(self) -> ForwardAnswer {
        match self {
            Self::Cached(hit) => hit.to_answer(),
            Self::Synthesized(answer) => answer,
        }
    }
}

impl Resolver {
    /// Creates the resolver of one server block. The cache may be carried over from before a
    /// reload.
    pub fn new(
        cache: Option<Arc<ResponseCache>>,
        stanzas: Vec<Arc<ForwardStanza>>,
        context: &ForwardContext,
    ) -> Self {
        Self {
            fetcher: Arc::new(UpstreamFetcher {
                cache,
                stanzas: Arc::new(StanzaTable::new(stanzas, context)),
                context: context.clone(),
                in_flight: Arc::default(),
                loops: LoopDetector::default(),
            }),
        }
    }

    /// Returns the server block's `forward` directives, in the order in which they are tried.
    pub fn stanzas(&self) -> &[Arc<ForwardStanza>] {
        self.fetcher.stanzas.all()
    }

    /// Returns the first `forward` directive that matches an address query for `qname`.
    pub fn stanza_for(&self, qname: &Qname) -> Option<&Arc<ForwardStanza>> {
        self.fetcher
            .stanzas
            .find(qname, Rtype::A, 0)
            .map(|(_, stanza)| stanza)
    }

    /// Returns whether any `forward` directive matches `qname`.
    pub fn claims(&self, qname: &Qname) -> bool {
        self.stanza_for(qname).is_some()
    }

    /// Returns whether `client` may have `qname` resolved. If not, the query must be refused
    /// (EDE 18) before the cache is consulted.
    pub fn allows(&self, qname: &Qname, client: IpAddr) -> bool {
        self.stanza_for(qname)
            .is_some_and(|stanza| stanza.allows(client))
    }

    /// Returns the same as [`Self::allows`], and restricts `question` to the `forward` directives
    /// that `client` may use. The query is then not passed on to another one, and gets no cached
    /// answer that came from one.
    pub fn admit(&self, question: &mut Question, client: IpAddr) -> bool {
        let mut allowed_count = 0_u8;
        let is_unrestricted = self
            .fetcher
            .stanzas
            .reachable(&question.qname, question.qtype)
            .all(|stanza| {
                let is_allowed = stanza.allows(client);
                allowed_count = allowed_count.saturating_add(u8::from(is_allowed));
                is_allowed
            });
        question.stanza_limit = (!is_unrestricted).then_some(allowed_count);
        allowed_count > 0
    }

    /// Answers immediately from the cache or for a special-use name, or returns `None`. Starts a
    /// background refresh if one is due. Any thread may call this.
    pub fn cached(&self, question: &Question, now: Instant) -> Option<ForwardAnswer> {
        Some(self.immediate_answer(question, now)?.into_answer())
    }

    /// Like [`Self::cached`], but does not copy a cached response.
    pub fn immediate_answer(&self, question: &Question, now: Instant) -> Option<ImmediateAnswer> {
        if let Some(answer) = self.fetcher.special_use_answer(question) {
            self.fetcher.context.loop_watch.note(&question.qname);
            return Some(ImmediateAnswer::Synthesized(answer));
        }
        let cache = self.fetcher.cache.as_ref()?;
        match cache.lookup(question, || self.fetcher.forwarding_state(question), now) {
            CacheLookup::Miss | CacheLookup::Verify => None,
            CacheLookup::Hit { hit, refresh } => {
                if let Some(entry) = refresh {
                    self.spawn_refresh(question.clone(), entry);
                }
                Some(ImmediateAnswer::Cached(hit))
            }
        }
    }

    /// Returns whether a question is for a special-use name, which the resolver answers itself.
    pub fn is_special_use(&self, question: &Question) -> bool {
        self.fetcher.special_use_answer(question).is_some()
    }

    /// Returns whether `private_zones` of any `forward` directive lists the zone of a question.
    pub(crate) fn is_in_private_zone(&self, qname: &Qname, qtype: Rtype) -> bool {
        self.fetcher
            .stanzas
            .withheld_zones
            .find_configured(qname, qtype)
            .is_some_and(|zone| zone.kind == SpecialUseZoneKind::Private)
    }

    /// Queries the upstreams and caches their answer. Call this after a miss in [`Self::cached`].
    ///
    /// # Errors
    ///
    /// Returns a [`ForwardError`] if no upstream answered, or if too many queries are waiting.
    pub async fn resolve(
        &self,
        question: &Arc<Question>,
        origin: QueryOrigin,
    ) -> Result<ForwardAnswer, ForwardError> {
        // A zone transfer is not a single message (RFC 5936 §2.2), and is not forwarded.
        if matches!(question.qtype, Rtype::AXFR | Rtype::IXFR) {
            return Err(ForwardError::transfer());
        }
        self.fetcher.context.loop_watch.note(&question.qname);
        if self.fetcher.loops.intercepts(question, clock::now().into()) {
            return Err(ForwardError::looped());
        }
        if let Some(answer) = self.fetcher.special_use_answer(question) {
            return Ok(answer);
        }

        let Some(cache) = &self.fetcher.cache else {
            return self.fetcher.fetch(question, Some(origin)).await;
        };
        cache.count_miss(question);
        let Some(entry) = cache.find_stale(question, clock::now()) else {
            return self.fetcher.fetch(question, Some(origin)).await;
        };

        // The attempt continues after the timeout, so that its answer is cached for the next
        // client.
        let attempt = self.spawn_verification(question, origin, &entry);
        match tokio::time::timeout(self.fetcher.verify_timeout(question), attempt).await {
            Ok(Ok(Some(answer))) => return Ok(answer),
            Ok(_) => {}
            Err(_) => entry.postpone_refresh(clock::now(), self.fetcher.recheck_delay()),
        }
        Ok(cache.stale_answer(&entry))
    }

    /// Prepares a query that a UDP worker thread forwards itself after a miss in
    /// [`Self::immediate_answer`]. Returns `None`, leaving it to [`Self::resolve`], unless the case
    /// is simple: no identical query is in flight, there is no stale answer to fall back on, and
    /// the upstream is healthy.
    pub(crate) fn begin_inline(
        &self,
        question: &Question,
        now: tokio::time::Instant,
    ) -> Option<InlineUpstreamQuery> {
        let fetcher = &self.fetcher;
        fetcher.context.loop_watch.note(&question.qname);
        if matches!(question.qtype, Rtype::AXFR | Rtype::IXFR)
            || fetcher.loops.intercepts(question, now)
            || fetcher.has_stale(question, now.into_std())
        {
            return None;
        }
        let (_, stanza) = fetcher.matching_stanza(question)?;
        let key = QueryKey::new(question);
        let guard = fetcher.in_flight.begin_inline(&key, now)?;
        let first = stanza.first_attempt(question, now)?;
        Some(InlineUpstreamQuery {
            fetcher: Arc::clone(fetcher),
            key,
            guard,
            first,
            generation: fetcher.cache_generation(),
        })
    }

    /// Starts a task that asks the upstreams whether an expired entry still holds. It yields their
    /// answer if that replaces the entry.
    fn spawn_verification(
        &self,
        question: &Arc<Question>,
        origin: QueryOrigin,
        entry: &Arc<CacheEntry>,
    ) -> JoinHandle<Option<ForwardAnswer>> {
        let fetcher = Arc::clone(&self.fetcher);
        let question = Arc::clone(question);
        let entry = Arc::clone(entry);
        self.fetcher.context.tracker.spawn(async move {
            let result = fetcher.fetch(&question, Some(origin)).await;
            let is_replaced = fetcher.replaces_entry(&entry, &question, &result);
            entry.end_refresh(is_replaced, clock::now(), fetcher.recheck_delay());
            if is_replaced { result.ok() } else { None }
        })
    }

    /// Refreshes an entry in the background.
    fn spawn_refresh(&self, question: Question, entry: Arc<CacheEntry>) {
        let fetcher = Arc::clone(&self.fetcher);
        let guard = CacheRefreshGuard {
            entry,
            recheck: fetcher.recheck_delay(),
            success: true,
        };
        self.fetcher.context.spawn(async move {
            // Move the whole guard: a closure that names only one field captures only that field.
            let mut guard = guard;
            guard.success = fetcher.refresh(question, &guard.entry).await;
        });
    }
}

impl Drop for CacheRefreshGuard {
    fn drop(&mut self) {
        self.entry
            .end_refresh(self.success, clock::now(), self.recheck);
    }
}
