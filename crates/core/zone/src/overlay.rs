//! Merges the names of other stages into a zone.
//!
//! The zone file has a position among the stages of its server block. Each RRset is decided
//! separately: the first stage that has it provides it. A container that is labelled with the apex
//! therefore adds addresses without hiding the MX records.

mod others;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portolan_proto::{Name, Rrset, Rtype};

pub use self::others::OtherRrsets;
use crate::key::NameSortKey;
use crate::record_tree::is_apex_type;
use crate::tree::{NameTree, ZoneNode, ZoneNodeChange};
use crate::zone::renumbered;
use crate::{RecordTree, Zone};

/// The RRsets that a server block's other directives provide for one name in a zone, with one list
/// per directive, in lookup order. Directives that lack the name may be omitted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OverlayRrsets {
    /// The RRsets of directives that are consulted before the zone file, such as `hosts`.
    pub before: Vec<Vec<Rrset>>,
    /// The RRsets of directives that are consulted after the zone file, such as `docker-cluster`.
    pub after: Vec<Vec<Rrset>>,
    /// The RRsets of `dynupdate`, which come last. They are kept below a zone cut, where they may
    /// be glue.
    pub dynamic: Vec<Rrset>,
}

/// A zone with the names from other directives, such as `hosts`, merged in.
#[derive(Clone, Debug)]
pub struct MergedZone {
    /// The zone as loaded from its file.
    base: Zone,
    /// The zone including the names from other directives, such as `hosts`.
    zone: Zone,
}

impl MergedZone {
    /// Wraps a zone to which no names have been added yet.
    pub fn new(base: Zone) -> Self {
        let zone = base.clone();
        Self { base, zone }
    }

    /// Returns the zone including the names from other directives, such as `hosts`.
    pub fn zone(&self) -> &Zone {
        &self.zone
    }

    /// Returns the zone without the names from other directives.
    pub fn base(&self) -> &Zone {
        &self.base
    }

    /// Merges in the changed RRsets of other directives. Returns the new zone and the hidden names,
    /// for which none of those RRsets are served. A name is hidden if it is outside the zone, at or
    /// below a zone cut, or below a DNAME, if the file has the same types itself, or if the zone
    /// was signed elsewhere.
    ///
    /// `claims` must contain all current RRsets of other directives for each changed name. An empty
    /// entry restores the name to its records in the file.
    ///
    /// A name that is served exactly as one of `feeds` has it
    /// shares its memory with that tree.
    #[must_use]
    pub fn with_claims(
        &self,
        claims: &BTreeMap<Name, OverlayRrsets>,
        feeds: &[&RecordTree],
    ) -> (Self, Vec<Name>) {
        let mut hidden = Vec::new();
        let mut changes: Vec<ZoneNodeChange> = Vec::with_capacity(claims.len());
        let top = self.base.tree().node(&[]);
        let is_signed = top.is_some_and(|node| node.has(Rtype::RRSIG));
        for (name, claims) in claims {
            let key = match NameSortKey::from_name(name, self.base.apex()) {
                Some(key) if !is_signed => key,
                _ => {
                    if !claims.is_empty() {
                        hidden.push(name.clone());
                    }
                    continue;
                }
            };
            let own_sets = sets_at(&self.base, &key);
            let others = self.merge_above_cuts(&key, own_sets, claims);
            if !claims.is_empty() && others.sets == own_sets {
                hidden.push(name.clone());
            }
            let sets = others.served_with(&claims.dynamic);
            let shared = feeds.iter().find_map(|feed| feed.equal_node(&key, &sets));
            let node = shared.or_else(|| {
                if sets.is_empty() {
                    return None;
                }
                Some(Arc::new(ZoneNode {
                    key: key.clone(),
                    sets: sets.into(),
                }))
            });
            changes.push((key, node));
        }
        changes.sort_by(|(a, _), (b, _)| a.cmp(b));
        let has_apex = changes
            .first()
            .is_some_and(|(key, _)| key.octets().is_empty());
        let mut zone = self.zone.with_changes(&changes);
        if has_apex {
            // Rebuilding the apex restored the file's SOA, and with it the file's serial.
            zone = zone.with_serial(self.zone.soa().serial);
        }
        let base = self.base.clone();
        (Self { base, zone }, hidden)
    }

    /// Takes over the delegations and DNAME records that `dynamic` now has at `names`, none of
    /// which is the apex. `provided` is the zone before [`RecordTree::apply_structure`]. The caller
    /// must then merge these names again, and the names of other directives below them.
    #[must_use]
    pub fn with_cuts(&self, provided: &Zone, dynamic: &RecordTree, names: &[&Name]) -> Self {
        let keys: BTreeSet<_> = if provided.is_presigned() {
            BTreeSet::new()
        } else {
            names
                .iter()
                .filter_map(|name| NameSortKey::from_name(name, provided.apex()))
                .collect()
        };
        let changes: Vec<_> = keys
            .into_iter()
            .map(|key| dynamic.structured_node(provided, key))
            .collect();
        Self {
            base: self.base.with_changes(&changes),
            zone: self.zone.clone(),
        }
    }

    /// Returns the RRsets that take precedence over the dynamic records of `name`. `provided` is
    /// the zone before [`RecordTree::apply_structure`].
    pub fn other_rrsets(
        &self,
        provided: &Zone,
        name: &Name,
        claims: &OverlayRrsets,
    ) -> OtherRrsets {
        let Some(key) = NameSortKey::from_name(name, provided.apex()) else {
            return OtherRrsets::default();
        };
        let is_replaced = |rtype| {
            let is_dynamic = claims.dynamic.iter().any(|set| set.rtype() == rtype);
            key.octets().is_empty() && is_apex_type(rtype) && is_dynamic
        };
        let own: Vec<_> = sets_at(provided, &key)
            .iter()
            .filter_map(|set| match set.rtype() {
                rtype if is_replaced(rtype) => None,
                Rtype::SOA => Some(renumbered(set, self.zone.soa().serial)),
                _ => Some(set.clone()),
            })
            .collect();
        OtherRrsets {
            is_presigned: provided.is_presigned(),
            ..self.merge_above_cuts(&key, &own, claims)
        }
    }

    /// Merges like [`merge`], but ignores the other directives at and below a zone cut.
    fn merge_above_cuts(
        &self,
        key: &NameSortKey,
        own: &[Rrset],
        claims: &OverlayRrsets,
    ) -> OtherRrsets {
        let is_apex = key.octets().is_empty();
        if self.base.has_cuts() && is_below_cut(self.base.tree(), key) {
            merge(own, &OverlayRrsets::default(), is_apex)
        } else {
            merge(own, claims, is_apex)
        }
    }

    /// Returns a copy with another serial.
    #[must_use]
    pub fn with_serial(&self, serial: u32) -> Self {
        Self {
            base: self.base.clone(),
            zone: self.zone.with_serial(serial),
        }
    }
}

impl OverlayRrsets {
    /// Returns whether no directive other than `dynupdate` provides a record for the name.
    fn is_empty(&self) -> bool {
        self.before.iter().chain(&self.after).all(Vec::is_empty)
    }
}

fn sets_at<'z>(zone: &'z Zone, key: &NameSortKey) -> &'z [Rrset] {
    zone.tree()
        .node(key.octets())
        .map_or(&[], |node| &node.sets)
}

/// Merges the RRsets of the zone file (`own`) with those that directives other than `dynupdate`
/// provide for the same name.
fn merge(own: &[Rrset], claims: &OverlayRrsets, is_apex: bool) -> OtherRrsets {
    let before = claims.before.iter().map(|sets| (&sets[..], false));
    let after = claims.after.iter().map(|sets| (&sets[..], false));
    let stages = before.chain([(own, true)]).chain(after);
    let mut merged: BTreeMap<Rtype, Rrset> = BTreeMap::new();
    let mut is_alias = None;
    let mut is_withheld = false;
    for (sets, is_own) in stages {
        let sets: Vec<&Rrset> = sets
            .iter()
            .filter(|set| is_own || is_claimable(set.rtype(), is_apex))
            .collect();
        if sets.is_empty() {
            continue;
        }
        // The first stage that has the name decides whether it is an alias. The apex never is,
        // because it must keep its SOA.
        let has_alias = sets.iter().any(|set| set.rtype() == Rtype::CNAME);
        if *is_alias.get_or_insert(has_alias && !is_apex) {
            if merged.is_empty() {
                merged.extend(sets.into_iter().map(|set| (set.rtype(), set.clone())));
            }
            break;
        }
        // A and AAAA are treated as one type: all addresses of a name come from one stage.
        let has_address = is_withheld || ADDRESSES.iter().any(|rtype| merged.contains_key(rtype));
        // A stage uses HINFO to signal that the name currently has no address.
        is_withheld |= !is_own && sets.iter().any(|set| set.rtype() == Rtype::HINFO);
        for set in sets {
            let rtype = set.rtype();
            let is_taken = has_address && ADDRESSES.contains(&rtype);
            if !is_taken && (is_apex || rtype != Rtype::CNAME) {
                merged.entry(rtype).or_insert_with(|| set.clone());
            }
        }
    }
    OtherRrsets {
        owns_addresses: is_withheld || ADDRESSES.iter().any(|rtype| merged.contains_key(rtype)),
        sets: merged.into_values().collect(),
        is_presigned: false,
    }
}

/// Returns whether another directive, such as `hosts`, may add records of this type to a zone.
/// Types that define the structure or the signing of a zone come only from the zone file.
fn is_claimable(rtype: Rtype, is_apex: bool) -> bool {
    let makes_zone = [
        Rtype::SOA,
        Rtype::NS,
        Rtype::DS,
        Rtype::DNSKEY,
        Rtype::DNAME,
    ];
    let signs = [Rtype::RRSIG, Rtype::NSEC, Rtype::NSEC3, Rtype::NSEC3PARAM];
    let is_claimable = !makes_zone.contains(&rtype) && !signs.contains(&rtype);
    is_claimable && (rtype != Rtype::CNAME || !is_apex)
}

/// Returns whether a name is at or below a delegation, or below a DNAME.
fn is_below_cut(tree: &NameTree, key: &NameSortKey) -> bool {
    let is_moved = |above: &[u8]| tree.node(above).is_some_and(|node| node.has(Rtype::DNAME));
    let mut path = key.path();
    !key.octets().is_empty() && is_moved(&[])
        || path.any(|above| {
            let is_cut = tree.node(above).is_some_and(|node| node.has(Rtype::NS));
            is_cut || above.len() < key.octets().len() && is_moved(above)
        })
}

/// The address types, which are merged as a unit.
const ADDRESSES: [Rtype; 2] = [Rtype::A, Rtype::AAAA];

#[cfg(test)]
mod tests {
    use portolan_proto::Rdata;

    use super::*;
    use crate::InputFile;

    /// The zone file of `example.org`.
    const FILE: &str = "$TTL 300\n@ SOA ns a 1 2 3 4 60\n@ NS ns\n@ MX 1 mail\nns A 192.0.2.1\n\
        www A 192.0.2.2\nalias CNAME www\ntext TXT x\nsub NS ns.sub\nns.sub A 192.0.2.3\nold DNAME new\n\
        *.w A 192.0.2.4\n";

    fn zone(text: &str) -> Zone {
        let source = InputFile {
            name: "db".into(),
            octets: text.as_bytes().to_vec(),
        };
        let apex = "example.org".parse().unwrap();
        Zone::read(&apex, source, &mut |_, _| Err(String::new()))
            .unwrap()
            .zone
    }

    /// Parses comma-separated RRsets such as `A 192.0.2.1`.
    fn sets(text: &str) -> Vec<Rrset> {
        let sets = text.split(", ").map(|set| {
            let (rtype, value) = set.split_once(' ').unwrap();
            let rdata = match rtype {
                "CNAME" => Rdata::Cname(value.parse().unwrap()),
                _ => Rdata::from(value.parse::<std::net::IpAddr>().unwrap()),
            };
            Rrset::encode([&rdata], 60).unwrap()
        });
        sets.collect()
    }

    /// Formats the types and TTLs of a name. A TTL of 300 comes from the file, and 60 from a stage.
    fn types_and_ttls(zone: &Zone, name: &Name) -> String {
        let node = NameSortKey::from_name(name, zone.apex())
            .and_then(|key| zone.tree().node(key.octets()).cloned());
        let sets = node.map(|node| node.sets).unwrap_or_default();
        sets.iter()
            .map(|set| format!("{}:{}", set.rtype(), set.ttl()))
            .collect::<Vec<_>>()
            .join(" ")
    }

    #[test]
    fn each_rrset_is_decided_separately() {
        let merged = MergedZone::new(zone(FILE));
        for (name, before, after, expected) in [
            // A container labelled as the apex hides nothing.
            ("@", "", "A 192.0.2.9", "A:60 NS:300 SOA:300 MX:300"),
            ("@", "", "CNAME a.example", "NS:300 SOA:300 MX:300"),
            ("www", "", "A 192.0.2.9", "A:300"),
            // A and AAAA are treated as one type.
            ("www", "", "AAAA 2001:db8::9", "A:300"),
            ("www", "AAAA 2001:db8::9", "", "AAAA:60"),
            ("text", "", "A 192.0.2.9", "A:60 TXT:300"),
            // The first stage that has the name decides whether it is an alias.
            ("text", "", "CNAME a.example", "TXT:300"),
            ("text", "CNAME a.example", "", "CNAME:60"),
            ("alias", "", "A 192.0.2.9", "CNAME:300"),
            ("alias", "A 192.0.2.9", "", "A:60"),
            (
                "new",
                "A 192.0.2.9",
                "A 192.0.2.8, AAAA 2001:db8::9",
                "A:60",
            ),
            ("x.w", "", "A 192.0.2.9", "A:60"),
            ("old", "", "A 192.0.2.9", "A:60 DNAME:300"),
        ] {
            let stages = |text: &str| match text {
                "" => Vec::new(),
                text => vec![sets(text)],
            };
            let claims = OverlayRrsets {
                before: stages(before),
                after: stages(after),
                dynamic: Vec::new(),
            };
            let name: Name = format!("{name}.example.org")
                .trim_start_matches("@.")
                .parse()
                .unwrap();
            let (updated, hidden) =
                merged.with_claims(&BTreeMap::from([(name.clone(), claims)]), &[]);
            let case = format!("{name} {before} {after}");
            assert_eq!(types_and_ttls(updated.zone(), &name), expected, "{case}");
            let is_hidden = !expected.contains(":60");
            assert_eq!(hidden, vec![name.clone(); usize::from(is_hidden)], "{case}");
            let (back, _) = updated.with_claims(
                &BTreeMap::from([(name.clone(), OverlayRrsets::default())]),
                &[],
            );
            assert_eq!(
                types_and_ttls(back.zone(), &name),
                types_and_ttls(merged.zone(), &name),
                "{case}"
            );
        }
    }

    #[test]
    fn names_of_other_zones_are_hidden() {
        let merged = MergedZone::new(zone(FILE));
        let names = [
            "sub.example.org",
            "a.sub.example.org",
            "a.old.example.org",
            "example.com",
        ]
        .map(|name| name.parse::<Name>().unwrap());
        let claims = OverlayRrsets {
            before: Vec::new(),
            after: vec![sets("A 192.0.2.9")],
            dynamic: Vec::new(),
        };
        let claims = names.clone().map(|name| (name, claims.clone()));
        let (after, mut hidden) = merged.with_claims(&BTreeMap::from(claims), &[]);
        let mut expected = names.to_vec();
        expected.sort();
        hidden.sort();
        assert_eq!(hidden, expected);
        assert_eq!(after.zone().record_count(), merged.zone().record_count());
    }

    #[test]
    fn merging_does_not_change_the_serial() {
        let merged = MergedZone::new(zone(FILE)).with_serial(7);
        for name in ["example.org", "new.example.org"] {
            let claims = OverlayRrsets {
                before: Vec::new(),
                after: vec![sets("A 192.0.2.9")],
                dynamic: Vec::new(),
            };
            let claims = BTreeMap::from([(name.parse().unwrap(), claims)]);
            let (after, hidden) = merged.with_claims(&claims, &[]);
            assert_eq!(
                (after.zone().soa().serial, hidden),
                (7, Vec::new()),
                "{name}"
            );
            assert_ne!(after.zone().digest(), merged.zone().digest(), "{name}");
        }
    }

    #[test]
    fn a_zone_that_was_signed_elsewhere_stays_as_it_is() {
        let signature = "@ RRSIG SOA 13 1 300 20300101000000 20200101000000 1 @ AAAA\n";
        let merged = MergedZone::new(zone(&format!("{FILE}{signature}")));
        let claims = OverlayRrsets {
            before: vec![sets("A 192.0.2.9")],
            after: Vec::new(),
            dynamic: Vec::new(),
        };
        let name: Name = "new.example.org".parse().unwrap();
        let (_, hidden) = merged.with_claims(&BTreeMap::from([(name.clone(), claims)]), &[]);
        assert_eq!(hidden, [name]);
    }
}
