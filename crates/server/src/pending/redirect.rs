//! Aliases in the answers of upstreams that a directive has point to another name.

use std::sync::Arc;

use portolan_forward::Answer;
use portolan_forward::Failure;
use portolan_proto::Message;
use portolan_proto::Query;
use portolan_proto::Rcode;
use portolan_proto::Reply;

use super::Pending;
use super::Sent;
use crate::Onward;
use crate::Revert;
use crate::aliases;
use crate::aliases::Lead;
use crate::aliases::MAX_ALIASES;
use crate::clock::now;
use crate::pipeline;
use crate::received::Received;
use crate::received::Shared;
use crate::stages::onward::is_nobodys;

// === impl Pending ===

impl Pending {
    /// Whether an answer may have to be changed before it is passed on.
    pub(super) fn may_redirect(&self) -> bool {
        aliases::may_redirect(self.reverts())
    }

    /// Whether this answer has to be changed.
    pub(crate) fn redirects(&self, answer: &Answer) -> bool {
        aliases::redirected(self.reverts(), &answer.message).is_some()
    }

    /// The answer, with what the name has that its alias points to now. `None` if others
    /// had to be asked for that: then the response is written.
    pub(super) async fn redirect(
        &self,
        shared: &Shared,
        answer: Answer,
        out: &mut Vec<u8>,
    ) -> Option<Result<Answer, Failure>> {
        let Some(Onward { reply, target, .. }) =
            aliases::redirected(self.reverts(), &answer.message)
        else {
            return Some(Ok(answer));
        };
        let query = Query::read(&self.message).ok()?;
        let with = |reply: &Reply| {
            let message = reply.to_message(query.question);
            let message = message.unwrap_or_else(|| answer.message.clone());
            Some(Ok(Answer {
                message,
                ..answer.clone()
            }))
        };
        if aliases::is_about_aliases(query.qtype) {
            return with(&reply);
        }
        if self.aliases >= MAX_ALIASES {
            return Some(Err(Failure {
                rcode: Rcode::SERVFAIL,
                ede: None,
                message: "the CNAME chain loops or is too long".to_owned(),
            }));
        }
        let message = aliases::query_about(&target, &self.message, &query);
        let asked = Query::read(&message).ok();
        let received = self.received();
        let of_target = |query| self.block.of_target(&received.request(query));
        let (Some(block), Some(asked)) = (asked.as_ref().and_then(of_target), &asked) else {
            return with(&reply);
        };
        loop {
            let received = Received {
                message: &message,
                aliases: self.aliases + 1,
                looked_at: now(),
                ..self.received()
            };
            let result = {
                let snapshot = shared.table.load();
                let missed = &mut None;
                pipeline::run(shared, &snapshot, &block, asked, &received, out, missed)
            };
            match result {
                Ok(outcome) => {
                    let found = Message::parse(std::mem::take(out)).ok();
                    let Some(found) = found.filter(|_| !is_nobodys(&outcome)) else {
                        return with(&reply);
                    };
                    let mut whole = Reply::of(&found);
                    Lead::of(reply).revert(&mut whole);
                    return with(&whole);
                }
                Err(pending) => match pending.awaited() {
                    Some(awaited) => awaited.progress().await,
                    None => {
                        let pending = self.led_to(pending, reply);
                        Box::pin(pending.finish(shared, None, out)).await;
                        return None;
                    }
                },
            }
        }
    }

    /// What makes the response one to the question that is asked in place of this one.
    fn reverts(&self) -> &[Arc<dyn Revert>] {
        self.sent.first().map_or(&[], |sent| &sent.reverts)
    }

    /// A query that aliases have led to, in the place of this one.
    fn led_to(&self, pending: Box<Self>, reply: Reply) -> Box<Self> {
        let mut pending = pending.led_by(
            self.plugin,
            Sent {
                block: Arc::clone(&self.block),
                message: self.message.to_vec(),
                reverts: vec![Arc::new(Lead::of(reply))],
            },
        );
        let mut sent = self.sent.iter().cloned();
        if let Some(first) = sent.next() {
            pending = pending.in_place_of(first);
        }
        pending.sent.extend(sent);
        pending.leads_on = self.leads_on;
        pending
    }
}
