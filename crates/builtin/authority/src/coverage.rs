//! A set of zones whose lookups do not depend on its size.

use std::collections::HashSet;

use portolan_proto::Name;

/// A set of zone apexes with fast tests for containment and overlap.
#[derive(Clone, Debug, Default)]
pub(crate) struct ZoneApexSet {
    zones: HashSet<Name>,
    /// The ancestor names of the zone apexes.
    ancestors: HashSet<Name>,
}

impl ZoneApexSet {
    pub(crate) fn is_empty(&self) -> bool {
        self.zones.is_empty()
    }

    /// Returns whether a name is in one of the zones.
    pub(crate) fn covers(&self, name: &Name) -> bool {
        name.ancestors().any(|it| self.zones.contains(&it))
    }

    /// Returns whether the zone at `apex` is within one of the zones, or contains one.
    pub(crate) fn overlaps(&self, apex: &Name) -> bool {
        self.ancestors.contains(apex) || self.covers(apex)
    }
}

impl<'n> FromIterator<&'n Name> for ZoneApexSet {
    fn from_iter<I: IntoIterator<Item = &'n Name>>(zones: I) -> Self {
        let zones: HashSet<Name> = zones.into_iter().cloned().collect();
        let ancestors = zones
            .iter()
            .flat_map(|zone| zone.ancestors().skip(1))
            .collect();
        Self { zones, ancestors }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_zone_covers_its_subdomains_and_overlaps_its_ancestors() {
        let set = ZoneApexSet::from_iter([&"lab.example.org".parse().unwrap()]);
        for (name, covers, overlaps) in [
            ("lab.example.org", true, true),
            ("a.b.lab.example.org", true, true),
            ("example.org", false, true),
            (".", false, true),
            ("other.example.org", false, false),
        ] {
            let name = name.parse().unwrap();
            assert_eq!(
                (set.covers(&name), set.overlaps(&name)),
                (covers, overlaps),
                "{name}"
            );
        }
    }
}
