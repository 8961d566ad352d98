//! Starts the name sources of a server block and sets up the layers that queries search.

use std::sync::Arc;

use anyhow::Context as _;
use portolan_config::ServerBlock;
use portolan_corefile::location::ConfigLocation;
use portolan_server::{LocalRecordLayer, LookupLog, ServerBlockId, SourceStartupProgress};
use portolan_table::TableLayerId;

use super::next::{PendingConfigGeneration, StateKeptAcrossReloads};
use super::source_set::RecordSourceSet;
use crate::services::SharedServices;
use crate::source::{RecordSourceConfig, RunningRecordSource};
use crate::startup::AwaitedRecordSources;

/// The record sources of a server block, and the record table layers that hold their records.
pub(super) struct ServerBlockSources {
    /// The record table layers that queries search, in lookup order.
    pub(super) layers: Vec<LocalRecordLayer>,
    /// The record table layers of all the block's sources, including those that no query searches.
    sources: Vec<TableLayerId>,
    /// The loading progress of the sources.
    pub(super) startup: SourceStartupProgress,
    /// The hook that counts the server block's record table lookups for metrics, if any.
    pub(super) lookups: Option<Arc<dyn LookupLog>>,
}

impl ServerBlockSources {
    /// Sets up the sources of a block. Unchanged sources in `before` are reused; new ones are
    /// started and added to `next`.
    pub(super) async fn build(
        block: &ServerBlock,
        before: &StateKeptAcrossReloads,
        next: &mut PendingConfigGeneration,
        services: &mut SharedServices,
    ) -> anyhow::Result<Self> {
        let sources = services.directives.sources(block);
        let id = ServerBlockId::new(&block.keys, &block.bind, block.view.as_deref());
        let mut awaited = AwaitedRecordSources::default();
        let mut layers = Vec::new();
        let mut derived = Vec::new();
        let mut all = Vec::new();
        for config in &sources {
            let key = (id.clone(), config.plugin());
            let predecessor = before
                .layers
                .get(&key)
                .and_then(|layer| before.sources.with_layer(*layer));
            let layer = source_layer(
                &**config,
                &id,
                predecessor,
                &mut awaited,
                before,
                next,
                services,
            )
            .await
            .with_context(|| ConfigLocation::at(config.plugin(), config.position()).to_string())?;
            let network = &services.sources.network;
            all.push(layer);
            next.retained.layers.insert(key, layer);
            if config.answers_queries() {
                layers.push(config.local_layer(layer, network));
            }
            derived.extend(config.derived_layer(layer, network));
        }
        layers.append(&mut derived);
        let startup = awaited.track(&services.tasks);
        let progress = startup.progress.clone();
        next.startups.push(startup);
        Ok(Self {
            layers,
            sources: all,
            startup: progress,
            lookups: sources.iter().find_map(|source| source.lookup_log()),
        })
    }

    /// Returns the server block's running record sources in order, whether reused from the previous
    /// configuration or newly started.
    pub(super) fn running<'s>(
        &self,
        kept: &'s RecordSourceSet,
        new: &'s RecordSourceSet,
    ) -> Vec<&'s RunningRecordSource> {
        self.sources
            .iter()
            .filter_map(|layer| kept.with_layer(*layer).or_else(|| new.with_layer(*layer)))
            .collect()
    }
}

/// Returns the record table layer of a source, starting the source unless an identical one is
/// running. Adds the source to `awaited`, which tracks its loading.
async fn source_layer(
    config: &dyn RecordSourceConfig,
    block: &ServerBlockId,
    predecessor: Option<&RunningRecordSource>,
    awaited: &mut AwaitedRecordSources,
    before: &StateKeptAcrossReloads,
    next: &mut PendingConfigGeneration,
    services: &mut SharedServices,
) -> anyhow::Result<TableLayerId> {
    let identity = config.identity();
    let running = [&before.sources, &next.retained.sources];
    let layer = match running.iter().find_map(|it| it.with_identity(&identity)) {
        Some(source) => {
            if !next.identities.contains(&identity) {
                source.block.send_replace(block.to_string());
            }
            awaited.add(source);
            source.layer
        }
        None => {
            let is_free = |layer| running.iter().all(|it| it.with_layer(layer).is_none());
            let layer = services.layer_ids.allocate(is_free);
            let clusters = &next.retained.clusters;
            let source = RunningRecordSource::start(
                config,
                block,
                layer,
                predecessor,
                clusters,
                &services.sources,
            )
            .await?;
            awaited.add(&source);
            next.retained.sources.push(source);
            layer
        }
    };
    next.identities.insert(identity);
    Ok(layer)
}
