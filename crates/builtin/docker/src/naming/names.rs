//! Stores a container's names in a single allocation.

use std::fmt;
use std::sync::Arc;

use portolan_proto::Name;

/// A list of names in wire format, each prefixed with its length.
///
/// The compact form matters because there may be thousands of long-lived containers. Cloning is
/// cheap, so notices share the list.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct PackedNames(Arc<[u8]>);

impl PackedNames {
    pub(crate) fn new(names: &[Name]) -> Self {
        let length = names.iter().map(|name| 1 + name.as_wire().len()).sum();
        let mut octets = Vec::with_capacity(length);
        for name in names {
            let wire = name.as_wire();
            octets.push(u8::try_from(wire.len()).expect("a name is limited to 255 bytes"));
            octets.extend_from_slice(wire);
        }
        Self(octets.into())
    }

    /// Iterates over the names in their original order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = Name> {
        self.wires().filter_map(|wire| Name::from_wire(wire).ok())
    }

    pub(crate) fn contains(&self, name: &Name) -> bool {
        self.iter().any(|own| own == *name)
    }

    pub(crate) fn len(&self) -> usize {
        self.wires().count()
    }

    /// Iterates over the names in wire format.
    pub(crate) fn wires(&self) -> impl Iterator<Item = &[u8]> {
        let mut rest = &self.0[..];
        std::iter::from_fn(move || {
            let (length, octets) = rest.split_first()?;
            let (wire, next) = octets.split_at_checked(usize::from(*length))?;
            rest = next;
            Some(wire)
        })
    }
}

/// Returns whether `owner` is `name`, or a wildcard that would answer for it.
pub(crate) fn covers(owner: &Name, name: &Name) -> bool {
    if owner == name {
        return true;
    }
    owner.is_wildcard()
        && owner
            .parent()
            .is_some_and(|parent| name.is_within(&parent) && *name != parent)
}

impl fmt::Debug for PackedNames {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_kept_as_they_were_written() {
        let long = format!("{}.example", ["a".repeat(60), "b".repeat(60)].join("."));
        let written = ["b.example", ".", &long, "a.example"].map(|name| name.parse().unwrap());
        let names = PackedNames::new(&written);
        assert_eq!(names.iter().collect::<Vec<_>>(), written);
        assert_eq!(names.len(), 4);
        assert_eq!(PackedNames::new(&[]).len(), 0);
    }

    #[test]
    fn a_wildcard_covers_names_at_any_depth_but_not_its_parent() {
        let names = ["a.org", "a.b.org", "*.org", "org", "a.net"];
        let found = names.map(|name| covers(&"*.org".parse().unwrap(), &name.parse().unwrap()));
        assert_eq!(found, [true, true, true, false, false]);
    }
}
