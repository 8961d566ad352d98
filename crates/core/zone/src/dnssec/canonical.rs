//! The canonical form of an RRset, which signatures cover (RFC 4034 §6).

use std::borrow::Cow;
use std::ops::Range;

use portolan_proto::{Name, Rrset, Rtype};

use crate::fields;

/// An RRset in canonical form. The buffer is reusable, which saves allocations.
#[derive(Clone, Debug)]
pub(super) struct CanonicalRrset {
    pub(super) rtype: Rtype,
    /// The original TTL, as in the zone.
    pub(super) ttl: u32,
    /// The signer's digest, the owner, the type and the TTL, followed by the length and RDATA of
    /// each record.
    octets: Vec<u8>,
    /// The position of the owner name in `octets`.
    owner: Range<usize>,
    /// The position of each record's RDATA in `octets`.
    rdata: Vec<Range<usize>>,
}

impl CanonicalRrset {
    pub(super) const fn new() -> Self {
        Self {
            rtype: Rtype(0),
            ttl: 0,
            octets: Vec::new(),
            owner: 0..0,
            rdata: Vec::new(),
        }
    }

    /// Replaces the contents with another RRset. `signer` is a digest of all inputs to its
    /// signatures other than the RRset itself.
    pub(super) fn fill(
        &mut self,
        signer: u64,
        owner: &Name,
        rtype: Rtype,
        ttl: u32,
        rdata: &mut dyn Iterator<Item = &[u8]>,
    ) {
        self.rtype = rtype;
        self.ttl = ttl;
        self.octets.clear();
        self.octets.extend_from_slice(&signer.to_be_bytes());
        self.octets.extend_from_slice(owner.as_wire());
        self.owner = size_of::<u64>()..self.octets.len();
        self.octets.extend_from_slice(&rtype.0.to_be_bytes());
        self.octets.extend_from_slice(&ttl.to_be_bytes());
        self.rdata.clear();
        let first = self.octets.len();
        for rdata in rdata.map(|rdata| lowercase_names(rtype, rdata)) {
            let length = u16::try_from(rdata.len()).unwrap_or(u16::MAX);
            self.octets.extend_from_slice(&length.to_be_bytes());
            let start = self.octets.len();
            self.octets.extend_from_slice(&rdata);
            self.rdata.push(start..self.octets.len());
        }
        self.sort(first);
    }

    /// Sorts and deduplicates the records, which begin at offset `first` (RFC 4034 §6.3).
    fn sort(&mut self, first: usize) {
        let data = |range: &Range<usize>| self.octets.get(range.clone());
        if self.rdata.is_sorted_by(|a, b| data(a) < data(b)) {
            return;
        }
        self.rdata.sort_unstable_by_key(data);
        self.rdata.dedup_by_key(|range| data(range));
        let unsorted = first..self.octets.len();
        for range in &mut self.rdata {
            self.octets
                .extend_from_within(range.start - size_of::<u16>()..range.end);
            let end = self.octets.len() - unsorted.len();
            *range = end - range.len()..end;
        }
        self.octets.drain(unsorted);
    }

    /// Returns bytes that are equal for two RRsets exactly if they can share signatures.
    pub(super) fn identity(&self) -> &[u8] {
        &self.octets
    }

    /// Returns the records in the wire format that is signed.
    pub(super) fn records(&self) -> Vec<u8> {
        let mut records = Vec::new();
        for rdata in &self.rdata {
            records.extend_from_slice(self.slice(&self.owner));
            Rrset::write_record(&mut records, self.rtype, self.ttl, self.slice(rdata));
        }
        records
    }

    /// Returns the number of labels in the owner name, not counting a wildcard label (RFC 4034
    /// §3.1.3).
    pub(super) fn labels(&self) -> u8 {
        let owner = self.slice(&self.owner);
        let mut rest = owner.trim_prefix(b"\x01*");
        let mut count = 0;
        while let [length @ 1..=63, tail @ ..] = rest {
            rest = tail.get(usize::from(*length)..).unwrap_or_default();
            count += 1;
        }
        count
    }

    fn slice(&self, range: &Range<usize>) -> &[u8] {
        self.octets.get(range.clone()).unwrap_or_default()
    }
}

/// Returns the RDATA with its names in lowercase, for the types of RFC 4034 §6.2 except NSEC (RFC
/// 6840 §5.1). Later types, such as HTTPS, are signed unchanged (RFC 3597 §7).
fn lowercase_names(rtype: Rtype, rdata: &[u8]) -> Cow<'_, [u8]> {
    // Skip numeric fields: the octets of a serial or a port may look like uppercase letters.
    let names = match rtype.0 {
        // SOA
        6 => rdata.split_last_chunk::<20>().map(|(names, _)| names),
        // MX AFSDB RT PX KX
        15 | 18 | 21 | 26 | 36 => rdata.get(2..),
        // SRV
        33 => rdata.get(6..),
        2..=5 | 7..=9 | 12 | 14 | 17 | 24 | 35 | 39 => Some(rdata),
        _ => None,
    };
    if names.is_some_and(|names| names.iter().any(u8::is_ascii_uppercase)) {
        fields::canonical(rtype, rdata).into()
    } else {
        rdata.into()
    }
}
