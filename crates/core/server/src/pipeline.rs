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
mod hidden;
pub(crate) mod limiter;
mod other_types;
pub(crate) mod outcome;
pub(crate) mod pending;
pub(crate) mod pending_update;
pub(crate) mod public_aliases;
pub(crate) mod queries;
pub(crate) mod received;
pub(crate) mod relay;
pub(crate) mod stages;
pub(crate) mod wait_condition;
pub(crate) mod writer;

pub(crate) use follow_up::{FollowUp, follow_up_after_upstream};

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
        if let Some(refusal) = context.refuse_private_name() {
            return Done(refusal);
        }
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
    if context.block.access().is_none() && !context.block.has_rotating_filter() {
        return runner.forward(resolver, context.out, context.missed);
    }
    // An upstream may lead to names that access rules protect. Its addresses are rotated by the filter itself.
    let runner = runner.with_rewriters(&[]);
    match runner.forward(resolver, context.out, context.missed) {
        Done(mut outcome) => {
            finish_response(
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
    /// Runs the query through the query filters, stages and response filters. `rewrites` are those
    /// that have already been applied to it.
    fn process(&mut self, rewrites: Option<QueryRewriteChain>) -> QueryProgress {
        let block = self.block;
        let query = self.query;
        let received = self.received;
        let params = response_params(Some(block), query, received);

        let request = received.request(query);
        let filters = block.query_filters();
        let rewrites = match apply_query_filters(filters, &request, received.message, rewrites) {
            Ok(rewrites) => rewrites,
            Err(refusal) => return Done(refuse(query, &params, refusal, self.out)),
        };

        // The name counts as it was asked for, so that `rewrite` can publish a private one.
        if let Some(refusal) = self.refuse_private_name() {
            return Done(refusal);
        }

        let Some(progress) = self.run_stages(rewrites.as_ref()) else {
            let failure =
                QueryOutcome::new(Answerer::Nobody, Rcode::SERVFAIL).with_error(REWRITE_FAILED);
            return Done(refuse(query, &params, failure, self.out));
        };

        let reverts = rewrites.map(|rewrites| rewrites.reverts);
        match progress {
            Done(mut outcome) => {
                let reverts = reverts.unwrap_or_default();
                finish_response(block, &reverts, query, received, &mut outcome, self.out);
                Done(outcome)
            }
            Pending(pending) => Pending(self.link_to_client_query(pending, reverts)),
        }
    }

    /// Runs the stages on the query that results from `rewrites`. Returns `None` if that query does
    /// not parse.
    #[inline(always)]
    fn run_stages(&mut self, rewrites: Option<&QueryRewriteChain>) -> Option<QueryProgress> {
        let (message, reverts) = match rewrites {
            Some(rewrites) => (&rewrites.message[..], &rewrites.reverts[..]),
            None => (self.received.message, &[][..]),
        };
        // Borrow the query from the result, because it is too large to move.
        let Ok(query) = &Query::read(message) else {
            return None;
        };

        let received = ReceivedMessage {
            message,
            ..*self.received
        };
        let rewritten = QueryContext {
            query,
            received: &received,
            out: self.out,
            missed: self.missed,
            ..*self
        };
        let stages = QueryStageRunner::new(&rewritten).with_rewriters(reverts);
        Some(stages.run(rewritten.out, rewritten.missed))
    }

    /// Turns the `pending` query of the stages into one that answers the client's own query. `reverts`
    /// is `None` if that was not rewritten.
    #[inline]
    fn link_to_client_query(
        &self,
        pending: Box<PendingQuery>,
        reverts: Option<Vec<Arc<dyn ResponseRewriter>>>,
    ) -> Box<PendingQuery> {
        // Restart from the original query once the condition is met.
        if let Some(condition) = pending.wait_condition() {
            let block = Arc::clone(self.block);
            let restart = PendingQuery::new(block, self.query, self.received, Answerer::Nobody);
            return Box::new(restart).retry_after(condition);
        }

        match reverts {
            Some(reverts) => pending.in_place_of(OriginalQuery {
                block: Arc::clone(self.block),
                message: self.received.message.to_vec(),
                reverts,
            }),
            None => pending,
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
/// starting from `rewrites`. The error is the outcome of a rejected query.
#[expect(
    clippy::result_large_err,
    reason = "a box would cost an allocation for each refused query"
)]
fn apply_query_filters(
    filters: &[Arc<dyn QueryFilter>],
    request: &DnsRequest<'_>,
    message: &[u8],
    mut rewrites: Option<QueryRewriteChain>,
) -> Result<Option<QueryRewriteChain>, QueryOutcome> {
    for filter in filters {
        let refusal = |rcode| QueryOutcome {
            kind: QueryOutcomeKind::Filtered,
            ..QueryOutcome::new(Answerer::Filter(filter.plugin()), rcode)
        };
        let rewritten = rewrites.as_ref().map(|chain| Query::read(&chain.message));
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
            QueryFilterVerdict::Rewrite(rewrite) => {
                let current = rewrites.as_ref().map_or(message, |chain| &chain.message);
                let message = rewritten_message(current, query, &rewrite);
                let mut reverts = rewrites.take().map_or_else(Vec::new, |chain| chain.reverts);
                reverts.push(rewrite.revert);
                rewrites = Some(QueryRewriteChain { message, reverts });
            }
        }
    }
    Ok(rewrites)
}

/// Returns the message that results from applying `rewrite` to `query`, whose wire form is `message`.
fn rewritten_message(message: &[u8], query: &Query<'_>, rewrite: &RewrittenQuery) -> Vec<u8> {
    let mut message = match &rewrite.options {
        None => with_question(message, query, &rewrite.question),
        Some(options) => query_with_options(query, &rewrite.question, options),
    };
    write_flags(&mut message, rewrite.flags);
    message
}

/// Builds a query with another question and other EDNS options, and no other records.
fn query_with_options(query: &Query<'_>, question: &[u8], options: &[u8]) -> Vec<u8> {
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
pub(crate) fn finish_response(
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
        || may_filter_response(block, query, received, out);
    if may_change && outcome.rcode.is_some() {
        let ede = outcome.extended_error();
        let params = ResponseParams { ede, ..params };
        outcome.rcode = Some(postprocess(block, reverts, query, received, &params, out));
    }
}

/// Returns whether a response filter or an access rule may change `response`.
#[inline]
fn may_filter_response(
    block: &RuntimeServerBlock,
    query: &Query<'_>,
    received: &ReceivedMessage<'_>,
    response: &[u8],
) -> bool {
    if block.filters_response(&received.request(query)) {
        return true;
    }
    block.access().is_some() && AccessRules::may_apply(response, query.qtype)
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
    let response = mem::take(out);
    let Some(mut message) = revert_and_restrict(block, reverts, request, received, response) else {
        writer::empty(out, query, params, Rcode::SERVFAIL, false);
        return Rcode::SERVFAIL;
    };

    for filter in block.response_filters() {
        filter.finish(request, &mut message);
    }
    let rcode = write_within_limit(out, query, params, &message);
    filter_flags(block, out);
    rcode
}

/// Reverts the rewrites in a response, and removes the records that the client may not see. Returns
/// `None` if the response cannot be parsed or encoded.
#[inline]
fn revert_and_restrict(
    block: &RuntimeServerBlock,
    reverts: &[Arc<dyn ResponseRewriter>],
    request: &DnsRequest<'_>,
    received: &ReceivedMessage<'_>,
    response: Vec<u8>,
) -> Option<Message> {
    let restrict = |message| match block.access() {
        Some(rules) => rules.filter(request, received.is_signed, message),
        None => Some(message),
    };
    let message = restrict(Message::parse(response).ok()?)?;
    if reverts.is_empty() {
        return Some(message);
    }

    let mut reply = DecodedReply::from_message(&message);
    for revert in reverts.iter().rev() {
        revert.revert(&mut reply);
    }
    // The aliases that led here are only now part of the response.
    restrict(reply.to_message(request.query.question)?)
}

/// Writes `message` with its own flags as the response, truncated to the size limit. Returns the
/// response code.
#[inline]
fn write_within_limit(
    out: &mut Vec<u8>,
    query: &Query<'_>,
    params: &ResponseParams<'_>,
    message: &Message,
) -> Rcode {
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
    ResponseWriter::relay(out, query, head, message, params.limit, &edns);
    head.rcode
}

/// Lets the response filters of `block` change the header flags of `response`.
#[inline]
fn filter_flags(block: &RuntimeServerBlock, response: &mut [u8]) {
    if let Some([high, low]) = response.get(FLAGS_RANGE) {
        let flags = Flags(u16::from_be_bytes([*high, *low]));
        let changed = block
            .response_filters()
            .iter()
            .fold(flags, |flags, filter| filter.flags(flags));
        write_flags(response, changed);
    }
}

/// The error for a rewritten query that does not parse, because records after the question may
/// contain compression pointers into the original one.
const REWRITE_FAILED: &str =
    "cannot change the question, because other records in the query may refer to it";

#[cfg(test)]
pub(crate) mod tests;
