//! Converts the records that HTTP providers list into the form that the planner reads.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use portolan_proto::{Name, Rdata, Rrset, RrsetRef, Rtype};
use portolan_table::ProviderProperties;
use serde_json::Value;

use crate::ownership;
use crate::ownership::OwnershipNameScheme;
use crate::plan::{PublishNameScope, ZoneContent};

/// A zone as listed by an HTTP provider, in the form used to plan changes. Ownership is always
/// represented as TXT records, even if it is really recorded in comments or in memory.
pub struct ProviderZoneListing {
    apex: Name,
    /// The RRsets in wire form, and whether Cloudflare proxies each. Data is stored only for
    /// publishable types and TXT.
    sets: BTreeMap<RrsetKey, (Vec<u8>, bool)>,
    /// The names that the provider's domain filter accepts.
    pub(super) scope: PublishNameScope,
    /// The provider-specific properties that sources have set on the RRsets.
    pub(super) given: BTreeMap<RrsetKey, Arc<ProviderProperties>>,
}

pub(super) type RrsetKey = (Name, Rtype);

/// The items of a provider's listing, grouped by name and type.
pub(super) type ProviderRecordMap = BTreeMap<RrsetKey, Vec<ProviderRecord>>;

/// One item of a provider's listing: an RRset, or a part of one.
#[derive(Clone, Debug, Default)]
pub(super) struct ProviderRecord {
    pub(super) ttl: u32,
    /// The record values in text form, as the provider listed them.
    pub(super) values: Vec<String>,
    /// Whether Cloudflare proxies the record.
    pub(super) is_proxied: bool,
    pub(super) comment: String,
    /// The provider-specific properties that a webhook lists for the record.
    pub(super) provider_specific: ProviderProperties,
    /// The provider's identifier for the item: an id, or the item itself as JSON.
    pub(super) handle: String,
}

/// A placeholder for provider-specific types such as ALIAS (RFC 6895 §3.1: private use).
const UNKNOWN_TYPE: Rtype = Rtype(65_280);

/// Maximum length of an ownership record, in octets.
const MAX_OWNERSHIP_LENGTH: usize = 4_096;

impl ProviderZoneListing {
    pub(super) fn new(apex: &Name, records: &ProviderRecordMap) -> Self {
        let set = |(key, records): (&RrsetKey, &Vec<ProviderRecord>)| {
            let is_proxied = records.iter().all(|record| record.is_proxied);
            (key.clone(), (wire(key.1, records), is_proxied))
        };
        Self {
            apex: apex.clone(),
            sets: records.iter().map(set).collect(),
            scope: PublishNameScope::default(),
            given: BTreeMap::new(),
        }
    }

    /// Adds a synthetic ownership record for an RRset, unless a real TXT record is already there.
    pub(super) fn record_owner(
        &mut self,
        (name, rtype): &RrsetKey,
        owner: &str,
        ownership_names: &OwnershipNameScheme,
    ) {
        if let Some(ownership_name) = ownership_names.name_for(name, *rtype) {
            let record = ProviderRecord {
                values: vec![ownership::text(owner)],
                ..ProviderRecord::default()
            };
            self.sets
                .entry((ownership_name, Rtype::TXT))
                .or_insert_with(|| (wire(Rtype::TXT, &[record]), false));
        }
    }

    /// Adds synthetic ownership records for the RRsets whose records all name the same owner in
    /// their comments.
    pub(super) fn record_owners_from_comments(
        &mut self,
        records: &ProviderRecordMap,
        ownership_names: &OwnershipNameScheme,
    ) {
        for (key, records) in records {
            let mut owners = records
                .iter()
                .map(|record| record.comment.split(' ').find_map(comment_owner));
            if let Some(owner) = owners.next().flatten()
                && owners.all(|other| other.as_ref() == Some(&owner))
            {
                self.record_owner(key, &owner, ownership_names);
            }
        }
    }
}

impl ZoneContent for ProviderZoneListing {
    fn apex(&self) -> &Name {
        &self.apex
    }

    fn rrsets(&self) -> Box<dyn Iterator<Item = (Name, RrsetRef<'_>)> + '_> {
        Box::new(
            self.sets
                .iter()
                .map(|((name, _), (wire, _))| (name.clone(), RrsetRef::from_wire(wire))),
        )
    }

    fn is_proxied(&self, name: &Name, rtype: Rtype) -> bool {
        self.sets
            .get(&(name.clone(), rtype))
            .is_some_and(|(_, is_proxied)| *is_proxied)
    }

    fn provider_specific(&self, name: &Name, rtype: Rtype) -> Option<Arc<ProviderProperties>> {
        self.given.get(&(name.clone(), rtype)).cloned()
    }

    fn accepts(&self, name: &Name) -> bool {
        self.scope.contains(name)
    }
}

/// Returns the owner id in one word of a record's comment, or `None` if the word is not an
/// ownership marker.
pub(super) fn comment_owner(word: &str) -> Option<String> {
    ownership::owner_id(word, "external-dns")
}

/// Encodes an RRset in wire form, with at least one record.
fn wire(rtype: Rtype, records: &[ProviderRecord]) -> Vec<u8> {
    let mut all = BTreeSet::new();
    if ownership::PUBLISHED_TYPES.contains(&rtype) {
        for value in data(rtype, records) {
            let mut rdata = Vec::new();
            value.write_to(&mut rdata);
            all.insert(rdata);
        }
    } else if rtype == Rtype::TXT {
        let texts = records.iter().flat_map(|record| &record.values);
        all.extend(texts.map(|text| match text.len() {
            0..=MAX_OWNERSHIP_LENGTH => ownership::txt_rdata(&unquoted(text)),
            _ => Vec::new(),
        }));
    }
    if all.is_empty() {
        all.insert(Vec::new());
    }
    let ttl = records.iter().map(|record| record.ttl).min().unwrap_or(0);
    let mut wire = Vec::new();
    for rdata in all {
        Rrset::write_record(&mut wire, rtype, ttl, &rdata);
    }
    wire
}

/// Parses the values of a publishable type. An unparsable value becomes a placeholder that is never
/// desired, so that its name does not look free.
pub(super) fn data(rtype: Rtype, records: &[ProviderRecord]) -> BTreeSet<Rdata> {
    let value = |text: &str| match rtype {
        Rtype::A => Rdata::A(text.parse().unwrap_or(Ipv4Addr::UNSPECIFIED)),
        Rtype::AAAA => Rdata::Aaaa(text.parse().unwrap_or(Ipv6Addr::UNSPECIFIED)),
        Rtype::PTR => Rdata::Ptr(name(text).unwrap_or_else(Name::root)),
        _ => Rdata::Cname(name(text).unwrap_or_else(Name::root)),
    };
    let mut data: BTreeSet<Rdata> = records
        .iter()
        .flat_map(|record| &record.values)
        .map(|text| value(text))
        .collect();
    if data.is_empty() {
        data.insert(value(""));
    }
    data
}

/// Parses a name from a provider, which may be in Unicode.
pub(super) fn name(text: &str) -> Option<Name> {
    if text.is_ascii() {
        text.parse().ok()
    } else {
        Name::from_ascii_or_idn(text).ok()
    }
}

/// Formats a name for a provider, without the final dot.
pub(super) fn bare(name: &Name) -> String {
    name.to_string().trim_end_matches('.').to_owned()
}

/// Parses a record type, returning `UNKNOWN_TYPE` for a provider-specific one.
pub(super) fn rtype(value: &Value) -> Rtype {
    text(value).parse().unwrap_or(UNKNOWN_TYPE)
}

/// Reads a TTL, or 0 if it is missing or invalid.
pub(super) fn ttl(value: &Value) -> u32 {
    value
        .as_u64()
        .and_then(|ttl| ttl.try_into().ok())
        .unwrap_or(0)
}

/// Reads a JSON string, or an empty one if the value is not a string.
pub(super) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

/// Reads a JSON array of strings, or an empty list if the value is not an array.
pub(super) fn texts(value: &Value) -> Vec<String> {
    value.as_array().into_iter().flatten().map(text).collect()
}

/// Removes the quotes from a TXT value and joins its strings.
pub(super) fn unquoted(text: &str) -> String {
    text.trim_matches('"').replace("\" \"", "")
}
