//! Handling of incoming UPDATE messages, up to the handler that applies them (RFC 2136).

use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use portolan_proto::{ExtendedDnsError, HEADER_LEN, Name, Query, Rcode, UpdateMessage};
use portolan_runtime::clock::unix_time;

use crate::block::rejections;
use crate::block::tsig::TsigResponseSigner;
use crate::block::updates::ListenerUpdateState;
use crate::pipeline::handle::MessageDisposition;
use crate::pipeline::outcome::QueryOutcome;
use crate::pipeline::pending_update::{PendingUpdate, UPDATE_PLUGIN, UpdateResponder};
use crate::pipeline::received::{ReceivedMessage, ServerState, response_params};
use crate::{
    DnsRequest, ListenerRouting, QueryFilterVerdict, RuntimeServerBlock, Transport, UpdateRequest,
};

/// The reason that is logged if a UDP worker has kept only the header of an update.
const OVERSIZED_REASON: &str =
    "the message is empty or too large for UDP: send large updates over TCP";

/// An update that the server rejects before it reaches a handler.
struct UpdateRejection {
    outcome: QueryOutcome,
    /// The explanation for the log, which may contain more than the client is told.
    reason: String,
}

/// Passes an update to the handler of its zone, or writes the response that rejects it. The error
/// is the code for a response that consists only of a header.
pub(super) fn begin(
    shared: &ServerState,
    routing: &ListenerRouting,
    received: &ReceivedMessage<'_>,
    out: &mut Vec<u8>,
) -> Result<MessageDisposition, Rcode> {
    let Some(state) = routing.updates() else {
        return answer_not_implemented_with_signature(shared, routing, received, out)
            .ok_or(Rcode::NOTIMP);
    };
    let query = &read_envelope(state, received)?;
    let block = routing
        .find(&received.request(query))
        .map(|(_, block)| block);
    let responder = UpdateResponder {
        block: block.map(Arc::as_ref),
        hooks: block.map_or_else(|| routing.unrouted(), |block| block.hooks()),
        query,
        received,
    };
    let signing = match state.keys().verify(received.message, unix_time().as_secs()) {
        Ok(signer) => signer,
        Err(refusal) => {
            state.log_bad_signature(query, received, &refusal);
            let outcome = QueryOutcome::answered("tsig", refusal.rcode());
            responder.respond(&outcome.with_error(refusal.reason()), None, out);
            refusal.append(out, unix_time().as_secs());
            return Ok(MessageDisposition::Respond);
        }
    };
    let limit = response_params(responder.block, query, received).limit;
    let signing = signing.map(|signer| TsigResponseSigner::new(signer, limit));
    let key = signing.as_ref().map(TsigResponseSigner::key);
    state.on_verified(key, &query.qname, received);
    let admitted = admit(responder.block, query, received).and_then(|message| {
        let (block, handler) = block
            .and_then(|block| Some((block, block.update_handler()?)))
            .ok_or_else(|| unknown_zone(state, &message.zone))?;
        Ok((block, handler, message))
    });
    let (block, handler, message) = match admitted {
        Ok(admitted) => admitted,
        Err(rejection) => {
            if rejection.outcome.rcode == Some(Rcode::FORMERR) {
                shared.families.malformed.inc();
            }
            state.log_rejection(received, Some(&query.qname), key, &rejection.reason);
            responder.respond(&rejection.outcome, signing, out);
            return Ok(match rejection.outcome.rcode {
                Some(_) => MessageDisposition::Respond,
                None => MessageDisposition::NoResponse,
            });
        }
    };
    let mut result = handler.update(UpdateRequest {
        message,
        key: key.cloned(),
        client: received.client,
    });
    // An update that is refused at once needs no task, so clients without a key cannot start any.
    match result
        .as_mut()
        .poll(&mut Context::from_waker(Waker::noop()))
    {
        Poll::Ready(response) => {
            responder.respond(&response.into(), signing, out);
            Ok(MessageDisposition::Respond)
        }
        Poll::Pending => {
            let pending = PendingUpdate::new(Arc::clone(block), received, signing, result);
            Ok(MessageDisposition::Update(Box::new(pending)))
        }
    }
}

/// Answers NOTIMP with a signature, without which the client would report a wrong key. Returns
/// `None` unless the update has a valid one.
fn answer_not_implemented_with_signature(
    shared: &ServerState,
    routing: &ListenerRouting,
    received: &ReceivedMessage<'_>,
    out: &mut Vec<u8>,
) -> Option<MessageDisposition> {
    let query = &Query::read_update(received.message).ok()?;
    let (_, block) = routing.find(&received.request(query))?;
    let keys = &block.tsig()?.keys;
    let signer = keys
        .verify(received.message, unix_time().as_secs())
        .ok()??;
    let problem = rejections::not_implemented(&query.qname.to_name());
    shared.client_failures.on_failure(problem, received.now);
    let responder = UpdateResponder {
        block: Some(block),
        hooks: block.hooks(),
        query,
        received,
    };
    let limit = response_params(responder.block, query, received).limit;
    let outcome = QueryOutcome::answered("tsig", Rcode::NOTIMP);
    responder.respond(&outcome, Some(TsigResponseSigner::new(signer, limit)), out);
    Some(MessageDisposition::Respond)
}

/// Parses the parts of an update that its response needs, and logs a malformed one.
fn read_envelope<'m>(
    state: &ListenerUpdateState,
    received: &ReceivedMessage<'m>,
) -> Result<Query<'m>, Rcode> {
    Query::read_update(received.message).map_err(|error| {
        let reason = match (received.transport, received.message.len()) {
            (Transport::Udp, HEADER_LEN) => OVERSIZED_REASON.to_owned(),
            _ => error.to_string(),
        };
        state.log_rejection(received, None, None, &reason);
        Rcode::FORMERR
    })
}

/// Applies the checks that follow the signature, and parses the records of the update.
fn admit(
    block: Option<&RuntimeServerBlock>,
    query: &Query<'_>,
    received: &ReceivedMessage<'_>,
) -> Result<UpdateMessage, Box<UpdateRejection>> {
    // RFC 6891 §6.1.3
    if query.edns.is_some_and(|edns| edns.version != 0) {
        return Err(Box::new(UpdateRejection {
            outcome: QueryOutcome::answered(UPDATE_PLUGIN, Rcode::BADVERS),
            reason: "only EDNS version 0 is supported".to_owned(),
        }));
    }
    if let Some(block) = block {
        check_access(block, &received.request(query))?;
    }
    UpdateMessage::read(received.message).map_err(|error| {
        Box::new(UpdateRejection {
            outcome: QueryOutcome {
                ede: Some((ExtendedDnsError::OTHER, error.to_string().into())),
                ..QueryOutcome::answered(UPDATE_PLUGIN, Rcode::FORMERR)
            },
            reason: error.to_string(),
        })
    })
}

/// Applies the access rules of a block to an update, as if it were a query for the SOA record of
/// its zone. Other query filters, such as those that rewrite names, do not apply.
fn check_access(
    block: &RuntimeServerBlock,
    request: &DnsRequest<'_>,
) -> Result<(), Box<UpdateRejection>> {
    let filters = block
        .query_filters()
        .iter()
        .filter(|filter| filter.controls_access());
    for filter in filters {
        let rcode = match filter.check(request) {
            QueryFilterVerdict::Pass => continue,
            QueryFilterVerdict::Drop => None,
            // The empty NOERROR response of a filtering rule would claim that the update succeeded.
            _ => Some(Rcode::REFUSED),
        };
        let outcome = QueryOutcome::answered(filter.plugin(), Rcode::REFUSED);
        return Err(Box::new(UpdateRejection {
            outcome: QueryOutcome {
                rcode,
                ..outcome.with_ede(Some(ExtendedDnsError::PROHIBITED))
            },
            reason: format!(
                "{} does not allow this client to query the SOA record of the zone",
                filter.plugin()
            ),
        }));
    }
    Ok(())
}

/// Rejects an update of a zone that no handler is responsible for (RFC 2136 §3.1.2).
fn unknown_zone(state: &ListenerUpdateState, zone: &Name) -> Box<UpdateRejection> {
    let text = "this zone does not accept updates";
    Box::new(UpdateRejection {
        outcome: QueryOutcome {
            ede: Some((ExtendedDnsError::NOT_AUTHORITATIVE, text.into())),
            ..QueryOutcome::answered(UPDATE_PLUGIN, Rcode::NOTAUTH)
        },
        reason: state.explain_unknown_zone(zone),
    })
}
