//! TSIG verification of incoming messages.

use portolan_proto::{Query, Rcode};
use portolan_runtime::clock::unix_time;

use crate::block::tsig::{TsigRejection, TsigResponseSigner};
use crate::pipeline::outcome::QueryOutcome;
use crate::pipeline::received::{ReceivedMessage, response_params};
use crate::pipeline::writer;
use crate::{ListenerRouting, RuntimeServerBlock};

/// Verifies a message against the TSIG policy of `block`. Returns the signer for the response if
/// the message was signed. On error, the response for the client is already in `out`.
#[expect(
    clippy::result_large_err,
    reason = "a box would cost an allocation for each refused query"
)]
pub(super) fn verify(
    routing: &ListenerRouting,
    block: &RuntimeServerBlock,
    query: &Query<'_>,
    received: &ReceivedMessage<'_>,
    out: &mut Vec<u8>,
) -> Result<Option<TsigResponseSigner>, QueryOutcome> {
    let Some(tsig) = block.tsig() else {
        return Ok(None);
    };
    let params = response_params(Some(block), query, received);
    let rejection = match tsig.verify(query, received.message, params.limit) {
        Ok(signing) => return Ok(signing),
        Err(rejection) => rejection,
    };
    let (rcode, reason) = match &rejection {
        TsigRejection::Missing => (Rcode::REFUSED, "the query is not signed"),
        TsigRejection::Refused(refusal) => (refusal.rcode(), refusal.reason()),
    };
    writer::empty(out, query, &params, rcode, false);
    if let TsigRejection::Refused(refusal) = rejection {
        if let Some(updates) = routing.updates() {
            updates.log_bad_signature(query, received, &refusal);
        }
        refusal.append(out, unix_time().as_secs());
    }
    Err(QueryOutcome::answered("tsig", rcode).with_error(reason))
}
