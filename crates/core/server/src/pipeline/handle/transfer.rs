//! Handling of AXFR and IXFR requests.

use std::sync::Arc;

use portolan_proto::{Query, Rcode};

use crate::block::tsig::TsigResponseSigner;
use crate::pipeline::handle::MessageDisposition;
use crate::pipeline::outcome::QueryOutcome;
use crate::pipeline::received::{ReceivedMessage, response_params};
use crate::pipeline::writer;
use crate::zones::transfer::{OutgoingTransfer, TransferDecision, TransferHandler};
use crate::{RuntimeServerBlock, pipeline};

/// Starts a zone transfer by writing its first message to `out`, or writes the error response.
pub(super) fn begin(
    block: &RuntimeServerBlock,
    transfers: &Arc<TransferHandler>,
    query: &Query<'_>,
    received: &ReceivedMessage<'_>,
    mut signing: Option<TsigResponseSigner>,
    out: &mut Vec<u8>,
) -> (QueryOutcome, MessageDisposition) {
    let plugin = "transfer";
    let passed = pipeline::check_query_filters(block, query, received, out);
    let decision = passed.map(|()| {
        let key = signing.as_ref().map(TsigResponseSigner::key);
        let serial = query.serial(received.message);
        transfers.decide(&received.request(query), key, serial)
    });
    let outcome = match decision {
        Ok(TransferDecision::Granted(grant)) => {
            let client = received.client.ip();
            let mut sending = OutgoingTransfer::new(transfers, query, grant, client, signing);
            sending.next(out);
            let disposition = if received.transport.carries_transfers() {
                MessageDisposition::Transfer(Box::new(sending))
            } else {
                MessageDisposition::Respond
            };
            return (QueryOutcome::answered(plugin, Rcode::NOERROR), disposition);
        }
        Ok(TransferDecision::Denied(rcode)) => {
            let params = response_params(Some(block), query, received);
            writer::empty(out, query, &params, rcode, false);
            QueryOutcome::answered(plugin, rcode)
        }
        Err(outcome) if outcome.rcode.is_none() => {
            return (outcome, MessageDisposition::NoResponse);
        }
        Err(outcome) => outcome,
    };
    if let Some(signing) = &mut signing {
        signing.sign(out);
    }
    (outcome, MessageDisposition::Respond)
}
