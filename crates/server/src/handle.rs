//! From a message to its response, or to what has to be asked elsewhere.

mod notify;
mod signed;
mod transfer;

use std::sync::Arc;

use portolan_forward::Question;
use portolan_proto::Opcode;
use portolan_proto::Query;
use portolan_proto::Rcode;
use portolan_proto::ReadError;
use portolan_proto::ResponseWriter;
use portolan_table::Snapshot;

use crate::Block;
use crate::Routing;
use crate::clock::now;
use crate::fast::Batch;
use crate::fast::ShortWay;
use crate::outcome::Outcome;
use crate::pending::Pending;
use crate::pipeline;
use crate::received::Received;
use crate::received::Shared;
use crate::received::frame;
use crate::stages::Stages;
use crate::tally::Tallies;
use crate::transfer::Sending;
use crate::writer;

/// What became of a message.
#[derive(Debug)]
pub(crate) enum Step {
    /// The response is in the buffer.
    Respond,
    /// There is no response.
    Silent,
    /// The response is in the buffer, and more messages of it follow.
    Transfer(Box<Sending>),
    /// An upstream has to be asked; what, is in the buffer for questions, if the
    /// cache is known to have no answer to it.
    Resolve(Box<Pending>),
}

/// Handles one message, up to what needs an upstream.
pub(crate) fn handle(
    shared: &Shared,
    routing: &Routing,
    snapshot: &Snapshot,
    received: &Received<'_>,
    out: &mut Vec<u8>,
    missed: &mut Option<Question>,
    tallies: Option<&mut Tallies>,
) -> Step {
    *missed = None;
    let query = match Query::read(received.message) {
        Ok(query) => query,
        Err(error) => {
            if let ReadError::Answer { flags, .. } = error
                && flags.opcode() == Opcode::NOTIFY
                && let Some(step) = notify::answer(routing, received, out)
            {
                return step;
            }
            shared.families.malformed.inc();
            return match error {
                ReadError::Ignore => Step::Silent,
                ReadError::Answer { id, flags, rcode } => {
                    ResponseWriter::bare(out, id, flags, rcode);
                    Step::Respond
                }
            };
        }
    };
    let block = routing.find(&received.request(&query));
    let block = block.map(|(_, block)| block);
    // RFC 6891 §6.1.3: version 0 is what we speak, whatever is asked.
    let is_read = query.edns.is_none_or(|edns| edns.version == 0);
    let mut signing = None;
    if let Some(block) = block.filter(|_| is_read) {
        match signed::verify(block, &query, received, out) {
            Ok(verified) => signing = verified,
            Err(outcome) => {
                outcome.report(block.hooks(), tallies, &query, received, out);
                return Step::Respond;
            }
        }
        if let Some(transfers) = block.transfers_to(&query) {
            let (outcome, step) = transfer::begin(block, transfers, &query, received, signing, out);
            outcome.report(block.hooks(), tallies, &query, received, out);
            return step;
        }
    }
    let received = &Received {
        is_signed: signing.is_some(),
        ..*received
    };
    let mut refuse = |rcode| {
        let frame = frame(block.map(|block| &**block), &query, received);
        writer::empty(out, &query, &frame, rcode, false);
        Ok(Outcome::answered("", rcode))
    };
    let decision = match block {
        _ if !is_read => refuse(Rcode::BADVERS),
        None => refuse(Rcode::REFUSED),
        Some(block) => pipeline::run(shared, snapshot, block, &query, received, out, missed),
    };
    match decision {
        Ok(outcome) => {
            let hooks = block.map_or_else(|| routing.unrouted(), |block| block.hooks());
            outcome.report(hooks, tallies, &query, received, out);
            if outcome.rcode.is_none() {
                return Step::Silent;
            }
            if let Some(signing) = &mut signing {
                signing.sign(out);
            }
            Step::Respond
        }
        Err(pending) if let Some(signing) = signing => {
            // A lane signs nothing.
            *missed = None;
            Step::Resolve(pending.signed(signing))
        }
        Err(pending) => Step::Resolve(pending),
    }
}

/// Goes on where the short way has led a message of a batch. What it has answered
/// is in the buffer.
pub(crate) fn go_on<'m>(
    batch: &Batch<'_>,
    short_way: ShortWay<'_>,
    received: impl FnOnce() -> Received<'m>,
    out: &mut Vec<u8>,
    missed: &mut Option<Question>,
    tallies: &mut Tallies,
) -> Step {
    let Batch {
        shared,
        routing,
        snapshot,
    } = *batch;
    match short_way {
        ShortWay::Response => Step::Respond,
        ShortWay::Upstreams(block) => {
            forward(shared, snapshot, block, &received(), out, missed, tallies)
        }
        ShortWay::None => {
            let tallies = Some(tallies);
            handle(shared, routing, snapshot, &received(), out, missed, tallies)
        }
    }
}

/// Handles an ordinary query that the short way has found to be for the
/// upstreams of a block: answers from the cache, or has them asked.
fn forward(
    shared: &Shared,
    snapshot: &Snapshot,
    block: &Arc<Block>,
    received: &Received<'_>,
    out: &mut Vec<u8>,
    missed: &mut Option<Question>,
    tallies: &mut Tallies,
) -> Step {
    // It is large, and stays where it is read.
    let query = Query::read(received.message);
    let (Ok(query), Some(resolver)) = (&query, block.resolver()) else {
        // An ordinary query is a query: neither is so.
        shared.families.malformed.inc();
        return Step::Silent;
    };
    let stages = Stages::new(shared, snapshot, block, query, received, pipeline::run);
    match stages.forward(resolver, out, missed) {
        Ok(outcome) => {
            outcome.report(block.hooks(), Some(tallies), query, received, out);
            Step::Respond
        }
        Err(pending) => Step::Resolve(pending),
    }
}

/// Handles a query again whose name a source may have by now.
pub(crate) fn again(
    shared: &Shared,
    block: &Arc<Block>,
    received: &Received<'_>,
    out: &mut Vec<u8>,
) -> Step {
    let query = Query::read(received.message);
    let Ok(query) = &query else {
        // It has been read before.
        return Step::Silent;
    };
    let received = &Received {
        looked_at: now(),
        ..*received
    };
    let snapshot = shared.table.load();
    match pipeline::run(shared, &snapshot, block, query, received, out, &mut None) {
        Ok(outcome) => {
            outcome.report(block.hooks(), None, query, received, out);
            outcome.rcode.map_or(Step::Silent, |_| Step::Respond)
        }
        Err(pending) => Step::Resolve(pending),
    }
}

#[cfg(test)]
mod tests;
