//! Records that need a zone and cannot be stored in the record table: TXT, MX, SRV and NS.

use std::collections::BTreeMap;

use portolan_proto::{Name, Rrset, RrsetRef, Rtype};

/// The TXT, MX, SRV and NS RRsets of a Kubernetes source, by owner name.
pub type ZoneRecords = BTreeMap<Name, Vec<Rrset>>;

/// One TXT, MX, SRV or NS record from a DNSEndpoint.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ZoneRecord {
    pub(crate) owner: Name,
    pub(crate) rtype: Rtype,
    /// The RDATA in wire format.
    pub(crate) rdata: Vec<u8>,
    pub(crate) ttl: u32,
}

/// The maximum length of the text of a TXT record, in bytes.
const MAX_TEXT: usize = 16_384;

/// Converts a TXT, MX, SRV or NS value to wire format. Returns `None` if it is invalid.
pub(crate) fn rdata(rtype: Rtype, text: &str) -> Option<Vec<u8>> {
    let numbers = match rtype {
        Rtype::TXT => return strings(text),
        Rtype::SRV => 3,
        Rtype::MX => 1,
        _ => 0,
    };
    let mut words = text.split_whitespace();
    let mut rdata = Vec::new();
    for _ in 0..numbers {
        rdata.extend(words.next()?.parse::<u16>().ok()?.to_be_bytes());
    }
    match words.next()? {
        // RFC 7505, RFC 2782: the target "." means that the service is not available.
        "." if numbers > 0 => rdata.push(0),
        name => rdata.extend_from_slice(portolan_targets::alias(name)?.as_wire()),
    }
    words.next().is_none().then_some(rdata)
}

/// Groups records into RRsets without duplicates, each with its lowest TTL. Records that do not fit
/// in a message are dropped.
pub(crate) fn merge(mut records: Vec<&ZoneRecord>) -> ZoneRecords {
    records.sort_unstable();
    let mut merged = ZoneRecords::new();
    for set in records.chunk_by(|a, b| a.owner == b.owner && a.rtype == b.rtype) {
        let ttl = set.iter().map(|it| it.ttl).min().unwrap_or(0);
        let mut wire = Vec::new();
        for same in set.chunk_by(|a, b| a.rdata == b.rdata) {
            let before = wire.len();
            Rrset::write_record(&mut wire, same[0].rtype, ttl, &same[0].rdata);
            if wire.len() > Rrset::MAX_WIRE {
                wire.truncate(before);
            }
        }
        merged
            .entry(set[0].owner.clone())
            .or_default()
            .push(RrsetRef::from_wire(&wire).to_rrset());
    }
    merged
}

/// Encodes a plain text, or a series of quoted texts, as character strings of at most 255 octets
/// (RFC 1035 §3.3).
fn strings(text: &str) -> Option<Vec<u8>> {
    let parts = match text.strip_circumfix('"', '"') {
        Some(quoted) => quoted.split("\" \"").collect(),
        None => vec![text],
    };
    let mut rdata = Vec::new();
    for part in parts {
        if part.is_empty() {
            rdata.push(0);
        }
        for string in part.as_bytes().chunks(255) {
            rdata.push(u8::try_from(string.len()).ok()?);
            rdata.extend_from_slice(string);
        }
    }
    (text.len() <= MAX_TEXT).then_some(rdata)
}
