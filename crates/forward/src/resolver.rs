//! Answers the questions of a server block: a cache in front of stanzas.

mod fetcher;
pub(crate) mod in_flight;
mod lane_query;
mod loop_timer;
pub(crate) mod loops;
mod outlook;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use std::time::Instant;

use portolan_proto::Qname;
use portolan_proto::Rtype;

use crate::Answer;
use crate::Asker;
use crate::Cache;
use crate::Context;
use crate::Failure;
use crate::Forward;
use crate::Kept;
use crate::Question;
use crate::cache::Entry;
use crate::cache::Lookup;
use crate::resolver::loops::Loops;
use fetcher::Fetcher;
use fetcher::clock;
pub(crate) use lane_query::LaneQuery;
pub use lane_query::Unfinished;
pub(crate) use lane_query::Verdict;
pub use outlook::Outlook;

/// Answers questions from the cache and from upstreams.
///
/// Ask [`Self::cached`] first, and [`Self::resolve`] if there is nothing.
/// Cloning is cheap.
#[derive(Clone, Debug)]
pub struct Resolver {
    /// Cache and stanzas, shared by clones and by refreshes at work.
    fetcher: Arc<Fetcher>,
}

/// An answer that needs no upstream.
#[derive(Debug)]
pub enum Known {
    /// An answer of the cache.
    Kept(Kept),
    /// An answer about a special-use name.
    Made(Answer),
}

/// A refresh at work. When a refresh is broken off, by a reload for example, the
/// next one may begin.
struct Refreshing {
    /// The entry.
    entry: Arc<Entry>,
    /// How long after a failure the next one may begin.
    recheck: Duration,
    /// Whether the refresh has succeeded, or was broken off.
    success: bool,
}

// === impl Known ===

impl Known {
    /// The answer.
    pub fn into_answer(self) -> Answer {
        match self {
            Self::Kept(kept) => kept.to_answer(),
            Self::Made(answer) => answer,
        }
    }
}

// === impl Resolver ===

impl Resolver {
    /// A resolver for one server block. The cache may be one that another
    /// resolver had before a reload.
    pub fn new(cache: Option<Arc<Cache>>, stanzas: Vec<Arc<Forward>>, context: &Context) -> Self {
        Self {
            fetcher: Arc::new(Fetcher {
                cache,
                stanzas,
                context: context.clone(),
                in_flight: Arc::default(),
                loops: Loops::default(),
            }),
        }
    }

    /// The stanzas, in order.
    pub fn stanzas(&self) -> &[Arc<Forward>] {
        &self.fetcher.stanzas
    }

    /// Whether a stanza is there for a name.
    pub fn claims(&self, qname: &Qname) -> bool {
        self.fetcher.claimant(qname, 0).is_some()
    }

    /// Whether a client may have a name resolved. A client that may not is to
    /// be refused (EDE 18) before the cache is asked.
    pub fn allows(&self, qname: &Qname, client: IpAddr) -> bool {
        self.fetcher
            .claimant(qname, 0)
            .is_some_and(|(_, stanza)| stanza.allows(client))
    }

    /// Answers at once, from the cache or about a special-use name. An entry that
    /// has to be refreshed is refreshed meanwhile. Any thread may call this.
    pub fn cached(&self, question: &Question, now: Instant) -> Option<Answer> {
        Some(self.known(question, now)?.into_answer())
    }

    /// The answer of [`Self::cached`], not copied where the cache has it.
    pub fn known(&self, question: &Question, now: Instant) -> Option<Known> {
        if let Some(answer) = self.fetcher.special(question) {
            return Some(Known::Made(answer));
        }
        let cache = self.fetcher.cache.as_ref()?;
        match cache.lookup(question, now) {
            Lookup::Miss | Lookup::Verify => None,
            Lookup::Hit { kept, refresh } => {
                if let Some(entry) = refresh {
                    self.spawn_refresh(question.clone(), entry);
                }
                Some(Known::Kept(kept))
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
    pub async fn resolve(&self, question: &Arc<Question>, asker: Asker) -> Result<Answer, Failure> {
        // A zone is not one message (RFC 5936 §2.2), and not for passing on.
        if matches!(question.qtype, Rtype::AXFR | Rtype::IXFR) {
            return Err(Failure::transfer());
        }
        if self.fetcher.loops.intercepts(question, clock().into()) {
            return Err(Failure::looped());
        }
        if let Some(answer) = self.fetcher.special(question) {
            return Ok(answer);
        }
        let Some(cache) = &self.fetcher.cache else {
            return self.fetcher.fetch(question, Some(asker)).await;
        };
        cache.missed(question);
        let Some(entry) = cache.stale(question, clock()) else {
            return self.fetcher.fetch(question, Some(asker)).await;
        };
        // The attempt goes on when the wait is over: its answer is for the
        // next client.
        let fetcher = Arc::clone(&self.fetcher);
        let asked = Arc::clone(question);
        let kept = Arc::clone(&entry);
        let attempt = self.fetcher.context.tracker.spawn(async move {
            let result = fetcher.fetch(&asked, Some(asker)).await;
            let is_better = fetcher.refreshes(&kept, &asked, &result);
            kept.end_refresh(is_better, clock(), fetcher.recheck());
            result.ok().filter(|_| is_better)
        });
        match tokio::time::timeout(self.fetcher.verify_timeout(), attempt).await {
            Ok(Ok(Some(answer))) => return Ok(answer),
            Ok(_) => {}
            Err(_) => entry.put_off_refresh(clock(), self.fetcher.recheck()),
        }
        Ok(cache.stale_answer(&entry))
    }

    /// Begins a question in a lane that [`Self::known`] has no answer to, if it
    /// is an ordinary one: nobody asks the same, there is no expired answer to
    /// fall back on, the upstream is well. All others are for [`Self::resolve`].
    pub(crate) fn begin_in_lane(
        &self,
        question: &Question,
        now: tokio::time::Instant,
    ) -> Option<LaneQuery> {
        let fetcher = &self.fetcher;
        if matches!(question.qtype, Rtype::AXFR | Rtype::IXFR)
            || fetcher.loops.intercepts(question, now)
            || fetcher.has_stale(question)
        {
            return None;
        }
        let (_, stanza) = fetcher.claimant(&question.qname, 0)?;
        let guard = fetcher.in_flight.begin_in_lane(question, now)?;
        let first = stanza.first_attempt(question, now)?;
        Some(LaneQuery {
            fetcher: Arc::clone(fetcher),
            guard,
            first,
            generation: fetcher.generation(),
        })
    }

    /// Refreshes an entry in the background.
    fn spawn_refresh(&self, question: Question, entry: Arc<Entry>) {
        let fetcher = Arc::clone(&self.fetcher);
        let refreshing = Refreshing {
            entry,
            recheck: fetcher.recheck(),
            success: true,
        };
        self.fetcher.context.spawn(async move {
            // Moved as a whole: a closure that names one field captures that
            // alone.
            let mut refreshing = refreshing;
            refreshing.success = fetcher.refresh(question, &refreshing.entry).await;
        });
    }
}

// === impl Refreshing ===

impl Drop for Refreshing {
    fn drop(&mut self) {
        self.entry.end_refresh(self.success, clock(), self.recheck);
    }
}
