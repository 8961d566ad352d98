//! The way of a query through a block: guards, stages, finishers.

use std::mem;
use std::sync::Arc;

use portolan_forward::Question;
use portolan_proto::Ede;
use portolan_proto::Flags;
use portolan_proto::Message;
use portolan_proto::Query;
use portolan_proto::Rcode;
use portolan_proto::Reply;
use portolan_proto::ResponseHead;
use portolan_proto::ResponseWriter;
use portolan_proto::append_options;
use portolan_table::Snapshot;

use crate::Block;
use crate::Guard;
use crate::Request;
use crate::Revert;
use crate::Rewritten;
use crate::Verdict;
use crate::aliases::with_question;
use crate::outcome::Outcome;
use crate::pending::Pending;
use crate::pending::Sent;
use crate::received::Received;
use crate::received::Shared;
use crate::received::frame;
use crate::stages::Stages;
use crate::writer;
use crate::writer::FLAGS_AT;
use crate::writer::Frame;
use crate::writer::write_flags;

mod follow_up;

pub(crate) use follow_up::after;

/// A query on its way through a block.
#[derive(Clone, Copy)]
struct Passage<'a> {
    /// What all listeners share.
    shared: &'a Shared,
    /// The record table.
    snapshot: &'a Snapshot,
    /// The block.
    block: &'a Arc<Block>,
    /// The query.
    query: &'a Query<'a>,
    /// Where it came from.
    received: &'a Received<'a>,
}

/// A question that is asked in place of the client's.
struct Changed {
    /// The query that is asked.
    message: Vec<u8>,
    /// What makes its response one to the client's question, the first change
    /// first.
    reverts: Vec<Arc<dyn Revert>>,
}

/// Sends a query through a block.
pub(crate) fn run(
    shared: &Shared,
    snapshot: &Snapshot,
    block: &Arc<Block>,
    query: &Query<'_>,
    received: &Received<'_>,
    out: &mut Vec<u8>,
    missed: &mut Option<Question>,
) -> Result<Outcome, Box<Pending>> {
    if block.guards().is_empty() && !block.changes_responses() {
        return Stages::new(shared, snapshot, block, query, received, run).run(out, missed);
    }
    let passage = Passage {
        shared,
        snapshot,
        block,
        query,
        received,
    };
    let passed = passage.pass(None, out, missed);
    if passage.may_follow_up() {
        passage.follow_up(passed, out, missed)
    } else {
        passed
    }
}

// === impl Passage ===

impl Passage<'_> {
    /// Sends the query through guards, stages and finishers, or what is asked in place of it.
    fn pass(
        self,
        changed: Option<Changed>,
        out: &mut Vec<u8>,
        missed: &mut Option<Question>,
    ) -> Result<Outcome, Box<Pending>> {
        let Self {
            shared,
            snapshot,
            block,
            query,
            received,
        } = self;
        let frame = frame(Some(block), query, received);
        let request = received.request(query);
        let changed = match admit(block.guards(), &request, received.message, changed) {
            Ok(changed) => changed,
            Err(refusal) => return Ok(refuse(query, &frame, refusal, out)),
        };
        let message = changed.as_ref().map_or(received.message, |c| &c.message);
        let result = match Query::read(message) {
            Ok(query) => {
                let received = Received {
                    message,
                    ..*received
                };
                let reverts = changed.as_ref().map_or(&[][..], |changed| &changed.reverts);
                let stages = Stages::new(shared, snapshot, block, &query, &received, run);
                stages.in_place(reverts).run(out, missed)
            }
            Err(_) => {
                let outcome = Outcome::answered("", Rcode::SERVFAIL);
                return Ok(refuse(query, &frame, outcome.because(DOES_NOT_FIT), out));
            }
        };
        let reverts = changed.map(|changed| changed.reverts);
        match result {
            Ok(outcome) if outcome.rcode.is_none() => Ok(outcome),
            Ok(outcome) => {
                let frame = frame.with_any_ede(outcome.ede.as_ref());
                let reverts = reverts.unwrap_or_default();
                let rcode = finish(block, &reverts, query, received, &frame, out);
                Ok(Outcome {
                    rcode: Some(rcode),
                    ..outcome
                })
            }
            // It begins anew once it is known more.
            Err(pending) if let Some(awaited) = pending.awaited() => {
                let block = Arc::clone(block);
                let pending = Pending::new(block, query, received, "", Vec::new(), None);
                Err(Box::new(pending).early(awaited))
            }
            Err(pending) => Err(match reverts {
                Some(reverts) => pending.in_place_of(Sent {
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
pub(crate) fn pass(
    block: &Block,
    query: &Query<'_>,
    received: &Received<'_>,
    out: &mut Vec<u8>,
) -> Result<(), Outcome> {
    match admit(
        block.guards(),
        &received.request(query),
        received.message,
        None,
    ) {
        // Another question would be answered with another zone.
        Ok(_) => Ok(()),
        Err(refusal) => {
            let frame = frame(Some(block), query, received);
            Err(refuse(query, &frame, refusal, out))
        }
    }
}

/// Writes the response of a guard, if there is one.
fn refuse(query: &Query<'_>, frame: &Frame<'_>, refusal: Outcome, out: &mut Vec<u8>) -> Outcome {
    if let Some(rcode) = refusal.rcode {
        let frame = frame.with_any_ede(refusal.ede.as_ref());
        writer::empty(out, query, &frame, rcode, false);
    }
    refusal
}

/// Asks the guards one after another, each about what those before it have made of
/// the question, which may be `changed` already. The error is what the client is told.
fn admit(
    guards: &[Arc<dyn Guard>],
    request: &Request<'_>,
    message: &[u8],
    mut changed: Option<Changed>,
) -> Result<Option<Changed>, Outcome> {
    for guard in guards {
        let query = Query::read(changed.as_ref().map_or(message, |c| &c.message));
        let refusal = |rcode| Outcome::answered(guard.plugin(), rcode);
        let Ok(query) = &query else {
            return Err(refusal(Rcode::SERVFAIL).because(DOES_NOT_FIT));
        };
        match guard.judge(&Request { query, ..*request }) {
            Verdict::Pass => {}
            Verdict::Drop => {
                return Err(Outcome {
                    rcode: None,
                    ..refusal(Rcode::NOERROR)
                });
            }
            Verdict::Deny { rcode, ede } => {
                return Err(Outcome {
                    ede: Some((ede, "".into())),
                    ..refusal(rcode)
                });
            }
            Verdict::Fail(why) => return Err(refusal(Rcode::SERVFAIL).because(why)),
            Verdict::Ask(Rewritten {
                flags,
                question,
                options,
                revert,
            }) => {
                let asked = changed.as_ref().map_or(message, |c| &c.message);
                let mut message = match options {
                    None => with_question(asked, query, &question),
                    Some(options) => with_options(query, &question, &options),
                };
                write_flags(&mut message, flags);
                let mut reverts = changed.take().map_or_else(Vec::new, |c| c.reverts);
                reverts.push(revert);
                changed = Some(Changed { message, reverts });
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
    block: &Block,
    reverts: &[Arc<dyn Revert>],
    query: &Query<'_>,
    received: &Received<'_>,
    frame: &Frame<'_>,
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
        let mut reply = Reply::of(&message);
        for revert in reverts.iter().rev() {
            revert.revert(&mut reply);
        }
        // The aliases that led here are only now part of the response.
        reply.to_message(query.question).and_then(filtered)
    });
    let Some(mut message) = reverted else {
        writer::empty(out, request.query, frame, Rcode::SERVFAIL, false);
        return Rcode::SERVFAIL;
    };
    for finisher in block.finishers() {
        finisher.finish(request, &mut message);
    }
    let flags = message.flags();
    let head = ResponseHead {
        rcode: message.rcode(),
        authoritative: flags.has(Flags::AUTHORITATIVE),
        recursion_available: flags.has(Flags::RECURSION_AVAILABLE),
        authentic_data: flags.has(Flags::AUTHENTIC_DATA),
    };
    let ede = message.ede().filter(|_| frame.ede.is_none());
    let frame = ede.map_or(*frame, |ede: Ede| frame.with_ede(ede, ""));
    let (limit, edns) = (frame.limit, frame.edns());
    ResponseWriter::relay(out, request.query, head, &message, limit, &edns);
    if let Some([f0, f1]) = out.get(FLAGS_AT) {
        let flags = Flags(u16::from_be_bytes([*f0, *f1]));
        let finishers = block.finishers().iter();
        let changed = finishers.fold(flags, |flags, finisher| finisher.flags(flags));
        write_flags(out, changed);
    }
    head.rcode
}

/// Why a changed question is not asked: records behind it may point into the one
/// that the client has sent.
const DOES_NOT_FIT: &str =
    "cannot change the question, because other records in the query may refer to it";

#[cfg(test)]
pub(crate) mod tests;
