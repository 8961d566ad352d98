//! Builds a generation from a configuration.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portolan_admin::{AdminEndpoint, EndpointKind};
use portolan_authority::LocalNameSources;
use portolan_config as config;
use portolan_config::{ServerBlock, ServerBlockScheme, ValidatedConfig};
use portolan_corefile::location::ConfigLocation;
use portolan_forward::{PreviousForwardStanzas, Resolver};
use portolan_inspection::ActiveServerBlock;
use portolan_proto::Name;
use portolan_runtime::readiness::ReadinessMode;
use portolan_server::bind::listeners_among;
use portolan_server::{
    ListenAddr, ListenerRouting, QueryLog, RuntimeServerBlock, ServerBlockComponents,
    ServerBlockId, ServerBlockMetrics, ServerBlockTelemetry,
};
use portolan_telemetry::errors::QueryErrorLogger;
use portolan_tsig::TsigKeyring;

use super::clients::ClientDirectoryPlan;
use super::listeners::ListenerSetup;
use super::local::ServerBlockSources;
use super::next::{PendingConfigGeneration, StateKeptAcrossReloads};
use super::upstreams;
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
    predecessors: Arc<PreviousForwardStanzas>,
}

impl<'a> ConfigGenerationBuilder<'a> {
    pub(super) fn new(
        before: &'a StateKeptAcrossReloads,
        next: &'a mut PendingConfigGeneration,
        services: &'a mut SharedServices,
    ) -> Self {
        Self {
            predecessors: upstreams::active_stanzas(services),
            before,
            next,
            services,
            keys: Arc::default(),
            listeners: ListenerSetup::default(),
            routes: BTreeMap::new(),
            exported: BTreeSet::new(),
        }
    }

    /// Builds the whole configuration, block by block.
    pub(super) async fn build(mut self, config: &ValidatedConfig) -> anyhow::Result<()> {
        self.keys = pipeline::collect_tsig_keys(config);
        self.next.clients = ClientDirectoryPlan::new(config);
        self.next.setup = MemberSetup::from_config(config);
        self.listeners = ListenerSetup::new(config, self.services)?;
        for block in &config.blocks {
            self.add_block(&block.value).await?;
        }
        self.add_console(config);
        self.next.plan.console_tls = crate::tls::for_console(config, &self.services.certificates)?;
        self.add_wan(config);
        // Like Joyride, serve the version endpoint if container names are served.
        if config
            .blocks
            .iter()
            .any(|block| block.value.docker_cluster.is_some())
            && let Some(address) = config.version.address()
        {
            self.next.plan.endpoints.push(AdminEndpoint {
                addr: address.to_string(),
                serves: EndpointKind::Version,
            });
        }
        for (listener, zones) in self.routes {
            let label = listener.label();
            let counted = self.exported.contains(&listener);
            let unrouted = counted.then(|| {
                self.services
                    .block_metrics
                    .exported
                    .block(&label, "dropped", "")
            });
            // Several blocks may serve the same zone in different views.
            let mut seen = BTreeSet::new();
            let served = zones
                .iter()
                .filter(|(zone, _)| seen.insert(zone))
                .map(|(zone, _)| (zone.clone(), listener));
            self.next.plan.zones.extend(served);
            let routing = self
                .listeners
                .configure(listener, ListenerRouting::new(zones, unrouted))?;
            self.next.plan.routings.insert(listener, routing);
        }
        Ok(())
    }

    /// Adds one server block to its listeners.
    async fn add_block(&mut self, block: &ServerBlock) -> anyhow::Result<()> {
        let before = self.before;
        let clusters = &mut self.next.retained.clusters;
        let families = &self.services.cluster.metrics;
        let shared = portolan_cluster::MemberServices {
            settings: self.services.settings.clone(),
            required_level: portolan_household::required_level,
            requests: self.services.cluster.requests.clone(),
        };
        clusters::add_member(block, &before.clusters, clusters, families, shared).await?;
        let local = ServerBlockSources::build(block, before, self.next, self.services).await?;
        let resolver = self.resolver(block).await?;
        let sources = local.running(&before.sources, &self.next.retained.sources);
        let gateways = sources
            .iter()
            .filter_map(|source| source.kubernetes().cloned())
            .filter(|gateway| !gateway.config().publish_only)
            .collect();
        let pools = sources
            .iter()
            .find_map(|it| it.info().inspector.pools().cloned());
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
        let counters = &self.services.block_metrics.directive_counters;
        let zone_context = ZoneServingContext {
            zones: &self.services.zones,
            keys: Arc::clone(&self.keys),
            pools: pools.map(|it| it.resolved()).unwrap_or_default(),
            activated: &self.next.activated,
        };
        let member = block
            .docker_cluster
            .as_deref()
            .and_then(|it| clusters::running_member(it, &self.next.retained.clusters));
        let names = LocalNameSources {
            gateways,
            feeds: for_plugins.additions.feeds.clone(),
            layers: &local.layers,
            startup: local.startup.clone(),
            inputs: sources
                .iter()
                .flat_map(|source| source.zone_inputs())
                .collect(),
            versions: member.map(|member| member.versions()),
        };
        let tasks = &self.next.tasks;
        let mut pipeline =
            ServerBlockPipeline::new(block, counters, &zone_context, names, tasks).await?;
        self.services
            .plugins
            .connect(&mut for_plugins, &pipeline.active_zones);
        let mut added = for_plugins.additions;
        pipeline
            .handlers
            .early_stages
            .append(&mut added.early_stages);
        pipeline.zones.append(&mut added.stages_after_zones);
        let hooks = self.hooks(block, &local, std::mem::take(&mut added.logs));
        self.add_endpoints(block);
        let built_blocks =
            self.add_instances(block, &local, &pipeline, &added, resolver.as_ref(), &hooks)?;
        let clients = &mut self.next.clients;
        clients.add_block(block, &built_blocks, &pipeline.zones, resolver.as_ref());
        let zones = pipeline.active_zones;
        let active = ActiveServerBlock::new(
            block,
            &local.layers,
            zones,
            resolver,
            built_blocks,
            added.states,
        );
        self.next.blocks.push(active);
        Ok(())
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
        let mut built_blocks = Vec::new();
        for ((scheme, port), (key, names)) in by_port(block) {
            let interfaces = &self.listeners.interfaces;
            for (listener, bind) in listeners_among(&block.bind, scheme, port, interfaces)? {
                let location = bind.unwrap_or_else(|| key.clone());
                self.next.plan.locations.add_listener(listener, location);
                let label = listener.label();
                let metrics = Some(self.metrics(block, listener));
                let built = Arc::new(RuntimeServerBlock::new(ServerBlockComponents {
                    view: pipeline.view.clone(),
                    query_filters: pipeline.handlers.query_filters(&label),
                    early_stages: self
                        .listeners
                        .with_discovery(&names, &pipeline.handlers.early_stages),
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
                built_blocks.push(Arc::clone(&built));
                let route = self.routes.entry(listener).or_default();
                route.extend(names.iter().map(|name| (name.clone(), Arc::clone(&built))));
            }
        }
        Ok(built_blocks)
    }

    /// Returns the metrics of a block on one listener, and records its directives as enabled there.
    fn metrics(&mut self, block: &ServerBlock, listener: ListenAddr) -> Arc<ServerBlockMetrics> {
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
        let families = if block.prometheus.is_some() {
            self.exported.insert(listener);
            &self.services.block_metrics.exported
        } else {
            &self.services.block_metrics.unexported
        };
        families.block(&label, &zone, view)
    }

    /// Returns the logs of a block. Its metrics are added for each listener.
    fn hooks(
        &mut self,
        block: &ServerBlock,
        local: &ServerBlockSources,
        plugin_logs: Vec<Box<dyn QueryLog>>,
    ) -> ServerBlockTelemetry {
        let errors = block.errors.as_ref().map(|it| self.error_reporter(it));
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
        }
    }

    async fn resolver(&mut self, block: &ServerBlock) -> anyhow::Result<Option<Resolver>> {
        upstreams::build_resolver(
            block,
            Arc::clone(&self.predecessors),
            &self.before.caches,
            &mut self.next.retained.caches,
            self.services,
            &self.next.tasks,
        )
        .await
    }

    /// Adds the admin endpoints of a block.
    fn add_endpoints(&mut self, block: &ServerBlock) {
        let mut add =
            |address: &config::ListenAddress, serves: EndpointKind, location: ConfigLocation| {
                let addr = address.to_string();
                self.next.plan.locations.add_endpoint(&addr, location);
                self.next
                    .plan
                    .endpoints
                    .push(AdminEndpoint { addr, serves });
            };
        if let Some(health) = &block.health {
            let location = ConfigLocation::directive("health", health);
            add(&health.value.address, EndpointKind::Health, location);
            self.next.lameduck = self.next.lameduck.max(health.value.lameduck);
        }
        if let Some(ready) = &block.ready {
            let location = ConfigLocation::directive("ready", ready);
            add(&ready.value.address, EndpointKind::Ready, location);
            if ready.value.monitor == ReadinessMode::Continuously {
                self.next.plan.monitor = ReadinessMode::Continuously;
            }
        }
        if let Some(prometheus) = &block.prometheus {
            let location = ConfigLocation::directive("prometheus", prometheus);
            add(&prometheus.value.address, EndpointKind::Metrics, location);
        }
        let admin_port = block
            .plugins
            .iter()
            .find_map(|plugin| Some((plugin.effects.admin_port?, plugin)));
        if let Some((port, directive)) = admin_port {
            let address = config::ListenAddress::any(port);
            for serves in [
                EndpointKind::Health,
                EndpointKind::Ready,
                EndpointKind::Metrics,
            ] {
                add(
                    &address,
                    serves,
                    ConfigLocation::at(directive.name, directive.position),
                );
            }
        }
    }

    /// Adds the console and API endpoints: at every `health` address, unless the `console`
    /// directive overrides that.
    fn add_console(&mut self, config: &ValidatedConfig) {
        let console = config.console.as_ref();
        let plan = &mut self.next.plan;
        let addresses: Vec<String> = match console.map(|console| &console.value.endpoint) {
            Some(config::ConsoleEndpoint::Off) => Vec::new(),
            Some(config::ConsoleEndpoint::Address(address)) => {
                let address = address.to_string();
                let location = console.map(|console| ConfigLocation::directive("console", console));
                if let Some(location) = location {
                    plan.locations.add_endpoint(&address, location);
                }
                vec![address]
            }
            None | Some(config::ConsoleEndpoint::Health) => plan
                .endpoints
                .iter()
                .filter(|endpoint| endpoint.serves == EndpointKind::Health)
                .map(|endpoint| endpoint.addr.clone())
                .collect(),
        };
        let endpoints = addresses.into_iter().map(|addr| AdminEndpoint {
            addr,
            serves: EndpointKind::Console,
        });
        plan.endpoints.extend(endpoints);
    }

    /// Adds the settings for public IP address discovery, and its `/raw` HTTP endpoint at every
    /// `health` address and at the address given in `wan-address`.
    fn add_wan(&mut self, config: &ValidatedConfig) {
        let Some(wan) = &config.wan_address else {
            return;
        };
        self.next.wan = Some(wan.settings.clone());
        let plan = &mut self.next.plan;
        if let Some(address) = &wan.endpoint {
            let addr = address.to_string();
            plan.locations
                .add_endpoint(&addr, ConfigLocation::directive("wan-address", wan));
            plan.endpoints.push(AdminEndpoint {
                addr,
                serves: EndpointKind::PublicAddressPage,
            });
        }
        let health = config
            .blocks
            .iter()
            .filter_map(|block| Some(&block.health.as_ref()?.address));
        plan.endpoints
            .extend(health.chain(&wan.endpoint).map(|address| AdminEndpoint {
                addr: address.to_string(),
                serves: EndpointKind::PublicAddress,
            }));
    }

    /// Creates and starts the reporter for a block's `errors` directive.
    fn error_reporter(&mut self, directive: &config::ErrorLogSettings) -> Arc<QueryErrorLogger> {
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

/// Groups a block's zones by scheme and port, each group with the location of its first key.
fn by_port(block: &ServerBlock) -> BTreeMap<(ServerBlockScheme, u16), (ConfigLocation, Vec<Name>)> {
    let mut ports = BTreeMap::new();
    for key in &block.keys {
        let (_, names) = ports
            .entry((key.value.scheme, key.value.port))
            .or_insert_with(|| (ConfigLocation::block_key(key), Vec::new()));
        names.extend(key.value.zones.iter().cloned());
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
