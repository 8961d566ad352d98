//! Looks one name up in the copy, by the rules of SkyDNS.
//!
//! A name in `host` makes an alias for all types, unless the key has `port` or `mail`, or another
//! key with no more labels has an address. The apex and reverse names are never aliases.
//!
//! These answers differ from those of CoreDNS 1.8.4:
//!
//! | Case | CoreDNS | Here |
//! |---|---|---|
//! | A key and keys below it | Only the keys below it answer. | All of them answer. |
//! | A key below a wildcard | Unknown names get NXDOMAIN. | The key answers for them. |
//! | An alias that also has `text` | An A query gets no records. | The name is an alias. |
//! | A CNAME or TXT query for a name with keys below it | NXDOMAIN | Their records |
//! | An address that also has `text` | There is no TXT record. | There are both records. |
//! | Two aliases at one name | Two CNAME records | That of the first key, and a warning |
//! | An alias of a missing name | The answer is empty. | The CNAME record, with NXDOMAIN |
//! | Invalid JSON beside a valid key | SERVFAIL | The valid key answers. |
//! | A port above 65535 | The number wraps around. | The key is skipped. |

use std::collections::BTreeSet;

use portolan_proto::{Name, Rtype};

use super::{MAX_LINKS, NAME_SERVER_LABELS};
use crate::copy::KeyCopy;
use crate::directive::EtcdDirective;
use crate::entry::{DEFAULT_TTL, Entry};
use crate::key::{is_reverse, path_of, prepend};
use crate::records::{RecordBuilder, RecordSet};
use crate::select::{KeyPattern, Selection, agreed_group, retain_group, shallowest};

/// The labels below the apex whose keys, if there are any, hold the addresses of the apex.
const APEX_LABELS: &[u8] = b"\x04apex\x03dns";

/// The types that can answer a query of type ANY, which gets one RRset (RFC 8482 §4.1).
const ANY_TYPES: [Rtype; 5] = [Rtype::PTR, Rtype::A, Rtype::AAAA, Rtype::TXT, Rtype::SRV];

/// The lookups of one query, which share a limit on their work.
#[derive(Debug)]
pub(crate) struct Resolver<'c> {
    pub(super) copy: &'c KeyCopy,
    pub(super) directive: &'c EtcdDirective,
    /// The number of keys that may still be examined.
    pub(super) budget: usize,
    /// Whether every selection so far has examined all of its keys.
    pub(crate) is_complete: bool,
}

/// The result of looking up one name.
#[derive(Debug)]
pub(crate) enum Lookup<'c> {
    /// The records of the queried type, of which there may be none, or else a CNAME record.
    Found(RecordSet<'c>),
    /// No key matches.
    Missing,
    /// No key matches among those that could be examined, but others might.
    TooBroad,
}

/// The entries that a name selects for one type.
enum Selected<'c> {
    Alias(RecordSet<'c>),
    /// The entries, of which there are none only if the name has no keys.
    Entries(Vec<&'c Entry>),
    TooBroad,
}

impl<'c> Resolver<'c> {
    /// Creates a resolver that examines at most `budget` keys.
    pub(crate) fn new(copy: &'c KeyCopy, directive: &'c EtcdDirective, budget: usize) -> Self {
        Self {
            copy,
            directive,
            budget,
            is_complete: true,
        }
    }

    /// Looks up a name within the zone `apex`.
    pub(crate) fn look_up(&mut self, apex: &Name, name: &Name, qtype: Rtype) -> Lookup<'c> {
        let builder = self.builder(name);
        match qtype {
            Rtype::SOA if name == apex => return Lookup::Found(self.soa(apex)),
            Rtype::NS if name == apex => return Lookup::Found(self.name_servers(apex)),
            _ => {}
        }
        let entries = match self.select_for(apex, name, qtype) {
            Selected::Alias(alias) => return Lookup::Found(alias),
            Selected::Entries(entries) if entries.is_empty() => return Lookup::Missing,
            Selected::Entries(entries) => entries,
            Selected::TooBroad => return Lookup::TooBroad,
        };
        Lookup::Found(match qtype {
            Rtype::A | Rtype::AAAA => self.addresses(apex, name, qtype, &entries),
            Rtype::ANY => ANY_TYPES
                .iter()
                .map(|rtype| builder.of_type(*rtype, &entries))
                .find(|set| !set.values.is_empty())
                .unwrap_or_else(|| builder.empty(qtype)),
            _ => builder.of_type(qtype, &entries),
        })
    }

    pub(super) fn builder<'n>(&self, owner: &'n Name) -> RecordBuilder<'n> {
        RecordBuilder {
            owner,
            limits: self.directive.lease_ttl,
            is_exact: false,
        }
    }

    /// Selects the keys of a name, or else those of the wildcard that covers it, and applies the
    /// rules for groups and aliases.
    fn select_for(&mut self, apex: &Name, name: &Name, qtype: Rtype) -> Selected<'c> {
        let has_own_keys = name == apex && matches!(qtype, Rtype::A | Rtype::AAAA);
        let own = has_own_keys.then(|| prepend(APEX_LABELS, apex)).flatten();
        let mut pattern = match own.filter(|own| self.exists(own)) {
            Some(own) => KeyPattern::literal(&own),
            None => KeyPattern::of_query(name, apex),
        };
        let mut selection = self.select(&pattern, Rtype::ANY);
        if selection.entries.is_empty()
            && selection.is_complete
            && let Some(wildcard) = self.copy.wildcard(apex, name)
        {
            pattern = KeyPattern::literal(&wildcard);
            selection = self.select(&pattern, Rtype::ANY);
        }
        let mut entries = selection.entries;
        let first = entries.first().copied();
        if !selection.is_complete {
            // Of a partial selection, only the name's own keys are known to be the shallowest.
            entries.retain(|entry| entry.path() == pattern.path);
        }
        let group = agreed_group(&entries);
        retain_group(&mut entries, group);
        // An alias further down is just one of the services below the name.
        let is_one_of_many = |alias: &RecordSet<'_>| {
            qtype == Rtype::SRV
                && alias.entries.iter().all(|it| it.path() != pattern.path)
                && entries.iter().any(|it| it.service.port != 0)
        };
        if name != apex
            && let Some(alias) = self.builder(name).alias(&entries)
            && !is_one_of_many(&alias)
        {
            return Selected::Alias(alias);
        }
        if !selection.is_complete {
            let typed = self.select(&pattern, qtype);
            entries = typed.entries;
            retain_group(&mut entries, group);
            if entries.is_empty() {
                // NODATA is certain only if all keys of the type have been examined.
                return match first {
                    Some(first) if typed.is_complete => Selected::Entries(vec![first]),
                    _ => Selected::TooBroad,
                };
            }
        }
        Selected::Entries(entries)
    }

    fn select(&mut self, pattern: &KeyPattern, qtype: Rtype) -> Selection<'c> {
        let selection = pattern.select(self.copy.candidates(qtype), &mut self.budget);
        self.is_complete &= selection.is_complete;
        selection
    }

    fn exists(&self, name: &Name) -> bool {
        self.copy.valid.subtree(&path_of(name)).next().is_some()
    }

    /// Returns the addresses of `entries` and of the names that they point to.
    fn addresses(
        &mut self,
        apex: &Name,
        name: &Name,
        qtype: Rtype,
        entries: &[&'c Entry],
    ) -> RecordSet<'c> {
        let builder = self.builder(name);
        let mut set = builder.of_type(qtype, entries);
        if is_reverse(name) {
            return set;
        }
        self.add_target_addresses(&mut set, entries, name);
        if !set.values.is_empty() || name == apex {
            return set;
        }
        // The addresses of a target in another zone can only be given through a CNAME record.
        let hosts = entries
            .iter()
            .copied()
            .filter(|entry| entry.service.host.is_some());
        let top = shallowest(hosts);
        if entries.iter().all(|entry| !entry.service.has_address())
            && let Some(entry) = top.min_by_key(|entry| entry.key())
            && let Some(target) = entry.service.host_name()
            && !target.is_root()
            && self.directive.zone_of(target).is_none()
        {
            set = builder.empty(Rtype::CNAME);
            set.add(entry, entry.ttl(builder.limits), target.as_wire().into());
        }
        set
    }

    /// Adds the addresses of the names in the `host` fields of `entries`, breadth first.
    fn add_target_addresses(
        &mut self,
        set: &mut RecordSet<'c>,
        entries: &[&'c Entry],
        name: &Name,
    ) {
        let limits = self.directive.lease_ttl;
        let link = |entry: &'c Entry, ttl: u32| {
            Some((entry.service.host_name()?, ttl.min(entry.ttl(limits))))
        };
        let mut links: Vec<_> = entries.iter().filter_map(|it| link(it, u32::MAX)).collect();
        let mut visited = BTreeSet::new();
        for _ in 0..MAX_LINKS {
            for (target, ttl) in std::mem::take(&mut links) {
                let Some(apex) = self.directive.zone_of(target) else {
                    continue;
                };
                if self.budget == 0 || target == name || !visited.insert(target) {
                    self.is_complete &= self.budget > 0;
                    continue;
                }
                let entries = match self.select_for(apex, target, set.rtype) {
                    Selected::Alias(alias) => alias.entries,
                    Selected::Entries(entries) => entries,
                    Selected::TooBroad => continue,
                };
                for entry in entries {
                    if let Some(address) = entry.service.address(set.rtype) {
                        set.add(entry, ttl.min(entry.ttl(limits)), address.into());
                    }
                    links.extend(link(entry, ttl));
                }
            }
        }
    }

    /// Returns the NS records of a zone: the names of the address keys below `ns.dns.ZONE`, or
    /// else that name itself.
    fn name_servers(&mut self, apex: &Name) -> RecordSet<'c> {
        let mut set = self.builder(apex).empty(Rtype::NS);
        let name = prepend(NAME_SERVER_LABELS, apex).unwrap_or_else(|| apex.clone());
        for entry in self.select(&KeyPattern::literal(&name), Rtype::SRV).entries {
            if entry.service.has_address() {
                let target = entry.owner().as_wire().to_vec();
                set.add(entry, entry.ttl(self.directive.lease_ttl), target.into());
            }
        }
        if set.values.is_empty() {
            set.ttl = DEFAULT_TTL;
            set.values.insert(name.as_wire().to_vec().into(), None);
        }
        set
    }
}
