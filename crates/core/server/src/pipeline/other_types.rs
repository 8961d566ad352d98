//! Keeps forwarded and blocked responses from denying a name that has custom records.

use portolan_proto::{Flags, Rcode};

use super::outcome::QueryOutcome;
use super::writer::write_flags;

/// The bits of the flags that hold the response code (RFC 1035 §4.1.1).
const RCODE_BITS: u16 = 0xf;

/// Turns NXDOMAIN in `out` into NODATA if it is about a name that `is_custom`, because a cache would
/// apply NXDOMAIN to that name's local records too (RFC 8020 §2).
///
/// `aliases` is the number of local CNAME records that lead to the name. With further ones from the
/// upstream, the response code is about another name (RFC 6604 §3).
#[inline]
pub(super) fn deny_only_type(
    outcome: &mut QueryOutcome,
    aliases: usize,
    is_custom: impl FnOnce() -> bool,
    out: &mut [u8],
) {
    if outcome.rcode == Some(Rcode::NXDOMAIN)
        && let [_, _, f0, f1, _, _, a0, a1, ..] = *out
        && usize::from(u16::from_be_bytes([a0, a1])) == aliases
        && is_custom()
    {
        // The upstream has not validated this response.
        let flags = u16::from_be_bytes([f0, f1]) & !(RCODE_BITS | Flags::AUTHENTIC_DATA);
        write_flags(out, Flags(flags));
        outcome.rcode = Some(Rcode::NOERROR);
    }
}
