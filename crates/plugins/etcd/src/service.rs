//! Starts `etcd` directives, and shares their copies between server blocks and across reloads.

use std::sync::Arc;

use anyhow::Context as _;
use portolan_console::ConsolePlugin;
use portolan_corefile::location::ConfigLocation;
use portolan_corefile::position::Located;
use portolan_daemon::{LoadDeadlines, Plugin, PluginBlock, PluginServices};
use portolan_etcd_client::ConnectionSettings;
use portolan_runtime::readiness::Readiness;
use portolan_runtime::{Tasks, UsagePool};
use portolan_server::{LocalRecordLayer, QueryStage};
use portolan_table::RecordTable;
use tokio::sync::watch;
use tokio::time::timeout_at;

use crate::console::EtcdConsole;
use crate::directive::{EtcdDirective, PLUGIN};
use crate::exact::{ExactZone, ExactZoneSettings};
use crate::metrics;
use crate::source::EtcdSource;
use crate::stage::EtcdStage;

/// The process-wide list of copies. A copy lives as long as a configuration uses it.
pub struct EtcdService {
    /// The copies, by their path and connection.
    sources: UsagePool<(String, ConnectionSettings), EtcdSource>,
    table: Arc<RecordTable>,
    readiness: Readiness,
    tasks: Tasks,
}

/// An `etcd` directive with its copy of the keys.
#[derive(Debug)]
pub struct RunningEtcd {
    pub(crate) directive: Located<EtcdDirective>,
    pub(crate) source: Arc<EtcdSource>,
    /// The zones, if the directive has `exact`.
    zones: Vec<Arc<ExactZone>>,
    /// Whether the copy was started for this directive.
    has_new_source: bool,
}

impl Plugin for EtcdService {
    type Directive = EtcdDirective;
    type Plan = Vec<Arc<RunningEtcd>>;

    fn new(services: &PluginServices) -> anyhow::Result<Self> {
        let sources = UsagePool::default();
        metrics::register(sources.clone(), &services.registry)?;
        Ok(Self {
            sources,
            table: Arc::clone(&services.table),
            readiness: services.readiness.clone(),
            tasks: services.tasks.clone(),
        })
    }

    async fn prepare(
        &mut self,
        plan: &mut Self::Plan,
        directives: &[Located<EtcdDirective>],
        block: &mut PluginBlock<'_>,
    ) -> anyhow::Result<()> {
        let added = &mut block.additions;
        for directive in directives {
            let etcd = self.start(directive).await?;
            added
                .feeds
                .extend(etcd.zones.iter().map(|zone| Arc::clone(&zone.feed)));
            added
                .stages_after_zones
                .extend(etcd.stage(&self.table, block.layers));
            added.states.push(Arc::clone(&etcd));
            plan.push(etcd);
        }
        Ok(())
    }

    async fn ready(&self, plan: &Self::Plan, deadlines: LoadDeadlines) -> anyhow::Result<()> {
        for etcd in plan.iter().filter(|etcd| etcd.has_new_source) {
            let mut loaded = etcd.source.loaded.clone();
            drop(timeout_at(deadlines.network, loaded.wait_for(|is_loaded| *is_loaded)).await);
        }
        Ok(())
    }

    fn activate(&mut self, plan: &mut Self::Plan, tasks: &Tasks) {
        for etcd in plan {
            // A later outage does not affect readiness, because the copy is still served.
            let (_, reachable) = watch::channel(true);
            self.readiness
                .hold(PLUGIN, &etcd.source.loaded, true, reachable, tasks);
        }
    }

    fn console(&self) -> Option<Arc<dyn ConsolePlugin>> {
        Some(Arc::new(EtcdConsole))
    }
}

impl EtcdService {
    /// Starts a directive without waiting for etcd. It uses the copy of a running directive that
    /// has the same path and connection, if there is one.
    ///
    /// # Errors
    ///
    /// Fails if the files of `tls` cannot be loaded.
    async fn start(&self, directive: &Located<EtcdDirective>) -> anyhow::Result<Arc<RunningEtcd>> {
        directive
            .connection
            .check_files()
            .with_context(|| ConfigLocation::directive(PLUGIN, directive).to_string())?;
        let key = (directive.prefix.clone(), directive.connection.clone());
        let has_new_source = self.sources.get(&key).is_none();
        let source = self
            .sources
            .get_or_start(key, || EtcdSource::start(directive, &self.tasks.child()));
        let mut zones = Vec::new();
        if directive.is_exact {
            for apex in &directive.zones {
                let settings = ExactZoneSettings::new(directive, apex);
                zones.push(source.zone(settings).await?);
            }
        }
        Ok(Arc::new(RunningEtcd {
            directive: directive.clone(),
            source,
            zones,
            has_new_source,
        }))
    }
}

impl RunningEtcd {
    /// Returns the directive's settings and position.
    pub fn directive(&self) -> &Located<EtcdDirective> {
        &self.directive
    }

    /// Returns the stage for a server block that also answers from `layers` of the record table.
    /// With `exact` there is none, because the block's zones answer.
    pub fn stage(
        &self,
        table: &Arc<RecordTable>,
        layers: &[LocalRecordLayer],
    ) -> Option<Arc<dyn QueryStage>> {
        if self.directive.is_exact {
            return None;
        }
        let (earlier, later) = layers
            .iter()
            .cloned()
            .partition(|layer| layer.source.kind.precedes_zones());
        Some(Arc::new(EtcdStage {
            directive: self.directive.value.clone(),
            source: Arc::clone(&self.source),
            table: Arc::clone(table),
            earlier,
            later,
        }))
    }
}
