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
use crate::source::{RecordSourceConfig, RecordSourceIdentity, RunningRecordSource};
use crate::startup::AwaitedRecordSources;

/// The record sources of a server block, and the record table layers that hold their records.
pub(super) struct ServerBlockSources {
    /// The record table layers that queries search, in lookup order.
    pub(super) layers: Vec<LocalRecordLayer>,
    /// The record table layers of all the block's sources, including those that no query searches.
    source_layers: Vec<TableLayerId>,
    /// The loading progress of the sources.
    pub(super) startup: SourceStartupProgress,
    /// The hook that counts the server block's record table lookups for metrics, if any.
    pub(super) lookups: Option<Arc<dyn LookupLog>>,
}

/// Finds or starts the sources of one server block.
struct SourceStarter<'a> {
    block: ServerBlockId,
    /// The loading progress of the sources so far.
    awaited: AwaitedRecordSources,
    before: &'a StateKeptAcrossReloads,
    next: &'a mut PendingConfigGeneration,
    services: &'a mut SharedServices,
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
        let configs = services.directives.sources(block);
        let mut starter = SourceStarter {
            block: ServerBlockId::new(&block.keys, &block.bind, block.view.as_deref()),
            awaited: AwaitedRecordSources::default(),
            before,
            next,
            services,
        };
        let mut source_layers = Vec::new();
        let mut searched = Vec::new();
        let mut searched_last = Vec::new();
        for config in &configs {
            let layer = starter.reuse_or_start(&**config).await.with_context(|| {
                ConfigLocation::at(config.plugin(), config.position()).to_string()
            })?;
            source_layers.push(layer);

            let network = &starter.services.sources.network;
            if config.answers_queries() {
                searched.push(config.local_layer(layer, network));
            }
            searched_last.extend(config.derived_layer(layer, network));
        }
        searched.append(&mut searched_last);

        Ok(Self {
            layers: searched,
            source_layers,
            startup: starter.track_startup(),
            lookups: configs.iter().find_map(|config| config.lookup_log()),
        })
    }

    /// Returns the server block's running record sources in order, whether reused from the previous
    /// configuration or newly started.
    pub(super) fn running<'s>(
        &self,
        kept: &'s RecordSourceSet,
        new: &'s RecordSourceSet,
    ) -> Vec<&'s RunningRecordSource> {
        self.source_layers
            .iter()
            .filter_map(|layer| kept.with_layer(*layer).or_else(|| new.with_layer(*layer)))
            .collect()
    }
}

impl SourceStarter<'_> {
    /// Returns the record table layer of a source, starting the source unless an identical one is
    /// running.
    async fn reuse_or_start(
        &mut self,
        config: &dyn RecordSourceConfig,
    ) -> anyhow::Result<TableLayerId> {
        let identity = config.identity();
        let layer = match self.reuse(&identity) {
            Some(layer) => layer,
            None => self.start(config).await?,
        };
        self.next.identities.insert(identity);
        let key = (self.block.clone(), config.plugin());
        self.next.retained.layers.insert(key, layer);
        Ok(layer)
    }

    /// Adds the running source that has `identity` to the block, and returns its layer. It belongs
    /// to the previous configuration or to an earlier block of the new one.
    fn reuse(&mut self, identity: &RecordSourceIdentity) -> Option<TableLayerId> {
        let source = self
            .before
            .sources
            .with_identity(identity)
            .or_else(|| self.next.retained.sources.with_identity(identity))?;
        let is_first_user = !self.next.identities.contains(identity);
        if is_first_user {
            source.block.send_replace(self.block.to_string());
        }
        self.awaited.add(source);
        Some(source.layer)
    }

    /// Starts a source in a free layer, adds it to the block, and returns the layer.
    async fn start(&mut self, config: &dyn RecordSourceConfig) -> anyhow::Result<TableLayerId> {
        let running = [&self.before.sources, &self.next.retained.sources];
        let is_free = |layer| running.iter().all(|set| set.with_layer(layer).is_none());
        let layer = self.services.layer_ids.allocate(is_free);

        let predecessor = self
            .before
            .layers
            .get(&(self.block.clone(), config.plugin()))
            .and_then(|layer| self.before.sources.with_layer(*layer));
        let source = RunningRecordSource::start(
            config,
            &self.block,
            layer,
            predecessor,
            &self.next.retained.clusters,
            &self.services.sources,
        )
        .await?;

        self.awaited.add(&source);
        self.next.retained.sources.push(source);
        Ok(layer)
    }

    /// Starts to track the loading of the block's sources, and returns their progress.
    fn track_startup(self) -> SourceStartupProgress {
        let startup = self.awaited.track(&self.services.tasks);
        let progress = startup.progress.clone();
        self.next.startups.push(startup);
        progress
    }
}
