//! The order of names in the list of records, as keys that are compared byte by byte.

use portolan_proto::Name;

/// Appends a key that sorts forward names before reverse names, and each group in canonical order.
pub(super) fn write_sort_key(name: &[u8], key: &mut Vec<u8>) {
    let is_reverse =
        name.ends_with(b"\x07in-addr\x04arpa\0") || name.ends_with(b"\x03ip6\x04arpa\0");
    key.push(u8::from(is_reverse));
    write_key(name, key);
}

/// Returns the key of a name.
pub(super) fn sort_key(name: &Name) -> Vec<u8> {
    let mut key = Vec::new();
    write_sort_key(name.as_wire(), &mut key);
    key
}

/// Returns the beginnings of the keys of all forward names, and of all reverse names, in a zone.
pub(super) fn zone_prefixes(apex: &Name) -> [Vec<u8>; 2] {
    [false, true].map(|is_reverse| {
        let mut prefix = vec![u8::from(is_reverse)];
        write_key(apex.as_wire(), &mut prefix);
        prefix
    })
}

/// Returns the name that has a key.
pub(super) fn name_of(key: &[u8]) -> Option<Name> {
    let mut wire = vec![0];
    let mut label = Vec::new();
    let mut octets = key.iter().copied().skip(1);
    while let Some(octet) = octets.next() {
        match octet {
            0 => {
                let length = u8::try_from(label.len()).ok()?;
                wire.splice(..0, std::iter::once(length).chain(label.drain(..)));
            }
            1 => label.push(octets.next()?),
            _ => label.push(octet),
        }
    }
    Name::from_wire(&wire).ok()
}

/// Appends a key that sorts names in canonical order (RFC 4034 §6.1), last label first. A zero ends
/// each label, so the octets 0 and 1 are escaped as two octets.
fn write_key(name: &[u8], key: &mut Vec<u8>) {
    let Some((&length @ 1.., tail)) = name.split_first() else {
        return;
    };
    let Some((label, rest)) = tail.split_at_checked(usize::from(length)) else {
        return;
    };
    write_key(rest, key);
    for &octet in label {
        if octet <= 1 {
            key.push(1);
        }
        key.push(octet);
    }
    key.push(0);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_can_be_read_from_its_key() {
        for wire in [
            &b"\0"[..],
            b"\x01*\x03lan\0",
            b"\x03\0\x01\x02\x01\0\0",
            b"\x011\x07in-addr\x04arpa\0",
        ] {
            let name = Name::from_wire(wire).unwrap();
            assert_eq!(name_of(&sort_key(&name)), Some(name));
        }
    }
}
