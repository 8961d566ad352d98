//! Computes and applies the difference between two versions of a zone, for incremental transfers
//! (RFC 1995).

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;

use portolan_proto::{Name, ReplyRecord, Rrset, RrsetRef, Rtype, Section};

use crate::key::NameSortKey;
use crate::tree::{ZoneNode, ZoneNodeChange};
use crate::zone::to_record;
use crate::{Zone, build, fields, master};

/// The records removed and added between two versions of a zone. Each list begins with the SOA of
/// its version (RFC 1995 §4).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ZoneDiff {
    /// The records that only the old version contains.
    pub removed: Vec<ReplyRecord>,
    /// The records that only the new version contains.
    pub added: Vec<ReplyRecord>,
}

/// A record count that no RRset can exceed, because each record takes at least 10 bytes. The limit
/// ends the search for duplicates early, which takes quadratic time.
const MAX_RRSET_RECORDS: usize = Rrset::MAX_WIRE / 10;

impl ZoneDiff {
    /// Computes the difference from `old` to `new`. Returns `None` if it exceeds `max_records`, in
    /// which case a full transfer is cheaper.
    pub fn between(old: &Zone, new: &Zone, max_records: usize) -> Option<Self> {
        let mut difference = Self::default();
        let apex = new.apex();
        let flow = old.tree().compare(new.tree(), |was, is| {
            let sets =
                |node: Option<&ZoneNode>| node.map_or_else(Vec::new, |node| node.sets.to_vec());
            let Some(node) = was.or(is) else {
                return ControlFlow::Continue(());
            };
            let owner = node.key.to_name(apex);
            let was = sets(was);
            let is = sets(is);
            push_missing(&owner, &was, &is, &mut difference.removed);
            push_missing(&owner, &is, &was, &mut difference.added);
            if difference.removed.len() + difference.added.len() > max_records {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        });
        for records in [&mut difference.removed, &mut difference.added] {
            // The apex is the first name, but its RRsets are sorted by type, so the SOA may not be
            // first.
            if let Some(at) = records.iter().position(|record| record.rtype == Rtype::SOA) {
                let soa = records.remove(at);
                records.insert(0, soa);
            }
        }
        flow.is_continue().then_some(difference)
    }

    /// Applies the difference and returns the new version of the zone.
    ///
    /// Returns `None` if the zone lacks a removed record or already contains an added one, which
    /// means that the difference is for another version. Also returns `None` if a record is
    /// malformed or may not coexist with the other records of its name.
    pub fn apply(&self, zone: &Zone) -> Option<Zone> {
        let is_valid = |record: &ReplyRecord| {
            // RFC 2181 §8: a TTL has 31 bits.
            record.ttl <= i32::MAX.unsigned_abs()
                && master::is_valid_record(record.rtype, &record.rdata)
        };
        if !self.added.iter().all(is_valid) {
            return None;
        }
        let mut names: BTreeMap<NameSortKey, BTreeMap<Rtype, Vec<Vec<u8>>>> = BTreeMap::new();
        for (is_new, record) in tagged(&self.removed, false).chain(tagged(&self.added, true)) {
            let key = NameSortKey::from_name(&record.owner, zone.apex())?;
            let sets = names.entry(key).or_insert_with_key(|key| {
                let node = zone.tree().node(key.octets());
                node.iter()
                    .flat_map(|node| &node.sets)
                    .map(|set| (set.rtype(), wire_records(set)))
                    .collect()
            });
            let set = sets.entry(record.rtype).or_default();
            let mut wanted = Vec::new();
            Rrset::write_record(&mut wanted, record.rtype, record.ttl, &record.rdata);
            match set
                .iter()
                .position(|octets| is_same_record(octets, &wanted))
            {
                None if is_new && set.len() < MAX_RRSET_RECORDS => set.push(wanted),
                Some(at) if !is_new => drop(set.remove(at)),
                _ => return None,
            }
        }
        let changes = names
            .into_iter()
            .map(|(key, sets)| {
                let sets: Vec<Rrset> = sets
                    .into_values()
                    .filter(|records| !records.is_empty())
                    .map(|records| RrsetRef::from_wire(&records.concat()).to_rrset())
                    .collect();
                if !build::is_valid_node(&key, &sets) || !sets.iter().all(has_consistent_ttls) {
                    return None;
                }
                let node = (!sets.is_empty()).then(|| {
                    Arc::new(ZoneNode {
                        key: key.clone(),
                        sets: sets.into_iter().collect(),
                    })
                });
                Some((key, node))
            })
            .collect::<Option<Vec<ZoneNodeChange>>>()?;
        Some(zone.with_changes(&changes))
    }
}

/// Returns whether all records have one TTL (RFC 2181 §5.2). RRSIG records may have different TTLs,
/// but no two of them may differ in the TTL alone.
fn has_consistent_ttls(set: &Rrset) -> bool {
    if set.rtype() == Rtype::RRSIG {
        let mut seen = BTreeSet::new();
        let mut rdata = set.borrowed().rdata();
        return rdata.all(|rdata| seen.insert(fields::canonical(Rtype::RRSIG, rdata)));
    }
    let mut records = set.rotated(0);
    records.all(|record| RrsetRef::from_wire(record).ttl() == set.ttl())
}

/// Returns whether two wire-format records are equal, ignoring the case of names in their RDATA
/// (RFC 4343).
fn is_same_record(one: &[u8], other: &[u8]) -> bool {
    let canonical = |record: &[u8]| {
        let (fixed, rdata) = record.split_first_chunk::<10>()?;
        let rtype = Rtype(u16::from_be_bytes([fixed[0], fixed[1]]));
        Some((*fixed, fields::canonical(rtype, rdata)))
    };
    one == other || one.eq_ignore_ascii_case(other) && canonical(one) == canonical(other)
}

fn tagged(records: &[ReplyRecord], tag: bool) -> impl Iterator<Item = (bool, &ReplyRecord)> {
    records.iter().map(move |record| (tag, record))
}

/// Returns each record of an RRset separately, in wire format.
fn wire_records(set: &Rrset) -> Vec<Vec<u8>> {
    set.rotated(0).map(<[u8]>::to_vec).collect()
}

/// Appends to `out` the records of `sets` that are not in `others`.
fn push_missing(owner: &Name, sets: &[Rrset], others: &[Rrset], out: &mut Vec<ReplyRecord>) {
    for set in sets {
        let other = others.iter().find(|other| other.rtype() == set.rtype());
        let known: BTreeSet<&[u8]> = other.iter().flat_map(|other| other.rotated(0)).collect();
        let missing = set.rotated(0).filter(|record| !known.contains(record));
        out.extend(missing.filter_map(|record| to_record(Section::Answer, owner, record)));
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::InputFile;

    /// Builds a zone with a SOA and the given records.
    fn zone(serial: u32, records: &str) -> Zone {
        let source = InputFile {
            name: "db".into(),
            octets: format!("$TTL 60\n@ SOA a b {serial} 2 3 4 5\n{records}").into_bytes(),
        };
        let apex = "example.org".parse().unwrap();
        Zone::read(&apex, source, &mut |_, _| Err(String::new()))
            .unwrap()
            .zone
    }

    /// Returns all records, in an order that does not depend on the file.
    fn all(zone: &Zone) -> BTreeSet<(Name, Vec<u8>)> {
        let sets = zone.rrsets();
        let all = sets.flat_map(|(owner, set)| {
            let records = set.rotated(0).map(<[u8]>::to_vec).collect::<Vec<_>>();
            records
                .into_iter()
                .map(move |record| (owner.clone(), record))
        });
        all.collect()
    }

    fn labels(records: &[ReplyRecord]) -> Vec<String> {
        records
            .iter()
            .map(|r| format!("{} {}", r.owner, r.rtype))
            .collect()
    }

    #[test]
    fn a_difference_begins_with_both_soas() {
        let old = zone(1, "@ NS a\na A 192.0.2.1\na A 192.0.2.2\n");
        let new = zone(2, "@ NS b\na A 192.0.2.2\nc 7 A 192.0.2.2\n");
        let difference = ZoneDiff::between(&old, &new, 10).unwrap();
        let removed = ["example.org. SOA", "example.org. NS", "a.example.org. A"];
        assert_eq!(labels(&difference.removed), removed);
        assert_eq!(difference.added[2].ttl, 7);
        let added = ["example.org. SOA", "example.org. NS", "c.example.org. A"];
        assert_eq!(labels(&difference.added), added);
        assert_eq!(ZoneDiff::between(&old, &new, 5), None);
        assert!(difference.apply(&new).is_none());
        // Names in RDATA are compared without case, but text is not.
        let mut uppercased = difference;
        uppercased.removed[1].rdata.make_ascii_uppercase();
        assert!(uppercased.apply(&old).is_some());
        let text = zone(1, "a TXT one\n");
        let mut difference = ZoneDiff::between(&text, &zone(2, ""), 10).unwrap();
        difference.removed[1].rdata.make_ascii_uppercase();
        assert!(difference.apply(&text).is_none());
        assert_eq!(ZoneDiff::between(&old, &old, 0), Some(ZoneDiff::default()));
    }

    #[test]
    fn invalid_records_are_not_added() {
        let old = zone(1, "a CNAME b\n@ NS a\n");
        let soa = |serial| ZoneDiff::between(&zone(1, ""), &zone(serial, ""), 2).unwrap();
        for text in ["a A 192.0.2.1\n", "a CNAME c\n"] {
            let more = ZoneDiff::between(&zone(1, ""), &zone(2, text), 10).unwrap();
            assert!(
                soa(2).apply(&old).is_some() && more.apply(&old).is_none(),
                "{text}"
            );
        }
        let mut malformed = ZoneDiff::between(&old, &zone(2, "c A 192.0.2.1\n"), 10).unwrap();
        assert!(malformed.apply(&old).is_some());
        malformed.added[1].rdata.pop();
        assert!(malformed.apply(&old).is_none());
        // A zone must keep its SOA.
        let mut headless = soa(2);
        headless.added.clear();
        assert!(headless.apply(&old).is_none());
    }

    #[test]
    fn ttls_that_a_full_transfer_would_correct_are_not_added() {
        let signature = "RRSIG A 15 2 60 20300101000000 20200101000000 7 @";
        let old = zone(1, &format!("a A 192.0.2.1\na {signature} AQID\n"));
        let apply = |record: &str, ttl| {
            let mut step = ZoneDiff::between(&zone(1, ""), &zone(2, record), 10).unwrap();
            step.added[1].ttl = ttl;
            step.apply(&old)
        };
        assert!(apply("a A 192.0.2.2", 60).is_some());
        assert!(apply("a A 192.0.2.2", 61).is_none());
        assert!(apply("a A 192.0.2.1", 61).is_none());
        assert!(apply(&format!("a {signature} AAAA"), 61).is_some());
        assert!(apply(&format!("a {signature} AQID"), 61).is_none());
        assert!(apply("b A 192.0.2.2", 0x7fff_ffff).is_some());
        assert!(apply("b A 192.0.2.2", 0x8000_0000).is_none());
    }

    #[test]
    fn a_huge_rrset_is_refused_without_comparing_all_of_its_records() {
        let old = zone(1, "");
        let mut step = ZoneDiff::between(&old, &zone(2, "a A 192.0.2.1\n"), 10).unwrap();
        let record = step.added.pop().unwrap();
        // To compare each of these with all before it would take hours.
        step.added
            .extend((0..500_000_u32).map(|number| ReplyRecord {
                rdata: number.to_be_bytes().into(),
                ..record.clone()
            }));
        assert!(step.apply(&old).is_none());
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(50))]

        #[test]
        fn applying_a_difference_yields_the_next_version(
            versions in prop::array::uniform2(prop::collection::vec((0..300_u16, 0..3_u8), 0..300)),
        ) {
            let [old, new] = versions.each_ref().map(|records| {
                let text: String = records
                    .iter()
                    .map(|(name, last)| format!("n{name} A 192.0.2.{last}\n"))
                    .collect();
                zone(u32::try_from(records.len()).unwrap(), &text)
            });
            let difference = ZoneDiff::between(&old, &new, usize::MAX).unwrap();
            let applied = difference.apply(&old).unwrap();
            prop_assert_eq!(all(&applied), all(&new));
        }
    }
}
