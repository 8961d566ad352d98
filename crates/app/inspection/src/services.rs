//! The list of the items of all sources on all hosts.
//!
//! Names and addresses come from this server's record table, so they are what it answers. The members add their
//! items without rows and the details of their containers, and the cluster adds the items of absent hosts.

mod facts;
mod item;
mod link;
mod records;
mod without_rows;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portolan_cluster::{Absence, AbsentHost};
use portolan_docker::{CONTAINER, SERVICE, WorkloadSummary};
use portolan_memory::{GrowthBudget, NotEnoughMemory};
use portolan_proto::Name;
use portolan_table::{LocalSource, RecordSource, SourceOrigin, TableSnapshot};

use self::facts::ServiceFacts;
pub(crate) use self::item::has_all_words;
pub use self::item::{ServiceCounts, ServiceItem, ServiceList, ServiceSection};
pub use self::without_rows::ItemWithoutRows;
use crate::active::ActiveConfigSnapshot;
use crate::containers::{EngineContainers, engine_host};
use crate::items::ServiceState;
use crate::items::kinds::OTHER;
use crate::records::owner::owner;
use crate::view::ServerView;
use crate::{RecordProvenance, scan};

/// The identity of a row. Cloned machines have the same IDs, and one item may have rows in several layers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ServiceKey {
    host: String,
    /// The name of the item, or its title if nothing else is known.
    name: String,
    id: String,
}

/// The rows of the list while they are collected.
struct ServiceCollector {
    rows: BTreeMap<ServiceKey, ServiceFacts>,
    config: Arc<ActiveConfigSnapshot>,
    table: Arc<TableSnapshot>,
    own_host: String,
}

/// The most memory that the list takes for an item, and for each of its rows.
const ITEM_BYTES: usize = 2_200;
const ROW_BYTES: usize = 800;

impl ServerView {
    /// Checks that the list of all services fits into the memory.
    ///
    /// # Errors
    ///
    /// Fails if it does not.
    pub async fn ensure_room_for_services(&self) -> Result<(), NotEnoughMemory> {
        let Some(listing) = self.list_rows().await else {
            return Ok(());
        };
        let without_rows = self.active_config.load().count_items_without_rows();
        let remembered: usize = self
            .listed_absent_hosts()
            .iter()
            .map(AbsentHost::name_count)
            .sum();
        let checked = scan::run(move || {
            let of_others = list_memory(without_rows + remembered, remembered);
            GrowthBudget::check(records::memory_of(&listing) + of_others)
        });
        checked.await.unwrap_or(Ok(()))
    }

    /// Joins the replies of `engines` with the records, which are read meanwhile. Without `is_authorized`,
    /// the list has no ports, no backends and no containers without a name.
    pub async fn services(
        &self,
        engines: impl Future<Output = Vec<EngineContainers>>,
        is_authorized: bool,
    ) -> ServiceList {
        let (Some(mut collector), engines) = tokio::join!(self.collect_records(), engines) else {
            // The records are missing only while the server stops.
            return ServiceList::default();
        };
        let absent = self.listed_absent_hosts();
        let members = self.clusters.members();
        let list = scan::run(move || {
            for item in collector.config.items_without_rows(usize::MAX) {
                collector.add_item_without_rows(item, None);
            }
            for engine in engines {
                collector.add_engine(engine);
            }
            for host in &absent {
                collector.add_absent_host(host);
            }
            let live = members.into_iter().filter(|member| member.state.is_live());
            collector.finish(live.map(|member| member.name).collect(), is_authorized)
        });
        list.await.unwrap_or_default()
    }

    async fn collect_records(&self) -> Option<ServiceCollector> {
        let listing = self.list_rows().await?;
        let mut collector = ServiceCollector {
            rows: BTreeMap::new(),
            config: self.active_config.load().clone(),
            table: self.server.table().load_full(),
            own_host: self.host(),
        };
        let read = move || {
            collector.add_records(&listing);
            collector
        };
        scan::run(read).await.ok()
    }

    /// Returns the absent hosts whose items the table no longer has, apart from those whose absence is excused.
    fn listed_absent_hosts(&self) -> Vec<AbsentHost> {
        let mut hosts = self.clusters.absent_hosts();
        hosts.retain(|host| !host.is_served && host.absence != Absence::Excused);
        hosts
    }
}

/// Estimates the memory of a list of `items` that have `rows` in the table.
pub fn list_memory(items: usize, rows: usize) -> usize {
    items * ITEM_BYTES + rows * ROW_BYTES
}

impl ServiceKey {
    fn new(owner: &RecordProvenance, name: String) -> Self {
        Self {
            host: running_host(owner).to_owned(),
            name,
            id: owner.id.clone().unwrap_or_default(),
        }
    }
}

/// Returns the host on which an item runs. For a machine, that is not the member that lists it.
fn running_host(owner: &RecordProvenance) -> &str {
    match &owner.place {
        Some(place) if owner.source_kind().is_external => place,
        _ => &owner.host,
    }
}

impl ServiceCollector {
    /// Returns the key and the description of a source, if it is listed.
    fn identify(&self, source: &RecordSource) -> Option<(ServiceKey, RecordProvenance)> {
        let mut owner = owner(source, &self.own_host);
        if !owner.source_kind().is_service {
            return None;
        }
        if let Some(workload) = source.workload() {
            owner.host = engine_host(&self.config, &workload.group, &self.own_host);
        }
        let name = match source {
            RecordSource::Local(source) => source.name.to_string(),
            RecordSource::Remote { origin, .. } => match &origin.0.item {
                Some(item) => item.name.to_string(),
                None => origin.0.title.to_string(),
            },
        };
        Some((ServiceKey::new(&owner, name), owner))
    }

    fn add_engine(&mut self, engine: EngineContainers) {
        for item in engine.items_without_rows {
            self.add_item_without_rows(item, Some(&engine.host));
        }
        for summary in engine.containers.into_iter().flatten() {
            self.add_container(&engine.host, summary);
        }
    }

    fn add_container(&mut self, host: &str, mut summary: WorkloadSummary) {
        summary
            .proxy_names
            .retain(|name, _| name.parse().is_ok_and(|name| !self.is_local(&name)));
        let key = ServiceKey {
            host: host.to_owned(),
            name: summary.name.clone(),
            id: summary.id.clone(),
        };
        if !self.rows.contains_key(&key)
            && let Some(facts) = title_keys(&key).find_map(|key| self.rows.remove(&key))
        {
            self.rows.insert(key.clone(), facts);
        }

        let facts = self.rows.entry(key).or_default();
        if facts.owner.kind.is_empty() || facts.owner.is(&OTHER) {
            facts.owner = RecordProvenance {
                kind: CONTAINER.word.to_owned(),
                name: Some(summary.name.clone()),
                id: Some(summary.id.clone()),
                host: host.to_owned(),
                here: host == self.own_host,
                ..RecordProvenance::default()
            };
        }
        facts.add_summary(summary);
    }

    /// Returns whether a server block has an address for `name`, as it does from the wildcard of a proxy.
    fn is_local(&self, name: &Name) -> bool {
        let mut blocks = self.config.blocks.iter();
        blocks.any(|block| block.zones.enclosing(name).is_some())
            || self.config.has_local_records(name, &self.table)
    }

    fn add_absent_host(&mut self, host: &AbsentHost) {
        for (source, rows) in host.sources() {
            if let Some((key, owner)) = self.identify(&source) {
                self.rows
                    .entry(key)
                    .or_default()
                    .add_former_rows(owner, &rows, host.absence);
            }
        }
    }

    /// Sorts and counts the rows. `hosts` has the names of the live members.
    fn finish(self, mut hosts: BTreeSet<String>, is_authorized: bool) -> ServiceList {
        let mut items = Vec::with_capacity(self.rows.len());
        let mut counts = ServiceCounts::default();
        for (key, facts) in self.rows {
            let is_visible = is_authorized || facts.is_public();
            let mut item = facts.into_item(is_authorized);
            // The host that is absent is the member that has listed the item.
            if item.owner.host != key.host
                && !matches!(item.state, ServiceState::Absent | ServiceState::Off)
            {
                item.owner.host.clone_from(&key.host);
                item.owner.here = key.host == self.own_host;
            }
            counts.services += 1;
            counts.needing_look += usize::from(item.needs_look);
            hosts.insert(key.host);
            if is_visible {
                items.push(item);
            }
        }
        counts.hosts = hosts.len().max(1);
        items.sort_unstable_by(|left, right| left.rank().cmp(&right.rank()));
        ServiceList {
            items,
            counts,
            notes: Vec::new(),
        }
    }
}

/// Iterates over the keys that the records of a container or a service have if its member runs release 0.3.0.
fn title_keys(key: &ServiceKey) -> impl Iterator<Item = ServiceKey> {
    [&CONTAINER, &SERVICE].into_iter().map(|kind| {
        let source = LocalSource::new(kind, Arc::default(), key.name.as_str().into())
            .with_id(key.id.as_str().into());
        let origin = SourceOrigin::of(&RecordSource::Local(source)).on_host(&key.host);
        ServiceKey {
            host: key.host.clone(),
            name: origin.title.to_string(),
            id: String::new(),
        }
    })
}
