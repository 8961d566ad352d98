//! A question that a lane asks, from the first query to its answer.

use std::sync::Arc;
use std::time::Duration;

use portolan_proto::Message;

use super::fetcher::Fetcher;
use super::fetcher::Late;
use crate::Answer;
use crate::Failure;
use crate::Forward;
use crate::Question;
use crate::question;
use crate::question::Reading;
use crate::resolver::in_flight::InFlightGuard;
use crate::resolver::loop_timer::LoopTimer;
use crate::stanza::FirstAttempt;
use crate::upstream::udp::Begun;

/// What it takes to ask a question from a lane. The lane has the question.
#[derive(Debug)]
pub(crate) struct LaneQuery {
    /// Who keeps the answer, or goes on asking.
    pub(super) fetcher: Arc<Fetcher>,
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
pub struct Unfinished {
    /// The question.
    question: Arc<Question>,
    /// How the lane has asked it.
    lane_query: LaneQuery,
    /// The exchange that the lane has begun.
    begun: Box<Begun>,
}

/// What a lane makes of a datagram.
pub(crate) enum Verdict {
    /// The answer to the question.
    Answer(Message),
    /// Nothing: it is not to this question, or not a message.
    Stray,
    /// A response that is not for a lane to judge.
    Other,
}

// === impl LaneQuery ===

impl LaneQuery {
    /// What a datagram is to the question, name, type and class, under an id.
    pub(crate) fn read(&self, question: &[u8], datagram: &[u8], id: u16) -> Verdict {
        match question::read(question, datagram, id) {
            Reading::Answer(message) if self.first.is_final(message.rcode()) => {
                Verdict::Answer(message)
            }
            Reading::Answer(_) | Reading::HeaderError => Verdict::Other,
            Reading::Stray => Verdict::Stray,
        }
    }

    /// Notes that the question was sent.
    pub(crate) fn sent(&self, question: &Question) {
        self.first.sent();
        if let Some(cache) = &self.fetcher.cache {
            cache.missed(question);
        }
    }

    /// Takes the answer to the question, which came after `taken`. The cache keeps
    /// both.
    pub(crate) fn answered(
        self,
        question: impl FnOnce() -> Option<Question>,
        mut message: Message,
        taken: Duration,
    ) -> Answer {
        let Self {
            fetcher,
            guard,
            first,
            generation,
        } = self;
        let upstream = first.upstream();
        upstream.heard_by_lane(&mut message, taken);
        first.answered();
        let mut answer = Answer::from_upstream(message, Arc::clone(upstream.label()));
        if generation.is_some()
            && let Some(question) = question()
        {
            fetcher.keep_message(&question, generation, &mut answer.message);
        }
        guard.tell(|| Ok(answer.clone()));
        answer
    }

    /// Hands the question over to the query runtime.
    pub(crate) fn hand_over(self, question: Question, begun: Box<Begun>) -> Unfinished {
        Unfinished {
            question: Arc::new(question),
            lane_query: self,
            begun,
        }
    }
}

// === impl Unfinished ===

impl Unfinished {
    /// Goes on asking, as [`crate::Resolver::resolve`] does.
    ///
    /// # Errors
    ///
    /// [`Failure`] if nobody gave an answer, or too many queries are waiting
    /// for one.
    pub async fn finish(self) -> Result<Answer, Failure> {
        let Self {
            question,
            lane_query,
            begun,
        } = self;
        let LaneQuery {
            fetcher,
            guard,
            first,
            generation,
        } = lane_query;
        let asked = Arc::clone(&question);
        let ask = |timer: Arc<LoopTimer>| async move {
            let answered = async {
                let _permit = fetcher.permit()?;
                let late = Late::new(&fetcher, &asked, generation);
                Forward::resume(&asked, first, begun, late).await
            };
            fetcher
                .keep_outcome(&asked, &timer, generation, answered)
                .await
        };
        guard.hand_over(ask).await
    }
}
