//! The lifecycle of a running name source of any kind.

use std::sync::Arc;
use std::time::Duration;

use portolan_authority::SourceInput;
use portolan_inspection::{RecordSourceInfo, derived};
use portolan_kubernetes::KubernetesHandle;
use portolan_pool::ServerBlockPools;
use portolan_runtime::Tasks;
use portolan_server::ServerBlockId;
use portolan_table::writer::TableBuilderHandle;
use portolan_table::{
    DesiredRecordStore, LoadState, PublishedRecordSource, PublisherElection, SourceLoad,
    TableLayerId,
};
use tokio::sync::watch;
use tokio::time::Instant;

use super::context::{RecordSourceContext, RecordSourceServices};
use super::directive::{RecordSourceConfig, RecordSourceHandles};
use super::identity::RecordSourceIdentity;
use crate::clusters::RunningClusterMember;

/// A running source of DNS records, with the record table layer that holds them.
pub struct RunningRecordSource {
    /// The name of the source's directive.
    plugin: &'static str,
    identity: RecordSourceIdentity,
    /// The identity of the first server block that uses the source, under which it stores its names.
    pub(crate) block: watch::Sender<String>,
    /// The record table layer that holds its records.
    pub layer: TableLayerId,
    /// The time at which the source was started.
    pub(crate) began: Instant,
    handles: RecordSourceHandles,
    tasks: Tasks,
}

/// The delay before a stopped source's records are removed after a reload, because queries routed
/// before the reload may still run. A worker of a closing listener checks for shutdown every 100
/// ms.
const LAYER_REMOVAL_DELAY: Duration = Duration::from_secs(1);

impl RunningRecordSource {
    /// Starts a source that writes its records to the record table layer `layer`. One of `clusters`
    /// may share them with other servers.
    pub(crate) async fn start(
        config: &dyn RecordSourceConfig,
        block: &ServerBlockId,
        layer: TableLayerId,
        predecessor: Option<&Self>,
        clusters: &[RunningClusterMember],
        services: &RecordSourceServices,
    ) -> anyhow::Result<Self> {
        let began = Instant::now();
        let tasks = services.tasks.child();
        let block = watch::Sender::new(block.to_string());
        let context = RecordSourceContext {
            layer,
            block: block.subscribe(),
            clusters,
            predecessor: predecessor.map(|source| &source.handles.inspector),
            services,
            tasks: tasks.clone(),
        };
        Ok(Self {
            plugin: config.plugin(),
            identity: config.identity(),
            block,
            layer,
            began,
            handles: config.start(&context).await?,
            tasks,
        })
    }

    /// Returns the source's description for the console.
    pub(crate) fn info(&self) -> RecordSourceInfo {
        RecordSourceInfo {
            plugin: self.plugin,
            layer: self.layer,
            inspector: self.handles.inspector.clone(),
        }
    }

    /// Returns the Kubernetes handle, if this is a Kubernetes source.
    pub fn kubernetes(&self) -> Option<&Arc<KubernetesHandle>> {
        self.handles.inspector.kubernetes()
    }

    /// Returns the pools, if this is the source of a block's `pool` directives.
    pub(crate) fn pools(&self) -> Option<&Arc<ServerBlockPools>> {
        self.handles.inspector.pools()
    }

    /// Returns the identity by which the source is recognized across reloads.
    pub(crate) fn identity(&self) -> &RecordSourceIdentity {
        &self.identity
    }

    /// Returns the loading progress of each of the source's inputs.
    pub fn loads(&self) -> &[SourceLoad] {
        &self.handles.loads
    }

    /// Returns the readiness flags, besides `loads`, that must become true before queries for
    /// unknown names are answered.
    pub(crate) fn awaited_flags(&self) -> &[watch::Receiver<bool>] {
        &self.handles.awaited
    }

    /// Returns the records to publish to external DNS servers: those collected from all of the
    /// server block's sources if there is such a collection, otherwise this source's own. Returns
    /// `None` if the block publishes nothing.
    pub fn desired(&self) -> Option<&DesiredRecordStore> {
        self.publish_input()
            .map(|input| &input.collected)
            .or(self.handles.desired.as_ref())
    }

    /// Returns the source's records as input for publishing to external DNS servers, or `None`
    /// unless the server block publishes all its names.
    pub fn publish_input(&self) -> Option<&PublishedRecordSource> {
        self.handles.publish_input.as_ref()
    }

    /// Returns the election that decides which cluster member publishes to external DNS servers, or
    /// `None` unless the source belongs to a cluster.
    pub fn election(&self) -> Option<&PublisherElection> {
        self.handles.election.as_ref()
    }

    /// Returns the inputs that queries depend on.
    pub(crate) fn answering_loads(&self) -> impl Iterator<Item = &SourceLoad> {
        self.loads().iter().filter(|load| !load.zones.is_empty())
    }

    /// Returns the inputs for which the secondaries of a zone may wait.
    pub(crate) fn zone_inputs(&self) -> impl Iterator<Item = SourceInput> {
        self.answering_loads().map(|load| SourceInput {
            load: load.clone(),
            layer: self.layer,
            began: self.began,
        })
    }

    /// Waits until the source's initial records are served, or loading them has failed.
    pub async fn loaded(&self) {
        for load in self.answering_loads() {
            load.reach(LoadState::Unlisted).await;
        }
    }

    /// Returns whether the source can load its records without the network.
    pub fn is_local(&self) -> bool {
        self.handles.is_local
    }

    /// Notifies the source that queries are now routed to it.
    pub(crate) fn notify_served(&self) {
        if let Some(on_served) = &self.handles.on_served {
            on_served();
        }
    }

    /// Returns a file of the source that does not fit into the memory, if there is one.
    pub(crate) fn oversized_file(&self) -> Option<Arc<str>> {
        self.handles
            .oversized_files
            .as_ref()?
            .borrow()
            .first()
            .cloned()
    }

    /// Delays `/ready` until the source's inputs that readiness depends on have loaded. Called only
    /// once the source is served, so that a failed reload does not affect readiness.
    pub(crate) fn gate_readiness(&self, services: &RecordSourceServices) {
        for gate in &self.handles.gates {
            services.readiness.hold(
                self.plugin,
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
        remove_layers(&services.builder, self.layer).await;
    }

    /// Stops a source that is no longer served. Its record table layers are removed only after
    /// queries routed before the reload have finished, because those would otherwise miss its
    /// names.
    pub(crate) fn retire(self, services: &RecordSourceServices) {
        self.tasks.cancel();
        let builder = services.builder.clone();
        let stop = services.tasks.token().clone();
        let layer = self.layer;
        services.tasks.spawn_to_end(async move {
            stop.run_until_cancelled(tokio::time::sleep(LAYER_REMOVAL_DELAY))
                .await;
            remove_layers(&builder, layer).await;
        });
    }
}

/// Removes a source's layers, with all their records, from the record table.
async fn remove_layers(builder: &TableBuilderHandle, layer: TableLayerId) {
    builder.remove_layer(layer).await;
    builder.remove_layer(derived(layer)).await;
}
