//! What is known of the rows of a name beside its RRsets.
//!
//! Mostly one source asserts all that a name has, and says of it what the
//! RRsets say: then its number is kept and nothing else. What is shared,
//! hidden or of different TTLs is kept row by row.

use portolan_proto::Name;
use portolan_proto::Rdata;
use smallvec::SmallVec;

use crate::LayerId;
use crate::packed::PackedRow;
use crate::row::DOWN;
use crate::row::STANDBY;
use crate::row::seconds;
use crate::row_type::RowType;
use crate::shard::EntryKind;
use crate::shard::EntrySlice;
use crate::shard::Provenance;
use crate::shard::ShardView;

/// A row of a name and who asserts it. Claims are ordered by layer and value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RowClaim<'a> {
    /// Layer of the source.
    pub(crate) layer: LayerId,
    /// Type of the value.
    pub(crate) kind: RowType,
    /// The value in wire form.
    pub(crate) value: &'a [u8],
    /// Number of the source.
    pub(crate) source: u32,
    /// The TTL the source gives it, with the mark of a record on standby.
    pub(crate) ttl: u32,
}

/// Claims of one owner, mostly few.
pub(crate) type RowClaims<'a> = SmallVec<[RowClaim<'a>; 4]>;

/// How much a record counts. Of the records of an owner, those of the first rank are answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RowPriority {
    /// It has no mark.
    Active,
    /// It fails its health check.
    Down,
    /// Its container does not run.
    Standby,
    /// It only makes its name exist.
    Placeholder,
}

// === impl Claim ===

impl<'a> RowClaim<'a> {
    /// The value.
    pub(crate) fn rdata(&self) -> Option<Rdata> {
        let name = || Name::from_wire(self.value).ok();
        match self.kind {
            RowType::A => Some(Rdata::A(self.value.first_chunk::<4>().copied()?.into())),
            RowType::Aaaa => Some(Rdata::Aaaa(self.value.first_chunk::<16>().copied()?.into())),
            RowType::Cname => name().map(Rdata::Cname),
            RowType::Ptr => name().map(Rdata::Ptr),
        }
    }

    /// How much the record counts.
    pub(crate) fn rank(&self) -> RowPriority {
        if self.ttl & STANDBY == 0 {
            RowPriority::Active
        } else if self.kind == RowType::A && self.value == [0; 4] {
            RowPriority::Placeholder
        } else if self.ttl & DOWN != 0 {
            RowPriority::Down
        } else {
            RowPriority::Standby
        }
    }

    /// The TTL alone.
    pub(crate) fn seconds(&self) -> u32 {
        seconds(self.ttl)
    }

    /// Appends the claim to others.
    fn write_to(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.layer.0.to_le_bytes());
        out.push(self.kind.octet());
        out.extend_from_slice(&self.source.to_le_bytes());
        out.extend_from_slice(&self.ttl.to_le_bytes());
        out.push(u8::try_from(self.value.len()).expect("an address or a name is short"));
        out.extend_from_slice(self.value);
    }

    /// Reads the first of some claims.
    fn split(octets: &'a [u8]) -> Option<(Self, &'a [u8])> {
        let (fixed, rest) = octets.split_first_chunk::<12>()?;
        let [l0, l1, kind, s0, s1, s2, s3, t0, t1, t2, t3, length] = *fixed;
        let (value, rest) = rest.split_at_checked(usize::from(length))?;
        let claim = Self {
            layer: LayerId(u16::from_le_bytes([l0, l1])),
            kind: RowType::read(kind)?,
            value,
            source: u32::from_le_bytes([s0, s1, s2, s3]),
            ttl: u32::from_le_bytes([t0, t1, t2, t3]),
        };
        Some((claim, rest))
    }
}

/// The claims to a record, by layer and value.
pub(crate) fn claims_at(shard: ShardView<'_>, at: usize) -> RowClaims<'_> {
    match shard.provenance(at) {
        Provenance::NoSource => RowClaims::new(),
        Provenance::SingleSource(source) => implied_claims(shard.entries_at(at), source),
        Provenance::PerRow => {
            let mut rest = shard.chunk(at);
            std::iter::from_fn(|| {
                let (claim, next) = RowClaim::split(rest)?;
                rest = next;
                Some(claim)
            })
            .collect()
        }
    }
}

/// What a source asserts that asserts what the entries say.
fn implied_claims(run: EntrySlice<'_>, source: u32) -> RowClaims<'_> {
    run.of_kind(EntryKind::Own)
        .filter_map(|entry| Some((RowType::from_rtype(entry.rrset.rtype())?, entry)))
        .flat_map(|(kind, entry)| {
            entry.rrset.rdata().map(move |value| RowClaim {
                layer: entry.layer,
                kind,
                value,
                source,
                ttl: entry.rrset.ttl(),
            })
        })
        .collect()
}

/// The shortest way to keep the claims to a record, which are sorted, beside
/// its entries.
pub(crate) fn encode_provenance(claims: &[RowClaim<'_>], entries: &[u8]) -> (Provenance, Vec<u8>) {
    let Some(first) = claims.first() else {
        return (Provenance::NoSource, Vec::new());
    };
    if claims.iter().all(|claim| claim.source == first.source)
        && implied_claims(EntrySlice::new(entries), first.source)[..] == *claims
    {
        return (Provenance::SingleSource(first.source), Vec::new());
    }
    let mut chunk = Vec::new();
    for claim in claims {
        claim.write_to(&mut chunk);
    }
    (Provenance::PerRow, chunk)
}

/// Rows of one owner, each of the source of that number, as sorted claims.
pub(crate) fn claims_of<'a>(
    rows: impl Iterator<Item = (u32, PackedRow<'a>)>,
    layer: LayerId,
) -> RowClaims<'a> {
    let claim = |(source, row): (u32, PackedRow<'a>)| RowClaim {
        layer,
        kind: row.kind,
        value: row.value,
        source,
        ttl: row.ttl,
    };
    let mut claims: RowClaims<'a> = rows.map(claim).collect();
    claims.sort_unstable();
    claims
}

#[cfg(test)]
mod tests {
    use portolan_proto::Rtype;

    use super::*;

    #[test]
    fn row_types_survive_a_round_trip_through_an_octet() {
        let kinds = (0..=u8::MAX).filter_map(|octet| Some((octet, RowType::read(octet)?)));
        let kinds: Vec<_> = kinds.collect();
        for rtype in [Rtype::A, Rtype::AAAA, Rtype::CNAME, Rtype::PTR] {
            let kind = RowType::from_rtype(rtype).unwrap();
            assert_eq!(kind.rtype(), rtype);
            assert!(kinds.contains(&(kind.octet(), kind)), "{rtype}");
        }
        assert_eq!(kinds.len(), 4);
    }
}
