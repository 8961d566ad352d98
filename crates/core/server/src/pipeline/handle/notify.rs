//! Handling of incoming NOTIFY messages, which announce that a zone has changed.

use portolan_proto::{Query, Rcode};

use crate::ListenerRouting;
use crate::pipeline::handle::{MessageDisposition, signed};
use crate::pipeline::outcome::QueryOutcome;
use crate::pipeline::received::{ReceivedMessage, response_params};
use crate::pipeline::writer;

/// Answers a NOTIFY message. Returns `None` if the message is not a valid NOTIFY or its server
/// block does not accept NOTIFY messages.
pub(super) fn answer(
    routing: &ListenerRouting,
    received: &ReceivedMessage<'_>,
    out: &mut Vec<u8>,
) -> Option<MessageDisposition> {
    let query = Query::read_notify(received.message).ok()?;
    let (_, block) = routing.find(&received.request(&query))?;
    let handler = block.notify_handler()?;
    let (outcome, signing) = match signed::verify(routing, block, &query, received, out) {
        Err(outcome) => (outcome, None),
        Ok(signing) => {
            let apex = query.qname.to_name();
            let is_accepted = handler.on_notify(&apex, received.client.ip());
            let rcode = if is_accepted {
                Rcode::NOERROR
            } else {
                Rcode::REFUSED
            };
            let params = response_params(Some(block), &query, received);
            writer::empty(out, &query, &params, rcode, is_accepted);
            (QueryOutcome::answered("secondary", rcode), signing)
        }
    };
    outcome.report(block.hooks(), None, &query, received, out);
    if let Some(mut signing) = signing {
        signing.sign(out);
    }
    Some(MessageDisposition::Respond)
}
