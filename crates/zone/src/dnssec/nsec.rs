//! NSEC records (RFC 4034 §4), and the next names of compact ones (RFC 9824, RFC 4471).

use portolan_proto::Name;
use portolan_proto::Rrset;
use portolan_proto::RrsetRef;
use portolan_proto::Rtype;

use crate::tree::Node;

/// Stands in the NSEC of a name that does not exist (RFC 9824 §2).
pub(crate) const NXNAME: Rtype = Rtype(128);

/// An NSEC record that lists some types, itself and its signatures.
pub(crate) fn rrset(next: &Name, mut types: Vec<Rtype>, ttl: u32) -> Rrset {
    types.extend([Rtype::RRSIG, Rtype::NSEC]);
    types.sort_unstable();
    let mut rdata = next.as_wire().to_vec();
    // RFC 4034 §4.1.2
    for window in types.chunk_by(|a, b| a.0 >> 8 == b.0 >> 8) {
        let (mut bits, mut head) = ([0_u8; 32], [0, 0]);
        for rtype in window {
            let [high, low] = rtype.0.to_be_bytes();
            bits[usize::from(low / 8)] |= 0x80 >> (low % 8);
            head = [high, low / 8 + 1];
        }
        rdata.extend(head);
        rdata.extend(bits.iter().take(head[1].into()));
    }
    let mut octets = Vec::new();
    Rrset::write_record(&mut octets, Rtype::NSEC, ttl, &rdata);
    RrsetRef::from_wire(&octets).to_rrset()
}

/// The types that the NSEC of a name lists: glue at a delegation is none (RFC 4035 §2.3).
pub(crate) fn types(node: &Node) -> Vec<Rtype> {
    let types = node.sets.iter().map(Rrset::rtype);
    types
        .filter(|rtype| matches!(*rtype, Rtype::NS | Rtype::DS) || !is_delegation(node))
        .collect()
}

/// Whether an RRset of a zone with an NSEC chain gets signatures (RFC 4035 §2.2).
pub(crate) fn is_signed(node: &Node, rtype: Rtype) -> bool {
    node.has(Rtype::NSEC) && (matches!(rtype, Rtype::DS | Rtype::NSEC) || !is_delegation(node))
}

/// Whether another zone begins at a name.
pub(crate) fn is_delegation(node: &Node) -> bool {
    !node.key.octets().is_empty() && node.has(Rtype::NS)
}

/// The very next name in canonical order; after the last one of a zone, its apex.
pub(crate) fn successor(name: &Name, apex: &Name) -> Name {
    let child = Name::from_wire(&[&[1, 0], name.as_wire()].concat());
    child.unwrap_or_else(|_| after_descendants(name, apex))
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
