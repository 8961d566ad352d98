//! Merges the desired records of all sources into one goal per name.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use portolan_proto::{Name, Rdata, Rtype};
use portolan_table::{DesiredRecord, ProviderProperties};

use super::{
    AddressRange, NamePublishStatusKind, NameSkipReason, PublishPlanSettings, PublishedRrset,
    ZoneContent,
};
use crate::ownership;

/// The value that is published instead of addresses that may not be published.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SubstituteTarget {
    /// These addresses are published instead. The list is empty while the host's public address is
    /// unknown, and `0.0.0.0` or `::` means that the address of that family is unknown.
    Addresses(Vec<IpAddr>),
    /// A CNAME record that points to this name.
    Alias(Name),
}

/// The desired names of a zone, grouped by whether they can be published.
#[derive(Debug, Default)]
pub(super) struct DesiredZoneNames<'w> {
    /// The names that have records to publish, sorted.
    wanted: Vec<&'w Name>,
    /// Desired names whose existing records must stay unchanged.
    pub(super) untouched: BTreeSet<Name>,
    /// Names that are not published, with the reason.
    pub(super) skipped: BTreeMap<Name, NameSkipReason>,
}

/// The records that one name should have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum DesiredNameRecords {
    /// Address or PTR records, by type.
    Addresses(BTreeMap<Rtype, PublishedRrset>),
    /// A CNAME record.
    Alias {
        /// The acceptable CNAME targets. One that is already in the zone is preferred.
        targets: BTreeSet<Name>,
        /// The CNAME RRset's TTL and provider options, with no target filled in yet.
        empty: PublishedRrset,
    },
}

/// The desired records of all sources for one name, merged.
#[derive(Debug, Default)]
struct MergedDesiredRecords {
    /// The values to publish.
    data: BTreeSet<Rdata>,
    /// Whether some addresses may not be published.
    has_private: bool,
    /// Whether there are values of a type that is not published.
    has_other_type: bool,
    /// The address record types (A, AAAA) for which a source does not know the address yet.
    unknown: BTreeSet<Rtype>,
    /// The lowest TTL of the merged records in seconds, or `None` before the first is added.
    ttl: Option<u32>,
    /// Whether any source wants Cloudflare to proxy the name, or `None` if no source specifies it.
    proxied: Option<bool>,
    provider_specific: ProviderProperties,
}

/// The explanation shown for a name that is skipped because the configuration excludes its record
/// type.
pub(crate) const OTHER_TYPE: &str = "'types' does not include its type";

/// The explanations shown for a name that is skipped because it is in none of the publisher's
/// zones.
pub(crate) const NO_ZONE_REASONS: [&str; 2] = [NO_ZONE, FILTERED];

const NO_ZONE: &str = "it is in none of the zones";

const FILTERED: &str = "the provider's filter excludes it";

impl<'w> DesiredZoneNames<'w> {
    /// Merges the desired records of a zone by name, and passes the records that each name should
    /// have to `each`, along with the types whose addresses are unknown. The results are not
    /// collected, to save memory.
    pub(super) fn merge(
        desired: impl IntoIterator<Item = &'w DesiredRecord>,
        zone: &dyn ZoneContent,
        settings: &PublishPlanSettings,
        mut each: impl FnMut(&Name, DesiredNameRecords, &BTreeSet<Rtype>),
    ) -> Self {
        let mut within = Vec::new();
        let mut goals = Self::default();
        for record in desired {
            if !record.name.is_within(zone.apex()) {
                goals.skip(&record.name, NamePublishStatusKind::Outside, NO_ZONE);
            } else if !settings.scope.contains(&record.name) {
                goals.skip(
                    &record.name,
                    NamePublishStatusKind::Outside,
                    "the configuration excludes it",
                );
            } else if !zone.accepts(&record.name) {
                goals.skip(&record.name, NamePublishStatusKind::Outside, FILTERED);
            } else {
                within.push(record);
            }
        }
        within.sort_by_key(|&record| &record.name);
        for desired in within.chunk_by(|one, other| one.name == other.name) {
            let name = &desired[0].name;
            let mut merged = MergedDesiredRecords::default();
            for record in desired {
                merged.add(record, settings);
            }
            let count = merged.data.len();
            merged
                .data
                .retain(|value| ownership::publishable_types(name).any(|it| it == value.rtype()));
            merged.has_other_type |= merged.data.len() < count;
            // The ownership name for CNAME is the longest.
            let ownership_name = settings.ownership_names.name_for(name, Rtype::CNAME);
            // With a suffix, the ownership record is a sibling of its name, so that of an apex lies
            // in another zone.
            let fits = |candidate: Name| {
                if candidate.is_within(name) || name.is_wildcard() {
                    return true;
                }
                candidate.is_within(zone.apex()) && zone.accepts(&candidate)
            };
            if !ownership_name.is_some_and(fits) {
                let why = "the name of its ownership record would be too long or outside the zone";
                goals.untouched.insert(name.clone());
                goals.skip(name, NamePublishStatusKind::Outside, why);
            } else if merged.has_private
                && settings.target == Some(SubstituteTarget::Addresses(Vec::new()))
            {
                goals.untouched.insert(name.clone());
                goals.skip(
                    name,
                    NamePublishStatusKind::Waiting,
                    "the public address is not known yet",
                );
            } else if merged.data.is_empty() && merged.has_other_type {
                goals.untouched.insert(name.clone());
                goals.skip(name, NamePublishStatusKind::Outside, OTHER_TYPE);
            } else if merged.data.is_empty() && !merged.has_private {
                goals.untouched.insert(name.clone());
                goals.skip(
                    name,
                    NamePublishStatusKind::Waiting,
                    "it has no usable address yet",
                );
            } else if merged.data.is_empty() {
                let why = "it has only addresses that are not published, such as private ones: set \
                     'target'";
                goals.skip(name, NamePublishStatusKind::Private, why);
            } else {
                goals.wanted.push(name);
                let unknown = std::mem::take(&mut merged.unknown);
                each(name, merged.into_goal(name, settings), &unknown);
            }
        }
        goals
    }

    pub(super) fn contains(&self, name: &Name) -> bool {
        self.wanted.binary_search(&name).is_ok()
    }

    /// Records that a name is not published, and why.
    fn skip(&mut self, name: &Name, state: NamePublishStatusKind, why: &str) {
        let why = why.to_owned();
        self.skipped
            .insert(name.clone(), NameSkipReason { state, why });
    }
}

/// Returns the values that would be published for one desired record, and their TTL.
pub(crate) fn published_values(
    record: &DesiredRecord,
    settings: &PublishPlanSettings,
) -> (BTreeSet<Rdata>, u32) {
    let mut merged = MergedDesiredRecords::default();
    if settings.scope.contains(&record.name) {
        merged.add(record, settings);
    }
    (
        merged.data,
        merged
            .ttl
            .unwrap_or(settings.ttl)
            .max(settings.min_ttl)
            .min(settings.max_ttl),
    )
}

impl MergedDesiredRecords {
    fn add(&mut self, record: &DesiredRecord, settings: &PublishPlanSettings) {
        let ttl = record.ttl.unwrap_or(settings.ttl);
        self.ttl = Some(self.ttl.map_or(ttl, |known| known.min(ttl)));
        self.proxied = self.proxied.max(record.proxied);
        if settings.has_provider_specific
            && let Some(properties) = record.provider_specific.as_deref()
        {
            for (name, value) in properties {
                // The greater value wins, so that the order of the sources does not matter.
                let known = self.provider_specific.entry(name.clone()).or_default();
                if *known < *value {
                    known.clone_from(value);
                }
            }
        }

        for value in &record.data {
            let address = match value {
                Rdata::A(v4) => IpAddr::V4(*v4),
                Rdata::Aaaa(v6) => IpAddr::V6(*v6),
                Rdata::Cname(_) | Rdata::Ptr(_) => {
                    self.add_value(value.clone(), settings);
                    continue;
                }
            };
            if address.is_unspecified() && record.data.len() > 1 {
                self.unknown.insert(value.rtype());
                continue;
            }
            if settings.networks.allows(address) {
                self.add_value(value.clone(), settings);
                continue;
            }
            self.has_private = true;
            match &settings.target {
                Some(SubstituteTarget::Addresses(addresses)) => {
                    for address in addresses {
                        let value = Rdata::from(*address);
                        if address.is_unspecified() {
                            self.unknown.insert(value.rtype());
                        } else {
                            self.add_value(value, settings);
                        }
                    }
                }
                Some(SubstituteTarget::Alias(name)) if *name != record.name => {
                    self.add_value(Rdata::Cname(name.clone()), settings);
                }
                Some(SubstituteTarget::Alias(_)) | None => {}
            }
        }
    }

    /// Adds an RDATA value to the merged records, if the settings allow publishing its type.
    fn add_value(&mut self, value: Rdata, settings: &PublishPlanSettings) {
        if settings.types.contains(&value.rtype()) {
            self.data.insert(value);
        } else {
            self.has_other_type = true;
        }
    }

    /// Returns whether Cloudflare should proxy the name. Cloudflare refuses to proxy private
    /// addresses.
    fn is_proxied(&self, name: &Name, settings: &PublishPlanSettings) -> bool {
        let is_public = |value: &Rdata| match value {
            Rdata::A(v4) => AddressRange::Public.contains((*v4).into()),
            Rdata::Aaaa(v6) => AddressRange::Public.contains(v6.to_canonical()),
            Rdata::Cname(_) => true,
            Rdata::Ptr(_) => false,
        };
        settings.proxied.as_ref().is_some_and(|domains| {
            let is_wanted = self
                .proxied
                .unwrap_or_else(|| domains.iter().any(|domain| domain.contains(name)));
            is_wanted && self.data.iter().all(is_public)
        })
    }

    /// Converts the merged records into the RRsets that the name should have. Addresses take
    /// precedence over CNAME records.
    fn into_goal(self, name: &Name, settings: &PublishPlanSettings) -> DesiredNameRecords {
        // RFC 2181 §8: a TTL has 31 bits.
        let ttl = self
            .ttl
            .unwrap_or(settings.ttl)
            .max(settings.min_ttl)
            .min(settings.max_ttl)
            .min(0x7fff_ffff);
        let is_proxied = self.is_proxied(name, settings);
        let empty = PublishedRrset {
            // Cloudflare chooses the TTL of proxied records, and lists it as 1.
            ttl: if is_proxied { 1 } else { ttl },
            is_proxied,
            provider_specific: Some(self.provider_specific)
                .filter(|it| !it.is_empty())
                .map(Arc::new),
            data: Vec::new(),
        };
        let mut sets: BTreeMap<Rtype, PublishedRrset> = BTreeMap::new();
        let mut targets = BTreeSet::new();
        for value in self.data {
            match value {
                Rdata::Cname(name) => drop(targets.insert(name)),
                // One PTR record per address is enough, and a host may have thousands of names.
                // Names sort by their wire form, so the one with the shortest first label wins.
                Rdata::Ptr(_) if sets.contains_key(&Rtype::PTR) => {}
                address => {
                    let set = sets.entry(address.rtype()).or_insert_with(|| empty.clone());
                    set.data.push(address);
                }
            }
        }
        if sets.is_empty() {
            DesiredNameRecords::Alias { targets, empty }
        } else {
            DesiredNameRecords::Addresses(sets)
        }
    }
}
