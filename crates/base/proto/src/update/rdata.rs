//! Decompression of the names in the RDATA of an update.
//!
//! The data is stored and later served in other messages, so no pointer may remain in it.

use crate::Rtype;
use crate::message::expand_name;
use crate::message::layout::{MB, MD, MF, MG, MINFO, MR};
use crate::query::{RawRecord, skip_name};

/// Returns the RDATA of `record` with its names decompressed, or `None` if a name is missing or
/// malformed.
pub(super) fn expand(message: &[u8], record: &RawRecord<'_>) -> Option<Vec<u8>> {
    // RFC 2136 §2.4 and §2.5: a record that stands for a whole RRset has no data.
    if record.rdata.is_empty() {
        return Some(Vec::new());
    }
    // No name may continue into the next record.
    let message = message.get(..record.end)?;
    let (before, names) = name_positions(record.rtype, record.rdata)?;
    let mut expanded = record.rdata.get(..before)?.to_vec();
    let mut at = record.end - record.rdata.len() + before;
    for _ in 0..names {
        expanded.extend(expand_name(message, at)?);
        at = skip_name(message, at)?;
    }
    expanded.extend_from_slice(message.get(at..)?);
    u16::try_from(expanded.len()).is_ok().then_some(expanded)
}

/// Returns the offset of the first name in `rdata` that may be compressed, and the number of such
/// names, which are consecutive. The types are those of RFC 3597 §4, with KX and DNAME, which some
/// senders compress too.
fn name_positions(rtype: Rtype, rdata: &[u8]) -> Option<(usize, usize)> {
    Some(match rtype {
        Rtype::NS | Rtype::CNAME | Rtype::PTR | Rtype::DNAME | MD | MF | MB | MG | MR | NXT => {
            (0, 1)
        }
        Rtype::SOA | MINFO | RP => (0, 2),
        Rtype::MX | AFSDB | RT | KX => (2, 1),
        PX => (2, 2),
        Rtype::SRV => (6, 1),
        SIG => (18, 1),
        Rtype::NAPTR => {
            // RFC 3403 §4.1: two numbers and three character strings precede the name.
            let mut at = 4;
            for _ in 0..3 {
                at += 1 + usize::from(*rdata.get(at)?);
            }
            (at, 1)
        }
        _ => (0, 0),
    })
}

const RP: Rtype = Rtype(17);
const AFSDB: Rtype = Rtype(18);
const RT: Rtype = Rtype(21);
const SIG: Rtype = Rtype(24);
const PX: Rtype = Rtype(26);
const NXT: Rtype = Rtype(30);
const KX: Rtype = Rtype(36);
