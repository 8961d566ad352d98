//! The content of the file `recovery/containers`, and the decisions about what in it still holds.
//!
//! The version and the checksum are those of [`RecoveryFile`](portolan_state::RecoveryFile). Times
//! are whole days, so the content changes only once a day while the names stay the same.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use portolan_proto::Name;
use portolan_runtime::clock::TimeOfDay;
use portolan_source::StoredCopy;
use portolan_table::TableLayerId;
use serde::{Deserialize, Serialize};

use super::former_records::{FormerSource, NO_RECORDS};
use super::records::MAX_RECORD_DAYS;
use crate::facts::ContainerId;
use crate::facts::image::ImageDefaults;
use crate::verdict::sites::ProxyNetworks;

/// The names of all directives, by the identity of their server blocks.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct StoredNames(BTreeMap<String, StoredBlock>);

#[derive(Debug, Default, Serialize, Deserialize)]
struct StoredBlock {
    /// The names of all members, each with the last day on which it was local.
    names: BTreeMap<String, u64>,
    /// The engines by their URLs.
    engines: BTreeMap<String, StoredEngine>,
}

/// The facts about one engine besides its records, and the host that has stored them.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct StoredEngine {
    day: u64,
    node: String,
    /// The two fields with the [records of release 0.3.0](super::former_records), which requires them.
    host_ips: Vec<IpAddr>,
    sources: Vec<FormerSource>,
    /// The hashes of what recreated containers have from earlier images, by their IDs. Version 1 allows
    /// this field to be absent, and its readers skip a field that they do not know.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    recreated: BTreeMap<String, ImageDefaults>,
    /// The networks of the proxies that read labels. This field may be absent too.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    proxies: ProxyNetworks,
}

/// The age in days after which names and engines are removed from the file.
const MAX_STORED_DAYS: u64 = 30;

/// The number of current names that are stored for a block.
pub(super) const MAX_NAMES: usize = 16_384;

/// The number of labels and variables that are stored for the recreated containers of an engine.
pub(super) const MAX_COPIED_DEFAULTS: usize = 16_384;

/// The number of names that are stored for a block although they are no longer local.
pub(super) const MAX_FORMER_NAMES: usize = 1_024;

impl StoredNames {
    /// Returns the names of all blocks, so that they outlive a change of the Corefile. An extra
    /// name only shortens a TTL.
    pub(super) fn names(&self) -> Vec<Name> {
        self.0
            .values()
            .flat_map(|block| block.names.keys())
            .filter_map(|name| name.parse().ok())
            .collect()
    }

    /// Iterates over the recreated containers of an engine. An ID always stands for the same container, so
    /// neither the block, the host nor the age matters.
    pub(super) fn recreated(&self, url: &str) -> impl Iterator<Item = (&str, &ImageDefaults)> {
        self.0
            .values()
            .filter_map(move |block| block.engines.get(url))
            .flat_map(|engine| &engine.recreated)
            .map(|(id, copied)| (id.as_str(), copied))
    }

    /// Returns the networks of an engine's proxies that this host has stored last, for whichever block.
    pub(super) fn proxies(&self, url: &str, node: &str) -> Option<&ProxyNetworks> {
        self.0
            .values()
            .filter_map(|block| block.engines.get(url))
            .filter(|engine| engine.node == node)
            .max_by_key(|engine| (engine.day, engine.proxies.len()))
            .map(|engine| &engine.proxies)
    }

    /// Returns the records that release 0.3.0 has stored for an engine, unless they may be old or are those
    /// of another host. `layers` are those of the explicit and of the derived names.
    pub(super) fn former_records(
        &self,
        block: &str,
        url: &Arc<str>,
        node: &str,
        layers: [TableLayerId; 2],
        time: TimeOfDay,
    ) -> Option<StoredCopy> {
        let engine = self.0.get(block)?.engines.get(&**url)?;
        let age = StoredCopy::day_of(time).saturating_sub(engine.day);
        if engine.host_ips == NO_RECORDS || engine.node != node || age > MAX_RECORD_DAYS {
            return None;
        }
        let items = engine
            .sources
            .iter()
            .filter_map(|source| source.to_item(url, layers))
            .collect();
        Some(StoredCopy {
            items,
            host_addresses: engine.host_ips.clone(),
            day: engine.day,
        })
    }

    /// Adds the current names and engines of a block, and removes what is too old. Returns whether
    /// anything was new.
    pub(super) fn update(
        &mut self,
        block: String,
        names: impl Iterator<Item = Name>,
        engines: Vec<(String, StoredEngine)>,
        time: TimeOfDay,
    ) -> bool {
        let earliest_day = StoredCopy::day_of(time.earliest().into());
        let is_kept = |last: u64| earliest_day.saturating_sub(last) <= MAX_STORED_DAYS;
        self.0.retain(|_, block| {
            block.names.retain(|_, last| is_kept(*last));
            block.engines.retain(|_, engine| is_kept(engine.day));
            !block.names.is_empty() || !block.engines.is_empty()
        });
        let block = self.0.entry(block).or_default();
        let mut has_changed = block.update_names(names, StoredCopy::day_of(time));
        for (url, engine) in engines {
            has_changed |= block.engines.get(&url) != Some(&engine);
            block.engines.insert(url, engine);
        }
        has_changed
    }
}

impl StoredBlock {
    /// Dates the `current` names, and keeps the latest of the others. Returns whether any date was new.
    fn update_names(&mut self, current: impl Iterator<Item = Name>, today: u64) -> bool {
        let mut former = std::mem::take(&mut self.names);
        let mut has_changed = false;
        for name in current.take(MAX_NAMES).map(|name| name.to_string()) {
            has_changed |= former.remove(&name) != Some(today);
            self.names.insert(name, today);
        }
        let mut former: Vec<_> = former.into_iter().collect();
        former.sort_by_key(|(_, last)| Reverse(*last));
        self.names.extend(former.into_iter().take(MAX_FORMER_NAMES));
        has_changed
    }
}

impl StoredEngine {
    pub(super) fn new(node: &str, time: TimeOfDay) -> Self {
        Self {
            day: StoredCopy::day_of(time),
            node: node.to_owned(),
            host_ips: NO_RECORDS.into(),
            sources: Vec::new(),
            recreated: BTreeMap::new(),
            proxies: ProxyNetworks::new(),
        }
    }

    /// Adds the recreated containers. One with a huge number of labels does not displace the others.
    pub(super) fn with_recreated(self, recreated: BTreeMap<ContainerId, ImageDefaults>) -> Self {
        let mut recreated: Vec<_> = recreated.into_iter().collect();
        recreated.sort_by_key(|(_, copied)| copied.count());
        let mut count = 0;
        let recreated = recreated
            .into_iter()
            .take_while(|(_, copied)| {
                count += copied.count();
                count <= MAX_COPIED_DEFAULTS
            })
            .map(|(id, copied)| (id.to_string(), copied))
            .collect();
        Self { recreated, ..self }
    }

    pub(super) fn with_proxies(self, proxies: ProxyNetworks) -> Self {
        Self { proxies, ..self }
    }
}
