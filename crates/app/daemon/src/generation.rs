//! A generation is everything that runs for one configuration. This module builds generations and
//! switches between them on reload.

mod build;
mod clients;
mod endpoints;
mod listeners;
mod local;
pub(crate) mod memory;
mod next;
mod source_set;
mod upstreams;

use std::sync::Arc;
use std::time::Duration;

use portolan_config::ValidatedConfig;
use portolan_inspection::ActiveServerBlock;
use portolan_runtime::Tasks;
use portolan_targets::WanDiscoverySettings;
use portolan_telemetry::errors::QueryErrorLogger;
use tokio::time::{Instant, timeout_at};

use self::build::ConfigGenerationBuilder;
pub(crate) use self::next::ListenPlan;
use self::next::{PendingConfigGeneration, StateKeptAcrossReloads};
use crate::plugin::LoadDeadlines;
use crate::services::SharedServices;
use crate::source::RunningRecordSource;
use crate::{clusters, comparison, pools, wan};

/// The minimum time for which a new configuration waits for its files. Until a hosts file is read,
/// a container or an upstream could answer for a name that the file overrides.
const FILE_LOAD_TIMEOUT: Duration = Duration::from_secs(1);

/// The running state of one configuration.
pub(crate) struct ConfigGeneration {
    /// The record sources, cluster members and caches that may be reused after the next reload.
    retained: StateKeptAcrossReloads,
    /// The tasks that belong only to this configuration and do not survive a reload.
    tasks: Tasks,
    /// The time to keep serving after the shutdown signal.
    pub(crate) lameduck: Duration,
    /// The reporters of the `errors` directives. The error counts that they have not logged yet are
    /// flushed when this configuration stops.
    reporters: Vec<Arc<QueryErrorLogger>>,
}

impl ConfigGeneration {
    /// Creates the empty running state that the server has before its first configuration is
    /// applied.
    pub(crate) fn empty() -> Self {
        Self {
            retained: StateKeptAcrossReloads::default(),
            tasks: Tasks::default(),
            lameduck: Duration::ZERO,
            reporters: Vec::new(),
        }
    }

    /// Builds the running state for `config` and starts its new record sources, without changing
    /// what is served. Waits up to `load_timeout` for the new sources to load, and for files at
    /// least [`FILE_LOAD_TIMEOUT`].
    ///
    /// # Errors
    ///
    /// Fails on errors that show only at run time, such as an unreadable file of weights or CA
    /// certificates.
    pub(crate) async fn prepare(
        &self,
        config: &ValidatedConfig,
        services: &mut SharedServices,
        load_timeout: Duration,
    ) -> anyhow::Result<PendingConfigGeneration> {
        let mut next = PendingConfigGeneration::new(&services.tasks);
        services.plugins.begin();
        match self
            .build_and_load(config, &mut next, services, load_timeout)
            .await
        {
            Ok(()) => Ok(next),
            Err(error) => {
                self.discard(next, services).await;
                Err(error)
            }
        }
    }

    /// Builds `next`, and waits until its data has loaded or is late.
    async fn build_and_load(
        &self,
        config: &ValidatedConfig,
        next: &mut PendingConfigGeneration,
        services: &mut SharedServices,
        load_timeout: Duration,
    ) -> anyhow::Result<()> {
        let builder = ConfigGenerationBuilder::new(&self.retained, next, services);
        builder.build(config).await?;

        let started = Instant::now();
        let deadlines = LoadDeadlines {
            network: started + load_timeout,
            files: started + load_timeout.max(FILE_LOAD_TIMEOUT),
        };
        services.plugins.ready(deadlines).await?;
        self.wait_for_sources(&next.started, deadlines).await?;
        clusters::wait_until_settled(&next.retained.clusters, &self.retained.clusters).await;

        for startup in &next.startups {
            startup.finish_if_loaded();
        }
        Ok(())
    }

    /// Waits until each of the new `sources` has loaded or has missed its deadline. Fails a reload
    /// if one of their files does not fit into the memory.
    async fn wait_for_sources(
        &self,
        sources: &[Arc<RunningRecordSource>],
        deadlines: LoadDeadlines,
    ) -> anyhow::Result<()> {
        for source in sources {
            let deadline = if source.needs_network() {
                deadlines.network
            } else {
                deadlines.files
            };
            // A source that misses the deadline is served once it has loaded.
            drop(timeout_at(deadline, source.loaded()).await);
            // The new source may replace one that still serves the file.
            if let Some(path) = source.oversized_file()
                && !self.retained.sources.all().is_empty()
            {
                anyhow::bail!(
                    "not enough memory to load {path} beside the running configuration: raise the memory limit, or restart the server"
                );
            }
        }
        Ok(())
    }

    /// Makes `next` the running configuration and stops everything that it does not reuse.
    /// `commit` routes queries to the blocks of `next`.
    pub(crate) fn hand_over(
        &mut self,
        next: PendingConfigGeneration,
        services: &mut SharedServices,
        commit: impl FnOnce(&SharedServices),
    ) {
        let PendingConfigGeneration {
            retained,
            started,
            tasks,
            activated,
            plan: _,
            startups: _,
            lameduck,
            reporters,
            blocks,
            clients,
            setup,
            enabled,
            wan,
        } = next;

        // Prepare everything that the first query of the new configuration needs.
        let before = std::mem::replace(&mut self.retained, retained);
        // A member must have its shared layers before it announces that its names are complete.
        clusters::hand_over(before.clusters, &self.retained.clusters, &services.tasks);
        for source in started {
            source.notify_served(self.retained.sources.all());
        }
        services.cluster.active.replace(&self.retained.clusters);
        services.plugins.activate(&tasks);

        commit(services);

        // The previous configuration receives no more queries.
        services.plugins.drop_previous();
        for source in before.sources.into_unused() {
            source.retire(&services.sources);
        }
        self.tasks.cancel();
        self.flush_errors();

        // Start what runs beside the queries.
        self.tasks = tasks;
        activated.cancel();
        self.show_in_console(blocks, services);
        clients.start(services, &self.tasks);
        comparison::start(setup, services, &self.tasks);
        pools::hand_over(
            self.retained.sources.all(),
            &self.retained.clusters,
            &services.sources,
            &self.tasks,
        );
        self.configure_public_address(wan.as_ref(), services);
        self.lameduck = lameduck;
        self.reporters = reporters;
        services.block_metrics.set_enabled(&enabled);
    }

    /// Makes `blocks`, with this configuration's caches and sources, those that the console shows.
    fn show_in_console(&self, blocks: Vec<ActiveServerBlock>, services: &SharedServices) {
        services.caches.replace(self.retained.caches.all());
        let sources = self
            .retained
            .sources
            .all()
            .iter()
            .map(|source| source.info())
            .collect();
        services.active_config.replace(blocks, sources);
    }

    /// Reconfigures public address discovery, or stops it if `settings` is `None`.
    fn configure_public_address(
        &self,
        settings: Option<&WanDiscoverySettings>,
        services: &SharedServices,
    ) {
        let wan = &services.sources.wan;
        wan.configure(settings, &services.tasks);
        if settings.is_none() {
            return wan.update_records("", &[]);
        }
        let table = Arc::clone(&services.table);
        let config = Arc::clone(&services.active_config.load());
        let work = wan::track_records(wan.clone(), table, services.sources.builder.clone(), config);
        self.tasks.spawn(work);
    }

    /// Delays readiness until the new sources, zones and cluster members of `next` have loaded.
    pub(crate) fn gate_readiness(&self, next: &PendingConfigGeneration, services: &SharedServices) {
        for source in &next.started {
            source.gate_readiness(&services.sources);
        }
        services.zones.gate_readiness(&services.sources.readiness);
        let next = &next.retained.clusters;
        let before = &self.retained.clusters;
        clusters::gate_readiness(next, before, &services.sources.readiness, &services.tasks);
    }

    /// Stops everything that was started for the prepared configuration `next`, which will not be
    /// activated.
    pub(crate) async fn discard(
        &self,
        next: PendingConfigGeneration,
        services: &mut SharedServices,
    ) {
        next.tasks.cancel();
        services.plugins.discard();
        drop(next.started);
        for source in next.retained.sources.into_unused() {
            source.discard(&services.sources).await;
        }
        clusters::discard(next.retained.clusters, &self.retained.clusters).await;
    }

    /// Leaves all clusters, announcing the shutdown to the other members.
    pub(crate) async fn leave(&self) {
        for running in &self.retained.clusters {
            running.cluster.leave().await;
        }
    }

    /// Waits until a cluster member stops unexpectedly.
    pub(crate) async fn wait_for_member_failure(&self) {
        clusters::wait_for_failure(&self.retained.clusters).await;
    }

    /// Logs the error counts that the `consolidate` rules of `errors` have collected but not
    /// reported yet.
    pub(crate) fn flush_errors(&self) {
        for reporter in &self.reporters {
            reporter.flush();
        }
    }
}
