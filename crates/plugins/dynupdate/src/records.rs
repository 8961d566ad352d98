//! The dynamic records of a zone, and changes to them.

mod origins;

use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};

pub(crate) use portolan_console::editor::{ChangeOrigin, DynamicRrset};
use portolan_proto::{Name, Rrset, RrsetRef, Rtype};
use portolan_zone::{RecordTree, Zone};

use self::origins::OriginTable;

/// All dynamic records of one zone.
#[derive(Clone, Debug)]
pub(crate) struct ZoneRecords {
    /// The only copy of the records, whose nodes the served zone shares.
    tree: RecordTree,
    origins: OriginTable,
    /// The stored serial, or `None` while the store does not contain the zone.
    pub(crate) serial: Option<u32>,
    /// The serial to which a transferred zone adds the clock. It is `None` if the store has no
    /// base, and the stored serial is used instead.
    pub(crate) serial_base: Option<u32>,
    pub(crate) totals: ZoneTotals,
    /// The sum of [`memory_of`] all names.
    pub(crate) memory: usize,
}

/// The number and size of some records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ZoneTotals {
    pub(crate) records: usize,
    /// The size in uncompressed wire form.
    pub(crate) bytes: usize,
}

/// An atomic change to some names of a zone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ZoneChange {
    /// The new RRsets of each changed name, sorted by type. An empty list removes the name.
    pub(crate) names: BTreeMap<Name, Vec<DynamicRrset>>,
    /// The serial after the change. `None` means that the store does not contain the zone.
    pub(crate) serial: Option<u32>,
    /// The [base](ZoneRecords::serial_base) after the change.
    pub(crate) serial_base: Option<u32>,
}

impl ZoneRecords {
    /// Creates the records of a zone that no store contains.
    pub(crate) fn new(apex: Name) -> Self {
        Self {
            tree: RecordTree::new(apex),
            origins: OriginTable::default(),
            serial: None,
            serial_base: None,
            totals: ZoneTotals::default(),
            memory: 0,
        }
    }

    /// Takes all records of a zone, and its serial.
    pub(crate) fn from_zone(zone: &Zone, origin: &ChangeOrigin) -> Self {
        let mut records = Self::new(zone.apex().clone());
        records.tree = RecordTree::from_zone(zone);
        records.serial = Some(zone.soa().serial);
        for (name, set) in zone.rrsets() {
            records.origins.insert(&name, set.rtype(), origin);
            records.memory += rrset_memory(&name, set);
            records.totals.records += set.len();
            records.totals.bytes += set.as_wire().len() + set.len() * name.as_wire().len();
        }
        records
    }

    pub(crate) fn tree(&self) -> &RecordTree {
        &self.tree
    }

    /// Returns the RRsets of a name, sorted by type.
    pub(crate) fn rrsets(&self, name: &Name) -> Vec<DynamicRrset> {
        self.with_origins(name, self.tree.rrsets(name))
    }

    /// Iterates over the names and their RRsets, in canonical order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Name, Vec<DynamicRrset>)> + Send {
        self.tree.iter().map(|(name, sets)| {
            let sets = self.with_origins(&name, sets);
            (name, sets)
        })
    }

    /// Returns whether the zone's SOA record is dynamic, because it came from a seed file.
    pub(crate) fn is_seeded(&self) -> bool {
        let sets = self.tree.rrsets(self.tree.apex());
        sets.iter().any(|set| set.rtype() == Rtype::SOA)
    }

    /// Returns whether both have the same records, whatever their serials and origins.
    pub(crate) fn has_same_records(&self, other: &Self) -> bool {
        let unnumbered = |records: &Self, name: &Name| {
            records
                .tree
                .rrsets(name)
                .iter()
                .map(|set| with_serial(set, Some(0)))
                .collect::<Vec<_>>()
        };
        self.tree
            .changed_names(&other.tree)
            .into_iter()
            .all(|name| unnumbered(self, &name) == unnumbered(other, &name))
    }

    /// Applies a change, and returns the names and types of the RRsets that it has removed.
    pub(crate) fn apply(&mut self, change: &ZoneChange) -> Vec<(Name, Rtype)> {
        for (name, sets) in &change.names {
            let old = self.rrsets(name);
            self.totals = self.totals.replacing(name, &old, sets);
            self.memory =
                (self.memory + memory_of(name, sets)).saturating_sub(memory_of(name, &old));
            for set in &old {
                self.origins.remove(name, set.rtype());
            }
            for set in sets {
                self.origins.insert(name, set.rtype(), &set.origin);
            }
        }
        self.serial = change.serial;
        self.serial_base = change.serial_base;
        let names = change.names.iter().map(|(name, sets)| {
            let plain = sets.iter().map(|set| set.rrset.clone()).collect();
            (name.clone(), plain)
        });
        self.set_names(names)
    }

    /// Takes the content of `other`, and returns the RRsets that this has removed. Names that stay
    /// the same keep their nodes, so that the served zone goes on sharing them.
    pub(crate) fn replace(&mut self, mut other: Self) -> Vec<(Name, Rtype)> {
        let mut removed = Vec::new();
        if !self.tree.is_empty() {
            let changed = other
                .tree
                .changed_names(&self.tree)
                .into_iter()
                .map(|name| {
                    let sets = other.tree.rrsets(&name).to_vec();
                    (name, sets)
                });
            removed = self.set_names(changed);
            other.tree = self.tree.clone();
        }
        *self = other;
        removed
    }

    fn set_names(&mut self, names: impl Iterator<Item = (Name, Vec<Rrset>)>) -> Vec<(Name, Rtype)> {
        let mut removed = Vec::new();
        let changed = names.filter(|(name, sets)| {
            let old = self.tree.rrsets(name);
            let gone = old
                .iter()
                .map(Rrset::rtype)
                .filter(|rtype| sets.iter().all(|set| set.rtype() != *rtype));
            removed.extend(gone.map(|rtype| (name.clone(), rtype)));
            old != sets
        });
        self.tree = self.tree.with_names(changed);
        removed
    }

    fn with_origins(&self, name: &Name, sets: &[Rrset]) -> Vec<DynamicRrset> {
        let with_origin = |set: &Rrset| DynamicRrset {
            rrset: with_serial(set, self.serial),
            origin: self.origins.get(name, set.rtype()),
        };
        sets.iter().map(with_origin).collect()
    }
}

impl ZoneTotals {
    /// Returns the totals of the RRsets of one name.
    pub(crate) fn of(name: &Name, sets: &[DynamicRrset]) -> Self {
        let records: usize = sets.iter().map(|it| it.rrset.len()).sum();
        let sizes = sets.iter().map(|it| it.rrset.borrowed().as_wire().len());
        Self {
            records,
            bytes: sizes.sum::<usize>() + records * name.as_wire().len(),
        }
    }

    /// Returns the totals after `new` has replaced `old` at a name.
    pub(crate) fn replacing(self, name: &Name, old: &[DynamicRrset], new: &[DynamicRrset]) -> Self {
        let old = Self::of(name, old);
        let new = Self::of(name, new);
        Self {
            records: (self.records + new.records).saturating_sub(old.records),
            bytes: (self.bytes + new.bytes).saturating_sub(old.bytes),
        }
    }
}

/// Estimates the memory of the RRsets of a name, with their share of the served zone.
pub(crate) fn memory_of(name: &Name, sets: &[DynamicRrset]) -> usize {
    sets.iter()
        .map(|set| rrset_memory(name, set.rrset.borrowed()))
        .sum()
}

fn rrset_memory(name: &Name, set: RrsetRef<'_>) -> usize {
    RRSET_BYTES + (name.as_wire().len() + set.as_wire().len()) * 5 / 4
}

/// Encodes an RRset. No value may exceed 65,535 bytes.
pub(crate) fn encode_rrset<'a>(
    rtype: Rtype,
    ttl: u32,
    values: impl IntoIterator<Item = &'a [u8]>,
) -> Rrset {
    let mut wire = Vec::new();
    for value in values {
        Rrset::write_record(&mut wire, rtype, ttl, value);
    }
    RrsetRef::from_wire(&wire).to_rrset()
}

/// Returns an SOA RRset with another serial, and any other RRset unchanged.
pub(crate) fn with_serial(rrset: &Rrset, serial: Option<u32>) -> Rrset {
    let serial = match serial {
        Some(serial) if rrset.rtype() == Rtype::SOA => serial,
        _ => return rrset.clone(),
    };
    let mut wire = rrset.borrowed().as_wire().to_vec();
    if let Some(numbers) = wire.last_chunk_mut::<SOA_NUMBERS>() {
        numbers[..4].copy_from_slice(&serial.to_be_bytes());
    }
    RrsetRef::from_wire(&wire).to_rrset()
}

/// Returns the serial in the RDATA of an SOA record.
pub(crate) fn soa_serial(rdata: &[u8]) -> Option<u32> {
    let numbers = rdata.last_chunk::<SOA_NUMBERS>()?;
    Some(u32::from_be_bytes(*numbers.first_chunk()?))
}

/// Returns the seconds since 1970.
pub(crate) fn unix_seconds(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).map_or(0, |it| it.as_secs())
}

/// The memory of an RRset without its name and its records.
const RRSET_BYTES: usize = 280;

/// The size of the five numbers that end an SOA record, of which the serial is the first.
const SOA_NUMBERS: usize = 20;
