//! From a notice that a zone has changed to its response.

use portolan_proto::Query;
use portolan_proto::Rcode;

use crate::Routing;
use crate::handle::Step;
use crate::handle::signed;
use crate::outcome::Outcome;
use crate::received::Received;
use crate::received::frame;
use crate::writer;

/// Answers a message that is a notice and for a block that takes some.
pub(super) fn answer(
    routing: &Routing,
    received: &Received<'_>,
    out: &mut Vec<u8>,
) -> Option<Step> {
    let query = Query::read_notify(received.message).ok()?;
    let (_, block) = routing.find(&received.request(&query))?;
    let notified = block.notified()?;
    let (outcome, signing) = match signed::verify(block, &query, received, out) {
        Err(outcome) => (outcome, None),
        Ok(signing) => {
            let (apex, from) = (query.qname.to_name(), received.client.ip());
            let is_taken = notified.notified(&apex, from);
            let rcode = if is_taken {
                Rcode::NOERROR
            } else {
                Rcode::REFUSED
            };
            let frame = frame(Some(block), &query, received);
            writer::empty(out, &query, &frame, rcode, is_taken);
            (Outcome::answered("secondary", rcode), signing)
        }
    };
    outcome.report(block.hooks(), None, &query, received, out);
    if let Some(mut signing) = signing {
        signing.sign(out);
    }
    Some(Step::Respond)
}
