//! Searches the sources on demand for entries that mention a name.

use std::collections::BTreeSet;
use std::time::Duration;

use portolan_docker::{ContainerMatchReason, ContainerNameMatch};
use portolan_proto::Name;
use portolan_source::NameMention;
use portolan_table::{LocalSource, RecordServingStatus, TableLayerId};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::rows::RecordWithProvenance;
use crate::active::ActiveConfigSnapshot;
use crate::active::block::ActiveServerBlock;
use crate::items::RecordProvenance;
use crate::scan;

/// The containers and the places in files that mention a name.
#[derive(Default)]
pub(crate) struct NameSearchMatches {
    /// The containers that provide or mention the name, each with the first layer of its source.
    pub(crate) containers: Vec<(TableLayerId, ContainerNameMatch)>,
    /// The places that provide or mention the name, each with the first layer of its source.
    pub(crate) mentions: Vec<(TableLayerId, NameMention)>,
    /// Whether a source failed to reply within `REPLY_TIMEOUT`.
    pub(crate) is_incomplete: bool,
}

/// The reply to one search for a name.
enum NameSearchReply {
    /// The matching containers of an engine, or `None` if the engine is unreachable.
    Containers(TableLayerId, Option<Vec<ContainerNameMatch>>),
    Mentions(TableLayerId, Vec<NameMention>),
}

/// The time to wait for all engines and files to reply.
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);

impl NameSearchMatches {
    /// Searches all sources concurrently for mentions of `name`, for which the table has `rows`.
    pub(crate) async fn search(
        name: &Name,
        config: &ActiveConfigSnapshot,
        rows: &[RecordWithProvenance],
    ) -> Self {
        let mut searches = JoinSet::new();
        for source in &config.sources {
            let layer = source.layer;
            for engine in source.engines() {
                let watcher = engine.watcher.clone();
                let name = name.clone();
                searches.spawn(async move {
                    let snapshot = watcher.snapshot_for(&name).await;
                    let found =
                        scan::run(move || snapshot.map(|snapshot| snapshot.find_matches(&name)))
                            .await?;
                    Ok(NameSearchReply::Containers(layer, found))
                });
            }
            let with_rows: BTreeSet<_> = rows
                .iter()
                .filter(|entry| source.owns_layer(entry.row.layer))
                .map(|entry| entry.row.source.clone())
                .collect();
            if let Some(search) = source
                .inspector
                .search(name, with_rows.into_iter().collect())
            {
                searches.spawn(scan::run_on_files(move || {
                    NameSearchReply::Mentions(layer, search())
                }));
            }
        }

        let mut matches = Self::default();
        let all = async {
            while let Some(reply) = searches.join_next().await {
                match reply.flatten() {
                    Ok(NameSearchReply::Containers(layer, Some(containers))) => {
                        let containers = containers.into_iter().map(|found| (layer, found));
                        matches.containers.extend(containers);
                    }
                    Ok(NameSearchReply::Mentions(layer, mentions)) => {
                        let mentions = mentions.into_iter().map(|found| (layer, found));
                        matches.mentions.extend(mentions);
                    }
                    // An unreachable engine is reported separately.
                    Ok(NameSearchReply::Containers(_, None)) | Err(_) => {}
                }
            }
        };
        let is_late = timeout(REPLY_TIMEOUT, all).await.is_err();
        matches.is_incomplete = is_late;
        matches
    }

    /// Adds the details to `owner` that only its source knows, such as the label or the line.
    pub(crate) fn complete_owner(
        &self,
        row: &RecordServingStatus,
        config: &ActiveConfigSnapshot,
        owner: &mut RecordProvenance,
    ) {
        if let Some(workload) = row.source.workload() {
            return self.complete_workload(workload, config, owner);
        }
        let first_layer = config.source(row.layer).map(|source| source.layer);
        let found = self.mentions.iter().find(|(layer, mention)| {
            Some(*layer) == first_layer && mention.source == row.source && mention.error.is_none()
        });
        if let Some((_, mention)) = found {
            let details = mention.details.clone();
            *owner = RecordProvenance::new(owner.source_kind(), details, &owner.host);
        }
    }

    fn complete_workload(
        &self,
        workload: &LocalSource,
        config: &ActiveConfigSnapshot,
        owner: &mut RecordProvenance,
    ) {
        // The socket of another host's engine may be forwarded to this one.
        let engine = &workload.group;
        let mut sources = config.sources.iter();
        if owner.here && sources.any(|source| source.is_engine_elsewhere(engine)) {
            owner.here = false;
            owner.host = engine.to_string();
        }
        let reason = self
            .containers
            .iter()
            .find(|(_, found)| found.id == workload.id)
            .map(|(_, found)| &found.reason);
        if let Some(ContainerMatchReason::Served(label)) = reason {
            owner.label.clone_from(label);
        }
    }

    /// Returns hints about places in which the server block's Docker engines may define names, but
    /// which it is not configured to read.
    pub(crate) fn unread_hints(&self, block: Option<&ActiveServerBlock>) -> Vec<String> {
        let hint = |(layer, container_match): &(TableLayerId, ContainerNameMatch)| {
            let text = match container_match.reason {
                ContainerMatchReason::SameContainerName => {
                    "A container of this name runs here, but has no DNS name like it. Add \
                     the name as a label, or name all containers with \"names\" in docker-cluster."
                }
                ContainerMatchReason::VariablesNotRead => {
                    "nginx-proxy runs here. VIRTUAL_HOST is read only with \
                     \"names_of nginx-proxy\" in docker-cluster."
                }
                ContainerMatchReason::ServicesNotRead => {
                    "Swarm tasks run here. Labels of services are read only on a manager, with \
                     \"swarm\" in docker-cluster."
                }
                _ => return None,
            };
            block?.has_layer(*layer).then(|| text.to_owned())
        };
        self.containers.iter().filter_map(hint).collect()
    }
}
