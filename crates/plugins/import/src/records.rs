//! The local records and rewrites, which become custom records.

use std::collections::BTreeMap;
use std::net::IpAddr;

use anyhow::{Context as _, ensure};
use portolan_household::Setting;
use portolan_household::record::{CustomRrset, MAX_RECORDS, RecordOwners};
use portolan_household::rule::dotted;
use portolan_proto::{Name, Rdata};

use super::notes::ImportNotes;

/// The custom records, by name.
#[derive(Default)]
pub(super) struct ImportedRecords {
    names: BTreeMap<Name, Vec<CustomRrset>>,
    owners: RecordOwners,
    count: usize,
}

const DEFAULT_TTL: u32 = 60;

impl ImportedRecords {
    /// Adds a record whose value is an address, or else the target of an alias.
    pub(super) fn add(&mut self, name: &str, value: &str, ttl: Option<u32>) -> anyhow::Result<()> {
        let name = host_name(name)?;
        let value = match value.trim_end_matches('.').parse() {
            Ok(IpAddr::V4(address)) => Rdata::A(address),
            Ok(IpAddr::V6(address)) => Rdata::Aaaa(address),
            Err(_) => Rdata::Cname(host_name(value)?),
        };
        self.insert(name, value, ttl)
    }

    fn insert(&mut self, name: Name, value: Rdata, ttl: Option<u32>) -> anyhow::Result<()> {
        ensure!(
            self.count < MAX_RECORDS,
            "the limit of {MAX_RECORDS} records is reached; use the hosts directive"
        );
        let rtype = value.rtype();
        let known = self
            .names
            .get(&name)
            .into_iter()
            .flatten()
            .find(|records| records.rtype == rtype);
        let empty = CustomRrset {
            name: name.clone(),
            rtype,
            ttl: DEFAULT_TTL,
            values: Vec::new(),
            time: 0,
        };
        let mut records = known.cloned().unwrap_or(empty);
        records.ttl = ttl.unwrap_or(records.ttl);
        let position = records.values.binary_search(&value).err();
        if let Some(position) = position {
            records.values.insert(position, value);
        }
        records.check()?;
        self.owners.admit(&records)?;
        self.count += usize::from(position.is_some());
        let same_name = self.names.entry(name).or_default();
        same_name.retain(|other| other.rtype != rtype);
        same_name.push(records);
        Ok(())
    }

    /// Adds a record for a name and for its subdomains.
    pub(super) fn add_domain(&mut self, name: &str, value: &str) -> anyhow::Result<()> {
        self.add(name, value, None)?;
        self.add(&format!("*.{name}"), value, None)
    }

    /// Returns the addresses of a name, as text.
    pub(super) fn addresses(&self, name: &str) -> Option<Vec<String>> {
        let records = self.names.get(&host_name(name).ok()?)?;
        let addresses: Vec<_> = records
            .iter()
            .flat_map(CustomRrset::addresses)
            .map(|address| address.to_string())
            .collect();
        (!addresses.is_empty()).then_some(addresses)
    }

    /// Returns whether a name has records of its own.
    pub(super) fn has(&self, name: &Name) -> bool {
        self.names.contains_key(name)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &CustomRrset> {
        self.names.values().flatten()
    }

    pub(super) fn remove(&mut self, name: &Name) {
        let removed = self.names.remove(name).into_iter().flatten();
        self.count -= removed.map(|records| records.values.len()).sum::<usize>();
    }

    /// Returns the closest wildcard above a name. The search ends at a domain that `is_boundary`.
    pub(super) fn wildcard_above(
        &self,
        name: &Name,
        is_boundary: impl Fn(&Name) -> bool,
    ) -> Option<Name> {
        name.ancestors()
            .take_while(|domain| !is_boundary(domain))
            .filter_map(|domain| domain.parent()?.wildcard_child())
            .find(|wildcard| self.has(wildcard))
    }

    /// Gives the names below `domain` the records of a wildcard, unless they have a wildcard of their own.
    pub(super) fn repeat_wildcard(&mut self, wildcard: &Name, domain: &Name) -> anyhow::Result<()> {
        let Some(copy) = domain.wildcard_child().filter(|copy| !self.has(copy)) else {
            return Ok(());
        };
        for records in self.names.get(wildcard).cloned().unwrap_or_default() {
            for value in records.values {
                self.insert(copy.clone(), value, Some(records.ttl))?;
            }
        }
        Ok(())
    }

    /// Repeats each wildcard below the names with records of their own. It reached there in the old
    /// server, but does not here (RFC 4592 §2.2.1). It never reached into a domain that `is_boundary`.
    pub(super) fn fill_wildcard_gaps(
        &mut self,
        is_boundary: impl Fn(&Name) -> bool,
        notes: &mut ImportNotes,
    ) {
        let names: Vec<_> = self
            .names
            .keys()
            .filter(|name| !name.is_wildcard())
            .cloned()
            .collect();
        for name in names {
            if let Some(wildcard) = self.wildcard_above(&name, &is_boundary) {
                notes.check(
                    format_args!("record {} below {}", dotted(&wildcard), dotted(&name)),
                    self.repeat_wildcard(&wildcard, &name),
                );
            }
        }
    }

    pub(super) fn len(&self) -> usize {
        self.count
    }

    pub(super) fn settings(&self) -> impl Iterator<Item = Setting> {
        self.all().cloned().map(Setting::Records)
    }
}

/// Splits a line of a hosts file into its address and its names.
pub(super) fn hosts_line(line: &str) -> Option<(IpAddr, Vec<&str>)> {
    let mut words = line.split('#').next()?.split_whitespace();
    let address = words.next()?.parse().ok()?;
    let names: Vec<_> = words.collect();
    (!names.is_empty()).then_some((address, names))
}

/// Parses a host name, which may be a wildcard.
pub(super) fn host_name(text: &str) -> anyhow::Result<Name> {
    Name::from_host(text)
        .ok()
        .filter(|name| !name.is_root())
        .with_context(|| format!("{text:?} is not a host name; correct it, and import again"))
}

/// Parses a host name that is not a wildcard.
pub(super) fn domain_name(text: &str) -> anyhow::Result<Name> {
    let name = host_name(text)?;
    ensure!(
        !name.is_wildcard(),
        "a wildcard is not possible here; remove the *, and import again"
    );
    Ok(name)
}
