//! An RRset as its signatures cover it (RFC 4034 §6).

use std::borrow::Cow;

use portolan_proto::Name;
use portolan_proto::Rrset;
use portolan_proto::Rtype;

use crate::fields;

/// An RRset in canonical form. It can be filled again, which saves allocations.
#[derive(Clone, Debug)]
pub(super) struct Canonical {
    /// Its type.
    pub(super) rtype: Rtype,
    /// Its TTL in the zone.
    pub(super) ttl: u32,
    /// What tells its signer from others, then its records.
    octets: Vec<u8>,
}

// === impl Canonical ===

impl Canonical {
    /// Has no records yet.
    pub(super) fn new() -> Self {
        Self {
            rtype: Rtype(0),
            ttl: 0,
            octets: Vec::with_capacity(256),
        }
    }

    /// Becomes another RRset. `signer` is a digest of all else that goes into its signatures.
    pub(super) fn fill(
        &mut self,
        signer: u64,
        owner: &Name,
        rtype: Rtype,
        ttl: u32,
        rdata: &mut dyn Iterator<Item = &[u8]>,
    ) {
        (self.rtype, self.ttl) = (rtype, ttl);
        self.octets.clear();
        self.octets.extend_from_slice(&signer.to_be_bytes());
        let mut push = |rdata: Cow<'_, [u8]>| {
            self.octets.extend_from_slice(owner.as_wire());
            Rrset::write_record(&mut self.octets, rtype, ttl, &rdata);
        };
        let mut rdata = rdata.map(|rdata| lowered(rtype, rdata));
        let Some(first) = rdata.next() else {
            return;
        };
        let mut all: Vec<_> = rdata.collect();
        if all.is_empty() {
            return push(first);
        }
        // RFC 4034 §6.3
        all.push(first);
        all.sort_unstable();
        all.dedup();
        all.into_iter().for_each(push);
    }

    /// What is equal where the same signatures will do.
    pub(super) fn identity(&self) -> &[u8] {
        &self.octets
    }

    /// The records.
    pub(super) fn records(&self) -> &[u8] {
        self.octets.get(size_of::<u64>()..).unwrap_or_default()
    }

    /// How many labels the owner has, without that of a wildcard (RFC 4034 §3.1.3).
    pub(super) fn labels(&self) -> u8 {
        let records = self.records();
        let (mut rest, mut count) = (records.strip_prefix(b"\x01*").unwrap_or(records), 0);
        while let [length @ 1..=63, tail @ ..] = rest {
            rest = tail.get(usize::from(*length)..).unwrap_or_default();
            count += 1;
        }
        count
    }
}

/// The data with its names in lower case, for the types of RFC 4034 §6.2 but NSEC (RFC 6840
/// §5.1). Later types, such as HTTPS, are signed as they are (RFC 3597 §7).
fn lowered(rtype: Rtype, rdata: &[u8]) -> Cow<'_, [u8]> {
    let is_listed = matches!(
        rtype.0,
        2..=9 | 12 | 14 | 15 | 17 | 18 | 21 | 24 | 26 | 33 | 35 | 36 | 39
    );
    match is_listed && rdata.iter().any(u8::is_ascii_uppercase) {
        true => fields::canonical(rtype, rdata).into(),
        false => rdata.into(),
    }
}
