//! A question that a lane asks, from the first query to its answer.

use std::sync::Arc;
use std::time::Duration;

use portolan_proto::Message;

use super::fetcher::LateAnswerSink;
use super::fetcher::UpstreamFetcher;
use crate::ForwardAnswer;
use crate::ForwardError;
use crate::ForwardStanza;
use crate::Question;
use crate::question;
use crate::question::DatagramMatch;
use crate::resolver::in_flight::InFlightGuard;
use crate::resolver::loop_timer::LoopCheckTimer;
use crate::stanza::FirstAttempt;
use crate::upstream::udp::StartedExchange;

/// What it takes to ask a question from a lane. The lane has the question.
#[derive(Debug)]
pub(crate) struct InlineQuery {
    /// Who keeps the answer, or goes on asking.
    pub(super) fetcher: Arc<UpstreamFetcher>,
    /// Removes the question from those in flight.
    pub(super) guard: InFlightGuard,
    /// Whom to ask first.
    pub(crate) first: FirstAttempt,
    /// Generation of the cache when the question was asked; `None` without a
    /// cache.
    pub(super) generation: Option<u64>,
}

/// A question that a [`crate::Lane`] has asked without an answer in time, or
/// with one that is not the lane's to judge.
#[derive(Debug)]
pub struct UnfinishedQuery {
    /// The question.
    question: Arc<Question>,
    /// How the lane has asked it.
    inline_query: InlineQuery,
    /// The exchange that the lane has begun.
    exchange: Box<StartedExchange>,
}

/// What a lane makes of a datagram.
pub(crate) enum InlineVerdict {
    /// The answer to the question.
    Answer(Message),
    /// Nothing: it is not to this question, or not a message.
    Stray,
    /// A response that is not for a lane to judge.
    Other,
}

// === impl LaneQuery ===

impl InlineQuery {
    /// What a datagram is to the question, name, type and class, under an id.
    pub(crate) fn read(&self, question: &[u8], datagram: &[u8], id: u16) -> InlineVerdict {
        match question::read(question, datagram, id) {
            DatagramMatch::Answer(message) if self.first.is_final(message.rcode()) => {
                InlineVerdict::Answer(message)
            }
            DatagramMatch::Answer(_) | DatagramMatch::HeaderError => InlineVerdict::Other,
            DatagramMatch::Stray => InlineVerdict::Stray,
        }
    }

    /// Notes that the question was sent.
    pub(crate) fn sent(&self, question: &Question) {
        self.first.sent();
        if let Some(cache) = &self.fetcher.cache {
            cache.count_miss(question);
        }
    }

    /// Takes the answer to the question, which came after `taken`. The cache keeps
    /// both.
    pub(crate) fn answered(
        self,
        question: impl FnOnce() -> Option<Question>,
        mut message: Message,
        elapsed: Duration,
    ) -> ForwardAnswer {
        let Self {
            fetcher,
            guard,
            first,
            generation,
        } = self;
        let upstream = first.upstream();
        upstream.on_inline_response(&mut message, elapsed);
        first.answered();
        let mut answer = ForwardAnswer::from_upstream(message, Arc::clone(upstream.label()));
        if generation.is_some()
            && let Some(question) = question()
        {
            fetcher.cache_response(&question, generation, &mut answer.message);
        }
        guard.complete(|| Ok(answer.clone()));
        answer
    }

    /// Hands the question over to the query runtime.
    pub(crate) fn hand_over(
        self,
        question: Question,
        exchange: Box<StartedExchange>,
    ) -> UnfinishedQuery {
        UnfinishedQuery {
            question: Arc::new(question),
            inline_query: self,
            exchange,
        }
    }
}

// === impl Unfinished ===

impl UnfinishedQuery {
    /// Goes on asking, as [`crate::Resolver::resolve`] does.
    ///
    /// # Errors
    ///
    /// [`Failure`] if nobody gave an answer, or too many queries are waiting
    /// for one.
    pub async fn finish(self) -> Result<ForwardAnswer, ForwardError> {
        let Self {
            question,
            inline_query,
            exchange,
        } = self;
        let InlineQuery {
            fetcher,
            guard,
            first,
            generation,
        } = inline_query;
        let shared_question = Arc::clone(&question);
        let start = |timer: Arc<LoopCheckTimer>| async move {
            let answered = async {
                let _permit = fetcher.permit()?;
                let late = LateAnswerSink::new(&fetcher, &shared_question, generation);
                ForwardStanza::resume(&shared_question, first, exchange, late).await
            };
            fetcher
                .await_and_cache(&shared_question, &timer, generation, answered)
                .await
        };
        guard.hand_over(start).await
    }
}
