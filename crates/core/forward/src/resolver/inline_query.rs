//! The resolver's state for a query in an inline forwarder, from sending to the answer.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use portolan_proto::Message;
use tokio::time::Instant;

use super::fetcher::{LateAnswerCacher, UpstreamFetcher};
use crate::query_key::QueryKey;
use crate::question::UdpResponseMatch;
use crate::resolver::in_flight::InFlightQueryGuard;
use crate::resolver::loop_timer::LoopCheckTimer;
use crate::stanza::FirstUpstreamAttempt;
use crate::upstream::exchange::StartedExchange;
use crate::{ForwardAnswer, ForwardError, ForwardStanza, Question, question};

/// The resolver's state for a query that a UDP worker thread sends upstream itself. The worker's
/// `InlineUdpForwarder` holds the question.
#[derive(Debug)]
pub(crate) struct InlineUpstreamQuery {
    /// The resolver's shared part, which caches the answer, or continues the query if it moves to
    /// an async task.
    pub(super) fetcher: Arc<UpstreamFetcher>,
    /// The key under which the answer is cached.
    pub(super) key: QueryKey,
    /// Removes the query from the in-flight table.
    pub(super) guard: InFlightQueryGuard,
    /// The first attempt to send the query, including the chosen upstream.
    pub(crate) first: FirstUpstreamAttempt,
    /// The cache's flush generation when the query was sent, or `None` without a cache.
    pub(super) generation: Option<u64>,
}

/// A query that an [`crate::InlineUdpForwarder`] has left for an async task to finish, because its
/// response was late or was not a final answer.
#[derive(Debug)]
pub struct UnfinishedQuery {
    question: Arc<Question>,
    inline_query: InlineUpstreamQuery,
    /// The exchange with the upstream that the worker thread started.
    exchange: StartedExchange,
}

/// A UDP worker thread's classification of a message received from an upstream.
pub(crate) enum InlineResponseKind {
    /// A final answer to the query.
    Answer(Message),
    /// A message that does not match the query or cannot be parsed.
    Stray,
    /// A response that is not a final answer, so that an async task has to continue the query.
    Other,
}

impl InlineUpstreamQuery {
    /// Classifies a response with respect to the query with this `question` section and message
    /// `id`.
    pub(crate) fn classify(&self, question: &[u8], response: &[u8], id: u16) -> InlineResponseKind {
        match question::match_response(question, response, id) {
            // The server may follow such an alias, which takes another query.
            UdpResponseMatch::Answer(message) if ForwardAnswer::has_dangling_alias(&message) => {
                InlineResponseKind::Other
            }
            UdpResponseMatch::Answer(message) if self.first.is_final(message.rcode()) => {
                InlineResponseKind::Answer(message)
            }
            UdpResponseMatch::Answer(_) | UdpResponseMatch::HeaderError => {
                InlineResponseKind::Other
            }
            UdpResponseMatch::Stray => InlineResponseKind::Stray,
        }
    }

    /// Records that the query was sent.
    pub(crate) fn record_sent(&self, question: &Question) {
        self.first.record_sent();
        if let Some(cache) = &self.fetcher.cache {
            cache.count_miss(question);
        }
    }

    /// Handles the answer that was read `now`, after `elapsed`: updates the upstream's statistics,
    /// caches the answer and passes it to the callers waiting with identical queries.
    pub(crate) fn complete(
        self,
        mut message: Message,
        now: Instant,
        elapsed: Duration,
    ) -> ForwardAnswer {
        let Self {
            fetcher,
            key,
            guard,
            first,
            generation,
        } = self;
        let upstream = first.upstream();
        upstream.on_inline_response(&mut message, first.transport, elapsed);
        first.record_answered();

        let mut answer = ForwardAnswer::from_upstream(message, Arc::clone(upstream.label()));
        fetcher.cache_response(&key, generation, &mut answer.message, now.into_std());
        guard.complete(|| Ok(answer.clone()));
        answer
    }

    /// Converts this into an `UnfinishedQuery`, which an async task can continue.
    pub(crate) fn hand_over(
        self,
        question: Question,
        exchange: StartedExchange,
    ) -> UnfinishedQuery {
        UnfinishedQuery {
            question: Arc::new(question),
            inline_query: self,
            exchange,
        }
    }
}

impl UnfinishedQuery {
    /// Continues the query as [`crate::Resolver::resolve`] would.
    ///
    /// # Errors
    ///
    /// Returns a [`ForwardError`] if no upstream answered, or if too many queries are waiting.
    pub async fn finish(self) -> Result<ForwardAnswer, ForwardError> {
        let Self {
            question,
            inline_query,
            exchange,
        } = self;
        let InlineUpstreamQuery {
            fetcher,
            key: _,
            guard,
            first,
            generation,
        } = inline_query;
        let shared_question = Arc::clone(&question);
        let start = |timer: Arc<LoopCheckTimer>| async move {
            let query = pin!(async {
                let _permit = fetcher.acquire_permit()?;
                let late = LateAnswerCacher::new(&fetcher, &shared_question, generation);
                ForwardStanza::resume(&shared_question, first, exchange, late).await
            });
            fetcher
                .await_and_cache(&shared_question, &timer, generation, query)
                .await
        };
        guard.hand_over(start).await
    }
}
