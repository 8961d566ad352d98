//! The containers and the sites in the list of services, and what only the engines know about them.

mod item;
mod sites;
mod unread_proxies;

use std::sync::Arc;

pub use portolan_docker::{CONTAINER, ENGINE};
use portolan_docker::{EngineSnapshot, WorkloadSummary};
use portolan_docker_cluster::ContainerEngineHandle;
use portolan_proto::Name;
use portolan_proxies::PROXY_PATH;
use portolan_runtime::clock::now;
use portolan_table::SourceKind;
use serde::{Deserialize, Serialize};

pub use self::item::{ContainerItem, ContainerList};
pub use self::sites::SiteItem;
use crate::active::ActiveConfigSnapshot;
use crate::scan;
use crate::services::ItemWithoutRows;
use crate::view::ServerView;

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
    /// The member's first other items that have no rows. Only its first engine has them.
    pub items_without_rows: Vec<ItemWithoutRows>,
}

/// The maximum number of items without rows that a member reports, so that its reply still has room for its containers.
const MAX_REPORTED_WITHOUT_ROWS: usize = 200;

impl ServerView {
    /// Returns the reply to another member that makes the list of services.
    pub async fn describe_for_member(&self) -> Vec<EngineContainers> {
        let mut all = self.ask_engines().await;
        if all.is_empty() {
            all.push(EngineContainers {
                containers: Some(Vec::new()),
                ..EngineContainers::default()
            });
        }
        all[0].items_without_rows = self
            .active_config
            .load()
            .items_without_rows(MAX_REPORTED_WITHOUT_ROWS);
        all
    }

    /// Summarizes the containers of all engines of this server.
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
        }
        all
    }
}

/// Returns whether a source of this kind is a site in the files of a reverse proxy.
pub(crate) fn is_site_kind(kind: &SourceKind) -> bool {
    *kind.group == PROXY_PATH
}

/// Returns `own_host`, or the address of an engine that is on another host.
pub(crate) fn engine_host(config: &ActiveConfigSnapshot, url: &str, own_host: &str) -> String {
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
