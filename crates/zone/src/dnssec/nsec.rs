//! NSEC records (RFC 4034 §4), and the next names of compact ones (RFC 9824, RFC 4471).

use portolan_proto::MAX_NAME;
use portolan_proto::Name;
use portolan_proto::Rrset;
use portolan_proto::RrsetRef;
use portolan_proto::Rtype;

use crate::tree::ZoneNode;

/// Stands in the NSEC of a name that does not exist (RFC 9824 §2).
pub(crate) const NXNAME: Rtype = Rtype(128);

/// An NSEC record with this [`rdata`].
pub(crate) fn rrset(next: &Name, types: impl Iterator<Item = Rtype> + Clone, ttl: u32) -> Rrset {
    let mut octets = Vec::new();
    Rrset::write_record(&mut octets, Rtype::NSEC, ttl, &rdata(next, types));
    RrsetRef::from_wire(&octets).to_rrset()
}

/// The data of an NSEC record that lists itself, its signatures, and `types`, which ascend.
pub(crate) fn rdata(next: &Name, types: impl Iterator<Item = Rtype> + Clone) -> Vec<u8> {
    let lower = types.clone().filter(|rtype| *rtype < Rtype::RRSIG);
    let higher = types.filter(|rtype| *rtype > Rtype::NSEC);
    let all = lower.chain([Rtype::RRSIG, Rtype::NSEC]).chain(higher);
    let mut all = all.map(|rtype| rtype.0.to_be_bytes()).peekable();
    let mut rdata = Vec::with_capacity(next.as_wire().len() + 2 + MAX_BITMAP_BYTES);
    rdata.extend_from_slice(next.as_wire());
    // RFC 4034 §4.1.2
    while let Some(&[window, _]) = all.peek() {
        let (mut bits, mut length) = ([0_u8; MAX_BITMAP_BYTES], 0);
        while let Some([_, low]) = all.next_if(|[high, _]| *high == window) {
            bits[usize::from(low / 8)] |= 0x80 >> (low % 8);
            length = low / 8 + 1;
        }
        rdata.extend([window, length]);
        rdata.extend(bits.iter().take(length.into()));
    }
    rdata
}

/// The types that the NSEC of a name lists: glue at a delegation is none (RFC 4035 §2.3).
pub(crate) fn types(node: &ZoneNode) -> impl Iterator<Item = Rtype> + Clone {
    let (types, is_ours) = (node.sets.iter().map(Rrset::rtype), !is_delegation(node));
    types.filter(move |rtype| is_ours || matches!(*rtype, Rtype::NS | Rtype::DS))
}

/// Whether an RRset of a zone with an NSEC chain gets signatures (RFC 4035 §2.2).
pub(crate) fn is_signed(node: &ZoneNode, rtype: Rtype) -> bool {
    node.has(Rtype::NSEC) && (matches!(rtype, Rtype::DS | Rtype::NSEC) || !is_delegation(node))
}

/// Whether another zone begins at a name.
pub(crate) fn is_delegation(node: &ZoneNode) -> bool {
    !node.key.octets().is_empty() && node.has(Rtype::NS)
}

/// The very next name in canonical order; after the last one of a zone, its apex.
pub(crate) fn successor(name: &Name, apex: &Name) -> Name {
    let mut wire = [0; 2 + MAX_NAME];
    let (child, _) = wire.split_at_mut(2 + name.as_wire().len());
    let (label, parent) = child.split_at_mut(2);
    label.copy_from_slice(&[1, 0]);
    parent.copy_from_slice(name.as_wire());
    Name::from_wire(child).unwrap_or_else(|_| after_descendants(name, apex))
}

/// The very next name that is not below this one.
pub(crate) fn after_descendants(name: &Name, apex: &Name) -> Name {
    let names = std::iter::successors(Some(name.clone()), Name::parent);
    let next = names
        .take_while(|name| name != apex)
        .find_map(|name| next_sibling(&name));
    next.unwrap_or_else(|| apex.clone())
}

/// The name with its first label raised by the least step, if there is a step left.
fn next_sibling(name: &Name) -> Option<Name> {
    let (label, parent) = (name.labels().next()?, name.parent()?);
    let with = |head: &[u8], last: u8| {
        let length = u8::try_from(head.len() + 1).ok()?;
        Name::from_wire(&[&[length], head, &[last], parent.as_wire()].concat()).ok()
    };
    with(label, 0).or_else(|| {
        let at = label.iter().rposition(|octet| *octet < u8::MAX)?;
        let (last, head) = label.get(..=at)?.split_last()?;
        // A capital counts as its small letter, which is far ahead.
        with(
            head,
            if *last == b'A' - 1 {
                b'Z' + 1
            } else {
                last + 1
            },
        )
    })
}

/// Most octets of the bitmap of one window of types.
const MAX_BITMAP_BYTES: usize = 32;
