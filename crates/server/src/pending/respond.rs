//! The response to a query that has waited.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Instant;

use portolan_forward::Answer;
use portolan_forward::Asker;
use portolan_forward::Failure;
use portolan_forward::Question;
use portolan_forward::Unfinished;
use portolan_proto::Flags;
use portolan_proto::Message;
use portolan_proto::Query;
use portolan_proto::Rcode;
use portolan_proto::Rrset;
use tokio::time::sleep;

use crate::Block;
use crate::Event;
use crate::Revert;
use crate::clock::now;
use crate::handle;
use crate::handle::Step;
use crate::outcome;
use crate::pipeline;
use crate::received;
use crate::received::Received;
use crate::received::Shared;
use crate::relay;
use crate::stages;
use crate::tally::Tallies;
use crate::ttl_limit::ttl_limit;
use crate::writer;
use crate::writer::Frame;
use crate::writer::UNCUT;

use super::Pending;

/// What there is to tell of a response.
struct Done<'a> {
    /// Its code.
    rcode: Rcode,
    /// Who gave the answer.
    upstream: Option<&'a str>,
    /// Why there is none.
    error: Option<&'a str>,
    /// When there was all that it says.
    at: Instant,
}

// === impl Pending ===

impl Pending {
    /// Waits for what it takes to answer, and writes the response.
    pub(crate) async fn finish(
        &self,
        shared: &Shared,
        begun: Option<Box<Unfinished>>,
        out: &mut Vec<u8>,
    ) {
        let Some(mut awaited) = self.awaited() else {
            return self.ask(shared, begun, out).await;
        };
        loop {
            awaited.progress().await;
            match handle::again(shared, &self.block, &self.received(), out) {
                Step::Respond | Step::Silent | Step::Transfer(_) => return,
                Step::Resolve(pending) if let Some(next) = pending.awaited() => awaited = next,
                Step::Resolve(pending) => return pending.ask(shared, None, out).await,
            }
        }
    }

    /// The same within the response to another query, which this one was led to by.
    fn finish_inside<'a>(
        self: Box<Self>,
        shared: &'a Shared,
        out: &'a mut Vec<u8>,
    ) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        Box::pin(async move { self.finish(shared, None, out).await })
    }

    /// Asks the upstreams, or goes on with what a lane has begun, and writes the
    /// response. Thousands may wait here: what can be made anew afterwards is
    /// not kept.
    async fn ask(&self, shared: &Shared, begun: Option<Box<Unfinished>>, out: &mut Vec<u8>) {
        let result = match (begun, &self.late) {
            (Some(begun), _) => begun.finish().await,
            (None, Some(late)) => {
                let (message, after) = &**late;
                sleep(*after).await;
                Ok(Answer {
                    message: message.clone(),
                    ede: None,
                    upstream: None,
                })
            }
            (None, None) => match self.resolve().await {
                Some(result) => result,
                None => return,
            },
        };
        let result = match result {
            // In a box: few have such a rule, and all that wait have room for it.
            Ok(answer) if self.may_redirect() => {
                match Box::pin(self.redirect(shared, answer, out)).await {
                    Some(result) => result,
                    None => return,
                }
            }
            result => result,
        };
        if let Some(next) = self.lead_on(shared, &result, out) {
            if let Some(next) = next {
                next.finish_inside(shared, out).await;
            }
            return;
        }
        out.reserve(RESPONSE);
        self.respond(shared, result, now(), None, out);
    }

    /// Asks what a finisher wants to know after what upstreams have said, as
    /// [`pipeline::after`] has it.
    pub(crate) fn lead_on(
        &self,
        shared: &Shared,
        result: &Result<Answer, Failure>,
        out: &mut Vec<u8>,
    ) -> Option<Option<Box<Self>>> {
        if !self.leads_on {
            return None;
        }
        let (block, message) = self.origin();
        let received = Received {
            message,
            ..self.received()
        };
        let response = result.as_ref().ok().map(|answer| &answer.message);
        let snapshot = shared.table.load();
        pipeline::after(shared, &snapshot, block, &received, response, out)
    }

    /// What the cache or the upstreams say; `None` if there is nothing to ask.
    async fn resolve(&self) -> Option<Result<Answer, Failure>> {
        let resolver = self.block.resolver()?;
        let question = Arc::new(self.question()?);
        Some(match resolver.cached(&question, self.received_at) {
            Some(answer) => Ok(answer),
            None => resolver.resolve(&question, self.asker()).await,
        })
    }

    /// Writes the response. `at` is when there was all that it says.
    pub(crate) fn respond(
        &self,
        shared: &Shared,
        result: Result<Answer, Failure>,
        at: Instant,
        tallies: Option<&mut Tallies>,
        out: &mut Vec<u8>,
    ) {
        let Ok(query) = &Query::read(&self.message) else {
            return;
        };
        let frame = self.frame(query);
        match result {
            _ if self.leaves_target_to_client(query, &result) => {
                let chain: Vec<_> = self.chain.iter().map(Rrset::borrowed).collect();
                writer::positive(out, query, &frame, &chain, None, 0);
                let done = Done {
                    rcode: Rcode::NOERROR,
                    upstream: None,
                    error: None,
                    at,
                };
                self.leave(query, done, tallies, out);
            }
            Ok(mut answer) => {
                self.limit_ttls(shared, query, &mut answer.message);
                let (rcode, upstream) = self.answered(query, &frame, answer, out);
                self.block.startup().shorten_ttls(out);
                let done = Done {
                    rcode,
                    upstream: upstream.as_deref(),
                    error: None,
                    at,
                };
                self.leave(query, done, tallies, out);
            }
            Err(failure) => self.failed(query, &frame, &failure, at, out),
        }
    }

    /// Returns whether the aliases are the whole response: upstreams did not answer about their
    /// target, and the client did not ask for recursion.
    fn leaves_target_to_client(&self, query: &Query<'_>, result: &Result<Answer, Failure>) -> bool {
        let is_answer =
            |it: &Answer| matches!(it.message.rcode(), Rcode::NOERROR | Rcode::NXDOMAIN);
        !self.chain.is_empty()
            && !query.flags.has(Flags::RECURSION_DESIRED)
            && !result.as_ref().is_ok_and(is_answer)
    }

    /// Shortens the TTLs of an upstream's response if its name may soon be local.
    fn limit_ttls(&self, shared: &Shared, query: &Query<'_>, response: &mut Message) {
        let layers = self.block.local();
        if layers.is_empty() || self.late.is_some() {
            return;
        }
        let qname = self.target.as_ref().map_or(query.qname, Into::into);
        let max_ttl = ttl_limit(
            layers,
            &shared.table.load(),
            (&qname, query.qtype),
            response,
        );
        response.map_ttls(|ttl| ttl.min(max_ttl));
    }

    /// Who asks, and where.
    fn asker(&self) -> Asker {
        Asker {
            client: self.client,
            local: self.local.ip(),
        }
    }

    /// Refuses to wait, or to wait longer: too many queries do.
    pub(crate) fn reject(&self, reason: &str, out: &mut Vec<u8>) {
        let Ok(query) = Query::read(&self.message) else {
            return;
        };
        let frame = self.frame(&query);
        let failure = Failure {
            rcode: Rcode::SERVFAIL,
            ede: None,
            message: reason.to_owned(),
        };
        self.failed(&query, &frame, &failure, now(), out);
    }

    /// The question for the upstreams.
    pub(crate) fn question(&self) -> Option<Question> {
        let query = Query::read(&self.message).ok()?;
        let question = stages::question(&self.block, &query, self.transport);
        Some(match &self.target {
            Some(target) => question.with_name(target),
            None => question,
        })
    }

    /// What the response has beyond its records.
    fn frame(&self, query: &Query<'_>) -> Frame<'_> {
        let frame = received::frame(Some(&self.block), query, &self.received());
        let limit = if self.is_finished_last() {
            UNCUT
        } else {
            frame.limit
        };
        Frame { limit, ..frame }
    }

    /// Whether the response is changed once it is written.
    fn is_finished_last(&self) -> bool {
        !self.sent.is_empty() || self.block.changes_responses()
    }

    /// Passes an answer on. Gives the code of the response, and who gave the
    /// answer.
    fn answered(
        &self,
        query: &Query<'_>,
        frame: &Frame<'_>,
        answer: Answer,
        out: &mut Vec<u8>,
    ) -> (Rcode, Option<Arc<str>>) {
        let Answer {
            message,
            ede,
            upstream,
        } = answer;
        let rcode = if self.chain.is_empty() {
            relay::write(out, query, frame, &message, ede)
        } else {
            relay::write_after(out, query, frame, &self.chain, &message, ede)
        };
        (rcode, upstream)
    }

    /// Tells the client that there is no answer.
    fn failed(
        &self,
        query: &Query<'_>,
        frame: &Frame<'_>,
        failure: &Failure,
        at: Instant,
        out: &mut Vec<u8>,
    ) {
        let frame = failure.ede.map_or(*frame, |ede| frame.with_ede(ede, ""));
        writer::empty(out, query, &frame, failure.rcode, false);
        let done = Done {
            rcode: failure.rcode,
            upstream: None,
            error: Some(&failure.message),
            at,
        };
        self.leave(query, done, None, out);
    }

    /// Finishes the response to `query` in `out`, and tells metrics and logs.
    fn leave(
        &self,
        query: &Query<'_>,
        mut done: Done<'_>,
        tallies: Option<&mut Tallies>,
        out: &mut Vec<u8>,
    ) {
        if self.sent.is_empty() {
            if self.block.changes_responses() {
                done.rcode = self.put_back(&self.block, &[], query, out);
            }
            return self.report(&self.block, query, &done, tallies, out);
        }
        for (index, sent) in self.sent.iter().enumerate() {
            let Ok(query) = &Query::read(&sent.message) else {
                return out.clear();
            };
            done.rcode = self.put_back(&sent.block, &sent.reverts, query, out);
            if index + 1 == self.sent.len() {
                return self.report(&sent.block, query, &done, tallies, out);
            }
        }
    }

    /// Makes the response in `out` one to what a block was sent.
    fn put_back(
        &self,
        block: &Block,
        reverts: &[Arc<dyn Revert>],
        query: &Query<'_>,
        out: &mut Vec<u8>,
    ) -> Rcode {
        let received = self.received();
        let frame = received::frame(Some(block), query, &received);
        pipeline::finish(block, reverts, query, &received, &frame, out)
    }

    /// Tells metrics and logs of a query and its response.
    fn report(
        &self,
        block: &Block,
        query: &Query<'_>,
        done: &Done<'_>,
        tallies: Option<&mut Tallies>,
        out: &[u8],
    ) {
        let (plugin, rcode) = (self.plugin, Some(done.rcode));
        let event = outcome::event(query, &self.received(), plugin, rcode, out, done.upstream);
        let event = Event {
            duration: done.at.saturating_duration_since(self.received_at),
            ..event
        };
        outcome::observe(block.hooks(), &event, done.error, tallies);
    }
}

/// Octets that most responses fit.
const RESPONSE: usize = 512;
