//! Builds a generation from a configuration.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::anyhow;
use portolan_authority::LocalNameSources;
use portolan_config as config;
use portolan_config::{ServerBlock, ServerBlockScheme, ValidatedConfig};
use portolan_corefile::location::ConfigLocation;
use portolan_forward::{PreviousForwardStanzas, Resolver};
use portolan_inspection::ActiveServerBlock;
use portolan_kubernetes::KubernetesHandle;
use portolan_pool::ServerBlockPools;
use portolan_proto::Name;
use portolan_server::bind::listeners_among;
use portolan_server::{
    ListenAddr, ListenerRouting, PrivateClients, QueryExclusions, QueryLog, RuntimeServerBlock,
    ServerBlockComponents, ServerBlockId, ServerBlockMetrics, ServerBlockTelemetry,
};
use portolan_telemetry::errors::QueryErrorLogger;
use portolan_tsig::TsigKeyring;

use super::clients::ClientDirectoryPlan;
use super::listeners::ListenerSetup;
use super::local::ServerBlockSources;
use super::next::{PendingConfigGeneration, StateKeptAcrossReloads};
use super::{memory, upstreams};
use crate::comparison::MemberSetup;
use crate::hooks::{QueryErrorHook, QueryLogs};
use crate::pipeline::{ServerBlockPipeline, ZoneServingContext};
use crate::plugin::{BlockAdditions, PluginBlock};
use crate::services::{EnabledDirective, SharedServices};
use crate::{clusters, hooks, pipeline};

/// A builder for a generation: the sources, caches and listener routes that run for one
/// configuration.
pub(super) struct ConfigGenerationBuilder<'a> {
    /// The sources, cluster members and caches of the previous configuration, which may be reused.
    before: &'a StateKeptAcrossReloads,
    /// The running state under construction for the new configuration.
    next: &'a mut PendingConfigGeneration,
    /// The process-wide services that outlive reloads.
    services: &'a mut SharedServices,
    /// The TSIG keys.
    keys: Arc<TsigKeyring>,
    /// The socket options and settings of each listener.
    listeners: ListenerSetup,
    /// Zones and their blocks, by listener.
    routes: BTreeMap<ListenAddr, Vec<(Name, Arc<RuntimeServerBlock>)>>,
    /// The listeners that serve a block with a `prometheus` directive.
    exported: BTreeSet<ListenAddr>,
    /// The metrics that the other blocks of each listener share, because only their totals are read.
    unexported: BTreeMap<ListenAddr, Arc<ServerBlockMetrics>>,
    /// The `forward` directives of the previous configuration, whose state may be inherited.
    previous_stanzas: Arc<PreviousForwardStanzas>,
    /// The exclusions that all blocks share.
    exclusions: QueryExclusions,
}

/// The zones that a block serves with one scheme on one port.
struct PortZones {
    /// The location of the first key that names the port.
    first_key: ConfigLocation,
    zones: Vec<Name>,
}

impl<'a> ConfigGenerationBuilder<'a> {
    pub(super) fn new(
        before: &'a StateKeptAcrossReloads,
        next: &'a mut PendingConfigGeneration,
        services: &'a mut SharedServices,
    ) -> Self {
        Self {
            previous_stanzas: upstreams::active_stanzas(services),
            before,
            next,
            services,
            keys: Arc::default(),
            listeners: ListenerSetup::default(),
            routes: BTreeMap::new(),
            exported: BTreeSet::new(),
            unexported: BTreeMap::new(),
            exclusions: QueryExclusions::default(),
        }
    }

    /// Builds the whole configuration, block by block.
    pub(super) async fn build(mut self, config: &ValidatedConfig) -> anyhow::Result<()> {
        memory::ensure_room(config, &self.services.active_config.load())
            .map_err(|(position, error)| anyhow!("{position}: {error}"))?;
        self.keys = pipeline::collect_tsig_keys(config);
        self.next.clients = ClientDirectoryPlan::new(config);
        self.next.setup = MemberSetup::from_config(config);
        self.listeners = ListenerSetup::new(config, self.services)?;

        for block in &config.blocks {
            self.add_block(&block.value).await?;
        }

        self.next.wan = config.wan_address.as_ref().map(|wan| wan.settings.clone());
        let plan = &mut self.next.plan;
        plan.add_console_endpoints(config);
        plan.console_tls = crate::tls::for_console(config, &self.services.certificates)?;
        plan.add_public_address_endpoints(config);
        plan.add_version_endpoint(config);
        self.add_routings()
    }

    /// Adds to the plan, for each listener, the routing of its zones to their blocks.
    fn add_routings(mut self) -> anyhow::Result<()> {
        let metrics = &self.services.block_metrics.exported;
        for (listener, zones) in self.routes {
            let unrouted_metrics = self
                .exported
                .contains(&listener)
                .then(|| metrics.block(&listener.label(), "dropped", ""));

            // Several blocks may serve the same zone in different views.
            let mut seen = BTreeSet::new();
            let served = zones
                .iter()
                .filter(|(zone, _)| seen.insert(zone))
                .map(|(zone, _)| (zone.clone(), listener));
            self.next.plan.zones.extend(served);

            let routing = self
                .listeners
                .configure(listener, ListenerRouting::new(zones, unrouted_metrics))?;
            self.next.plan.routings.insert(listener, routing);
        }
        Ok(())
    }

    /// Starts everything that one server block needs, and adds the block to its listeners.
    async fn add_block(&mut self, block: &ServerBlock) -> anyhow::Result<()> {
        self.add_cluster_member(block).await?;
        let local = ServerBlockSources::build(block, self.before, self.next, self.services).await?;
        clusters::add_shared_layers(block, &local.running(), &mut self.next.retained.clusters);
        let resolver = self.build_resolver(block).await?;

        // Plugins are called twice, because they add records to the zones and then use these zones.
        let sources = local.running();
        let mut for_plugins = PluginBlock {
            config: block,
            id: ServerBlockId::new(&block.keys, &block.bind, block.view.as_deref()),
            index: self.next.blocks.len(),
            sources: &sources,
            layers: &local.layers,
            startup: &local.startup,
            resolver: resolver.as_ref(),
            additions: BlockAdditions::default(),
        };
        self.services.plugins.prepare(&mut for_plugins).await?;
        let mut pipeline = self.build_pipeline(&for_plugins).await?;
        self.services
            .plugins
            .connect(&mut for_plugins, &pipeline.active_zones);

        let mut added = for_plugins.additions;
        pipeline
            .handlers
            .early_stages
            .append(&mut added.early_stages);
        pipeline.zones.append(&mut added.stages_after_zones);
        self.exclusions.extend(&added.exclusions);
        let hooks = self.build_hooks(block, &local, std::mem::take(&mut added.logs));

        self.next.plan.add_block_endpoints(block);
        if let Some(health) = &block.health {
            self.next.lameduck = self.next.lameduck.max(health.value.lameduck);
        }

        let instances =
            self.add_instances(block, &local, &pipeline, &added, resolver.as_ref(), &hooks)?;
        self.next
            .clients
            .add_block(block, &instances, &pipeline.zones, resolver.as_ref());
        self.next.blocks.push(ActiveServerBlock::new(
            block,
            &local.layers,
            pipeline.active_zones,
            resolver,
            instances,
            added.states,
        ));
        Ok(())
    }

    /// Reuses or starts the block's cluster member, if it has one.
    async fn add_cluster_member(&mut self, block: &ServerBlock) -> anyhow::Result<()> {
        let member_services = portolan_cluster::MemberServices {
            settings: self.services.settings.clone(),
            requests: self.services.cluster.requests.clone(),
        };
        clusters::add_member(
            block,
            &self.before.clusters,
            &mut self.next.retained.clusters,
            &self.services.cluster.metrics,
            member_services,
        )
        .await
    }

    /// Builds the filters, stages and zones of a block whose sources and plugins have been started.
    async fn build_pipeline(&self, block: &PluginBlock<'_>) -> anyhow::Result<ServerBlockPipeline> {
        let pools = block
            .sources
            .iter()
            .find_map(|source| source.inspector().get::<ServerBlockPools>());
        let zone_context = ZoneServingContext {
            zones: &self.services.zones,
            keys: Arc::clone(&self.keys),
            pools: pools.map(|pools| pools.resolved()).unwrap_or_default(),
            activated: &self.next.activated,
        };
        ServerBlockPipeline::new(
            block.config,
            &self.services.block_metrics.directive_counters,
            &zone_context,
            self.local_name_sources(block),
            &self.next.tasks,
        )
        .await
    }

    /// Collects the sources whose names are merged into the zones of a block.
    fn local_name_sources<'b>(&self, block: &PluginBlock<'b>) -> LocalNameSources<'b> {
        let member = clusters::running_member(block.config, &self.next.retained.clusters);
        LocalNameSources {
            gateways: block
                .sources
                .iter()
                .filter_map(|source| source.inspector().handle::<KubernetesHandle>())
                .filter(|gateway| !gateway.config().publish_only)
                .collect(),
            feeds: block.additions.feeds.clone(),
            layers: block.layers,
            startup: block.startup.clone(),
            inputs: block
                .sources
                .iter()
                .flat_map(|source| source.zone_inputs())
                .collect(),
            versions: member.map(|member| member.versions()),
        }
    }

    /// Creates a running instance of a block for each of its listeners.
    fn add_instances(
        &mut self,
        block: &ServerBlock,
        local: &ServerBlockSources,
        pipeline: &ServerBlockPipeline,
        added: &BlockAdditions,
        resolver: Option<&Resolver>,
        hooks: &ServerBlockTelemetry,
    ) -> anyhow::Result<Vec<Arc<RuntimeServerBlock>>> {
        let mut instances = Vec::new();
        for ((scheme, port), PortZones { first_key, zones }) in zones_by_port(block) {
            let interfaces = &self.listeners.interfaces;
            for (listener, bind) in listeners_among(&block.bind, scheme, port, interfaces)? {
                let location = bind.unwrap_or_else(|| first_key.clone());
                self.next.plan.locations.add_listener(listener, location);

                let label = listener.label();
                let metrics = Some(self.register_metrics(block, listener));
                let instance = Arc::new(RuntimeServerBlock::new(ServerBlockComponents {
                    view: pipeline.view.clone(),
                    query_filters: pipeline.handlers.query_filters(&label),
                    private_clients: PrivateClients::new(
                        block.allow_private.as_deref(),
                        self.services.sources.network.neighbors(),
                    ),
                    early_stages: self
                        .listeners
                        .with_discovery(&zones, &pipeline.handlers.early_stages),
                    local: local.layers.clone(),
                    zones: pipeline.zones.clone(),
                    forward_policy: added.forward_policy.clone(),
                    resolver: resolver.cloned(),
                    late_stages: pipeline.handlers.late_stages.clone(),
                    response_filters: pipeline.handlers.response_filters(&label),
                    query_timeout: pipeline.query_timeout,
                    tsig: pipeline.tsig.clone(),
                    transfers: pipeline.transfers.clone(),
                    notify_handler: pipeline.notified.clone(),
                    update_handler: added.update_handler.clone(),
                    startup: local.startup.clone(),
                    hooks: ServerBlockTelemetry {
                        metrics,
                        ..hooks.clone()
                    },
                }));

                instances.push(Arc::clone(&instance));
                let route = self.routes.entry(listener).or_default();
                route.extend(
                    zones
                        .iter()
                        .map(|zone| (zone.clone(), Arc::clone(&instance))),
                );
            }
        }
        Ok(instances)
    }

    /// Returns the metrics of a block on one listener, and records its directives as enabled there.
    fn register_metrics(
        &mut self,
        block: &ServerBlock,
        listener: ListenAddr,
    ) -> Arc<ServerBlockMetrics> {
        let zones: Vec<Name> = block.zones().cloned().collect();
        let label = listener.label();
        let zone = longest_zone(&zones).to_string();
        let view = block.view_name();
        for name in block.handlers() {
            self.next.enabled.insert(EnabledDirective {
                server: label.clone(),
                zone: zone.clone(),
                view: view.to_owned(),
                name,
            });
        }

        let metrics = &self.services.block_metrics;
        if block.prometheus.is_none() {
            let shared = self
                .unexported
                .entry(listener)
                .or_insert_with(|| metrics.unexported.block(&label, "", ""));
            return Arc::clone(shared);
        }
        self.exported.insert(listener);
        metrics.exported.block(&label, &zone, view)
    }

    /// Returns the logs of a block. Its metrics are added for each listener.
    fn build_hooks(
        &mut self,
        block: &ServerBlock,
        local: &ServerBlockSources,
        plugin_logs: Vec<Box<dyn QueryLog>>,
    ) -> ServerBlockTelemetry {
        let errors = block
            .errors
            .as_ref()
            .map(|directive| self.start_error_reporter(directive));
        let clients = self
            .next
            .clients
            .observes(block)
            .then_some(&self.services.clients);
        let log = QueryLogs::new(block, clients, plugin_logs);
        ServerBlockTelemetry {
            log: log.map(|log| Arc::new(log) as Arc<_>),
            errors: errors.map(|errors| Arc::new(QueryErrorHook(errors)) as Arc<_>),
            metrics: None,
            lookups: local.lookups.clone(),
            refused_clients: Arc::clone(&self.services.refused_clients),
            failed_names: Arc::clone(&self.services.failed_names),
            exclusions: self.exclusions.clone(),
        }
    }

    async fn build_resolver(&mut self, block: &ServerBlock) -> anyhow::Result<Option<Resolver>> {
        upstreams::build_resolver(
            block,
            Arc::clone(&self.previous_stanzas),
            &self.before.caches,
            &mut self.next.retained.caches,
            self.services,
            &self.next.tasks,
        )
        .await
    }

    /// Creates and starts the reporter for a block's `errors` directive.
    fn start_error_reporter(
        &mut self,
        directive: &config::ErrorLogSettings,
    ) -> Arc<QueryErrorLogger> {
        let reporter = Arc::new(hooks::new_error_logger(directive));
        let running = Arc::clone(&reporter);
        let stop = self.next.tasks.token().clone();
        self.services
            .tasks
            .spawn_to_end(async move { running.run(stop).await });
        self.next.reporters.push(Arc::clone(&reporter));
        reporter
    }
}

/// Groups a block's zones by scheme and port.
fn zones_by_port(block: &ServerBlock) -> BTreeMap<(ServerBlockScheme, u16), PortZones> {
    let mut ports = BTreeMap::new();
    for key in &block.keys {
        let port = ports
            .entry((key.value.scheme, key.value.port))
            .or_insert_with(|| PortZones {
                first_key: ConfigLocation::block_key(key),
                zones: Vec::new(),
            });
        port.zones.extend(key.value.zones.iter().cloned());
    }
    ports
}

/// Returns the zone with the most labels, which is the `zone` label of a block's metrics.
fn longest_zone(zones: &[Name]) -> Name {
    zones
        .iter()
        .max_by_key(|zone| zone.label_count())
        .cloned()
        .unwrap_or_else(Name::root)
}
