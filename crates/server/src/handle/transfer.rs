//! From a question for a zone to its transfer.

use std::sync::Arc;

use portolan_proto::Query;
use portolan_proto::Rcode;

use crate::Block;
use crate::handle::Step;
use crate::outcome::Outcome;
use crate::pipeline;
use crate::received::Received;
use crate::received::frame;
use crate::transfer::Decision;
use crate::transfer::Sending;
use crate::transfer::Transfers;
use crate::tsig::Signing;
use crate::writer;

/// Writes the first message of a transfer, or why there is none.
pub(super) fn begin(
    block: &Block,
    transfers: &Arc<Transfers>,
    query: &Query<'_>,
    received: &Received<'_>,
    mut signing: Option<Signing>,
    out: &mut Vec<u8>,
) -> (Outcome, Step) {
    let plugin = "transfer";
    let passed = pipeline::pass(block, query, received, out);
    let decision = passed.map(|()| {
        let key = signing.as_ref().map(Signing::key);
        let serial = query.serial(received.message);
        transfers.decide(&received.request(query), key, serial)
    });
    let outcome = match decision {
        Ok(Decision::Granted(grant)) => {
            let client = received.client.ip();
            let mut sending = Sending::new(transfers, query, grant, client, signing);
            sending.next(out);
            let step = match received.transport.carries_transfers() {
                false => Step::Respond,
                true => Step::Transfer(Box::new(sending)),
            };
            return (Outcome::answered(plugin, Rcode::NOERROR), step);
        }
        Ok(Decision::Denied(rcode)) => {
            let frame = frame(Some(block), query, received);
            writer::empty(out, query, &frame, rcode, false);
            Outcome::answered(plugin, rcode)
        }
        Err(outcome) if outcome.rcode.is_none() => return (outcome, Step::Silent),
        Err(outcome) => outcome,
    };
    if let Some(signing) = &mut signing {
        signing.sign(out);
    }
    (outcome, Step::Respond)
}
