//! Whether the signature of a message holds.

use portolan_proto::Query;
use portolan_proto::Rcode;
use portolan_tsig::unix_seconds;

use crate::Block;
use crate::outcome::Outcome;
use crate::received::Received;
use crate::received::frame;
use crate::tsig::Signing;
use crate::tsig::Unsigned;
use crate::writer;

/// Verifies a message for a block. Gives what signs the response, if it was signed. The
/// error is in the buffer, as the client is told.
pub(super) fn verify(
    block: &Block,
    query: &Query<'_>,
    received: &Received<'_>,
    out: &mut Vec<u8>,
) -> Result<Option<Signing>, Outcome> {
    let Some(tsig) = block.tsig() else {
        return Ok(None);
    };
    let frame = frame(Some(block), query, received);
    let unsigned = match tsig.verify(query, received.message, frame.limit) {
        Ok(signing) => return Ok(signing),
        Err(unsigned) => unsigned,
    };
    let (rcode, reason) = match &unsigned {
        Unsigned::Missing => (Rcode::REFUSED, "the query is not signed"),
        Unsigned::Refused(refusal) => (refusal.rcode(), refusal.reason()),
    };
    writer::empty(out, query, &frame, rcode, false);
    if let Unsigned::Refused(refusal) = unsigned {
        refusal.append(out, unix_seconds());
    }
    Err(Outcome::answered("tsig", rcode).because(reason))
}
