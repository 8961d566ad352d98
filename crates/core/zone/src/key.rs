//! Names as keys in the canonical order of the DNS (RFC 4034 §6.1).

use std::borrow::Borrow;
use std::fmt;
use std::sync::Arc;

use portolan_proto::{MAX_NAME, Name};
use smallvec::SmallVec;

/// A name relative to a zone's apex, encoded so that bytewise order equals canonical DNS order. The
/// key of a name is a prefix of the keys of its descendants.
///
/// The labels are stored in reverse, starting next to the apex, and each is terminated by a zero.
/// The octets 0 and 1 within a label are escaped as 1 1 and 1 2.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct NameSortKey(Arc<[u8]>);

/// The octets of a sort key for a lookup. Only very long names need an allocation.
pub(crate) type SortKeyBuffer = SmallVec<u8, 128>;

impl NameSortKey {
    /// Encodes `name`, or returns `None` if it is not within `apex`.
    pub(crate) fn from_name(name: &Name, apex: &Name) -> Option<Self> {
        let apex_length = apex.as_wire().len();
        name.is_within(apex)
            .then(|| Self(encode(name.as_wire(), apex_length).as_slice().into()))
    }

    /// Copies the octets of a key.
    pub(crate) fn from_octets(octets: &[u8]) -> Self {
        Self(octets.into())
    }

    pub(crate) fn octets(&self) -> &[u8] {
        &self.0
    }

    /// Decodes the key into an absolute name below `apex`.
    pub(crate) fn to_name(&self, apex: &Name) -> Name {
        Name::from_wire(self.to_wire(apex, &mut [0; MAX_NAME])).unwrap_or_else(|_| apex.clone())
    }

    /// Returns the name in wire form, using `buffer` unless it is the apex.
    pub(crate) fn to_wire<'a>(&self, apex: &'a Name, buffer: &'a mut [u8; MAX_NAME]) -> &'a [u8] {
        self.wire_below(apex, buffer).unwrap_or(apex.as_wire())
    }

    /// Decodes the key, or returns `None` if it is the apex or the name would be too long.
    fn wire_below<'a>(&self, apex: &Name, wire: &'a mut [u8; MAX_NAME]) -> Option<&'a [u8]> {
        let labels = self.0.strip_suffix(&[0])?;
        let mut end = 0;
        for label in labels.rsplit(|octet| *octet == 0) {
            let start = end;
            let mut octets = label.iter();
            while let Some(&octet) = octets.next() {
                end += 1;
                *wire.get_mut(end)? = match octet {
                    1 => octets.next()?.saturating_sub(1),
                    _ => octet,
                };
            }
            *wire.get_mut(start)? = u8::try_from(end - start).ok()?;
            end += 1;
        }
        let wire = wire.get_mut(..end + apex.as_wire().len())?;
        wire.get_mut(end..)?.copy_from_slice(apex.as_wire());
        Some(wire)
    }

    /// Returns whether the first label of the name is an asterisk.
    pub(crate) fn is_wildcard(&self) -> bool {
        matches!(*self.0, [b'*', 0] | [.., 0, b'*', 0])
    }

    /// Returns the keys of the name's ancestors below the apex, from the top down, followed by this
    /// key.
    pub(crate) fn path(&self) -> impl Iterator<Item = &[u8]> {
        path(&self.0)
    }
}

impl Borrow<[u8]> for NameSortKey {
    fn borrow(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for NameSortKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0.escape_ascii())
    }
}

/// Encodes the key of a lower-case name in wire form, whose last `apex_length` octets are the apex.
#[inline]
pub(crate) fn encode(name: &[u8], apex_length: usize) -> SortKeyBuffer {
    // The key is written backwards, because the first label comes last.
    let mut key = SortKeyBuffer::new();
    let mut rest = name;
    while rest.len() > apex_length
        && let Some((length, tail)) = rest.split_first()
        && let Some((label, next)) = tail.split_at_checked(usize::from(*length))
    {
        key.push(0);
        for &octet in label.iter().rev() {
            match octet {
                0 | 1 => key.extend([octet + 1, 1]),
                _ => key.push(octet),
            }
        }
        rest = next;
    }
    key.reverse();
    key
}

/// Returns the keys of a name's ancestors below the apex, from the top down, followed by `key`.
pub(crate) fn path(key: &[u8]) -> impl Iterator<Item = &[u8]> {
    key.iter()
        .enumerate()
        .filter(|(_, octet)| **octet == 0)
        .filter_map(|(end, _)| key.get(..=end))
}

/// Returns the key of the wildcard directly below the key `above`.
pub(crate) fn wildcard(above: &[u8]) -> SortKeyBuffer {
    above.iter().chain(b"*\0").copied().collect()
}

/// Returns the key length of the closest common ancestor of two keys, which may be one of them.
pub(crate) fn common_ancestor_len(one: &[u8], other: &[u8]) -> usize {
    let equal = one.iter().zip(other).take_while(|(a, b)| a == b);
    let mut length = 0;
    for (at, (octet, _)) in equal.enumerate() {
        if *octet == 0 {
            length = at + 1;
        }
    }
    length
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_sort_in_canonical_order() {
        // The example list of RFC 4034 §6.1.
        let names: [&[u8]; 9] = [
            b"\x07example\0",
            b"\x01a\x07example\0",
            b"\x08yljkjljk\x01a\x07example\0",
            b"\x01Z\x01a\x07example\0",
            b"\x04zABC\x01a\x07example\0",
            b"\x01z\x07example\0",
            b"\x01\x01\x01z\x07example\0",
            b"\x01*\x01z\x07example\0",
            b"\x01\xc8\x01z\x07example\0",
        ];
        let apex: Name = "example".parse().unwrap();
        let names = names.map(|wire| Name::from_wire(wire).unwrap());
        let keys = names
            .each_ref()
            .map(|name| NameSortKey::from_name(name, &apex).unwrap());
        assert!(keys.is_sorted(), "{keys:?}");
        assert_eq!(keys.each_ref().map(|key| key.to_name(&apex)), names);
        let root = Name::root();
        assert_eq!(
            NameSortKey::from_name(&names[2], &root)
                .unwrap()
                .to_name(&root),
            names[2]
        );
    }

    #[test]
    fn any_octet_may_be_in_a_label() {
        let apex = Name::root();
        for wire in [&b"\x03a\0b\0"[..], b"\x02\x01\x02\0", b"\x01\0\x01\0\0"] {
            let name = Name::from_wire(wire).unwrap();
            assert_eq!(
                NameSortKey::from_name(&name, &apex).unwrap().to_name(&apex),
                name
            );
        }
        let short = Name::from_wire(b"\x01b\x01a\0").unwrap();
        let long = Name::from_wire(b"\x02a\0\0").unwrap();
        assert!(NameSortKey::from_name(&short, &apex) < NameSortKey::from_name(&long, &apex));
    }

    #[test]
    fn the_path_contains_every_ancestor() {
        let name: Name = "c.b.a".parse().unwrap();
        let key = NameSortKey::from_name(&name, &Name::root()).unwrap();
        let path: Vec<&[u8]> = key.path().collect();
        assert_eq!(path, [&b"a\0"[..], b"a\0b\0", b"a\0b\0c\0"]);
        assert_eq!(common_ancestor_len(b"a\0b\0", b"a\0bb\0"), 2);
        assert_eq!(common_ancestor_len(b"a\0b\0", b"a\0b\0c\0"), 4);
        assert_eq!(common_ancestor_len(b"a\0", b"b\0"), 0);
    }
}
