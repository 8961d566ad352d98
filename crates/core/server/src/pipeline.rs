//! The processing of a query in a server block: query filters, stages, then response filters.

use std::mem;
use std::sync::Arc;

use portolan_forward::{Question, Resolver};
use portolan_proto::{
    DecodedReply, Flags, Message, Query, Rcode, ResponseHeader, ResponseWriter, append_options,
};
use portolan_table::TableSnapshot;

use self::QueryProgress::{Done, Pending};
use crate::block::access::AccessRules;
use crate::pipeline::aliases::with_question;
use crate::pipeline::answerer::Answerer;
use crate::pipeline::outcome::{QueryOutcome, QueryOutcomeKind};
use crate::pipeline::pending::{OriginalQuery, PendingQuery};
use crate::pipeline::received::{ReceivedMessage, ServerState, response_params};
use crate::pipeline::stages::QueryStageRunner;
use crate::pipeline::writer::{FLAGS_RANGE, ResponseParams, write_flags};
use crate::{
    DnsRequest, QueryFilter, QueryFilterVerdict, ResponseRewriter, RewrittenQuery,
    RuntimeServerBlock,
};

pub(crate) mod aliases;
pub(crate) mod answerer;
mod blocked;
mod follow_up;
pub(crate) mod handle;
pub(crate) mod limiter;
mod other_types;
pub(crate) mod outcome;
pub(crate) mod pending;
pub(crate) mod pending_update;
pub(crate) mod queries;
pub(crate) mod received;
pub(crate) mod relay;
pub(crate) mod stages;
pub(crate) mod wait_condition;
pub(crate) mod writer;

pub(crate) use follow_up::follow_up_after_upstream;

/// A query with the server block and server state that process it, and the buffers for its result.
pub(crate) struct QueryContext<'a> {
    pub(crate) shared: &'a ServerState,
    /// The snapshot of the record table, shared by all queries of a batch.
    pub(crate) snapshot: &'a TableSnapshot,
    pub(crate) block: &'a Arc<RuntimeServerBlock>,
    pub(crate) query: &'a Query<'a>,
    pub(crate) received: &'a ReceivedMessage<'a>,
    /// The buffer for the response.
    pub(crate) out: &'a mut Vec<u8>,
    /// Receives the question if it misses the cache, so that the caller can forward it upstream on
    /// its own thread.
    pub(crate) missed: &'a mut Option<Question>,
}

/// The state of a query after it has run through a server block: finished or waiting.
#[derive(Debug)]
pub(crate) enum QueryProgress {
    /// The query is finished, and any response is in the buffer.
    Done(QueryOutcome),
    /// The query has to wait, usually for an upstream.
    Pending(Box<PendingQuery>),
}

/// The query that results from all rewrites of the client's query so far.
struct QueryRewriteChain {
    /// The rewritten query message.
    message: Vec<u8>,
    /// The rewriters that convert the response back into one for the client's query, in the order
    /// in which the rewrites were applied.
    reverts: Vec<Arc<dyn ResponseRewriter>>,
}

/// Runs a query through its server block, as far as possible without waiting.
pub(crate) fn run(mut context: QueryContext<'_>) -> QueryProgress {
    let block = context.block;
    if block.query_filters().is_empty() && !block.changes_responses() {
        return QueryStageRunner::new(&context).run(context.out, context.missed);
    }
    let progress = context.process(None);
    if context.may_follow_up() {
        context.follow_up(progress)
    } else {
        progress
    }
}

/// Runs only the last step of [`run`], for a query that is known to reach `resolver` unchanged.
#[inline]
pub(crate) fn run_forward(context: QueryContext<'_>, resolver: &Resolver) -> QueryProgress {
    let runner = QueryStageRunner::new(&context);
    if context.block.access().is_none() {
        return runner.forward(resolver, context.out, context.missed);
    }
    // An upstream may lead to names that access rules protect.
    let runner = runner.with_rewriters(&[]);
    match runner.forward(resolver, context.out, context.missed) {
        Done(mut outcome) => {
            finish(
                context.block,
                &[],
                context.query,
                context.received,
                &mut outcome,
                context.out,
            );
            Done(outcome)
        }
        pending @ Pending(_) => pending,
    }
}

impl QueryContext<'_> {
    /// Runs the query, or its rewritten form `changed`, through the query filters, stages and
    /// response filters.
    fn process(&mut self, changed: Option<QueryRewriteChain>) -> QueryProgress {
        let block = self.block;
        let query = self.query;
        let received = self.received;
        let params = response_params(Some(block), query, received);
        let request = received.request(query);
        let changed =
            match apply_query_filters(block.query_filters(), &request, received.message, changed) {
                Ok(changed) => changed,
                Err(refusal) => return Done(refuse(query, &params, refusal, self.out)),
            };
        let message = changed.as_ref().map_or(received.message, |c| &c.message);
        let progress = match Query::read(message) {
            Ok(query) => {
                let received = ReceivedMessage {
                    message,
                    ..*received
                };
                let reverts = changed.as_ref().map_or(&[][..], |changed| &changed.reverts);
                let rewritten = QueryContext {
                    query: &query,
                    received: &received,
                    out: self.out,
                    missed: self.missed,
                    ..*self
                };
                let stages = QueryStageRunner::new(&rewritten).with_rewriters(reverts);
                stages.run(rewritten.out, rewritten.missed)
            }
            Err(_) => {
                let outcome = QueryOutcome::new(Answerer::Nobody, Rcode::SERVFAIL);
                return Done(refuse(
                    query,
                    &params,
                    outcome.with_error(REWRITE_FAILED),
                    self.out,
                ));
            }
        };
        let reverts = changed.map(|changed| changed.reverts);
        match progress {
            Done(mut outcome) => {
                let reverts = reverts.unwrap_or_default();
                finish(block, &reverts, query, received, &mut outcome, self.out);
                Done(outcome)
            }
            // Restart from the original query once the condition is met.
            Pending(pending) if let Some(condition) = pending.wait_condition() => {
                let block = Arc::clone(block);
                let pending = PendingQuery::new(block, query, received, Answerer::Nobody);
                Pending(Box::new(pending).retry_after(condition))
            }
            Pending(pending) => Pending(match reverts {
                Some(reverts) => pending.in_place_of(OriginalQuery {
                    block: Arc::clone(block),
                    message: received.message.to_vec(),
                    reverts,
                }),
                None => pending,
            }),
        }
    }
}

/// Applies the query filters to a query that the stages do not answer, such as a transfer request.
/// On error, any response for the client is already in `out`.
#[expect(
    clippy::result_large_err,
    reason = "a box would cost an allocation for each refused query"
)]
pub(crate) fn check_query_filters(
    block: &RuntimeServerBlock,
    query: &Query<'_>,
    received: &ReceivedMessage<'_>,
    out: &mut Vec<u8>,
) -> Result<(), QueryOutcome> {
    match apply_query_filters(
        block.query_filters(),
        &received.request(query),
        received.message,
        None,
    ) {
        // Ignore rewrites, which would transfer a different zone.
        Ok(_) => Ok(()),
        Err(refusal) => {
            let params = response_params(Some(block), query, received);
            Err(refuse(query, &params, refusal, out))
        }
    }
}

/// Writes the response for a query that a filter rejected, unless the query is dropped.
fn refuse(
    query: &Query<'_>,
    params: &ResponseParams<'_>,
    refusal: QueryOutcome,
    out: &mut Vec<u8>,
) -> QueryOutcome {
    if let Some(rcode) = refusal.rcode {
        let params = params.with_optional_ede(refusal.ede.as_ref());
        writer::empty(out, query, &params, rcode, false);
    }
    refusal
}

/// Applies the query filters in order, each to the query as rewritten by the previous ones,
/// starting from `changed`. The error is the outcome of a rejected query.
#[expect(
    clippy::result_large_err,
    reason = "a box would cost an allocation for each refused query"
)]
fn apply_query_filters(
    filters: &[Arc<dyn QueryFilter>],
    request: &DnsRequest<'_>,
    message: &[u8],
    mut changed: Option<QueryRewriteChain>,
) -> Result<Option<QueryRewriteChain>, QueryOutcome> {
    for filter in filters {
        let refusal = |rcode| QueryOutcome {
            kind: QueryOutcomeKind::Filtered,
            ..QueryOutcome::answered(filter.plugin(), rcode)
        };
        let rewritten = changed.as_ref().map(|c| Query::read(&c.message));
        let query = match &rewritten {
            None => request.query,
            Some(Ok(query)) => query,
            Some(Err(_)) => return Err(refusal(Rcode::SERVFAIL).with_error(REWRITE_FAILED)),
        };
        match filter.check(&DnsRequest { query, ..*request }) {
            QueryFilterVerdict::Pass => {}
            QueryFilterVerdict::Drop => {
                return Err(QueryOutcome {
                    rcode: None,
                    ..refusal(Rcode::NOERROR)
                });
            }
            QueryFilterVerdict::Deny { rcode, ede } => {
                return Err(QueryOutcome {
                    ede: Some((ede, "".into())),
                    ..refusal(rcode)
                });
            }
            QueryFilterVerdict::Fail(why) => return Err(refusal(Rcode::SERVFAIL).with_error(why)),
            QueryFilterVerdict::Rewrite(RewrittenQuery {
                flags,
                question,
                options,
                revert,
            }) => {
                let current = changed.as_ref().map_or(message, |c| &c.message);
                let mut message = match options {
                    None => with_question(current, query, &question),
                    Some(options) => with_options(query, &question, &options),
                };
                write_flags(&mut message, flags);
                let mut reverts = changed.take().map_or_else(Vec::new, |c| c.reverts);
                reverts.push(revert);
                changed = Some(QueryRewriteChain { message, reverts });
            }
        }
    }
    Ok(changed)
}

/// Builds a query with another question and other EDNS options, and no other records.
fn with_options(query: &Query<'_>, question: &[u8], options: &[u8]) -> Vec<u8> {
    let mut message = Vec::new();
    // RFC 6891 §6.2.3: values lower than 512 are treated as equal to 512.
    let edns = query
        .edns
        .map_or((512, false), |edns| (edns.udp_payload, edns.dnssec_ok));
    ResponseWriter::query(&mut message, query.id, 0, question, Some(edns));
    append_options(&mut message, |message| message.extend_from_slice(options));
    message
}

/// Turns the untruncated response in `out`, if there is one, into the client's response, and
/// updates the response code of `outcome`.
pub(crate) fn finish(
    block: &RuntimeServerBlock,
    reverts: &[Arc<dyn ResponseRewriter>],
    query: &Query<'_>,
    received: &ReceivedMessage<'_>,
    outcome: &mut QueryOutcome,
    out: &mut Vec<u8>,
) {
    let params = response_params(Some(block), query, received);
    let may_change = !reverts.is_empty()
        || out.len() > params.limit
        || block.filters_response(&received.request(query))
        || (block.access().is_some() && AccessRules::may_apply(out, query.qtype));
    if may_change && outcome.rcode.is_some() {
        let ede = outcome.extended_error();
        let params = ResponseParams { ede, ..params };
        outcome.rcode = Some(postprocess(block, reverts, query, received, &params, out));
    }
}

/// Applies the access rules, reverts rewrites, runs the response filters and truncates the response
/// to the size limit. Returns the response code.
fn postprocess(
    block: &RuntimeServerBlock,
    reverts: &[Arc<dyn ResponseRewriter>],
    query: &Query<'_>,
    received: &ReceivedMessage<'_>,
    params: &ResponseParams<'_>,
    out: &mut Vec<u8>,
) -> Rcode {
    let request = &received.request(query);
    let filtered = |message| match block.access() {
        Some(rules) => rules.filter(request, received.is_signed, message),
        None => Some(message),
    };
    let reverted = Message::parse(mem::take(out))
        .ok()
        .and_then(filtered)
        .and_then(|message| {
            if reverts.is_empty() {
                return Some(message);
            }
            let mut reply = DecodedReply::from_message(&message);
            for revert in reverts.iter().rev() {
                revert.revert(&mut reply);
            }
            // The aliases that led here are only now part of the response.
            reply.to_message(query.question).and_then(filtered)
        });
    let Some(mut message) = reverted else {
        writer::empty(out, request.query, params, Rcode::SERVFAIL, false);
        return Rcode::SERVFAIL;
    };
    for filter in block.response_filters() {
        filter.finish(request, &mut message);
    }

    let flags = message.flags();
    let head = ResponseHeader {
        rcode: message.rcode(),
        authoritative: flags.has(Flags::AUTHORITATIVE),
        recursion_available: flags.has(Flags::RECURSION_AVAILABLE),
        authentic_data: flags.has(Flags::AUTHENTIC_DATA),
    };
    let params = match message.ede() {
        Some(ede) if params.ede.is_none() => params.with_ede(ede, ""),
        _ => *params,
    };
    let edns = params.edns();
    ResponseWriter::relay(out, request.query, head, &message, params.limit, &edns);

    if let Some([f0, f1]) = out.get(FLAGS_RANGE) {
        let flags = Flags(u16::from_be_bytes([*f0, *f1]));
        let changed = block
            .response_filters()
            .iter()
            .fold(flags, |flags, filter| filter.flags(flags));
        write_flags(out, changed);
    }
    head.rcode
}

/// The error for a rewritten query that does not parse, because records after the question may
/// contain compression pointers into the original one.
const REWRITE_FAILED: &str =
    "cannot change the question, because other records in the query may refer to it";

#[cfg(test)]
pub(crate) mod tests;
