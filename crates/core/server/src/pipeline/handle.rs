//! The general path: turns a received message into a response, or into a pending query for
//! upstreams.

mod notify;
mod signed;
mod transfer;
mod update;

use std::sync::Arc;

use portolan_forward::Question;
use portolan_proto::{Opcode, Query, QueryReadError, Rcode, ResponseWriter};
use portolan_table::TableSnapshot;

use crate::clock::now;
use crate::fast::{FastPathContext, FastPathResult};
use crate::metrics::tally::WorkerMetrics;
use crate::pipeline::QueryProgress::{Done, Pending};
use crate::pipeline::answerer::Answerer;
use crate::pipeline::outcome::QueryOutcome;
use crate::pipeline::pending::PendingQuery;
use crate::pipeline::pending_update::PendingUpdate;
use crate::pipeline::received::{ReceivedMessage, ServerState, response_params};
use crate::pipeline::{QueryContext, writer};
use crate::zones::transfer::OutgoingTransfer;
use crate::{ListenerRouting, RuntimeServerBlock, pipeline};

/// The result of handling a message, which determines the listener's next action.
#[derive(Debug)]
pub(crate) enum MessageDisposition {
    /// The response is in the buffer.
    Respond,
    /// No response is to be sent.
    NoResponse,
    /// The first message of a zone transfer is in the buffer, and more follow.
    Transfer(Box<OutgoingTransfer>),
    /// The query has to wait, usually for an upstream. If it is known to have missed the cache, its
    /// question has been stored in the caller's `missed` argument.
    Resolve(Box<PendingQuery>),
    /// A dynamic update is being applied, and its response follows.
    Update(Box<PendingUpdate>),
}

/// Handles one message as far as possible without an upstream, writing any response to `out`.
pub(crate) fn handle(
    shared: &ServerState,
    routing: &ListenerRouting,
    snapshot: &TableSnapshot,
    received: &ReceivedMessage<'_>,
    out: &mut Vec<u8>,
    missed: &mut Option<Question>,
    tallies: Option<&mut WorkerMetrics>,
) -> MessageDisposition {
    *missed = None;
    let query = match Query::read(received.message) {
        Ok(query) => query,
        Err(error) => return handle_other(shared, routing, received, error, out),
    };
    let block = routing
        .find(&received.request(&query))
        .map(|(_, block)| block);

    // RFC 6891 §6.1.3: only EDNS version 0 is supported, whatever the question.
    let is_supported_version = query.edns.is_none_or(|edns| edns.version == 0);
    let mut signing = None;
    if is_supported_version && let Some(block) = block {
        match signed::verify(routing, block, &query, received, out) {
            Ok(verified) => signing = verified,
            Err(outcome) => {
                outcome.report(block.hooks(), tallies, &query, received, out);
                return MessageDisposition::Respond;
            }
        }
        if let Some(transfers) = block.transfer_handler_for(&query) {
            let (outcome, disposition) =
                transfer::begin(block, transfers, &query, received, signing, out);
            outcome.report(block.hooks(), tallies, &query, received, out);
            return disposition;
        }
    }

    let received = &ReceivedMessage {
        is_signed: signing.is_some(),
        ..*received
    };
    let mut refuse = |rcode| {
        let params = response_params(block.map(|block| &**block), &query, received);
        writer::empty(out, &query, &params, rcode, false);
        Done(QueryOutcome::new(Answerer::Nobody, rcode))
    };
    let progress = match block {
        _ if !is_supported_version => refuse(Rcode::BADVERS),
        None => refuse(Rcode::REFUSED),
        Some(block) => pipeline::run(QueryContext {
            shared,
            snapshot,
            block,
            query: &query,
            received,
            out,
            missed,
        }),
    };

    match progress {
        Done(outcome) => {
            let hooks = block.map_or_else(|| routing.unrouted(), |block| block.hooks());
            outcome.report(hooks, tallies, &query, received, out);
            if outcome.rcode.is_none() {
                return MessageDisposition::NoResponse;
            }
            if let Some(signing) = &mut signing {
                signing.sign(out);
            }
            MessageDisposition::Respond
        }
        Pending(pending) if let Some(signing) = signing => {
            // The inline forwarder cannot sign responses.
            *missed = None;
            MessageDisposition::Resolve(pending.signed(signing))
        }
        Pending(pending) => MessageDisposition::Resolve(pending),
    }
}

/// Handles a message that is not a valid query: a NOTIFY message, an update or a malformed message.
#[cold]
fn handle_other(
    shared: &ServerState,
    routing: &ListenerRouting,
    received: &ReceivedMessage<'_>,
    error: QueryReadError,
    out: &mut Vec<u8>,
) -> MessageDisposition {
    let QueryReadError::Answer { id, flags, rcode } = error else {
        shared.families.malformed.inc();
        return MessageDisposition::NoResponse;
    };
    let handled = match flags.opcode() {
        Opcode::NOTIFY => notify::answer(routing, received, out).ok_or(rcode),
        Opcode::UPDATE => update::begin(shared, routing, received, out),
        _ => Err(rcode),
    };
    handled.unwrap_or_else(|rcode| {
        shared.families.malformed.inc();
        ResponseWriter::header_only(out, id, flags, rcode);
        MessageDisposition::Respond
    })
}

/// Continues handling one message of a UDP batch, according to the result of the fast path. If the
/// fast path answered it, the response is already in the buffer.
pub(crate) fn continue_after_fast_path<'m>(
    batch: &FastPathContext<'_>,
    fast_path: FastPathResult<'_>,
    received: impl FnOnce() -> ReceivedMessage<'m>,
    out: &mut Vec<u8>,
    missed: &mut Option<Question>,
    tallies: &mut WorkerMetrics,
) -> MessageDisposition {
    let FastPathContext {
        shared,
        routing,
        snapshot,
    } = *batch;
    match fast_path {
        FastPathResult::Response => MessageDisposition::Respond,
        FastPathResult::Upstreams(block) => {
            forward(shared, snapshot, block, &received(), out, missed, tallies)
        }
        FastPathResult::Fallback => {
            let tallies = Some(tallies);
            handle(shared, routing, snapshot, &received(), out, missed, tallies)
        }
    }
}

/// Handles a simple query that the fast path routed to the upstreams of `block`: answers from the
/// cache, or returns a pending query.
fn forward(
    shared: &ServerState,
    snapshot: &TableSnapshot,
    block: &Arc<RuntimeServerBlock>,
    received: &ReceivedMessage<'_>,
    out: &mut Vec<u8>,
    missed: &mut Option<Question>,
    tallies: &mut WorkerMetrics,
) -> MessageDisposition {
    // Borrow the query from the result, because it is too large to move.
    let query = Query::read(received.message);
    let (Ok(query), Some(resolver)) = (&query, block.resolver()) else {
        // Unreachable: a simple query always parses, and a block that forwards has a resolver.
        shared.families.malformed.inc();
        return MessageDisposition::NoResponse;
    };
    let context = QueryContext {
        shared,
        snapshot,
        block,
        query,
        received,
        out,
        missed,
    };
    match pipeline::run_forward(context, resolver) {
        Done(outcome) => {
            outcome.report(block.hooks(), Some(tallies), query, received, out);
            MessageDisposition::Respond
        }
        Pending(pending) => MessageDisposition::Resolve(pending),
    }
}

/// Runs a waiting query through its server block again, after its condition has been met.
pub(crate) fn retry(
    shared: &ServerState,
    block: &Arc<RuntimeServerBlock>,
    received: &ReceivedMessage<'_>,
    out: &mut Vec<u8>,
) -> MessageDisposition {
    let query = Query::read(received.message);
    let Ok(query) = &query else {
        // Unreachable: the query has been parsed before.
        return MessageDisposition::NoResponse;
    };
    let received = &ReceivedMessage {
        snapshot_time: now(),
        ..*received
    };
    let snapshot = shared.table.load();
    let progress = pipeline::run(QueryContext {
        shared,
        snapshot: &snapshot,
        block,
        query,
        received,
        out,
        missed: &mut None,
    });
    match progress {
        Done(outcome) => {
            outcome.report(block.hooks(), None, query, received, out);
            match outcome.rcode {
                Some(_) => MessageDisposition::Respond,
                None => MessageDisposition::NoResponse,
            }
        }
        Pending(pending) => MessageDisposition::Resolve(pending),
    }
}

#[cfg(test)]
mod tests;
