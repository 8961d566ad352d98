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
        self.redirected(answer).is_some()
    }

    fn redirected(&self, answer: &ForwardAnswer) -> Option<PartialResponse> {
        let qtype = Query::read(&self.message).ok()?.qtype;
        let may_repeat = aliases::may_repeat_lookup(qtype, self.aliases);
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
        let Some(PartialResponse { reply, target, .. }) = self.redirected(&answer) else {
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
        let with = |reply: &DecodedReply| {
            Some(Ok(ForwardAnswer {
                message: to_message(reply),
                ..answer.clone()
            }))
        };
        if aliases::is_answered_by_cname(query.qtype)
            || self.would_block(&query, || to_message(&reply))
        {
            return with(&reply);
        }
        if self.aliases >= MAX_ALIASES {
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
            return with(&reply);
        };
        loop {
            let received = ReceivedMessage {
                message: &message,
                aliases: self.aliases + 1,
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
                        _ => return with(&reply),
                    };
                    let mut whole = DecodedReply::from_message(&found);
                    CnameChain::from_reply(reply).revert(&mut whole);
                    return with(&whole);
                }
                Pending(pending) => match pending.wait_condition() {
                    Some(condition) => condition.progress().await,
                    None => {
                        let mut pending = self.hand_over_to(pending, reply);
                        if !self.is_for_local_name() && pending.aliases == self.aliases + 1 {
                            let own = || {
                                Box::new(UpstreamAlias {
                                    query: self.message.to_vec(),
                                    is_from_zone_upstream,
                                })
                            };
                            pending.upstream_alias =
                                Some(self.upstream_alias.clone().unwrap_or_else(own));
                        }
                        Box::pin(pending.finish(shared, None, out)).await;
                        return None;
                    }
                },
            }
        }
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
    fn reverts(&self) -> &[Arc<dyn ResponseRewriter>] {
        self.originals.first().map_or(&[], |sent| &sent.reverts)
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
        let mut sent = self.originals.iter().cloned();
        if let Some(first) = sent.next() {
            pending = pending.in_place_of(first);
        }
        pending.originals.extend(sent);
        pending.may_follow_up = self.may_follow_up;
        pending
    }
}
