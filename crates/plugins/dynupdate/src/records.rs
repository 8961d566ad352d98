//! The dynamic records of a zone, and changes to them.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use portolan_proto::{Name, Rrset, RrsetRef, Rtype};
use portolan_runtime::clock::wall_time;

/// A dynamic RRset with the origin of its last change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DynamicRrset {
    /// The records.
    pub rrset: Rrset,
    /// The author, time and client of the last change.
    pub origin: Arc<ChangeOrigin>,
}

/// The author, time and client of a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeOrigin {
    /// The author, such as `key dhcp`, `seed file` or the author of a [`crate::RecordEdit`].
    pub author: String,
    /// The time, in whole seconds.
    pub time: SystemTime,
    /// The address of the client, unless the change was made on this host without a network.
    pub client: Option<IpAddr>,
}

/// All dynamic records of one zone.
#[derive(Debug, Default)]
pub(crate) struct ZoneRecords {
    /// The RRsets of each name, sorted by type and never empty.
    pub(crate) names: BTreeMap<Name, Vec<DynamicRrset>>,
    /// The stored serial, or `None` while the store has never contained the zone.
    pub(crate) serial: Option<u32>,
    pub(crate) totals: ZoneTotals,
}

/// The number and size of some records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ZoneTotals {
    pub(crate) records: usize,
    /// The size in uncompressed wire form.
    pub(crate) bytes: usize,
}

/// An atomic change to a zone, or its whole content.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ZoneChange {
    /// Whether all names that `names` does not list are removed.
    pub(crate) replaces_all: bool,
    /// The new RRsets of each changed name, sorted by type. An empty list removes the name.
    pub(crate) names: BTreeMap<Name, Vec<DynamicRrset>>,
    /// The serial after the change. `None` means that the store does not contain the zone.
    pub(crate) serial: Option<u32>,
}

impl DynamicRrset {
    /// Returns the type of the records.
    pub fn rtype(&self) -> Rtype {
        self.rrset.rtype()
    }

    /// Returns a digest of the TTL and the values, which is suitable as an HTTP entity tag.
    pub fn version(&self) -> String {
        let mut values: Vec<&[u8]> = self.rrset.borrowed().rdata().collect();
        values.sort_unstable();
        let mut hasher = DefaultHasher::new();
        (self.rrset.ttl(), values).hash(&mut hasher);
        format!("{:016x}", hasher.finish())
    }
}

impl ChangeOrigin {
    /// Creates the origin of a change that is made now.
    pub(crate) fn now(author: impl Into<String>, client: Option<IpAddr>) -> Arc<Self> {
        Arc::new(Self {
            author: author.into(),
            time: UNIX_EPOCH + Duration::from_secs(unix_seconds(wall_time())),
            client: client.map(|address| address.to_canonical()),
        })
    }
}

impl ZoneRecords {
    /// Returns the RRsets of a name. The serial within an SOA record may be out of date.
    pub(crate) fn rrsets(&self, name: &Name) -> &[DynamicRrset] {
        self.names.get(name).map_or(&[], Vec::as_slice)
    }

    /// Returns whether the zone's SOA record is dynamic, because it came from a seed file.
    pub(crate) fn is_seeded(&self, apex: &Name) -> bool {
        self.rrsets(apex).iter().any(|it| it.rtype() == Rtype::SOA)
    }

    /// Applies a change, and returns the previous RRsets of each name that differs now.
    pub(crate) fn apply(&mut self, change: &ZoneChange) -> Vec<(Name, Vec<DynamicRrset>)> {
        let mut removed = Vec::new();
        if change.replaces_all {
            let names = self.names.keys();
            removed.extend(names.filter(|it| !change.names.contains_key(*it)).cloned());
        }
        let removed = removed.iter().map(|name| (name, &[][..]));
        let listed = change.names.iter().map(|(name, sets)| (name, &sets[..]));
        let mut previous = Vec::new();
        for (name, sets) in removed.chain(listed) {
            if self.rrsets(name) == sets {
                continue;
            }
            let old = match sets.is_empty() {
                true => self.names.remove(name),
                false => self.names.insert(name.clone(), sets.to_vec()),
            };
            let old = old.unwrap_or_default();
            self.totals = self.totals.replacing(name, &old, sets);
            previous.push((name.clone(), old));
        }
        self.serial = change.serial;
        previous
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
        let (old, new) = (Self::of(name, old), Self::of(name, new));
        Self {
            records: (self.records + new.records).saturating_sub(old.records),
            bytes: (self.bytes + new.bytes).saturating_sub(old.bytes),
        }
    }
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
    let Some(serial) = serial.filter(|_| rrset.rtype() == Rtype::SOA) else {
        return rrset.clone();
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

/// The size of the five numbers that end an SOA record, of which the serial is the first.
const SOA_NUMBERS: usize = 20;
