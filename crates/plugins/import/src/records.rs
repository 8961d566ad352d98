//! The local records and rewrites, which become custom records.

use std::collections::BTreeMap;
use std::iter::successors;
use std::net::IpAddr;

use anyhow::{Context as _, ensure};
use portolan_household::Setting;
use portolan_household::record::{CustomRrset, MAX_RECORDS, RecordOwners};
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
        ensure!(
            self.count < MAX_RECORDS,
            "the limit of {MAX_RECORDS} records is reached; use the hosts directive"
        );
        let name = host_name(name)?;
        let value = match value.trim_end_matches('.').parse() {
            Ok(IpAddr::V4(address)) => Rdata::A(address),
            Ok(IpAddr::V6(address)) => Rdata::Aaaa(address),
            Err(_) => Rdata::Cname(host_name(value)?),
        };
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
        let addresses = Vec::from_iter(
            records
                .iter()
                .flat_map(CustomRrset::addresses)
                .map(|address| address.to_string()),
        );
        (!addresses.is_empty()).then_some(addresses)
    }

    /// Returns whether a name has records, of its own or from a wildcard.
    pub(super) fn covers(&self, name: &Name) -> bool {
        let parents = successors(name.parent(), Name::parent);
        let mut wildcards = parents.filter_map(|parent| parent.wildcard_child());
        self.names.contains_key(name) || wildcards.any(|name| self.names.contains_key(&name))
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &Name> {
        self.names.keys()
    }

    /// Reports the records that keep a wildcard from the names below them.
    pub(super) fn report_wildcard_gaps(&self, notes: &mut ImportNotes) {
        let wildcard_of = |domain: &Name| {
            domain
                .wildcard_child()
                .filter(|child| self.names.contains_key(child))
        };
        for name in self.names().filter(|name| !name.is_wildcard()) {
            let mut parents = successors(name.parent(), Name::parent);
            if wildcard_of(name).is_none()
                && let Some(wildcard) = parents.find_map(|parent| wildcard_of(&parent))
            {
                let advice = format_args!(
                    "it no longer answers the names below {name}, which has its own record; add a wildcard for them with portolan record set"
                );
                notes.differs(format_args!("record {wildcard}"), advice);
            }
        }
    }

    pub(super) fn len(&self) -> usize {
        self.count
    }

    pub(super) fn settings(&self) -> impl Iterator<Item = Setting> {
        self.names.values().flatten().cloned().map(Setting::Records)
    }
}

/// Splits a line of a hosts file into its address and its names.
pub(super) fn hosts_line(line: &str) -> Option<(IpAddr, Vec<&str>)> {
    let mut words = line.split('#').next()?.split_whitespace();
    let (address, names) = (words.next()?.parse().ok()?, Vec::from_iter(words));
    (!names.is_empty()).then_some((address, names))
}

/// Parses a host name, which may be a wildcard.
pub(super) fn host_name(text: &str) -> anyhow::Result<Name> {
    let name = Name::from_host(text).ok().filter(|name| !name.is_root());
    name.with_context(|| format!("{text:?} is not a host name; correct it, and import again"))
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
