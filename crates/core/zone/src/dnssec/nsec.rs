//! NSEC records (RFC 4034 §4), and the next names of compact ones (RFC 9824, RFC 4471).

use portolan_proto::{MAX_NAME, Name, Rrset, RrsetRef, Rtype};

use crate::tree::ZoneNode;

/// The pseudo-type that marks a nonexistent name in an NSEC bitmap (RFC 9824 §2).
pub(crate) const NXNAME: Rtype = Rtype(128);

/// Builds an NSEC RRset with one record; see [`rdata`].
pub(crate) fn rrset(next: &Name, types: impl Iterator<Item = Rtype> + Clone, ttl: u32) -> Rrset {
    let mut octets = Vec::new();
    Rrset::write_record(&mut octets, Rtype::NSEC, ttl, &rdata(next, types));
    RrsetRef::from_wire(&octets).to_rrset()
}

/// Builds the RDATA of an NSEC record that lists NSEC, RRSIG and `types`, which must be in
/// ascending order.
pub(crate) fn rdata(next: &Name, types: impl Iterator<Item = Rtype> + Clone) -> Vec<u8> {
    let lower = types.clone().filter(|rtype| *rtype < Rtype::RRSIG);
    let higher = types.filter(|rtype| *rtype > Rtype::NSEC);
    let mut all = lower
        .chain([Rtype::RRSIG, Rtype::NSEC])
        .chain(higher)
        .map(|rtype| rtype.0.to_be_bytes())
        .peekable();
    let mut rdata = Vec::with_capacity(next.as_wire().len() + 2 + MAX_BITMAP_BYTES);
    rdata.extend_from_slice(next.as_wire());
    // RFC 4034 §4.1.2
    while let Some(&[window, _]) = all.peek() {
        let mut bits = [0_u8; MAX_BITMAP_BYTES];
        let mut length = 0;
        while let Some([_, low]) = all.next_if(|[high, _]| *high == window) {
            bits[usize::from(low / 8)] |= 0x80 >> (low % 8);
            length = low / 8 + 1;
        }
        rdata.extend([window, length]);
        rdata.extend(bits.iter().take(length.into()));
    }
    rdata
}

/// Returns the types that the NSEC of `node` lists. Glue at a delegation is excluded (RFC 4035
/// §2.3).
pub(crate) fn types(node: &ZoneNode) -> impl Iterator<Item = Rtype> + Clone {
    let is_ours = !is_delegation(node);
    node.sets
        .iter()
        .map(Rrset::rtype)
        .filter(move |rtype| is_ours || matches!(*rtype, Rtype::NS | Rtype::DS))
}

/// Returns whether an RRset of a zone with an NSEC chain gets signatures (RFC 4035 §2.2).
pub(crate) fn is_signed(node: &ZoneNode, rtype: Rtype) -> bool {
    node.has(Rtype::NSEC) && (matches!(rtype, Rtype::DS | Rtype::NSEC) || !is_delegation(node))
}

/// Returns whether `node` is a delegation to a child zone.
pub(crate) fn is_delegation(node: &ZoneNode) -> bool {
    !node.key.octets().is_empty() && node.has(Rtype::NS)
}

/// Returns the immediate successor of `name` in canonical order, wrapping around to the apex after
/// the last possible name.
pub(crate) fn successor(name: &Name, apex: &Name) -> Name {
    let mut wire = [0; 2 + MAX_NAME];
    let (child, _) = wire.split_at_mut(2 + name.as_wire().len());
    let (label, parent) = child.split_at_mut(2);
    label.copy_from_slice(&[1, 0]);
    parent.copy_from_slice(name.as_wire());
    Name::from_wire(child).unwrap_or_else(|_| after_descendants(name, apex))
}

/// Returns the first name in canonical order that follows `name` and all of its descendants.
pub(crate) fn after_descendants(name: &Name, apex: &Name) -> Name {
    name.ancestors()
        .take_while(|name| name != apex)
        .find_map(|name| next_sibling(&name))
        .unwrap_or_else(|| apex.clone())
}

/// Returns `name` with its first label incremented by the smallest step, or `None` if that label is
/// the last possible one.
fn next_sibling(name: &Name) -> Option<Name> {
    let label = name.labels().next()?;
    let parent = name.parent()?;
    let with = |head: &[u8], last: u8| {
        let length = u8::try_from(head.len() + 1).ok()?;
        Name::from_wire(&[&[length], head, &[last], parent.as_wire()].concat()).ok()
    };
    with(label, 0).or_else(|| {
        let at = label.iter().rposition(|octet| *octet < u8::MAX)?;
        let (last, head) = label.get(..=at)?.split_last()?;
        // Skip uppercase letters, which sort as their lowercase forms.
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

/// The maximum size of the bitmap of one type window.
const MAX_BITMAP_BYTES: usize = 32;
