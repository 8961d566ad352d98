//! Starts the name sources of a server block and sets up the layers that queries search.

use std::sync::Arc;

use anyhow::Context as _;
use portolan_config::ServerBlock;
use portolan_corefile::location::ConfigLocation;
use portolan_server::{LocalRecordLayer, LookupLog, ServerBlockId, SourceStartupProgress};

use super::next::{DirectiveInspector, PendingConfigGeneration, StateKeptAcrossReloads};
use crate::clusters;
use crate::services::SharedServices;
use crate::source::{RunningRecordSource, SourceSetup, SourceSurroundings, searched_layers};
use crate::startup::AwaitedRecordSources;

/// The sources of a server block, and the record table layers that hold their records.
pub(super) struct ServerBlockSources {
    /// The running sources, in lookup order.
    running: Vec<Arc<RunningRecordSource>>,
    /// The record table layers that queries search, in lookup order.
    pub(super) layers: Vec<LocalRecordLayer>,
    /// The loading progress of the sources.
    pub(super) startup: SourceStartupProgress,
    /// The hook that counts the server block's record table lookups for metrics, if any.
    pub(super) lookups: Option<Arc<dyn LookupLog>>,
}

/// Finds or starts the sources of one server block.
struct SourceStarter<'a> {
    block: &'a ServerBlock,
    id: ServerBlockId,
    /// The sources that the block no longer has, and that have no successor yet.
    replaced: Vec<&'a DirectiveInspector>,
    before: &'a StateKeptAcrossReloads,
    next: &'a mut PendingConfigGeneration,
    services: &'a mut SharedServices,
}

impl ServerBlockSources {
    /// Sets up the sources of a block. Those that are running already are reused, and all are added to
    /// `next`.
    pub(super) async fn build(
        block: &ServerBlock,
        before: &StateKeptAcrossReloads,
        next: &mut PendingConfigGeneration,
        services: &mut SharedServices,
    ) -> anyhow::Result<Self> {
        let id = ServerBlockId::new(&block.keys, &block.bind, block.view.as_deref());
        let mut replaced: Vec<_> = before.inspectors.get(&id).into_iter().flatten().collect();
        for source in block.enabled_sources() {
            if let Some(kept) = services
                .sources
                .running
                .get(&SourceSetup::new(source, block))
            {
                replaced.retain(|(_, inspector)| !Arc::ptr_eq(inspector, kept.inspector()));
            }
        }

        let mut starter = SourceStarter {
            block,
            id,
            replaced,
            before,
            next,
            services,
        };
        let mut running = Vec::new();
        let mut awaited = AwaitedRecordSources::default();
        for source in block.enabled_sources() {
            let source = starter
                .reuse_or_start(SourceSetup::new(source, block))
                .await
                .with_context(|| {
                    ConfigLocation::at(source.name(), source.position()).to_string()
                })?;
            awaited.add(&source);
            running.push(source);
        }

        let startup = awaited.track(&services.tasks);
        let progress = startup.progress.clone();
        next.startups.push(startup);
        let sources: Vec<_> = running.iter().map(Arc::as_ref).collect();
        Ok(Self {
            layers: searched_layers(block, &sources, &services.sources.network.networks()),
            startup: progress,
            lookups: running.iter().find_map(|source| source.lookup_log()),
            running,
        })
    }

    /// Returns the running sources, in lookup order.
    pub(super) fn running(&self) -> Vec<&RunningRecordSource> {
        self.running.iter().map(Arc::as_ref).collect()
    }
}

impl SourceStarter<'_> {
    /// Returns the source for `setup`. It may be running for the previous configuration, or for an earlier
    /// block of the new one.
    async fn reuse_or_start(
        &mut self,
        setup: SourceSetup,
    ) -> anyhow::Result<Arc<RunningRecordSource>> {
        let source = match self.services.sources.running.get(&setup) {
            Some(source) => source,
            None => self.start(setup).await?,
        };
        let retained = &mut self.next.retained;
        let is_first_user = retained.sources.insert(&source);
        if is_first_user {
            source.block.send_replace(self.id.to_string());
        }
        retained
            .inspectors
            .entry(self.id.clone())
            .or_default()
            .push((source.name(), Arc::clone(source.inspector())));
        Ok(source)
    }

    async fn start(&mut self, setup: SourceSetup) -> anyhow::Result<Arc<RunningRecordSource>> {
        let running = [&self.before.sources, &self.next.retained.sources];
        let is_free = |layer| running.iter().all(|set| !set.has_layer(layer));
        // Several changed directives of one name succeed the replaced ones in their order.
        let predecessor = self
            .replaced
            .extract_if(.., |(name, _)| *name == setup.source.name())
            .next()
            .map(|(_, inspector)| inspector.as_ref());
        let surroundings = SourceSurroundings {
            block: &self.id,
            layer_ids: self
                .services
                .layer_ids
                .allocate(setup.source.layers().len(), is_free)?,
            predecessor,
            member: clusters::running_member(self.block, &self.next.retained.clusters),
        };
        let services = &self.services.sources;
        let source = RunningRecordSource::start(&setup, surroundings, services).await?;
        let source = services.running.insert(setup, source);
        self.next.started.push(Arc::clone(&source));
        Ok(source)
    }
}
