//! Continues the attempts of a query after its client has been sent an answer or an error.

use std::collections::BTreeSet;
use std::sync::Arc;

use portolan_proto::Rcode;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, timeout_at};

use super::{
    FinishedUpstreamAttempt, HedgedUpstreamQuery, LateAnswerHandler, RunningUpstreamAttempts,
};
use crate::Question;
use crate::stanza::failover::is_final;
use crate::stanza::hedge::{HedgeBudget, LOSS_GRACE};
use crate::upstream::Upstream;

/// The attempts that were still running when another one answered the query.
struct OvertakenAttempts<L> {
    running: RunningUpstreamAttempts,
    /// The number of the query's attempts that were charged to the hedge budget.
    hedges: usize,
    hedging: Arc<HedgeBudget>,
    failover: Vec<Rcode>,
    upstreams: Vec<Arc<Upstream>>,
    question: Arc<Question>,
    late: Option<L>,
}

impl<L: LateAnswerHandler> HedgedUpstreamQuery<'_, L> {
    /// Continues the attempts after the client has its response, so that a late answer counts for the
    /// health of its upstream, and can be cached.
    pub(super) fn continue_late(&self, mut running: RunningUpstreamAttempts) {
        let late = if self.may_fall_through {
            None
        } else {
            self.late.clone()
        };
        let Some(permit) = self.acquire_background_permit() else {
            return;
        };

        let failover = self.config.failover.clone();
        self.context.spawn(async move {
            let _permit = permit;
            let mut is_answered = false;
            while let Some(finished) = running.next().await {
                let (Some(late), Ok(message)) = (&late, finished.result) else {
                    continue;
                };
                if message.is_bogus() {
                    return late.clone().store(message);
                }
                if !is_answered && is_final(&failover, &message) {
                    is_answered = true;
                    late.clone().store(message);
                }
            }
        });
    }

    /// Continues the slow attempts in the background once the query has an answer.
    pub(super) fn continue_in_background(&self, running: RunningUpstreamAttempts, hedges: usize) {
        if running.is_empty() {
            // Every upstream that was queried has responded.
            return;
        }
        let Some(permit) = self.acquire_background_permit() else {
            return;
        };

        let mut overtaken = OvertakenAttempts {
            running,
            hedges,
            hedging: Arc::clone(self.hedging),
            failover: self.config.failover.clone(),
            upstreams: self.upstreams.to_vec(),
            question: Arc::clone(self.question),
            late: self.late.clone(),
        };
        self.context.spawn(async move {
            let _permit = permit;
            overtaken.finish().await;
        });
    }

    /// Returns a permit to continue attempts in the background, unless none is free or descriptors
    /// are scarce.
    fn acquire_background_permit(&self) -> Option<OwnedSemaphorePermit> {
        let permit = self.hedging.acquire_background_permit()?;
        if self.context.sockets.are_scarce() {
            return None;
        }
        Some(permit)
    }
}

impl<L: LateAnswerHandler> OvertakenAttempts<L> {
    /// Waits for the attempts. For each that gets no usable response, hedging was necessary, so one
    /// hedge is refunded to the budget. If an upstream stayed silent, checks whether EDNS is the
    /// reason. A validator's verdict is cached.
    async fn finish(&mut self) {
        let grace_end = Instant::now() + LOSS_GRACE;
        let mut unanswered = self.running.len();
        let mut silent_upstreams = BTreeSet::new();

        while let Ok(Some(finished)) = timeout_at(grace_end, self.running.next()).await {
            self.cache_verdict(&finished);
            if self.is_answered(&finished) {
                unanswered -= 1;
            } else if finished.has_timed_out() {
                silent_upstreams.insert(finished.upstream_index);
            }
        }
        // A hedge was necessary for each attempt that is still unanswered.
        self.hedging.refund(unanswered.min(self.hedges));

        while let Some(finished) = self.running.next().await {
            self.cache_verdict(&finished);
            if self.is_answered(&finished) {
                // The hedge was refunded, but has turned out to be needless.
                if unanswered <= self.hedges {
                    self.hedging.spend();
                }
                unanswered -= 1;
            } else if finished.has_timed_out() {
                silent_upstreams.insert(finished.upstream_index);
            }
        }

        for index in silent_upstreams {
            if let Some(upstream) = self.upstreams.get(index) {
                upstream.transports.probe_edns(&self.question).await;
            }
        }
    }

    /// Returns whether an attempt got a response that would have ended the query.
    fn is_answered(&self, finished: &FinishedUpstreamAttempt) -> bool {
        finished
            .result
            .as_ref()
            .is_ok_and(|message| is_final(&self.failover, message))
    }

    /// Caches the response to an attempt if it is a validator's verdict that the answer is bogus.
    fn cache_verdict(&self, finished: &FinishedUpstreamAttempt) {
        if let Some(late) = &self.late
            && let Ok(message) = &finished.result
            && message.is_bogus()
        {
            late.clone().store(message.clone());
        }
    }
}
