//! The life cycle of a running source of any type.

use std::sync::Arc;
use std::time::Duration;

use portolan_authority::SourceInput;
use portolan_cluster::{ClusterHandle, SharedLayer};
use portolan_inspection::RecordSourceInfo;
use portolan_runtime::Tasks;
use portolan_server::{LookupLog, ServerBlockId};
use portolan_source::{
    LayerRole, Publishing, SourceContext, SourceDefinition, SourceInspector, StartedSource,
};
use portolan_table::writer::TableBuilderHandle;
use portolan_table::{
    DesiredRecordStore, LoadState, PublishedRecordSource, PublisherElection, RecordChangeFeed,
    SourceLoad, TableLayerId, TableLayerOptions, WildcardDepth,
};
use portolan_targets::AddressTarget;
use tokio::sync::watch;
use tokio::time::Instant;

use super::sharing::ClusterConnection;
use super::{RecordSourceServices, SourceSetup};

/// A running source of names, with its layers in the record table.
pub struct RunningRecordSource {
    definition: SourceDefinition,
    /// The identity of the first server block that uses the source, under which it stores its names.
    pub(crate) block: watch::Sender<String>,
    /// Its layers, including the absent ones.
    layers: Vec<RunningLayer>,
    /// The time at which the source was started.
    pub(crate) began: Instant,
    started: StartedSource,
    is_published: bool,
    /// The records that the block's publishers write, if this source may hold them.
    desired: Option<DesiredRecordStore>,
    /// Its input to the publishers that collect the names of all sources, if there are any.
    publish_input: Option<PublishedRecordSource>,
    cluster: Option<ClusterConnection>,
    tasks: Tasks,
}

/// One layer of a running source.
pub(super) struct RunningLayer {
    pub(super) id: TableLayerId,
    pub(super) role: LayerRole,
    pub(super) wildcard_depth: WildcardDepth,
    /// Its local rows, if the cluster or a publisher reads them.
    pub(super) feed: Option<RecordChangeFeed>,
}

/// What a new source gets from the configuration around it, without having to restart when that changes.
pub(crate) struct SourceSurroundings<'a> {
    pub(crate) block: &'a ServerBlockId,
    /// A free ID for each of its layers.
    pub(crate) layer_ids: Vec<TableLayerId>,
    /// The source of the same directive and server block that it replaces.
    pub(crate) predecessor: Option<&'a dyn SourceInspector>,
    /// The cluster member of the block.
    pub(crate) member: Option<&'a ClusterHandle>,
}

/// The delay before a stopped source's records are removed after a reload, because queries routed
/// before the reload may still run. A worker of a closing listener checks for shutdown every 100
/// ms.
const LAYER_REMOVAL_DELAY: Duration = Duration::from_secs(1);

impl RunningRecordSource {
    /// Adds the layers of a source to the record table, and starts it. A failure leaves nothing behind.
    pub(crate) async fn start(
        setup: &SourceSetup,
        surroundings: SourceSurroundings<'_>,
        services: &RecordSourceServices,
    ) -> anyhow::Result<Self> {
        let began = Instant::now();
        let ids = &surroundings.layer_ids;
        let mut publish_input = new_publish_input(setup);
        let layers = add_layers(setup, ids, publish_input.as_mut(), &services.builder).await;
        let cluster = surroundings
            .member
            .and_then(|member| ClusterConnection::attach(member, &layers, &services.builder));

        // Any member may be the one that publishes.
        let desired = match &cluster {
            Some(cluster) => Some(cluster.attachment.desired()),
            None if setup.is_published || publish_input.is_some() => {
                Some(DesiredRecordStore::default())
            }
            None => None,
        };
        if let (Some(input), Some(desired)) = (&mut publish_input, &desired) {
            input.collected = desired.clone();
        }

        let tasks = services.for_sources.tasks.child();
        let block = watch::Sender::new(surroundings.block.to_string());
        let context = SourceContext {
            layers: ids,
            block: block.subscribe(),
            name_servers: &setup.name_servers,
            container_host: setup.container_host.as_ref(),
            exports_names: setup.exports_names,
            desired: match &publish_input {
                Some(input) => Some(input.own.clone()),
                None => desired.clone(),
            },
            desires_all_names: publish_input.is_some(),
            predecessor: surroundings.predecessor,
            services: &services.for_sources,
            tasks: tasks.clone(),
        };
        match setup.source.start(&services.shared, &context).await {
            Ok(started) => Ok(Self {
                definition: setup.source.definition(),
                block,
                layers,
                began,
                started,
                is_published: setup.is_published,
                desired,
                publish_input,
                cluster,
                tasks,
            }),
            Err(error) => {
                tasks.cancel();
                remove_layers(&services.builder, &layers).await;
                Err(error)
            }
        }
    }

    /// Returns the name of the source's directive.
    pub(crate) fn name(&self) -> &'static str {
        self.definition.syntax.name()
    }

    /// Iterates over the IDs that the source takes up.
    pub(crate) fn layer_ids(&self) -> impl Iterator<Item = TableLayerId> {
        self.layers.iter().map(|layer| layer.id)
    }

    /// Iterates over the layers that the record table has.
    pub(super) fn layers(&self) -> impl Iterator<Item = &RunningLayer> {
        self.layers
            .iter()
            .filter(|layer| layer.role != LayerRole::Absent)
    }

    /// Iterates over the layers whose names the other members of a cluster serve too.
    pub(crate) fn shared_layers(&self) -> impl Iterator<Item = SharedLayer> {
        self.layers.iter().filter_map(|layer| {
            let LayerRole::Shared(sharing) = layer.role else {
                return None;
            };
            Some(SharedLayer {
                layer: layer.id,
                wildcard_depth: layer.wildcard_depth,
                sharing,
                feed: layer.feed.clone()?,
            })
        })
    }

    /// Returns the ID of its first layer, which identifies the source for as long as it runs.
    pub fn first_layer(&self) -> TableLayerId {
        self.layers[0].id
    }

    /// Returns the source's description for the console.
    pub(crate) fn info(&self) -> RecordSourceInfo {
        RecordSourceInfo {
            definition: self.definition,
            layer: self.first_layer(),
            layers: self.layer_ids().collect(),
            is_shared: self.has_shared_layer() || self.has_role(LayerRole::Merged),
            zones: self
                .started
                .loads
                .iter()
                .flat_map(|load| load.zones.clone())
                .collect(),
            inspector: Arc::clone(self.inspector()),
        }
    }

    pub(crate) fn inspector(&self) -> &Arc<dyn SourceInspector> {
        &self.started.inspector
    }

    pub(crate) fn lookup_log(&self) -> Option<Arc<dyn LookupLog>> {
        self.started.lookup_log.clone()
    }

    /// Returns the loading progress of each of the source's inputs.
    pub fn loads(&self) -> &[SourceLoad] {
        &self.started.loads
    }

    /// Iterates over the flags, besides `loads`, that must become true before queries for unknown names
    /// are answered.
    pub(crate) fn awaited_flags(&self) -> impl Iterator<Item = &watch::Receiver<bool>> {
        let settled = self.cluster.iter().map(|cluster| &cluster.settled);
        settled.chain(&self.started.awaited)
    }

    /// Returns the records to publish to external DNS servers: those collected from all of the
    /// server block's sources if there is such a collection, otherwise this source's own. Returns
    /// `None` unless a publisher or another member may read them.
    pub fn desired(&self) -> Option<&DesiredRecordStore> {
        self.desired.as_ref()
    }

    /// Returns the source's records as input for publishing to external DNS servers, or `None`
    /// unless the server block publishes all its names.
    pub fn publish_input(&self) -> Option<&PublishedRecordSource> {
        self.publish_input.as_ref()
    }

    /// Returns the election that decides which cluster member publishes to external DNS servers, or
    /// `None` unless the source belongs to a cluster.
    pub fn election(&self) -> Option<&PublisherElection> {
        self.cluster.as_ref().map(|cluster| &cluster.election)
    }

    /// Returns the inputs that queries depend on.
    pub(crate) fn answering_loads(&self) -> impl Iterator<Item = &SourceLoad> {
        self.loads().iter().filter(|load| !load.zones.is_empty())
    }

    /// Returns the inputs for which the secondaries of a zone may wait.
    pub(crate) fn zone_inputs(&self) -> impl Iterator<Item = SourceInput> {
        self.answering_loads().map(|load| SourceInput {
            load: load.clone(),
            layer: self.first_layer(),
            began: self.began,
        })
    }

    /// Waits until the source's initial records are served, or loading them has failed.
    pub async fn loaded(&self) {
        for load in self.answering_loads() {
            load.reach(LoadState::Unlisted).await;
        }
    }

    /// Returns whether a publisher without `names all` takes records from the source.
    pub fn is_published(&self) -> bool {
        self.is_published
    }

    pub(crate) fn needs_network(&self) -> bool {
        self.started.needs_network
    }

    /// Notifies the source that queries are now routed to it. `all` are the sources of its configuration.
    pub(crate) fn notify_served(&self, all: &[Arc<Self>]) {
        let Some(cluster) = &self.cluster else {
            return;
        };
        let shared_loads = all
            .iter()
            .filter(|source| source.has_shared_layer())
            .flat_map(|source| source.loads().iter().cloned())
            .collect();
        cluster.announce(
            self.loads(),
            shared_loads,
            self.publish_input(),
            &self.tasks,
        );
    }

    fn has_shared_layer(&self) -> bool {
        self.layers.iter().any(|layer| layer.role.is_shared())
    }

    fn has_role(&self, role: LayerRole) -> bool {
        self.layers.iter().any(|layer| layer.role == role)
    }

    /// Returns a file of the source that does not fit into the memory, if there is one.
    pub(crate) fn oversized_file(&self) -> Option<Arc<str>> {
        let files = self.started.oversized_files.as_ref()?;
        files.borrow().first().cloned()
    }

    /// Delays `/ready` until the source's inputs that readiness depends on have loaded. Called only
    /// once the source is served, so that a failed reload does not affect readiness.
    pub(crate) fn gate_readiness(&self, services: &RecordSourceServices) {
        for gate in &self.started.gates {
            services.readiness.hold(
                self.name(),
                &gate.state,
                gate.ready,
                gate.reachable.clone(),
                &self.tasks,
            );
        }
    }

    /// Stops a source that never served queries, and removes its layers from the record table.
    pub(crate) async fn discard(self, services: &RecordSourceServices) {
        self.tasks.cancel();
        remove_layers(&services.builder, &self.layers).await;
    }

    /// Stops a source that is no longer served. Its record table layers are removed only after
    /// queries routed before the reload have finished, because those would otherwise miss its
    /// names.
    pub(crate) fn retire(self, services: &RecordSourceServices) {
        self.tasks.cancel();
        let builder = services.builder.clone();
        let tasks = &services.for_sources.tasks;
        let stop = tasks.token().clone();
        let layers = self.layers;
        tasks.spawn_to_end(async move {
            stop.run_until_cancelled(tokio::time::sleep(LAYER_REMOVAL_DELAY))
                .await;
            remove_layers(&builder, &layers).await;
        });
    }
}

/// Creates the input through which a source passes its records to the publishers that collect them, if there
/// are any.
fn new_publish_input(setup: &SourceSetup) -> Option<PublishedRecordSource> {
    if setup.collecting_publishers.is_empty() {
        return None;
    }
    let host = setup
        .container_host
        .as_ref()
        .or_else(|| setup.source.effects().host);
    Some(PublishedRecordSource {
        follows_public_address: host.is_some_and(|host| host.public.contains(&AddressTarget::Wan)),
        ..PublishedRecordSource::default()
    })
}

/// Adds the layers of a source to the record table, which accepts changes to them once this returns.
async fn add_layers(
    setup: &SourceSetup,
    ids: &[TableLayerId],
    publish_input: Option<&mut PublishedRecordSource>,
    builder: &TableBuilderHandle,
) -> Vec<RunningLayer> {
    let declared = setup.source.layers();
    let is_merged = declared.iter().any(|layer| layer.role == LayerRole::Merged);
    let mut published_feeds = match setup.source.effects().publishing {
        Publishing::Rows => publish_input.map(|input| &mut input.feeds),
        Publishing::DesiredRecords | Publishing::ByDefault => None,
    };

    let mut layers = Vec::new();
    for (&id, layer) in ids.iter().zip(declared) {
        let is_announced = match layer.role {
            LayerRole::Shared(_) | LayerRole::Merged => true,
            LayerRole::Derived => is_merged,
            LayerRole::Local | LayerRole::Received(_) | LayerRole::Absent => false,
        };
        let feed = (is_announced || published_feeds.is_some()).then(RecordChangeFeed::default);
        if let Some(feeds) = &mut published_feeds {
            feeds.extend(feed.clone());
        }
        if layer.role != LayerRole::Absent {
            let options = TableLayerOptions {
                wildcard_depth: layer.wildcard_depth,
            };
            builder.add_layer(id, options, feed.clone()).await;
        }
        layers.push(RunningLayer {
            id,
            role: layer.role,
            wildcard_depth: layer.wildcard_depth,
            feed,
        });
    }
    layers
}

async fn remove_layers(builder: &TableBuilderHandle, layers: &[RunningLayer]) {
    for layer in layers {
        builder.remove_layer(layer.id).await;
    }
}
