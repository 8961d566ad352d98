//! The content of the file `recovery/containers`, and the decisions about what in it still holds.
//!
//! The version and the checksum are those of [`RecoveryFile`](portolan_state::RecoveryFile). Times
//! are whole days, so the content changes only once a day while the names stay the same.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use portolan_proto::{Name, Rdata};
use portolan_runtime::clock::TimeOfDay;
use portolan_table::{HoldReason, RecordRow, RecordSource, RowStanding};
use serde::{Deserialize, Serialize};

use crate::config::DockerConfig;
use crate::facts::image::ImageDefaults;
use crate::facts::{ContainerId, WorkloadKind};
use crate::naming::screening::is_outside;
use crate::verdict::rows::{RowKind, RowsBySource};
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

/// The records of one engine, and the host that has stored them.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct StoredEngine {
    day: u64,
    node: String,
    host_ips: Vec<IpAddr>,
    sources: Vec<StoredSource>,
    /// The hashes of what recreated containers have from earlier images, by their IDs. Version 1 allows
    /// this field to be absent, and its readers skip a field that they do not know.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    recreated: BTreeMap<String, ImageDefaults>,
    /// The networks of the proxies that read labels. This field may be absent too.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    proxies: ProxyNetworks,
}

/// The records of a container or service in one layer.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct StoredSource {
    kind: WorkloadKind,
    id: String,
    name: String,
    layer: RowKind,
    standby: bool,
    records: Box<[(String, StoredTarget)]>,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
enum StoredTarget {
    Address(IpAddr),
    Alias(String),
}

/// The age in days after which records are no longer served.
const MAX_RECORD_DAYS: u64 = 7;

/// The age in days after which names and records are removed from the file.
const MAX_STORED_DAYS: u64 = 30;

/// The number of records that are stored for an engine, and of current names for a block.
pub(super) const MAX_ENTRIES: usize = 16_384;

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

    /// Takes the records of an engine, unless they may be old or another host has stored them.
    pub(super) fn take_engine(
        &mut self,
        block: &str,
        url: &str,
        node: &str,
        time: TimeOfDay,
    ) -> Option<StoredEngine> {
        let engine = self.0.get_mut(block)?.engines.remove(url)?;
        let age = day(time.latest()).saturating_sub(engine.day);
        (engine.node == node && age <= MAX_RECORD_DAYS).then_some(engine)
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
        let is_kept = |last: u64| day(time.earliest()).saturating_sub(last) <= MAX_STORED_DAYS;
        self.0.retain(|_, block| {
            block.names.retain(|_, last| is_kept(*last));
            block.engines.retain(|_, engine| is_kept(engine.day));
            !block.names.is_empty() || !block.engines.is_empty()
        });
        let block = self.0.entry(block).or_default();
        let mut has_changed = block.update_names(names, day(time.latest()));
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
        for name in current.take(MAX_ENTRIES).map(|name| name.to_string()) {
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
    pub(super) fn new(
        rows: impl IntoIterator<Item = ((RowKind, RecordSource), Vec<RecordRow>)>,
        node: &str,
        host_ips: Vec<IpAddr>,
        time: TimeOfDay,
    ) -> Self {
        let mut count = 0;
        let sources = rows
            .into_iter()
            .filter_map(|((layer, source), rows)| StoredSource::new(layer, &source, &rows))
            .take_while(|source| {
                count += source.records.len();
                count <= MAX_ENTRIES
            });
        Self {
            day: day(time.latest()),
            node: node.to_owned(),
            host_ips,
            sources: sources.collect(),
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

    /// Returns whether no record is lost, because the host still has all of the stored addresses.
    pub(super) fn is_whole_for(&self, config: &DockerConfig) -> bool {
        let current = config.host_ips.borrow();
        self.host_ips
            .iter()
            .all(|address| current.contains(address))
    }

    /// Returns the records as held rows, without those that the host's present addresses or the
    /// configuration contradict. A host that has none of the stored addresses gets no rows.
    pub(super) fn rows(&self, config: &DockerConfig) -> RowsBySource {
        let current = config.host_ips.borrow();
        let lost: Vec<_> = self
            .host_ips
            .iter()
            .filter(|address| !current.contains(address))
            .collect();
        if lost.len() == self.host_ips.len() {
            return RowsBySource::new();
        }
        let row = |(owner, target): &(String, StoredTarget)| {
            let owner: Name = owner.parse().ok()?;
            let rdata = match target {
                _ if is_outside(&owner, &config.settings.allowed_zones) => return None,
                StoredTarget::Address(address) if lost.contains(&address) => return None,
                StoredTarget::Address(address) => Rdata::from(*address),
                StoredTarget::Alias(name) => Rdata::Cname(name.parse().ok()?),
            };
            Some(RecordRow::new(owner, rdata, config.settings.ttl))
        };
        let sources = self.sources.iter().map(|stored| {
            let rows = stored
                .records
                .iter()
                .filter_map(row)
                .map(|row| if stored.standby { row.standby() } else { row })
                .map(|row| row.held(HoldReason::SourceAway));
            let source = stored.kind.source(
                Arc::clone(&config.member),
                Arc::from(&*stored.id),
                Arc::from(&*stored.name),
            );
            ((stored.layer, source), rows.collect())
        });
        sources.collect()
    }
}

impl StoredSource {
    fn new(layer: RowKind, source: &RecordSource, rows: &[RecordRow]) -> Option<Self> {
        let (kind, id, name) = WorkloadKind::from_source(source)?;
        let record = |row: &RecordRow| {
            let target = match &row.rdata {
                _ if row.is_placeholder() => return None,
                Rdata::A(address) => StoredTarget::Address((*address).into()),
                Rdata::Aaaa(address) => StoredTarget::Address((*address).into()),
                Rdata::Cname(name) => StoredTarget::Alias(name.to_string()),
                Rdata::Ptr(_) => return None,
            };
            Some((row.owner.to_string(), target))
        };
        Some(Self {
            kind,
            id: id.to_string(),
            name: name.to_string(),
            layer,
            standby: rows.first()?.state.standing != RowStanding::Active,
            records: rows.iter().filter_map(record).collect(),
        })
    }
}

/// Returns the number of whole days in a time since 1970.
fn day(time: Duration) -> u64 {
    time.as_secs() / 86_400
}
