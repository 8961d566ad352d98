//! A map from zones to values, searched by the names within them.

use std::iter::successors;

use foldhash::HashMap;

use crate::{MAX_NAME, Name};

/// A map from zones to values that finds the zones enclosing a name.
///
/// A search costs at most one hash lookup for each label of the name, however many zones there are.
#[derive(Clone, Debug)]
pub struct SuffixMap<T> {
    /// The value of the root zone. Most maps have no other, so it is found without hashing.
    root: Option<T>,
    zones: HashMap<Name, T>,
    /// One bit for each length that a key of `zones` has, so that most suffixes need no lookup.
    lengths: [u64; MAX_NAME.div_ceil(64)],
}

impl<T> SuffixMap<T> {
    /// Returns the value of `zone`, after inserting the result of `create` if there is none.
    pub fn get_or_insert_with(&mut self, zone: &Name, create: impl FnOnce() -> T) -> &mut T {
        if zone.is_root() {
            return self.root.get_or_insert_with(create);
        }
        let length = zone.as_wire().len();
        if let Some(word) = self.lengths.get_mut(length / 64) {
            *word |= 1 << (length % 64);
        }
        self.zones.entry(zone.clone()).or_insert_with(create)
    }

    /// Iterates over all values, in no particular order.
    pub fn values(&self) -> impl Iterator<Item = &T> {
        self.root.iter().chain(self.zones.values())
    }

    /// Iterates over the values of the zones that contain `name`, from the closest zone to the
    /// root. `name` must be in lower-case wire form.
    #[inline]
    pub fn enclosing<'a>(&'a self, name: &[u8]) -> impl Iterator<Item = &'a T> {
        let first = if self.zones.is_empty() {
            None
        } else {
            Some(name)
        };
        let suffixes = successors(first, |suffix| match suffix.split_first()? {
            (0, _) => None,
            (length, rest) => rest.get(usize::from(*length)..),
        });
        suffixes
            .filter(|suffix| self.has_length(suffix.len()))
            .filter_map(|suffix| self.zones.get(suffix))
            .chain(&self.root)
    }

    /// Returns whether the map contains no zone.
    pub fn is_empty(&self) -> bool {
        self.root.is_none() && self.zones.is_empty()
    }

    #[inline]
    fn has_length(&self, length: usize) -> bool {
        self.lengths
            .get(length / 64)
            .is_some_and(|word| word >> (length % 64) & 1 == 1)
    }
}

impl<T> Default for SuffixMap<T> {
    fn default() -> Self {
        Self {
            root: None,
            zones: HashMap::default(),
            lengths: Default::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn enclosing_zones_are_found_by_whole_labels_and_closest_first() {
        let name = |text: &str| text.parse::<Name>().unwrap();
        let mut map = SuffixMap::default();
        assert!(map.is_empty());
        for zone in ["org", ".", "b.example.org", "example.org", "example.net"] {
            map.get_or_insert_with(&name(zone), || zone);
        }
        for (qname, expected) in [
            (
                "a.b.example.org",
                &["b.example.org", "example.org", "org", "."][..],
            ),
            ("ab.example.org", &["example.org", "org", "."]),
            ("example.net", &["example.net", "."]),
            ("badexample.net", &["."]),
            (".", &["."]),
        ] {
            let found: Vec<&str> = map.enclosing(name(qname).as_wire()).copied().collect();
            assert_eq!(found, expected, "{qname}");
        }
    }
}
