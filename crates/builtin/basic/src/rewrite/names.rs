//! Rewriting of the names in a response: record owners and names in RDATA.

use std::str::FromStr as _;

use portolan_proto::{DecodedReply, Name, Rtype};

/// Applies `change` to the owner names and to the names in RDATA.
pub(super) fn change_all(reply: &mut DecodedReply, change: impl Fn(&str) -> Option<String>) {
    change_owners(reply, &change);
    change_targets(reply, &change);
}

/// Applies `change` to the owner names. A result that is not a valid name is ignored.
pub(super) fn change_owners(reply: &mut DecodedReply, change: impl Fn(&str) -> Option<String>) {
    for record in &mut reply.records {
        if let Some(name) = changed(&record.owner, &change) {
            record.owner = name;
        }
    }
}

/// Applies `change` to the names in RDATA.
pub(super) fn change_targets(reply: &mut DecodedReply, change: impl Fn(&str) -> Option<String>) {
    for record in &mut reply.records {
        if let Some(rdata) = with_targets(record.rtype, &record.rdata, &change) {
            record.rdata = rdata;
        }
    }
}

/// Applies `change` to a name. Returns `None` if it does not apply or the result is invalid.
fn changed(name: &Name, change: impl Fn(&str) -> Option<String>) -> Option<Name> {
    Name::from_str(&change(&name.to_string())?).ok()
}

/// Returns `rdata` with `change` applied to the names in it, or `None` if the type contains no
/// names or the data is malformed.
fn with_targets(
    rtype: Rtype,
    rdata: &[u8],
    change: impl Fn(&str) -> Option<String>,
) -> Option<Vec<u8>> {
    let (mut at, names) = match rtype {
        Rtype::CNAME | Rtype::DNAME | Rtype::NS | Rtype::PTR => (0, 1),
        Rtype::MX => (2, 1),
        Rtype::SRV => (6, 1),
        Rtype::SOA => (0, 2),
        Rtype::NAPTR => (naptr_target(rdata)?, 1),
        _ => return None,
    };
    let mut out = rdata.get(..at)?.to_vec();
    for _ in 0..names {
        let length = name_length(rdata.get(at..)?)?;
        let octets = rdata.get(at..at + length)?;
        let name = Name::from_wire(octets).ok()?;
        match changed(&name, &change) {
            Some(name) => out.extend_from_slice(name.as_wire()),
            None => out.extend_from_slice(octets),
        }
        at += length;
    }
    out.extend_from_slice(rdata.get(at..)?);
    Some(out)
}

/// Returns the offset of the replacement field in NAPTR RDATA, after two numbers and three strings
/// (RFC 3403 §4.1).
fn naptr_target(rdata: &[u8]) -> Option<usize> {
    let mut at = 4;
    for _ in 0..3 {
        at += 1 + usize::from(*rdata.get(at)?);
    }
    Some(at)
}

/// Returns the length of the uncompressed name at the start of `octets`.
fn name_length(octets: &[u8]) -> Option<usize> {
    let mut at = 0;
    loop {
        match *octets.get(at)? {
            0 => return Some(at + 1),
            length => at += 1 + usize::from(length),
        }
    }
}
