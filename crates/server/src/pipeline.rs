//! The way of a query through a block: guards, stages, finishers.

use std::mem;
use std::sync::Arc;

use portolan_forward::Question;
use portolan_proto::DecodedReply;
use portolan_proto::Ede;
use portolan_proto::Flags;
use portolan_proto::Message;
use portolan_proto::Query;
use portolan_proto::Rcode;
use portolan_proto::ResponseHeader;
use portolan_proto::ResponseWriter;
use portolan_proto::append_options;
use portolan_table::TableSnapshot;

use crate::DnsRequest;
use crate::FilterVerdict;
use crate::QueryFilter;
use crate::ResponseRewriter;
use crate::RewrittenQuery;
use crate::RuntimeBlock;
use crate::aliases::with_question;
use crate::outcome::QueryOutcome;
use crate::pending::OriginalQuery;
use crate::pending::PendingQuery;
use crate::received::ReceivedMessage;
use crate::received::ServerState;
use crate::received::response_params;
use crate::stages::StageRunner;
use crate::writer;
use crate::writer::FLAGS_RANGE;
use crate::writer::ResponseParams;
use crate::writer::write_flags;

mod follow_up;

pub(crate) use follow_up::follow_up_after_upstream;

/// A query on its way through a block.
#[derive(Clone, Copy)]
struct QueryContext<'a> {
    /// What all listeners share.
    shared: &'a ServerState,
    /// The record table.
    snapshot: &'a TableSnapshot,
    /// The block.
    block: &'a Arc<RuntimeBlock>,
    /// The query.
    query: &'a Query<'a>,
    /// Where it came from.
    received: &'a ReceivedMessage<'a>,
}

/// A question that is asked in place of the client's.
struct RewriteChain {
    /// The query that is asked.
    message: Vec<u8>,
    /// What makes its response one to the client's question, the first change
    /// first.
    reverts: Vec<Arc<dyn ResponseRewriter>>,
}

/// Sends a query through a block.
pub(crate) fn run(
    shared: &ServerState,
    snapshot: &TableSnapshot,
    block: &Arc<RuntimeBlock>,
    query: &Query<'_>,
    received: &ReceivedMessage<'_>,
    out: &mut Vec<u8>,
    missed: &mut Option<Question>,
) -> Result<QueryOutcome, Box<PendingQuery>> {
    if block.query_filters().is_empty() && !block.changes_responses() {
        return StageRunner::new(shared, snapshot, block, query, received, run).run(out, missed);
    }
    let context = QueryContext {
        shared,
        snapshot,
        block,
        query,
        received,
    };
    let passed = context.process(None, out, missed);
    if context.may_follow_up() {
        context.follow_up(passed, out, missed)
    } else {
        passed
    }
}

// === impl Passage ===

impl QueryContext<'_> {
    /// Sends the query through guards, stages and finishers, or what is asked in place of it.
    fn process(
        self,
        changed: Option<RewriteChain>,
        out: &mut Vec<u8>,
        missed: &mut Option<Question>,
    ) -> Result<QueryOutcome, Box<PendingQuery>> {
        let Self {
            shared,
            snapshot,
            block,
            query,
            received,
        } = self;
        let params = response_params(Some(block), query, received);
        let request = received.request(query);
        let changed =
            match apply_query_filters(block.query_filters(), &request, received.message, changed) {
                Ok(changed) => changed,
                Err(refusal) => return Ok(refuse(query, &params, refusal, out)),
            };
        let message = changed.as_ref().map_or(received.message, |c| &c.message);
        let result = match Query::read(message) {
            Ok(query) => {
                let received = ReceivedMessage {
                    message,
                    ..*received
                };
                let reverts = changed.as_ref().map_or(&[][..], |changed| &changed.reverts);
                let stages = StageRunner::new(shared, snapshot, block, &query, &received, run);
                stages.with_rewriters(reverts).run(out, missed)
            }
            Err(_) => {
                let outcome = QueryOutcome::answered("", Rcode::SERVFAIL);
                return Ok(refuse(
                    query,
                    &params,
                    outcome.with_error(REWRITE_FAILED),
                    out,
                ));
            }
        };
        let reverts = changed.map(|changed| changed.reverts);
        match result {
            Ok(outcome) if outcome.rcode.is_none() => Ok(outcome),
            Ok(outcome) => {
                let params = params.with_optional_ede(outcome.ede.as_ref());
                let reverts = reverts.unwrap_or_default();
                let rcode = finish(block, &reverts, query, received, &params, out);
                Ok(QueryOutcome {
                    rcode: Some(rcode),
                    ..outcome
                })
            }
            // It begins anew once it is known more.
            Err(pending) if let Some(condition) = pending.wait_condition() => {
                let block = Arc::clone(block);
                let pending = PendingQuery::new(block, query, received, "", Vec::new(), None);
                Err(Box::new(pending).retry_after(condition))
            }
            Err(pending) => Err(match reverts {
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

/// Whether the guards let a question pass that no stage answers. The error is in the
/// buffer, as the client is told.
pub(crate) fn check_query_filters(
    block: &RuntimeBlock,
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
        // Another question would be answered with another zone.
        Ok(_) => Ok(()),
        Err(refusal) => {
            let params = response_params(Some(block), query, received);
            Err(refuse(query, &params, refusal, out))
        }
    }
}

/// Writes the response of a guard, if there is one.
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

/// Asks the guards one after another, each about what those before it have made of
/// the question, which may be `changed` already. The error is what the client is told.
fn apply_query_filters(
    filters: &[Arc<dyn QueryFilter>],
    request: &DnsRequest<'_>,
    message: &[u8],
    mut changed: Option<RewriteChain>,
) -> Result<Option<RewriteChain>, QueryOutcome> {
    for filter in filters {
        let query = Query::read(changed.as_ref().map_or(message, |c| &c.message));
        let refusal = |rcode| QueryOutcome::answered(filter.plugin(), rcode);
        let Ok(query) = &query else {
            return Err(refusal(Rcode::SERVFAIL).with_error(REWRITE_FAILED));
        };
        match filter.check(&DnsRequest { query, ..*request }) {
            FilterVerdict::Pass => {}
            FilterVerdict::Drop => {
                return Err(QueryOutcome {
                    rcode: None,
                    ..refusal(Rcode::NOERROR)
                });
            }
            FilterVerdict::Deny { rcode, ede } => {
                return Err(QueryOutcome {
                    ede: Some((ede, "".into())),
                    ..refusal(rcode)
                });
            }
            FilterVerdict::Fail(why) => return Err(refusal(Rcode::SERVFAIL).with_error(why)),
            FilterVerdict::Rewrite(RewrittenQuery {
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
                changed = Some(RewriteChain { message, reverts });
            }
        }
    }
    Ok(changed)
}

/// A query with another question and other EDNS options, and no other record.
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

/// Makes the response in `out`, which was not cut yet, the one that the client gets:
/// to its own question, changed by the finishers, and as long as it takes. Gives the
/// code.
pub(crate) fn finish(
    block: &RuntimeBlock,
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
    let written = Message::parse(mem::take(out)).ok().and_then(filtered);
    let reverted = written.and_then(|message| {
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
    let ede = message.ede().filter(|_| params.ede.is_none());
    let params = ede.map_or(*params, |ede: Ede| params.with_ede(ede, ""));
    let (limit, edns) = (params.limit, params.edns());
    ResponseWriter::relay(out, request.query, head, &message, limit, &edns);
    if let Some([f0, f1]) = out.get(FLAGS_RANGE) {
        let flags = Flags(u16::from_be_bytes([*f0, *f1]));
        let filters = block.response_filters().iter();
        let changed = filters.fold(flags, |flags, filter| filter.flags(flags));
        write_flags(out, changed);
    }
    head.rcode
}

/// Why a changed question is not asked: records behind it may point into the one
/// that the client has sent.
const REWRITE_FAILED: &str =
    "cannot change the question, because other records in the query may refer to it";

#[cfg(test)]
pub(crate) mod tests;
