//! The list of the containers of all hosts.
//!
//! Names and addresses come from this server's record table, so they are what it answers. The mirrors
//! of the engines add the rest.

mod item;
mod left_out;
mod sites;
mod unread_proxies;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub use portolan_docker::{CONTAINER, ENGINE};
use portolan_docker::{EngineSnapshot, SERVICE, WorkloadSummary};
use portolan_docker_cluster::ContainerEngineHandle;
use portolan_memory::{GrowthBudget, NotEnoughMemory};
use portolan_proto::{Name, Rtype, is_reverse};
use portolan_proxies::PROXY_PATH;
use portolan_runtime::clock::now;
use portolan_table::{
    HiddenRecordReason, LayerLookupResult, LocalSource, RecordSource, SourceKind, SourceOrigin,
    TableRecordListing, TableSnapshot,
};
use serde::{Deserialize, Serialize};

use self::item::ContainerFacts;
pub use self::item::{ContainerItem, ContainerList};
pub use self::left_out::LeftOutSummary;
pub use self::sites::SiteItem;
use crate::active::ActiveConfigSnapshot;
use crate::items::kinds::OTHER;
use crate::records::hidden::TableRecordsOfName;
use crate::records::owner::{describe, owner};
use crate::records::record_item;
use crate::view::ServerView;
use crate::{RecordProvenance, scan};

/// The reply of one engine, which members also send to each other.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct EngineContainers {
    /// The name under which the engine's host is listed.
    pub host: String,
    /// The containers, or `None` if the engine has not replied.
    pub containers: Option<Vec<WorkloadSummary>>,
    /// A hint for each proxy of the member whose files are not read. Only its first engine has them.
    pub unread_proxies: Vec<String>,
    /// The first sites in the member's files that a rule leaves out. Only its first engine has them.
    pub left_out_sites: Vec<LeftOutSummary>,
}

/// The host, the name and the short ID of a container. Cloned machines have the same IDs.
///
/// A source of which only the title is known has that in place of the name, and an empty ID. It is listed only
/// if its member reports a container with that title.
type ContainerKey = (String, String, String);

/// The most memory that the list takes for a source of containers or sites, and for each of its rows.
const SOURCE_BYTES: usize = 1_500;
const ROW_BYTES: usize = 800;

/// The maximum number of left-out sites that a member reports, so that its reply still has room for its containers.
const MAX_REPORTED_SITES: usize = 200;

impl ServerView {
    /// Checks that the list of all containers and sites fits into the memory.
    ///
    /// # Errors
    ///
    /// Fails if it does not.
    pub async fn ensure_room_for_containers(&self) -> Result<(), NotEnoughMemory> {
        let Some(listing) = self.list_rows().await else {
            return Ok(());
        };
        let left_out = self.active_config.load().count_left_out_sites();
        let checked = scan::run(move || {
            GrowthBudget::check(memory_of_all(&listing) + list_memory(left_out, 0))
        });
        checked.await.unwrap_or(Ok(()))
    }

    /// Counts the containers that have records, and the hosts, without asking any engine or member.
    pub async fn count_containers_and_hosts(&self) -> Option<(usize, usize)> {
        let listing = self.list_rows().await?;
        let keys = container_keys(&listing, &self.active_config.load(), &self.host());
        let containers: BTreeSet<_> = keys
            .iter()
            .flatten()
            .filter(|(_, _, id)| !id.is_empty())
            .map(|(host, name, _)| (host, name))
            .collect();
        let members = self.clusters.members();
        let mut hosts: BTreeSet<_> = members
            .iter()
            .filter(|member| member.state.is_live())
            .map(|member| &member.name)
            .collect();
        hosts.extend(containers.iter().map(|(host, _)| *host));
        Some((containers.len(), hosts.len().max(1)))
    }

    /// Summarizes the containers of all engines of this server, and what its records do not tell of its proxies.
    pub async fn ask_engines(&self) -> Vec<EngineContainers> {
        let config = self.active_config.load().clone();
        let mut all = Vec::new();
        for source in &config.sources {
            let block = config
                .blocks
                .iter()
                .find(|block| block.has_layer(source.layer));
            for ContainerEngineHandle {
                watcher, summaries, ..
            } in source.engines()
            {
                let zone = block.map_or_else(Name::root, |block| block.zone.clone());
                let snapshot = watcher.snapshot().await.filter(EngineSnapshot::is_current);
                let cache = Arc::clone(summaries);
                let summarize = move || Some(snapshot?.summaries(&zone, &mut cache.lock(), now()));
                let containers = scan::run(summarize).await.ok().flatten();
                all.push(EngineContainers {
                    host: engine_host(&config, &watcher.config.member, &self.host()),
                    containers,
                    ..EngineContainers::default()
                });
            }
        }
        if let Some(first) = all.first_mut() {
            first.unread_proxies = self.unread_proxy_hints().await;
            first.left_out_sites = config.left_out_summaries(MAX_REPORTED_SITES);
        }
        all
    }

    /// Joins the replies of `engines` with the records, which are read meanwhile. Without
    /// `is_authorized`, the list has no ports and no containers without a name.
    pub async fn containers(
        &self,
        engines: impl Future<Output = Vec<EngineContainers>>,
        is_authorized: bool,
    ) -> Vec<ContainerItem> {
        let records = async {
            let listing = self.list_rows().await?;
            let config = self.active_config.load().clone();
            let host = self.host();
            let snapshot = self.server.table().load_full();
            scan::run(move || read_records(&listing, &snapshot, &config, &host))
                .await
                .ok()
        };
        let (records, engines) = tokio::join!(records, engines);
        // The records are missing only while the server stops.
        let mut all = records.unwrap_or_default();
        let host = self.host();
        let config = self.active_config.load().clone();
        let table = self.server.table().load_full();

        scan::run(move || {
            for engine in engines {
                for mut summary in engine.containers.into_iter().flatten() {
                    summary.proxy_names.retain(|name, _| {
                        name.parse()
                            .is_ok_and(|name| !is_local(&name, &table, &config))
                    });
                    let key = (
                        engine.host.clone(),
                        summary.name.clone(),
                        summary.id.clone(),
                    );
                    if !all.contains_key(&key)
                        && let Some(facts) = title_keys(&key).find_map(|key| all.remove(&key))
                    {
                        all.insert(key.clone(), facts);
                    }
                    all.entry(key).or_default().add_summary(summary);
                }
            }
            let mut items: Vec<_> = all
                .into_iter()
                .filter(|((_, _, id), _)| !id.is_empty())
                .map(|(key, facts)| facts.into_item(key, is_authorized))
                .filter(|item| is_authorized || !item.names.is_empty())
                .collect();
            items.sort_by_cached_key(|item| {
                (
                    item.names.is_empty(),
                    item.host != host,
                    item.host.clone(),
                    item.project.clone(),
                )
            });
            items
        })
        .await
        .unwrap_or_default()
    }
}

/// Estimates the memory of a list of containers and sites, which are `sources` with `rows` in the table.
pub fn list_memory(sources: usize, rows: usize) -> usize {
    sources * SOURCE_BYTES + rows * ROW_BYTES
}

/// Estimates the memory of the list of all containers and sites.
fn memory_of_all(listing: &TableRecordListing) -> usize {
    let is_listed =
        |(kind, _): (&SourceKind, _)| kind.is_workload || is_site_kind(kind) || *kind == OTHER;
    let listed: Vec<_> = listing
        .sources()
        .map(|source| source.map(describe).is_some_and(is_listed))
        .collect();
    let sources = listed.iter().filter(|is_listed| **is_listed).count();
    let mut listed_rows = 0;
    listing.for_each(|_, rows| {
        listed_rows += rows
            .values()
            .filter(|(source, _)| listed.get(*source) == Some(&true))
            .count();
    });
    list_memory(sources, listed_rows)
}

/// Returns whether a source of this kind is a site in the files of a reverse proxy.
pub(crate) fn is_site_kind(kind: &SourceKind) -> bool {
    *kind.group == PROXY_PATH
}

/// Returns `own_host`, or the address of an engine that is on another host.
fn engine_host(config: &ActiveConfigSnapshot, url: &str, own_host: &str) -> String {
    let is_forwarded = || {
        config
            .sources
            .iter()
            .any(|source| source.is_engine_elsewhere(url))
    };
    match url.split_once("://") {
        Some((scheme, address)) if scheme != "unix" || is_forwarded() => address.to_owned(),
        _ => own_host.to_owned(),
    }
}

/// Returns whether a server block has an address for `name`, as it does from the wildcard of a proxy.
fn is_local(name: &Name, table: &TableSnapshot, config: &ActiveConfigSnapshot) -> bool {
    let mut blocks = config.blocks.iter();
    blocks.any(|block| block.zones.enclosing(name).is_some())
        || has_local_records(name, table, config)
}

/// Returns whether a layer that some server block searches has `name`, or a wildcard for it.
fn has_local_records(name: &Name, table: &TableSnapshot, config: &ActiveConfigSnapshot) -> bool {
    config
        .blocks
        .iter()
        .flat_map(|block| &block.layers)
        .any(|layer| {
            !matches!(
                table.lookup(layer.layer, name.as_wire(), Rtype::A),
                LayerLookupResult::Unknown | LayerLookupResult::EmptyNonTerminal
            )
        })
}

/// Returns the key of each source in the table that is or may be a container.
fn container_keys(
    listing: &TableRecordListing,
    config: &ActiveConfigSnapshot,
    own_host: &str,
) -> Vec<Option<ContainerKey>> {
    listing
        .sources()
        .map(|source| {
            let owner = owner(source?, own_host);
            if owner.is(&OTHER) {
                return Some((owner.host, owner.name?, String::new()));
            }
            if !owner.source_kind().is_workload {
                return None;
            }
            let host = match source?.workload() {
                Some(workload) => engine_host(config, &workload.group, own_host),
                None => owner.host,
            };
            Some((host, owner.name?, owner.id?))
        })
        .collect()
}

/// Iterates over the keys that the records of a container or a service have if its member runs release 0.3.0.
fn title_keys((host, name, id): &ContainerKey) -> impl Iterator<Item = ContainerKey> {
    [&CONTAINER, &SERVICE].into_iter().map(|kind| {
        let source = LocalSource::new(kind, Arc::default(), name.as_str().into())
            .with_id(id.as_str().into());
        let origin = SourceOrigin::of(&RecordSource::Local(source)).on_host(host);
        (host.clone(), origin.title.to_string(), String::new())
    })
}

fn read_records(
    listing: &TableRecordListing,
    snapshot: &TableSnapshot,
    config: &ActiveConfigSnapshot,
    own_host: &str,
) -> BTreeMap<ContainerKey, ContainerFacts> {
    let keys = container_keys(listing, config, own_host);
    let mut containers = BTreeMap::<&ContainerKey, ContainerFacts>::new();
    listing.for_each(|wire, rows| {
        let owners: Vec<_> = rows
            .values()
            .map(|(source, _)| keys.get(source)?.as_ref())
            .collect();
        if is_reverse(wire) || owners.iter().all(Option::is_none) {
            return;
        }
        let name = Name::from_wire(wire).unwrap_or_else(|_| Name::root());
        let all = rows.explain();
        let records = TableRecordsOfName {
            snapshot,
            owner: &name,
            all: &all,
        };
        // The rows of a container that has been replaced linger, but are not served.
        let current = || {
            all.iter()
                .zip(&owners)
                .filter(|(row, _)| row.hidden != Some(HiddenRecordReason::Held))
                .filter_map(|(row, key)| Some((row, (*key)?)))
        };
        let is_shared = current()
            .zip(current().skip(1))
            .any(|((_, (host, ..)), (_, (other_host, ..)))| host != other_host);
        for (row, key) in current() {
            let record = record_item(
                &name,
                row,
                "",
                records.for_all_blocks(config, row),
                RecordProvenance::default(),
            );
            containers
                .entry(key)
                .or_default()
                .add_record(record, row.held.is_some(), is_shared);
        }
    });
    containers
        .into_iter()
        .map(|(key, facts)| (key.clone(), facts))
        .collect()
}
