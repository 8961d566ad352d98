//! From a configuration to what it has at work.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portolan_config as config;
use portolan_config::{Config, Scheme, ServerBlock};
use portolan_forward::{Predecessors, Resolver};
use portolan_proto::Name;
use portolan_server::{Block, BlockParts, Hooks, ListenAddr, Routing};
use portolan_telemetry::admin::{Endpoint, Serves};
use portolan_telemetry::errors::ErrorReporter;
use portolan_telemetry::readiness::Monitor;
use portolan_tsig::Keys;

use super::listeners::Listeners;
use super::local::Local;
use super::next::{Lasting, Next};
use super::upstreams;
use crate::at_work::BlockAtWork;
use crate::hooks::{Errors, QueryLogs};
use crate::parts::Parts;
use crate::pipeline::{LocalNames, Pipeline, Surroundings};
use crate::place::Place;
use crate::{addresses, clusters, hooks, pipeline, publish, translate};

/// A generation under construction.
pub(super) struct Build<'a> {
    /// The one before, of which is kept what did not change.
    before: &'a Lasting,
    /// What is built so far.
    next: &'a mut Next,
    /// What generations share.
    parts: &'a mut Parts,
    /// The keys that messages are signed with.
    keys: Arc<Keys>,
    /// What listeners do before a query reaches a block.
    listeners: Listeners,
    /// Zones and their blocks, by listener.
    routes: BTreeMap<ListenAddr, Vec<(Name, Arc<Block>)>>,
    /// The listeners that have a block with `prometheus`.
    exported: BTreeSet<ListenAddr>,
    predecessors: Arc<Predecessors>,
}

// === impl Build ===

impl<'a> Build<'a> {
    /// Nothing built yet.
    pub(super) fn new(before: &'a Lasting, next: &'a mut Next, parts: &'a mut Parts) -> Self {
        Self {
            predecessors: upstreams::predecessors(parts),
            before,
            next,
            parts,
            keys: Arc::default(),
            listeners: Listeners::default(),
            routes: BTreeMap::new(),
            exported: BTreeSet::new(),
        }
    }

    /// Builds all of a configuration, block by block.
    pub(super) async fn all(mut self, config: &Config) -> anyhow::Result<()> {
        self.keys = pipeline::keys(config);
        self.listeners = Listeners::new(config, self.parts)?;
        for block in &config.blocks {
            self.add_block(&block.value).await?;
        }
        self.add_console(config);
        self.add_wan(config);
        // Joyride tells its version where it serves names of containers.
        if config
            .blocks
            .iter()
            .any(|block| block.value.docker_cluster.is_some())
        {
            self.next.plan.endpoints.push(Endpoint {
                addr: config.version.to_string(),
                serves: Serves::Version,
            });
        }
        for (listener, zones) in self.routes {
            let label = listener.label();
            let counted = self.exported.contains(&listener);
            let unrouted = counted.then(|| self.parts.server_families.block(&label, "dropped", ""));
            // Several blocks may have a zone, each by its view.
            let mut seen = BTreeSet::new();
            let served = zones.iter().filter(|(zone, _)| seen.insert(zone));
            let served = served.map(|(zone, _)| (zone.clone(), listener));
            self.next.plan.zones.extend(served);
            let routing = self
                .listeners
                .equip(listener, Routing::new(zones, unrouted))?;
            self.next.plan.routings.insert(listener, routing);
        }
        Ok(())
    }

    /// Adds one server block to its listeners.
    async fn add_block(&mut self, block: &ServerBlock) -> anyhow::Result<()> {
        let zones: Vec<Name> = block.zones().cloned().collect();
        let (before, clusters) = (self.before, &mut self.next.lasting.clusters);
        let families = &self.parts.cluster_families;
        clusters::add(block, &before.clusters, clusters, families).await?;
        let local = Local::build(block, before, self.next, self.parts).await?;
        let sources = local.running(&before.sources, &self.next.lasting.sources);
        let gateways = sources.iter().filter_map(|it| it.kubernetes().cloned());
        let gateways = gateways.filter(|it| !it.config().publish_only).collect();
        let pools = sources
            .iter()
            .find_map(|it| it.shown().tellers.pools().cloned());
        let publishers = publish::planned(block, &sources);
        self.next.publishers.extend(publishers);
        let resolver = self.resolver(block).await?;
        let families = &self.parts.server_families;
        let around = Surroundings {
            zones: &self.parts.zones,
            transfers: &self.parts.transfers,
            keys: Arc::clone(&self.keys),
            pools: pools.map(|it| it.resolved()).unwrap_or_default(),
            begun: &self.next.begun,
        };
        let directive = block.docker_cluster.as_deref();
        let member = directive.and_then(|it| clusters::member(it, &self.next.lasting.clusters));
        let names = LocalNames {
            gateways,
            layers: &local.layers,
            startup: local.startup.clone(),
            versions: member.map(|member| member.versions()),
        };
        let (tasks, stop) = (&self.parts.tasks, &self.next.stop);
        let pipeline = Pipeline::new(block, families, &around, names, tasks, stop).await?;
        let errors = block
            .errors
            .as_ref()
            .map(|errors| self.reporter(&errors.value));
        let log = QueryLogs::open(block, &mut self.parts.dnstap)?.map(Arc::new);
        self.add_endpoints(block);
        let mut shown = Vec::new();
        for ((scheme, port), (key, names)) in by_port(block) {
            let interfaces = &self.listeners.interfaces;
            for (listener, bind) in
                addresses::listeners_among(&block.bind, scheme, port, interfaces)?
            {
                self.next
                    .plan
                    .askers
                    .listener(listener, bind.unwrap_or_else(|| key.clone()));
                let zone = translate::longest_zone(&zones);
                let (label, zone) = (listener.label(), zone.to_string());
                let view = block.view_name();
                let families = if block.prometheus.is_some() {
                    self.exported.insert(listener);
                    &self.parts.server_families
                } else {
                    &self.parts.unexported_families
                };
                let metrics = Some(families.block(&label, &zone, view));
                for name in block.handlers() {
                    let labels = [label.clone(), zone.clone(), view.to_owned()];
                    self.next.enabled.insert((labels, name));
                }
                let at_work = Arc::new(Block::new(BlockParts {
                    view: pipeline.view.clone(),
                    guards: pipeline.guards(&label),
                    first: self.listeners.with_discovery(&names, &pipeline.first),
                    local: local.layers.clone(),
                    zones: pipeline.zones.clone(),
                    resolver: resolver.clone(),
                    last: pipeline.last.clone(),
                    finishers: pipeline.finishers(&label),
                    patience: pipeline.patience,
                    tsig: pipeline.tsig.clone(),
                    transfers: pipeline.transfers.clone(),
                    notified: pipeline.notified.clone(),
                    startup: local.startup.clone(),
                    hooks: Hooks {
                        log: log.clone().map(|log| log as Arc<_>),
                        errors: errors
                            .clone()
                            .map(|errors| Arc::new(Errors(errors)) as Arc<_>),
                        metrics,
                        lookups: local.lookups.clone(),
                        refused_clients: Arc::clone(&self.parts.refused_clients),
                    },
                }));
                shown.push(Arc::clone(&at_work));
                let route = self.routes.entry(listener).or_default();
                route.extend(
                    names
                        .iter()
                        .map(|name| (name.clone(), Arc::clone(&at_work))),
                );
            }
        }
        let shown = BlockAtWork::new(block, &local.layers, pipeline.shown_zones, resolver, shown);
        self.next.blocks.push(shown);
        Ok(())
    }

    async fn resolver(&mut self, block: &ServerBlock) -> anyhow::Result<Option<Resolver>> {
        let (before, next) = (&self.before.caches, &mut self.next.lasting.caches);
        let previous = Arc::clone(&self.predecessors);
        upstreams::resolver(block, previous, before, next, self.parts, &self.next.stop).await
    }

    /// Adds the admin endpoints of a block.
    fn add_endpoints(&mut self, block: &ServerBlock) {
        let mut add = |address: &config::ListenAddress, serves: Serves, place: Place| {
            let addr = address.to_string();
            self.next.plan.askers.endpoint(&addr, place);
            self.next.plan.endpoints.push(Endpoint { addr, serves });
        };
        if let Some(health) = &block.health {
            let place = Place::of("health", health);
            add(&health.value.address, Serves::Health, place);
            self.next.lameduck = self.next.lameduck.max(health.value.lameduck);
        }
        if let Some(ready) = &block.ready {
            let place = Place::of("ready", ready);
            add(&ready.value.address, Serves::Ready, place);
            if ready.value.monitor == config::Monitor::Continuously {
                self.next.plan.monitor = Monitor::Continuously;
            }
        }
        if let Some(prometheus) = &block.prometheus {
            let place = Place::of("prometheus", prometheus);
            add(&prometheus.value.address, Serves::Metrics, place);
        }
        let publisher = block.publish.first();
        if let Some((publish, port)) = publisher.and_then(|it| Some((it, it.health_port?))) {
            let address = config::ListenAddress::any(port);
            for serves in [Serves::Health, Serves::Ready, Serves::Metrics] {
                add(&address, serves, Place::of("publish", publish));
            }
        }
    }

    /// Adds the pages and the API: at every `health` address, unless `console` says otherwise.
    fn add_console(&mut self, config: &Config) {
        let console = config.console.as_ref();
        let plan = &mut self.next.plan;
        let addresses: Vec<String> = match console.map(|console| &console.value.place) {
            Some(config::ConsolePlace::Off) => Vec::new(),
            Some(config::ConsolePlace::Address(address)) => {
                let address = address.to_string();
                let place = console.map(|console| Place::of("console", console));
                if let Some(place) = place {
                    plan.askers.endpoint(&address, place);
                }
                vec![address]
            }
            None | Some(config::ConsolePlace::Health) => {
                let health = plan.endpoints.iter();
                let health = health.filter(|endpoint| endpoint.serves == Serves::Health);
                health.map(|endpoint| endpoint.addr.clone()).collect()
            }
        };
        let endpoints = addresses.into_iter().map(|addr| Endpoint {
            addr,
            serves: Serves::Console,
        });
        plan.endpoints.extend(endpoints);
    }

    /// Adds the public address, and `/raw` at every `health` address and at its own.
    fn add_wan(&mut self, config: &Config) {
        let Some(wan) = &config.wan_address else {
            return;
        };
        self.next.wan = Some(wan.settings.clone());
        let plan = &mut self.next.plan;
        if let Some(address) = &wan.endpoint {
            let addr = address.to_string();
            plan.askers.endpoint(&addr, Place::of("wan-address", wan));
            plan.endpoints.push(Endpoint {
                addr,
                serves: Serves::PublicAddressPage,
            });
        }
        let health = config
            .blocks
            .iter()
            .filter_map(|block| Some(&block.health.as_ref()?.address));
        plan.endpoints
            .extend(health.chain(&wan.endpoint).map(|address| Endpoint {
                addr: address.to_string(),
                serves: Serves::PublicAddress,
            }));
    }

    /// The `errors` directive of a block, at work.
    fn reporter(&mut self, directive: &config::ErrorLog) -> Arc<ErrorReporter> {
        let reporter = Arc::new(hooks::reporter(directive));
        let (running, stop) = (Arc::clone(&reporter), self.next.stop.clone());
        self.parts
            .tasks
            .spawn(async move { running.run(stop).await });
        self.next.reporters.push(Arc::clone(&reporter));
        reporter
    }
}

/// The names of a block by scheme and port, and the first key that has these.
fn by_port(block: &ServerBlock) -> BTreeMap<(Scheme, u16), (Place, Vec<Name>)> {
    let mut ports = BTreeMap::new();
    for key in &block.keys {
        let (_, names) = ports
            .entry((key.value.scheme, key.value.port))
            .or_insert_with(|| (Place::of_key(key), Vec::new()));
        names.extend(key.value.zones.iter().cloned());
    }
    ports
}
