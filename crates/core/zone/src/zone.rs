//! The immutable `Zone` type.

use std::fmt;
use std::sync::Arc;

use portolan_proto::{Class, Name, ReplyRecord, Rrset, RrsetRef, Rtype, Section};
use ring::digest::{Context, SHA256};

use crate::dnssec::signer::ZoneSigner;
use crate::key::NameSortKey;
use crate::master::{IncludeLoader, InputFile, ParseError, ZoneWarning};
use crate::nsec3::{Nsec3Chain, Nsec3Error};
use crate::tree::{NameTree, ZoneNode, ZoneNodeChange};
use crate::{build, master};

/// An immutable snapshot of all records of a zone. A change creates a new zone that shares the
/// unchanged parts.
#[derive(Clone)]
pub struct Zone {
    apex: Name,
    tree: NameTree,
    /// The NSEC3 index of the zone's names, or `None` if the apex has no usable NSEC3 parameters.
    nsec3: Option<Nsec3Chain>,
    /// Whether the zone may contain a delegation or a DNAME.
    has_cuts: bool,
    /// The number of records.
    records: usize,
    /// The wrapping sum of the digests of all records.
    digest: u64,
    /// The signer, if this server signs the zone.
    signer: Option<Arc<ZoneSigner>>,
}

/// A successfully loaded zone, with its warnings and source files.
#[derive(Debug)]
pub struct LoadedZone {
    /// The loaded zone.
    pub zone: Zone,
    /// The warnings about skipped or corrected records.
    pub warnings: Vec<ZoneWarning>,
    /// The files that were read and should be watched, starting with the main zone file.
    pub files: Vec<Arc<str>>,
}

/// The serial and timer fields of a SOA record (RFC 1035 §3.3.13).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SoaTimes {
    /// The version number of the zone.
    pub serial: u32,
    /// The interval at which a secondary checks for a newer version, in seconds.
    pub refresh: u32,
    /// The delay before a secondary retries a failed check, in seconds.
    pub retry: u32,
    /// The time without a successful check after which a secondary stops serving the zone, in
    /// seconds.
    pub expire: u32,
    /// The TTL of negative answers, in seconds (RFC 2308 §4).
    pub minimum: u32,
}

impl Zone {
    /// Parses a zone from its master file. `include` loads the files of `$INCLUDE` directives.
    ///
    /// # Errors
    ///
    /// Returns the first error. A file is accepted as a whole or not at all.
    pub fn read(
        apex: &Name,
        file: InputFile,
        include: &mut IncludeLoader<'_>,
    ) -> Result<LoadedZone, ParseError> {
        let mut records = master::read(apex, file, include)?;
        let nodes = build::build_nodes(apex, &mut records)?;
        Ok(LoadedZone {
            zone: Self::from_tree(apex.clone(), NameTree::from_sorted(&nodes)),
            warnings: records.warnings,
            files: records.files,
        })
    }

    /// Like [`Self::read`], for a later version of this zone. The two share the names that have not changed.
    ///
    /// # Errors
    ///
    /// Returns the first error.
    pub fn read_again(
        &self,
        file: InputFile,
        include: &mut IncludeLoader<'_>,
    ) -> Result<LoadedZone, ParseError> {
        let mut records = master::read(&self.apex, file, include)?;
        let changes = build::build_changes(&self.apex, &mut records, &self.tree)?;
        Ok(LoadedZone {
            zone: self.with_changes(&changes).with_signer(None),
            warnings: records.warnings,
            files: records.files,
        })
    }

    /// Builds a zone from wire-format records, such as those of a transfer. Records of classes
    /// other than IN are skipped.
    ///
    /// # Errors
    ///
    /// Fails if there is no SOA, a record is invalid, or there are too many records.
    pub fn from_records(
        apex: &Name,
        records: impl IntoIterator<Item = ReplyRecord>,
    ) -> Result<LoadedZone, ParseError> {
        let records = records
            .into_iter()
            .filter(|record| record.class == Class::IN);
        let mut found = master::from_wire_records(apex, records)?;
        let nodes = build::build_nodes(apex, &mut found)?;
        Ok(LoadedZone {
            zone: Self::from_tree(apex.clone(), NameTree::from_sorted(&nodes)),
            warnings: found.warnings,
            files: found.files,
        })
    }

    fn from_tree(apex: Name, tree: NameTree) -> Self {
        let mut records = 0;
        let mut digest = 0_u64;
        let mut has_cuts = false;
        for node in tree.nodes() {
            let (count, sum) = count_and_digest(node);
            records += count;
            digest = digest.wrapping_add(sum);
            has_cuts |= is_cut(node);
        }
        Self {
            apex,
            nsec3: Nsec3Chain::new(&tree),
            tree,
            has_cuts,
            signer: None,
            records,
            digest,
        }
    }

    /// Returns the name at the top of the zone.
    pub fn apex(&self) -> &Name {
        &self.apex
    }

    /// Returns the RRset of a name and type, ignoring zone cuts and DNAMEs above it.
    pub fn rrset(&self, owner: &Name, rtype: Rtype) -> Option<RrsetRef<'_>> {
        let key = NameSortKey::from_name(owner, &self.apex)?;
        self.tree.node(key.octets())?.set(rtype)
    }

    /// Returns the RRsets of a name, ignoring zone cuts and DNAMEs above it.
    pub fn rrsets_at(&self, owner: &Name) -> impl Iterator<Item = RrsetRef<'_>> + use<'_> {
        NameSortKey::from_name(owner, &self.apex)
            .and_then(|key| self.tree.node(key.octets()))
            .into_iter()
            .flat_map(|node| node.sets.iter().map(Rrset::borrowed))
    }

    /// Returns all RRsets with their owners, in canonical order. The SOA is not necessarily first.
    pub fn rrsets(&self) -> impl Iterator<Item = (Name, RrsetRef<'_>)> {
        self.tree.nodes().flat_map(|node| {
            let owner = node.key.to_name(&self.apex);
            node.sets
                .iter()
                .map(move |set| (owner.clone(), set.borrowed()))
        })
    }

    /// Returns the number of records in the zone.
    pub fn record_count(&self) -> usize {
        self.records
    }

    /// Returns a digest of the content. It does not depend on the serial or on the order of
    /// records.
    pub fn digest(&self) -> u64 {
        self.digest
    }

    /// Returns the serial and timers of the zone's SOA record.
    pub fn soa(&self) -> SoaTimes {
        let set = self.rrset(&self.apex, Rtype::SOA);
        let rdata = set.and_then(|set| set.rdata().next());
        let numbers = rdata.and_then(|rdata| rdata.last_chunk::<20>());
        let Some((numbers, _)) = numbers.map(|octets| octets.as_chunks::<4>()) else {
            return SoaTimes::default();
        };
        let mut numbers = numbers.iter().map(|octets| u32::from_be_bytes(*octets));
        let mut next = || numbers.next().unwrap_or_default();
        SoaTimes {
            serial: next(),
            refresh: next(),
            retry: next(),
            expire: next(),
            minimum: next(),
        }
    }

    /// Returns a copy of the zone with another serial.
    #[must_use]
    pub fn with_serial(&self, serial: u32) -> Self {
        let top = self.tree.node(&[]).map(|node| {
            let sets = node.sets.iter().map(|set| match set.rtype() {
                Rtype::SOA => renumbered(set, serial),
                _ => set.clone(),
            });
            let changed = ZoneNode {
                key: node.key.clone(),
                sets: sets.collect(),
            };
            (node.key.clone(), Some(Arc::new(changed)))
        });
        self.with_changes(top.as_slice())
    }

    /// Returns the signer, if this server signs the zone.
    pub fn signer(&self) -> Option<&Arc<ZoneSigner>> {
        self.signer.as_ref()
    }

    /// Returns whether the zone was signed elsewhere, that is, whether its apex has RRSIG or
    /// NSEC3PARAM records.
    pub fn is_presigned(&self) -> bool {
        let top = self.tree.node(&[]);
        top.is_some_and(|node| node.has(Rtype::RRSIG) || node.has(Rtype::NSEC3PARAM))
    }

    /// Checks that resolvers can validate the denials of a zone that was signed with NSEC3.
    ///
    /// # Errors
    ///
    /// The zone has signatures and an NSEC3PARAM record, but no usable proofs.
    pub fn check_nsec3(&self) -> Result<(), Nsec3Error> {
        let has = |rtype| self.rrset(&self.apex, rtype).is_some();
        match &self.nsec3 {
            _ if !has(Rtype::RRSIG) || !has(Rtype::NSEC3PARAM) => Ok(()),
            Some(chain) if !chain.is_empty() => chain.check(&self.apex),
            _ if has(Rtype::NSEC) => Ok(()),
            _ => Err(Nsec3Error::NoChain),
        }
    }

    /// Returns the index of the zone's NSEC3 records, or `None` if the apex has no usable NSEC3
    /// parameters.
    pub(crate) fn nsec3(&self) -> Option<&Nsec3Chain> {
        self.nsec3.as_ref()
    }

    pub(crate) fn with_signer(self, signer: Option<Arc<ZoneSigner>>) -> Self {
        Self { signer, ..self }
    }

    pub(crate) fn tree(&self) -> &NameTree {
        &self.tree
    }

    /// Returns whether the zone may contain a delegation or a DNAME.
    pub(crate) fn has_cuts(&self) -> bool {
        self.has_cuts
    }

    /// Returns the zone with `changes` applied. They must be sorted by key.
    pub(crate) fn with_changes(&self, changes: &[ZoneNodeChange]) -> Self {
        let mut records = self.records;
        let mut digest = self.digest;
        for (key, node) in changes {
            let before = self
                .tree
                .node(key.octets())
                .map_or((0, 0), count_and_digest);
            let after = node.as_ref().map_or((0, 0), |node| count_and_digest(node));
            records = records - before.0 + after.0;
            digest = digest.wrapping_sub(before.1).wrapping_add(after.1);
        }
        let mut changed = changes.iter().filter_map(|(_, node)| node.as_ref());
        let tree = self.tree.with_changes(changes);
        Self {
            apex: self.apex.clone(),
            // The flag is never cleared: a removed cut only costs an unnecessary lookup.
            has_cuts: self.has_cuts || changed.any(|node| is_cut(node)),
            nsec3: match &self.nsec3 {
                Some(chain) => chain.updated(&tree, changes),
                None => Nsec3Chain::new(&tree),
            },
            tree,
            signer: self.signer.clone(),
            records,
            digest,
        }
    }
}

impl fmt::Debug for Zone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Zone")
            .field("apex", &self.apex)
            .field("soa", &self.soa())
            .finish_non_exhaustive()
    }
}

/// Returns the number of records of a node and the sum of their digests, ignoring the SOA serial.
fn count_and_digest(node: &ZoneNode) -> (usize, u64) {
    let mut summary = (0, 0_u64);
    for set in &node.sets {
        let unnumbered = (set.rtype() == Rtype::SOA).then(|| renumbered(set, 0));
        for record in unnumbered.as_ref().unwrap_or(set).rotated(0) {
            let digest = digest(node.key.octets(), record);
            summary = (summary.0 + 1, summary.1.wrapping_add(digest));
        }
    }
    summary
}

/// Computes the digest of one record.
fn digest(owner: &[u8], record: &[u8]) -> u64 {
    let mut hash = Context::new(&SHA256);
    // The length prefix separates the owner's key from the record.
    hash.update(&owner.len().to_be_bytes());
    hash.update(owner);
    hash.update(record);
    hash.finish()
        .as_ref()
        .first_chunk()
        .map_or(0, |octets| u64::from_be_bytes(*octets))
}

/// Extracts the serial from the RDATA of a SOA record.
pub(crate) fn serial_of(rdata: &[u8]) -> Option<u32> {
    // The serial is followed by four more 32-bit fields (RFC 1035 §3.3.13).
    let serial = rdata.last_chunk::<20>()?.first_chunk()?;
    Some(u32::from_be_bytes(*serial))
}

/// Returns a copy of a SOA RRset with another serial.
pub(crate) fn renumbered(soa: &Rrset, serial: u32) -> Rrset {
    let mut octets = soa.borrowed().as_wire().to_vec();
    // The serial is followed by four more 32-bit fields (RFC 1035 §3.3.13).
    let number = octets
        .last_chunk_mut::<20>()
        .and_then(|numbers| numbers.first_chunk_mut());
    if let Some(number) = number {
        *number = serial.to_be_bytes();
    }
    RrsetRef::from_wire(&octets).to_rrset()
}

/// Converts a record as stored in an RRset (type, class, TTL, length, RDATA) to a `ReplyRecord`.
pub(crate) fn to_record(section: Section, owner: &Name, record: &[u8]) -> Option<ReplyRecord> {
    let (fixed, rdata) = record.split_first_chunk::<10>()?;
    let [t0, t1, c0, c1, ttl @ .., _, _] = *fixed;
    Some(ReplyRecord {
        section,
        owner: owner.clone(),
        rtype: Rtype(u16::from_be_bytes([t0, t1])),
        class: Class(u16::from_be_bytes([c0, c1])),
        ttl: u32::from_be_bytes(ttl),
        rdata: rdata.to_vec(),
    })
}

/// Returns whether `node` is a delegation or has a DNAME, so that the names below it are not
/// answered from the zone.
pub(crate) fn is_cut(node: &ZoneNode) -> bool {
    let is_apex = node.key.octets().is_empty();
    node.has(Rtype::DNAME) || !is_apex && node.has(Rtype::NS)
}

#[cfg(test)]
mod tests {
    use super::*;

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

    const ZONE: &str = "$TTL 60\n@ SOA a b 1 2 3 4 5\n@ NS a\na A 192.0.2.1\na A 192.0.2.2\n";

    #[test]
    fn the_digest_depends_on_content_but_not_on_the_serial() {
        let known = zone(ZONE);
        let same = zone("$TTL 60\na A 192.0.2.2\na A 192.0.2.1\n@ SOA a b 9 2 3 4 5\n@ NS a\n");
        assert_eq!(known.digest(), same.digest());
        for (from, to) in [
            ("b 1 2", "b 1 3"),
            ("192.0.2.1", "192.0.2.3"),
            ("TTL 60", "TTL 61"),
        ] {
            let other = zone(&ZONE.replace(from, to));
            assert_ne!(known.digest(), other.digest(), "{to}");
        }
    }

    #[test]
    fn with_serial_changes_only_the_serial() {
        let zone = zone(ZONE).with_serial(7);
        let expected = SoaTimes {
            serial: 7,
            refresh: 2,
            retry: 3,
            expire: 4,
            minimum: 5,
        };
        assert_eq!(zone.soa(), expected);
        assert_eq!(zone.record_count(), 4);
    }

    #[test]
    fn records_of_a_transfer_make_the_same_zone() {
        let zone = zone(ZONE);
        let mut records: Vec<ReplyRecord> = zone
            .rrsets()
            .flat_map(|(owner, set)| {
                set.rotated(0)
                    .filter_map(|record| to_record(Section::Answer, &owner, record))
                    .collect::<Vec<_>>()
            })
            .collect();
        let again = Zone::from_records(zone.apex(), records.clone())
            .unwrap()
            .zone;
        assert_eq!(again.digest(), zone.digest());
        // An address of three octets.
        records.last_mut().unwrap().rdata.pop();
        let error = Zone::from_records(zone.apex(), records).unwrap_err();
        assert_eq!(
            error.to_string(),
            "a.example.org.: invalid RDATA for type A"
        );
        assert!(Zone::from_records(zone.apex(), []).is_err());
    }

    #[test]
    fn a_zone_that_is_read_again_equals_a_new_one_and_shares_its_unchanged_names() {
        let apex: Name = "example.org".parse().unwrap();
        let file = |records: &str| InputFile {
            name: "db".into(),
            octets: format!("$TTL 9\n@ SOA a b 1 2 3 4 5\n@ NS a\nkept A 192.0.2.1\n{records}")
                .into(),
        };
        let no_include = &mut |_: &str, _: &str| Err(String::new());
        let versions = [
            "",
            "a A 192.0.2.2\nz TXT last",
            "a A 192.0.2.2\na A 192.0.2.3\nsub NS a",
            "a 60 A 192.0.2.2\na 60 A 192.0.2.3\nsub CNAME a\nsub TXT skipped",
        ];
        for before in versions {
            let earlier = Zone::read(&apex, file(before), no_include).unwrap().zone;
            for after in versions {
                let new = Zone::read(&apex, file(after), no_include).unwrap();
                let again = earlier.read_again(file(after), no_include).unwrap();
                assert!(
                    again.zone.rrsets().eq(new.zone.rrsets()),
                    "{before} to {after}"
                );
                assert_eq!(again.zone.digest(), new.zone.digest());
                assert_eq!(again.zone.record_count(), new.zone.record_count());
                assert_eq!(again.warnings.len(), new.warnings.len());
                let kept = |zone: &Zone| std::ptr::from_ref(zone.tree.node(b"kept\0").unwrap());
                assert_eq!(kept(&again.zone), kept(&earlier));
            }
        }
    }
}
