//! From a message to its response, or to what has to be asked elsewhere.

mod notify;
mod signed;
mod transfer;

use std::sync::Arc;

use portolan_forward::Question;
use portolan_proto::Opcode;
use portolan_proto::Query;
use portolan_proto::QueryReadError;
use portolan_proto::Rcode;
use portolan_proto::ResponseWriter;
use portolan_table::TableSnapshot;

use crate::ListenerRouting;
use crate::RuntimeBlock;
use crate::clock::now;
use crate::fast::FastPathContext;
use crate::fast::FastPathResult;
use crate::outcome::QueryOutcome;
use crate::pending::PendingQuery;
use crate::pipeline;
use crate::received::ReceivedMessage;
use crate::received::ServerState;
use crate::received::response_params;
use crate::stages::StageRunner;
use crate::tally::WorkerMetrics;
use crate::transfer::OutgoingTransfer;
use crate::writer;

/// What became of a message.
#[derive(Debug)]
pub(crate) enum HandleResult {
    /// The response is in the buffer.
    Respond,
    /// There is no response.
    NoResponse,
    /// The response is in the buffer, and more messages of it follow.
    Transfer(Box<OutgoingTransfer>),
    /// An upstream has to be asked; what, is in the buffer for questions, if the
    /// cache is known to have no answer to it.
    Resolve(Box<PendingQuery>),
}

/// Handles one message, up to what needs an upstream.
pub(crate) fn handle(
    shared: &ServerState,
    routing: &ListenerRouting,
    snapshot: &TableSnapshot,
    received: &ReceivedMessage<'_>,
    out: &mut Vec<u8>,
    missed: &mut Option<Question>,
    tallies: Option<&mut WorkerMetrics>,
) -> HandleResult {
    *missed = None;
    let query = match Query::read(received.message) {
        Ok(query) => query,
        Err(error) => {
            if let QueryReadError::Answer { flags, .. } = error
                && flags.opcode() == Opcode::NOTIFY
                && let Some(step) = notify::answer(routing, received, out)
            {
                return step;
            }
            shared.families.malformed.inc();
            return match error {
                QueryReadError::Ignore => HandleResult::NoResponse,
                QueryReadError::Answer { id, flags, rcode } => {
                    ResponseWriter::header_only(out, id, flags, rcode);
                    HandleResult::Respond
                }
            };
        }
    };
    let block = routing.find(&received.request(&query));
    let block = block.map(|(_, block)| block);
    // RFC 6891 §6.1.3: version 0 is what we speak, whatever is asked.
    let is_supported_version = query.edns.is_none_or(|edns| edns.version == 0);
    let mut signing = None;
    if let Some(block) = block.filter(|_| is_supported_version) {
        match signed::verify(block, &query, received, out) {
            Ok(verified) => signing = verified,
            Err(outcome) => {
                outcome.report(block.hooks(), tallies, &query, received, out);
                return HandleResult::Respond;
            }
        }
        if let Some(transfers) = block.transfer_handler_for(&query) {
            let (outcome, step) = transfer::begin(block, transfers, &query, received, signing, out);
            outcome.report(block.hooks(), tallies, &query, received, out);
            return step;
        }
    }
    let received = &ReceivedMessage {
        is_signed: signing.is_some(),
        ..*received
    };
    let mut refuse = |rcode| {
        let frame = response_params(block.map(|block| &**block), &query, received);
        writer::empty(out, &query, &frame, rcode, false);
        Ok(QueryOutcome::answered("", rcode))
    };
    let decision = match block {
        _ if !is_supported_version => refuse(Rcode::BADVERS),
        None => refuse(Rcode::REFUSED),
        Some(block) => pipeline::run(shared, snapshot, block, &query, received, out, missed),
    };
    match decision {
        Ok(outcome) => {
            let hooks = block.map_or_else(|| routing.unrouted(), |block| block.hooks());
            outcome.report(hooks, tallies, &query, received, out);
            if outcome.rcode.is_none() {
                return HandleResult::NoResponse;
            }
            if let Some(signing) = &mut signing {
                signing.sign(out);
            }
            HandleResult::Respond
        }
        Err(pending) if let Some(signing) = signing => {
            // A lane signs nothing.
            *missed = None;
            HandleResult::Resolve(pending.signed(signing))
        }
        Err(pending) => HandleResult::Resolve(pending),
    }
}

/// Goes on where the short way has led a message of a batch. What it has answered
/// is in the buffer.
pub(crate) fn continue_after_fast_path<'m>(
    batch: &FastPathContext<'_>,
    fast_path: FastPathResult<'_>,
    received: impl FnOnce() -> ReceivedMessage<'m>,
    out: &mut Vec<u8>,
    missed: &mut Option<Question>,
    tallies: &mut WorkerMetrics,
) -> HandleResult {
    let FastPathContext {
        shared,
        routing,
        snapshot,
    } = *batch;
    match fast_path {
        FastPathResult::Response => HandleResult::Respond,
        FastPathResult::Upstreams(block) => {
            forward(shared, snapshot, block, &received(), out, missed, tallies)
        }
        FastPathResult::Fallback => {
            let tallies = Some(tallies);
            handle(shared, routing, snapshot, &received(), out, missed, tallies)
        }
    }
}

/// Handles an ordinary query that the short way has found to be for the
/// upstreams of a block: answers from the cache, or has them asked.
fn forward(
    shared: &ServerState,
    snapshot: &TableSnapshot,
    block: &Arc<RuntimeBlock>,
    received: &ReceivedMessage<'_>,
    out: &mut Vec<u8>,
    missed: &mut Option<Question>,
    tallies: &mut WorkerMetrics,
) -> HandleResult {
    // It is large, and stays where it is read.
    let query = Query::read(received.message);
    let (Ok(query), Some(resolver)) = (&query, block.resolver()) else {
        // An ordinary query is a query: neither is so.
        shared.families.malformed.inc();
        return HandleResult::NoResponse;
    };
    let stages = StageRunner::new(shared, snapshot, block, query, received, pipeline::run);
    match stages.forward(resolver, out, missed) {
        Ok(outcome) => {
            outcome.report(block.hooks(), Some(tallies), query, received, out);
            HandleResult::Respond
        }
        Err(pending) => HandleResult::Resolve(pending),
    }
}

/// Handles a query again whose name a source may have by now.
pub(crate) fn retry(
    shared: &ServerState,
    block: &Arc<RuntimeBlock>,
    received: &ReceivedMessage<'_>,
    out: &mut Vec<u8>,
) -> HandleResult {
    let query = Query::read(received.message);
    let Ok(query) = &query else {
        // It has been read before.
        return HandleResult::NoResponse;
    };
    let received = &ReceivedMessage {
        snapshot_time: now(),
        ..*received
    };
    let snapshot = shared.table.load();
    match pipeline::run(shared, &snapshot, block, query, received, out, &mut None) {
        Ok(outcome) => {
            outcome.report(block.hooks(), None, query, received, out);
            outcome
                .rcode
                .map_or(HandleResult::NoResponse, |_| HandleResult::Respond)
        }
        Err(pending) => HandleResult::Resolve(pending),
    }
}

#[cfg(test)]
mod tests;
