//! The `docker-cluster` directive: names of containers on this host and on other cluster members.

mod engine;

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;

use portolan_cluster as cluster;
use portolan_config as config;
use portolan_config::{Located, ServerBlock, SourcePosition};
use portolan_docker as docker;
use portolan_docker::directive::DockerSettings;
use portolan_host_network::{HostAddressConsumer, HostAddressReporter};
use portolan_inspection::{RecordSourceInspector, derived};
use portolan_proto::Name;
use portolan_server::LocalRecordLayer;
use portolan_table::{
    DesiredRecordStore, LoadState, PublishedRecordSource, RecordChangeFeed, SourceLoad,
    TableLayerId, TableLayerOptions, WildcardDepth, all_named,
};
use prometheus::Registry;
use tokio::sync::watch;

use super::context::RecordSourceContext;
use super::directive::{
    ReadinessGate, RecordSourceConfig, RecordSourceHandles, SingleSourceDirective,
    SourceStartFuture,
};
use super::identity::RecordSourceIdentity;
use super::lookup;
use super::publish_input::collecting_publishers;
use crate::clusters;
use crate::network::NetworkMonitor;

/// The factory for `docker-cluster` sources.
pub(super) struct DockerClusterDirective {
    families: docker::DockerMetrics,
}

/// The configuration of a block's `docker-cluster` source.
struct DockerSourceConfig {
    directive: Located<config::DockerClusterSettings>,
    /// The host names under which this host is a name server (NS target) of the server block's
    /// zones.
    servers: Vec<Name>,
    /// Whether the block publishes names to external servers.
    publishes: bool,
    /// The names of the `publish` directives that write all of the server block's records to
    /// external DNS servers.
    all_names: Vec<String>,
    families: docker::DockerMetrics,
}

/// The settings that identify a `docker-cluster` source across reloads.
#[derive(Debug, PartialEq)]
struct DockerSourceKey {
    /// The directive without its cluster settings.
    engine_sets: Vec<DockerSettings>,
    /// The value of `{node}`.
    node_name: String,
    /// The host names under which this host is a name server (NS target) of the server block's
    /// zones.
    servers: Vec<Name>,
    /// Whether the block publishes names to external servers.
    publishes: bool,
    /// The names of the `publish` directives that write all of the server block's records to
    /// external DNS servers.
    all_names: Vec<String>,
    /// The identity of the cluster member that shares the source's names.
    member: Option<cluster::ClusterConfig>,
}

const PLUGIN: &str = "docker-cluster";

/// Describes this directive in reports about missing host addresses.
const REQUESTER: HostAddressConsumer = HostAddressConsumer {
    plugin: PLUGIN,
    lost: "container names without portolan.target have no address",
};

impl DockerClusterDirective {
    pub(super) fn register(metrics: &Registry) -> anyhow::Result<Self> {
        let families = docker::DockerMetrics::register(metrics)?;
        Ok(Self { families })
    }
}

impl SingleSourceDirective for DockerClusterDirective {
    fn source(&self, block: &ServerBlock) -> Option<Box<dyn RecordSourceConfig>> {
        Some(Box::new(DockerSourceConfig {
            directive: block.docker_cluster.clone()?,
            servers: block.zone.iter().flat_map(|it| it.own_servers()).collect(),
            publishes: block.publishes(),
            all_names: collecting_publishers(block),
            families: self.families.clone(),
        }))
    }
}

impl RecordSourceConfig for DockerSourceConfig {
    fn plugin(&self) -> &'static str {
        PLUGIN
    }

    fn position(&self) -> &SourcePosition {
        &self.directive.position
    }

    fn identity(&self) -> RecordSourceIdentity {
        RecordSourceIdentity::new(DockerSourceKey {
            servers: self.servers.clone(),
            publishes: self.publishes,
            all_names: self.all_names.clone(),
            node_name: self.node_name(),
            member: clusters::identity(&self.directive),
            engine_sets: self.directive.engine_sets().cloned().collect(),
        })
    }

    fn local_layer(&self, layer: TableLayerId, network: &NetworkMonitor) -> LocalRecordLayer {
        let directive = &self.directive.docker;
        LocalRecordLayer {
            layer,
            source: self.directive.describe(),
            fallthrough_unsupported: directive.fallthrough_unsupported,
            unknown: directive.unknown_action,
            is_derived: false,
            custom: None,
            negative_ttl: directive.negative_ttl,
            networks: lookup::networks(directive.localise_queries.as_ref(), network.networks()),
        }
    }

    fn derived_layer(
        &self,
        layer: TableLayerId,
        network: &NetworkMonitor,
    ) -> Option<LocalRecordLayer> {
        self.has_derived().then(|| LocalRecordLayer {
            is_derived: true,
            ..self.local_layer(derived(layer), network)
        })
    }

    fn start<'a>(&'a self, context: &'a RecordSourceContext<'_>) -> SourceStartFuture<'a> {
        Box::pin(self.start_engines(context))
    }

    fn check(&self) -> anyhow::Result<()> {
        for set in self.directive.engine_sets() {
            set.engines()?;
        }
        Ok(())
    }

    fn sockets(&self) -> Vec<PathBuf> {
        self.directive
            .engine_sets()
            .flat_map(DockerSettings::sockets)
            .collect()
    }
}

impl DockerSourceConfig {
    fn node_name(&self) -> String {
        clusters::node_name(Some(&self.directive))
    }

    /// Returns whether names that are generated from patterns can exist, on this host or on
    /// other cluster members.
    fn has_derived(&self) -> bool {
        self.directive
            .engine_sets()
            .any(|set| !set.names.is_empty() || set.host_name.is_some())
            || self.directive.cluster.enabled
    }

    /// Returns the settings for generating container names from the name patterns of `docker`, or
    /// `None` if it has none. `layer` is the source's record table layer.
    fn derived_names(
        &self,
        docker: &DockerSettings,
        layer: TableLayerId,
    ) -> Option<docker::NamePatternConfig> {
        (!docker.names.is_empty()).then(|| docker::NamePatternConfig {
            layer: derived(layer),
            patterns: docker.names.clone(),
            node: self.node_name().into(),
        })
    }

    /// Starts watching the engines, and shares their names through the cluster member if there is
    /// one.
    async fn start_engines(
        &self,
        context: &RecordSourceContext<'_>,
    ) -> anyhow::Result<RecordSourceHandles> {
        let sets = self
            .directive
            .engine_sets()
            .map(|set| Ok((set, set.engines()?)))
            .collect::<anyhow::Result<Vec<_>>>()?;
        let member = clusters::running_member(&self.directive, context.clusters);
        let written = add_layer(context.layer, member.is_some(), context).await;
        let attachment = if self.has_derived() {
            let derived = add_layer(derived(context.layer), member.is_some(), context).await;
            let table = context.parts.builder.batches();
            member.map(|member| member.attach(written, derived, table))
        } else {
            None
        };
        // Any member may be the one that publishes.
        let desired = attachment
            .as_ref()
            .map(cluster::TableAttachment::desired)
            .or_else(|| self.publishes.then(DesiredRecordStore::default));
        let publish_input = match &desired {
            Some(collected) if !self.all_names.is_empty() => Some(PublishedRecordSource {
                collected: collected.clone(),
                ..PublishedRecordSource::default()
            }),
            _ => None,
        };
        let desired = publish_input.as_ref().map(|it| it.own.clone()).or(desired);
        let mut loads = Vec::new();
        let mut gates = Vec::new();
        let mut engines = Vec::new();
        let mut store = self.store(context);
        for (index, (settings, endpoints)) in sets.into_iter().enumerate() {
            // The first set of engines is the one on this host.
            let host_names = (index == 0)
                .then(|| docker::HostNames::new(settings, &self.node_name(), &self.servers));
            let is_host_named =
                settings.host_name.is_some() && settings.host == self.directive.docker.host;
            let (host_ips, host_users) = follow_host(settings, host_names, context).await;
            for (name, endpoint) in endpoints {
                let config = docker::DockerConfig {
                    settings: settings.clone(),
                    has_final_user: context.parts.has_final_user.subscribe(),
                    derived: self.derived_names(settings, context.layer),
                    host_ips: host_ips.clone(),
                    is_host_named,
                    second_ips: context.parts.network.second_addresses(),
                    host_users: host_users.clone(),
                    public: context.parts.wan.public(),
                    prober: Some(context.parts.prober.clone()),
                    desired: desired.clone(),
                    desires_all_names: publish_input.is_some(),
                    ..docker::DockerConfig::new(context.layer, name, endpoint, Vec::new())
                };
                let (load, engine) = engine::start(config, &self.families, context).await;
                // A server whose engine is away still forwards, and serves the names of other hosts.
                gates.push(ReadinessGate {
                    state: load.state.clone(),
                    ready: LoadState::Unlisted,
                    reachable: engine.watcher.connected.clone(),
                });
                loads.push(load);
                store.engines.push(engine.watcher.clone());
                engines.push(engine);
            }
        }
        Ok(RecordSourceHandles {
            oversized_files: None,
            is_local: false,
            awaited: member
                .map(|member| member.settled())
                .into_iter()
                .chain([store.spawn(&context.tasks)])
                .collect(),
            on_served: attachment.map(|attachment| {
                share_on_served(attachment, &loads, publish_input.as_ref(), context)
            }),
            publish_input,
            loads,
            gates,
            desired,
            election: member.map(cluster::ClusterHandle::election),
            inspector: RecordSourceInspector::Engines(engines),
        })
    }

    /// Returns the store of the source's names, which has no engines yet.
    fn store(&self, context: &RecordSourceContext<'_>) -> docker::NameStore {
        docker::NameStore {
            directory: context.parts.state_directory.clone(),
            block: context.block.clone(),
            node: self.node_name(),
            engines: Vec::new(),
            is_reloaded: context.predecessor.is_some(),
            layers: [context.layer, derived(context.layer)],
            table: Arc::clone(&context.parts.table),
            builder: context.parts.builder.clone(),
        }
    }
}

/// Follows the host addresses of one set of engines, and returns them with the number of their users.
/// Also serves `host_names` with these addresses.
async fn follow_host(
    settings: &DockerSettings,
    host_names: Option<docker::HostNames>,
    context: &RecordSourceContext<'_>,
) -> (watch::Receiver<Vec<IpAddr>>, watch::Sender<usize>) {
    // With `target container`, only the engines know whether any name points to this host.
    let serves_containers = settings.own_networks.is_none() && !settings.is_engine_off;
    let serves_host = host_names
        .as_ref()
        .is_some_and(docker::HostNames::needs_address);
    let users = watch::Sender::new(usize::from(serves_containers || serves_host));
    let report = HostAddressReporter::new(users.subscribe());
    let host = context.host();
    let addresses = REQUESTER.follow_with(&settings.host, report, &host);
    if let Some(names) = host_names {
        let layers = [context.layer, derived(context.layer)];
        let table = context.parts.builder.batches();
        names.serve(addresses.clone(), layers, table, &host).await;
    }
    (addresses, users)
}

/// Adds a layer to the record table, and subscribes the cluster to its records if they are shared
/// with other members.
async fn add_layer(
    layer: TableLayerId,
    is_shared: bool,
    context: &RecordSourceContext<'_>,
) -> cluster::TableLayerFeed {
    let feed = RecordChangeFeed::default();
    let options = TableLayerOptions {
        wildcard_depth: WildcardDepth::Any,
    };
    let shared_feed = is_shared.then(|| feed.clone());
    let builder = &context.parts.builder;
    builder.add_layer(layer, options, shared_feed).await;
    cluster::TableLayerFeed { layer, feed }
}

/// Returns the callback that starts sharing the source's names with other members.
fn share_on_served(
    attachment: cluster::TableAttachment,
    loads: &[SourceLoad],
    publish_input: Option<&PublishedRecordSource>,
    context: &RecordSourceContext<'_>,
) -> Box<dyn Fn()> {
    let attachment = Arc::new(attachment);
    let loads = loads.to_vec();
    let tasks = context.tasks.clone();
    let is_collected = publish_input.map(|input| input.collected.is_collected().subscribe());
    Box::new(move || {
        attachment.publish();
        let attachment = Arc::clone(&attachment);
        let loads = loads.clone();
        let is_collected = is_collected.clone();
        tasks.spawn(async move {
            if all_named(&loads, is_collected).await {
                attachment.complete();
            }
        });
    })
}
