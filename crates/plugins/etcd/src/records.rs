//! Builds the records of one name from the entries that belong to it.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use portolan_proto::{Name, Rrset, Rtype};

use crate::directive::{LeaseTtlLimits, PLUGIN};
use crate::entry::Entry;
use crate::key::{is_reverse, strip};
use crate::select::shallowest;
use crate::value::{Host, MAX_TTL};

/// The maximum number of records in an answer.
pub(crate) const MAX_RECORDS: usize = 1_000;

/// The size of a record without its owner and its RDATA, in bytes.
const RECORD_OVERHEAD: usize = 10;

/// An RRset and the entries that it comes from.
#[derive(Debug)]
pub(crate) struct RecordSet<'c> {
    pub(crate) rtype: Rtype,
    /// The lowest TTL of the entries (RFC 2181 §5.2).
    pub(crate) ttl: u32,
    /// The distinct RDATA, each with the first entry that provides it, if it comes from a key.
    pub(crate) values: BTreeMap<Cow<'c, [u8]>, Option<&'c Entry>>,
    pub(crate) entries: Vec<&'c Entry>,
    /// An entry whose alias is ignored, because a name has only one (RFC 2181 §10.1).
    ignored_alias: Option<&'c Entry>,
    /// The number of bytes that are left for further records.
    space: usize,
    /// The size of each record without its RDATA.
    overhead: usize,
}

/// The settings that turn entries into the records of one name.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RecordBuilder<'a> {
    pub(crate) owner: &'a Name,
    pub(crate) limits: LeaseTtlLimits,
    /// Whether the rules of `exact` apply.
    pub(crate) is_exact: bool,
}

impl<'c> RecordSet<'c> {
    /// Adds a record, unless the set is full.
    pub(crate) fn add(&mut self, entry: &'c Entry, ttl: u32, rdata: Cow<'c, [u8]>) {
        if !self.values.contains_key(&rdata) {
            if self.values.len() >= MAX_RECORDS {
                return;
            }
            let Some(space) = self.space.checked_sub(self.overhead + rdata.len()) else {
                return;
            };
            self.space = space;
            self.values.insert(rdata, Some(entry));
        }
        self.ttl = self.ttl.min(ttl);
        self.entries.push(entry);
    }

    /// Encodes the records as [`portolan_proto::RrsetRef::from_wire`] reads them.
    pub(crate) fn to_wire(&self) -> Vec<u8> {
        let mut wire = Vec::with_capacity(Rrset::MAX_WIRE - self.space);
        for rdata in self.values.keys() {
            Rrset::write_record(&mut wire, self.rtype, self.ttl, rdata);
        }
        wire
    }
}

impl RecordBuilder<'_> {
    /// Returns all RRsets that `entries` give their owner under the rules of `exact`.
    pub(crate) fn all<'c>(&self, entries: &[&'c Entry], is_apex: bool) -> Vec<RecordSet<'c>> {
        if !is_apex && let Some(alias) = self.alias(entries) {
            return vec![alias];
        }
        let types = [
            Rtype::A,
            Rtype::PTR,
            Rtype::MX,
            Rtype::TXT,
            Rtype::AAAA,
            Rtype::SRV,
        ];
        types
            .into_iter()
            .map(|rtype| self.of_type(rtype, entries))
            .filter(|set| !set.values.is_empty())
            .collect()
    }

    /// Returns the CNAME record if the shallowest entries with a `host` make the owner an alias.
    pub(crate) fn alias<'c>(&self, entries: &[&'c Entry]) -> Option<RecordSet<'c>> {
        let hosts = entries
            .iter()
            .copied()
            .filter(|entry| entry.service.host.is_some());
        let top = shallowest(hosts);
        if is_reverse(self.owner) || top.clone().any(|entry| entry.service.has_address()) {
            return None;
        }
        let mut aliases = top.filter_map(|entry| Some((entry, entry.service.alias_target()?)));
        let (first, target) = aliases.clone().min_by_key(|(it, _)| it.key())?;
        let mut set = self.empty(Rtype::CNAME);
        set.add(first, first.ttl(self.limits), target.as_wire().into());
        set.ignored_alias = aliases
            .find(|(_, it)| *it != target)
            .map(|(entry, _)| entry);
        Some(set)
    }

    /// Logs once that the entries of an [alias](Self::alias) have different targets.
    pub(crate) fn warn_of_conflict(&self, alias: &RecordSet<'_>) {
        if let (Some(used), Some(ignored)) = (alias.entries.first(), alias.ignored_alias)
            && !ignored.is_conflict_logged.swap(true, Ordering::Relaxed)
        {
            tracing::warn!(
                plugin = PLUGIN,
                name = %self.owner,
                key = ignored.key_text(),
                used = used.key_text(),
                "ignored a second alias"
            );
        }
    }

    /// Returns the records of one type, other than CNAME.
    pub(crate) fn of_type<'c>(&self, rtype: Rtype, entries: &[&'c Entry]) -> RecordSet<'c> {
        if rtype == Rtype::SRV {
            return self.services(entries);
        }
        let mut set = self.empty(rtype);
        for entry in entries {
            if let Some(rdata) = self.rdata(rtype, entry) {
                set.add(entry, entry.ttl(self.limits), rdata);
            }
        }
        set
    }

    pub(crate) fn empty<'c>(&self, rtype: Rtype) -> RecordSet<'c> {
        RecordSet {
            rtype,
            ttl: MAX_TTL,
            values: BTreeMap::new(),
            entries: Vec::new(),
            ignored_alias: None,
            space: Rrset::MAX_WIRE,
            overhead: self.owner.as_wire().len() + RECORD_OVERHEAD,
        }
    }

    /// Returns the name that an SRV, MX or NS record of the entry points to.
    pub(crate) fn target(&self, entry: &Entry) -> Option<Name> {
        Some(match entry.service.host.as_ref()? {
            // With `exact`, `targetstrip` selects the owner and says nothing about `host`.
            Host::Name(name) if self.is_exact => (**name).clone(),
            Host::Name(name) => strip(name, entry.service.target_strip),
            Host::V4(_) | Host::V6(_) => entry.owner(),
        })
    }

    fn rdata<'c>(&self, rtype: Rtype, entry: &'c Entry) -> Option<Cow<'c, [u8]>> {
        let service = &entry.service;
        match (rtype, &service.host) {
            (Rtype::A | Rtype::AAAA, _) => service.address(rtype).map(Cow::from),
            (Rtype::TXT, _) => service.text.as_deref().map(Cow::from),
            (Rtype::MX, _) if service.is_mail => {
                let preference = service.priority.to_be_bytes();
                let target = self.target(entry)?;
                Some([&preference, target.as_wire()].concat().into())
            }
            (Rtype::PTR, Some(Host::Name(name))) if is_reverse(self.owner) => {
                let is_own = entry.name() == *self.owner || entry.owner() == *self.owner;
                is_own.then(|| name.as_wire().into())
            }
            _ => None,
        }
    }

    /// Returns the SRV records (RFC 2782). Each weight is a percentage within its priority.
    fn services<'c>(&self, entries: &[&'c Entry]) -> RecordSet<'c> {
        // A zone would otherwise have an SRV record with port 0 beside every address.
        let entries = entries
            .iter()
            .filter(|it| !self.is_exact || it.service.port != 0);
        let mut totals: BTreeMap<u16, u64> = BTreeMap::new();
        // Entries with the same target and port make one record, with the sum of their weights.
        let mut targets: BTreeMap<(u16, u16, Name), Vec<&Entry>> = BTreeMap::new();
        for entry in entries {
            let service = &entry.service;
            if let Some(target) = self.target(entry) {
                *totals.entry(service.priority).or_default() += u64::from(service.weight);
                let record = (service.priority, service.port, target);
                targets.entry(record).or_default().push(entry);
            }
        }
        let mut set = self.empty(Rtype::SRV);
        for ((priority, port, target), entries) in targets {
            let weight: u64 = entries.iter().map(|it| u64::from(it.service.weight)).sum();
            let percent = totals
                .get(&priority)
                .and_then(|total| (weight * 100).checked_div(*total))
                .and_then(|percent| u16::try_from(percent).ok());
            let numbers = [priority, percent.unwrap_or(0).max(1), port].map(u16::to_be_bytes);
            let rdata = [numbers.as_flattened(), target.as_wire()].concat();
            for entry in entries {
                set.add(entry, entry.ttl(self.limits), rdata.clone().into());
            }
        }
        set
    }
}
