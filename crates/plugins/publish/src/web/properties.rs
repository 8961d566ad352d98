//! The `providerSpecific` properties of a webhook's endpoints.
//!
//! A listing does not show which properties came from a source. The `MikroTik` webhook lists
//! `webhook/comment` as `comment` and adds the router's defaults, and most others list none. So the
//! publisher remembers which properties it has set, and preserves all others.

use std::collections::BTreeMap;
use std::sync::Arc;

use portolan_table::ProviderProperties;
use serde_json::{Value, json};

use super::listing::{ProviderRecord, ProviderRecordMap, RrsetKey, text};
use crate::plan::{NameChange, ZoneChangePlan};

/// The provider-specific properties that sources have set on the RRsets of a zone.
#[derive(Debug, Default)]
pub(super) struct SourceRrsetProperties(pub(super) BTreeMap<RrsetKey, Arc<ProviderProperties>>);

const FIELD: &str = "providerSpecific";

impl SourceRrsetProperties {
    /// Treats the provider-specific properties in `plan` as already set if the provider lists the
    /// RRset with them, as happens after a restart.
    pub(super) fn recognize(&mut self, plan: &mut ZoneChangePlan, records: &ProviderRecordMap) {
        for change in &mut plan.changes {
            for part in &mut change.parts {
                let wanted = part
                    .after
                    .as_ref()
                    .and_then(|it| it.provider_specific.as_ref());
                let key = (change.name.clone(), part.rtype);
                if let (Some(before), Some(wanted)) = (&mut part.before, wanted)
                    && before.provider_specific.is_none()
                    && let Some(listed) = records.get(&key)
                    && listed.iter().all(|record| has_all(record, wanted))
                {
                    before.provider_specific = Some(Arc::clone(wanted));
                    self.0.insert(key, Arc::clone(wanted));
                }
            }
        }
    }

    /// Remembers the provider-specific properties that an applied change has set.
    pub(super) fn note(&mut self, change: &NameChange) {
        for part in &change.parts {
            let key = (change.name.clone(), part.rtype);
            let properties = part
                .after
                .as_ref()
                .and_then(|after| after.provider_specific.clone());
            match properties {
                Some(properties) => self.0.insert(key, properties),
                None => self.0.remove(&key),
            };
        }
    }
}

/// Reads the provider-specific properties of an external-dns endpoint (an RRset in JSON).
pub(super) fn read(endpoint: &Value) -> ProviderProperties {
    endpoint[FIELD]
        .as_array()
        .into_iter()
        .flatten()
        .map(|item| (text(&item["name"]), text(&item["value"])))
        .collect()
}

/// Adds to an external-dns endpoint those provider-specific `properties` that it does not have yet.
pub(super) fn add(endpoint: &mut Value, properties: &ProviderProperties) {
    let known = read(endpoint);
    let missing = properties
        .iter()
        .filter(|(name, _)| get(&known, name).is_none());
    let all: Vec<Value> = known
        .iter()
        .chain(missing)
        .map(|(name, value)| json!({ "name": name, "value": value }))
        .collect();
    if !all.is_empty() {
        endpoint[FIELD] = all.into();
    }
}

/// Returns the provider-specific properties of listed records, except those that a record source
/// has set (`given`).
pub(super) fn not_given(
    listed: &[ProviderRecord],
    given: Option<&ProviderProperties>,
) -> ProviderProperties {
    listed
        .iter()
        .flat_map(|record| &record.provider_specific)
        .filter(|(name, _)| given.is_none_or(|given| get(given, name).is_none()))
        .map(|(name, value)| (name.clone(), value.clone()))
        .collect()
}

fn has_all(record: &ProviderRecord, wanted: &ProviderProperties) -> bool {
    wanted
        .iter()
        .all(|(name, value)| get(&record.provider_specific, name) == Some(value))
}

/// Looks up a provider-specific property by name, with or without the `webhook/` prefix that
/// annotations give it.
fn get<'p>(properties: &'p ProviderProperties, name: &str) -> Option<&'p String> {
    let bare = name.trim_prefix("webhook/");
    properties
        .get(bare)
        .or_else(|| properties.get(&format!("webhook/{bare}")))
}
