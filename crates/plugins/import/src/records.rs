//! The local records and rewrites, which become custom records.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::successors;
use std::net::IpAddr;

use anyhow::{Context as _, ensure};
use portolan_proto::{Name, Rtype};
use serde_json::json;

use super::notes::ImportNotes;

/// The custom records, by name.
#[derive(Default)]
pub(super) struct ImportedRecords {
    names: BTreeMap<Name, NameRecords>,
    count: usize,
}

/// The records of one name, which has either an alias or addresses.
#[derive(Default)]
struct NameRecords {
    alias: Option<Name>,
    addresses: BTreeSet<IpAddr>,
    ttl: Option<u32>,
}

/// The limits of the `custom-records` directive.
const MAX_RECORDS: usize = 10_000;
const MAX_VALUES: usize = 16;
const MAX_CHAIN: usize = 32;

const DEFAULT_TTL: u32 = 60;

impl ImportedRecords {
    /// Adds a record whose value is an address, or else the target of an alias.
    pub(super) fn add(&mut self, name: &str, value: &str, ttl: Option<u32>) -> anyhow::Result<()> {
        const CONFLICT: &str =
            "a name with an alias can have no other record; choose one with portolan record set";
        ensure!(
            self.count < MAX_RECORDS,
            "the limit of {MAX_RECORDS} records is reached; use the hosts directive"
        );
        let name = host_name(name)?;
        let records = if let Ok(address) = value.trim_end_matches('.').parse() {
            let records = self.names.entry(name).or_default();
            ensure!(records.alias.is_none(), CONFLICT);
            ensure!(
                records.addresses.len() < MAX_VALUES,
                "a name can have {MAX_VALUES} addresses; use the hosts directive"
            );
            self.count += usize::from(records.addresses.insert(address));
            records
        } else {
            let target = host_name(value)?;
            let chain = successors(Some(&target), |name| self.names.get(*name)?.alias.as_ref());
            ensure!(
                chain.take(MAX_CHAIN).all(|later| *later != name),
                "the alias leads back to itself; give it another target with portolan record set"
            );
            let records = self.names.entry(name).or_default();
            ensure!(
                records.addresses.is_empty() && records.alias.iter().all(|alias| *alias == target),
                CONFLICT
            );
            self.count += usize::from(records.alias.replace(target).is_none());
            records
        };
        records.ttl = ttl.or(records.ttl);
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
        let addresses = records.addresses.iter().map(ToString::to_string);
        records.alias.is_none().then(|| addresses.collect())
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

    pub(super) fn settings(&self) -> impl Iterator<Item = (String, String)> {
        self.names.iter().flat_map(|(name, records)| {
            let (ipv4, ipv6): (Vec<IpAddr>, _) =
                records.addresses.iter().partition(|it| it.is_ipv4());
            let aliases = Vec::from_iter(records.alias.iter().map(ToString::to_string));
            let sets = [
                (Rtype::A, json!(ipv4)),
                (Rtype::AAAA, json!(ipv6)),
                (Rtype::CNAME, json!(aliases)),
            ];
            let sets = sets
                .into_iter()
                .filter(|(_, values)| values.get(0).is_some());
            sets.map(move |(rtype, values)| {
                let stored = json!({"ttl": records.ttl.unwrap_or(DEFAULT_TTL), "values": values});
                (format!("record/{name} {rtype}"), stored.to_string())
            })
        })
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
