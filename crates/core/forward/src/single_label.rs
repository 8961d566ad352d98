//! The zone `single-label`, which stands for the host names without a dot, such as `laptop`.

use portolan_proto::{Name, Rtype};

/// The word that stands for the names without a dot, wherever `forward` takes a zone.
pub const SINGLE_LABEL_ZONE: &str = "single-label";

/// That zone in wire form.
pub(crate) const WIRE: &[u8] = b"\x0csingle-label\0";

/// Returns whether a question is about a host name without a dot. `name` is in wire form.
///
/// Top-level domains have one label too, so the types with which validators walk the tree do not count.
#[inline]
pub(crate) fn matches(name: &[u8], qtype: Rtype) -> bool {
    let is_one_label = name
        .first()
        .is_some_and(|length| usize::from(*length) + 2 == name.len());
    is_one_label && !matches!(qtype, Rtype::DS | Rtype::DNSKEY | Rtype::NS | Rtype::SOA)
}

/// Returns the zone that stands for those names.
pub(crate) fn zone() -> Name {
    Name::from_wire(WIRE).expect("a constant name")
}

/// Returns whether a zone is the one that stands for those names.
pub(crate) fn is_zone(zone: &Name) -> bool {
    zone.as_wire() == WIRE
}

/// Returns whether `zone` is the one that stands for those names, and a question is about one.
#[inline]
pub(crate) fn contains(zone: &Name, name: &[u8], qtype: Rtype) -> bool {
    matches(name, qtype) && is_zone(zone)
}
