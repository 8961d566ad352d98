//! Rewriting of CNAME targets in upstream answers.

use std::sync::Arc;

use portolan_forward::{ForwardAnswer, ForwardError};
use portolan_proto::{DecodedReply, Message, Query, Rcode};

use super::{OriginalQuery, PendingQuery, UpstreamAlias};
use crate::clock::now;
use crate::pipeline::QueryProgress::{Done, Pending};
use crate::pipeline::aliases::{CnameChain, MAX_ALIASES};
use crate::pipeline::received::{ReceivedMessage, ServerState};
use crate::pipeline::{QueryContext, aliases};
use crate::{PartialResponse, ResponseRewriter, ResponseVerdict, pipeline};

impl PendingQuery {
    /// Returns whether any rewrite rule may change a CNAME target in the upstream's answer.
    pub(super) fn may_redirect(&self) -> bool {
        aliases::may_redirect(self.reverts())
    }

    /// Returns whether a rewrite rule applies to a CNAME target in `answer`.
    pub(crate) fn redirects(&self, answer: &ForwardAnswer) -> bool {
        self.redirected_response(answer).is_some()
    }

    fn redirected_response(&self, answer: &ForwardAnswer) -> Option<PartialResponse> {
        let qtype = Query::read(&self.message).ok()?.qtype;
        let may_repeat = aliases::may_repeat_lookup(qtype, self.reception.aliases);
        aliases::redirect_first_match(self.reverts(), &answer.message, may_repeat)
    }

    /// Rewrites a CNAME target in `answer` and adds the records of the new target. Returns `None`
    /// if the new target needed an upstream, in which case the response is already in `out`.
    pub(super) async fn redirect(
        &self,
        shared: &ServerState,
        answer: ForwardAnswer,
        out: &mut Vec<u8>,
    ) -> Option<Result<ForwardAnswer, ForwardError>> {
        let Some(PartialResponse { reply, target, .. }) = self.redirected_response(&answer) else {
            return Some(Ok(answer));
        };
        let query = Query::read(&self.message).ok()?;
        let is_from_zone_upstream = answer.message.is_from_zone_upstream();
        let to_message = |reply: &DecodedReply| {
            let mut message = reply
                .to_message(query.question)
                .unwrap_or_else(|| answer.message.clone());
            message.set_from_zone_upstream(is_from_zone_upstream);
            message
        };
        let answer_with = |reply: &DecodedReply| {
            Some(Ok(ForwardAnswer {
                message: to_message(reply),
                ..answer.clone()
            }))
        };

        if aliases::is_answered_by_cname(query.qtype)
            || self.would_block(&query, || to_message(&reply))
        {
            return answer_with(&reply);
        }
        if self.reception.aliases >= MAX_ALIASES {
            return Some(Err(ForwardError {
                rcode: Rcode::SERVFAIL,
                ede: None,
                message: "the CNAME chain loops or is too long".to_owned(),
            }));
        }

        let message = aliases::query_for_target(&target, &self.message, &query);
        let target_query = Query::read(&message).ok();
        let received = self.received();
        let block = target_query
            .as_ref()
            .and_then(|query| self.block.block_for_target(&received.request(query)));
        let (Some(block), Some(target_query)) = (block, &target_query) else {
            return answer_with(&reply);
        };

        loop {
            let received = ReceivedMessage {
                message: &message,
                aliases: self.reception.aliases + 1,
                snapshot_time: now(),
                ..self.received()
            };
            let progress = pipeline::run(QueryContext {
                shared,
                snapshot: &shared.table.load(),
                block: &block,
                query: target_query,
                received: &received,
                out,
                missed: &mut None,
            });
            match progress {
                Done(outcome) => {
                    let found = match Message::parse(std::mem::take(out)) {
                        Ok(found) if !outcome.is_unanswered() => found,
                        _ => return answer_with(&reply),
                    };
                    let mut whole = DecodedReply::from_message(&found);
                    CnameChain::from_reply(reply).revert(&mut whole);
                    return answer_with(&whole);
                }
                Pending(pending) => match pending.wait_condition() {
                    Some(condition) => condition.progress().await,
                    None => {
                        let mut pending = self.hand_over_to(pending, reply);
                        self.pass_on_upstream_alias(&mut pending, is_from_zone_upstream);
                        Box::pin(pending.finish(shared, None, out)).await;
                        return None;
                    }
                },
            }
        }
    }

    /// Tells `target`, the query for a rewritten CNAME target, which upstream's answer has led to it.
    /// Does nothing if a local name or a further alias is involved.
    fn pass_on_upstream_alias(&self, target: &mut Self, is_from_zone_upstream: bool) {
        let is_direct_target = target.reception.aliases == self.reception.aliases + 1;
        if self.is_for_local_name() || !is_direct_target {
            return;
        }
        let alias = self.upstream_alias.clone().unwrap_or_else(|| {
            Box::new(UpstreamAlias {
                query: self.message.to_vec(),
                is_from_zone_upstream,
            })
        });
        target.upstream_alias = Some(alias);
    }

    /// Returns whether the forward policy blocks a response, without counting that. The response
    /// is built only if there is a policy.
    fn would_block(&self, query: &Query<'_>, response: impl FnOnce() -> Message) -> bool {
        self.block.forward_policy().is_some_and(|policy| {
            let verdict = self.check_response(&*policy.without_metrics(), query, &mut response());
            matches!(verdict, ResponseVerdict::Block(_))
        })
    }

    /// Returns the rewriters that convert this query's response into one for the query that it was
    /// directly derived from.
    pub(super) fn reverts(&self) -> &[Arc<dyn ResponseRewriter>] {
        self.originals
            .first()
            .map_or(&[], |original| &original.reverts)
    }

    /// Makes `pending`, the query for a rewritten CNAME target, take over from this query.
    fn hand_over_to(&self, pending: Box<Self>, reply: DecodedReply) -> Box<Self> {
        let mut pending = pending.chased_from(
            self.answerer,
            OriginalQuery {
                block: Arc::clone(&self.block),
                message: self.message.to_vec(),
                reverts: vec![Arc::new(CnameChain::from_reply(reply))],
            },
        );
        let mut originals = self.originals.iter().cloned();
        if let Some(first) = originals.next() {
            pending = pending.in_place_of(first);
        }
        pending.originals.extend(originals);
        pending.may_follow_up = self.may_follow_up;
        pending
    }
}
