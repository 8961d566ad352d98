//! A source at work, whatever it is a source of.

use std::sync::Arc;
use std::time::Duration;

use portolan_feed::{DesiredState, PublisherElection};
use portolan_kubernetes::KubernetesHandle;
use portolan_table::LayerId;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::context::{SourceContext, SourceServices};
use super::directive::{LoadProgress, SourceConfig, SourceHandles};
use super::identity::SourceIdentity;
use super::inspector::SourceInspector;
use super::layers::derived;
use super::publish_input::PublishInput;
use crate::builder::BuilderHandle;
use crate::clusters::RunningMember;

/// A source that runs, and its layer.
pub(crate) struct RunningSource {
    /// The directive that it is for.
    plugin: &'static str,
    /// What it was made from.
    identity: SourceIdentity,
    /// Its layer.
    pub(crate) layer: LayerId,
    /// When it began.
    pub(crate) began: Instant,
    /// What it is followed by.
    handles: SourceHandles,
    /// Ends its tasks.
    stop: CancellationToken,
}

/// What people are told of a source.
#[derive(Clone)]
pub(crate) struct SourceInfo {
    /// Its directive.
    pub(crate) plugin: &'static str,
    /// Its layer; [`derived`] gives the one of the names that it derives.
    pub(crate) layer: LayerId,
    /// Who tells more.
    pub(crate) inspector: SourceInspector,
}

/// How long after a hand-over a query may still be at work that was routed
/// before it: a worker of a listener that ends looks up every 100 ms.
const LAYER_REMOVAL_DELAY: Duration = Duration::from_secs(1);

// === impl Shown ===

impl SourceInfo {
    /// Whether a layer is one of its layers.
    pub(crate) fn owns_layer(&self, layer: LayerId) -> bool {
        layer == self.layer || layer == derived(self.layer)
    }
}

// === impl Source ===

impl RunningSource {
    /// Starts a source on a layer of its own. Its names may be shared by one of `clusters`.
    pub(crate) async fn start(
        config: &dyn SourceConfig,
        layer: LayerId,
        clusters: &[RunningMember],
        parts: &SourceServices,
    ) -> anyhow::Result<Self> {
        let (began, stop) = (Instant::now(), parts.stop.child_token());
        let context = SourceContext {
            layer,
            clusters,
            parts,
            stop: stop.clone(),
        };
        Ok(Self {
            plugin: config.plugin(),
            identity: config.identity(),
            layer,
            began,
            handles: config.start(&context).await?,
            stop,
        })
    }

    /// What people are told of it.
    pub(crate) fn info(&self) -> SourceInfo {
        SourceInfo {
            plugin: self.plugin,
            layer: self.layer,
            inspector: self.handles.inspector.clone(),
        }
    }

    /// The objects of Kubernetes, if that is what the source is.
    pub(crate) fn kubernetes(&self) -> Option<&Arc<KubernetesHandle>> {
        self.handles.inspector.kubernetes()
    }

    /// Returns the settings that the source was made from.
    pub(crate) fn identity(&self) -> &SourceIdentity {
        &self.identity
    }

    /// What it loads from.
    pub(crate) fn loads(&self) -> &[LoadProgress] {
        &self.handles.loads
    }

    /// What queries for unknown names wait for beside that.
    pub(crate) fn awaited(&self) -> &[watch::Receiver<bool>] {
        &self.handles.awaited
    }

    /// What it wants other servers to be told, if they are told names.
    pub(crate) fn desired(&self) -> Option<&DesiredState> {
        let collected = self.publish_input().map(|it| &it.collected);
        collected.or(self.handles.desired.as_ref())
    }

    /// What it answers, if other servers are told all names.
    pub(crate) fn publish_input(&self) -> Option<&PublishInput> {
        self.handles.publish_input.as_ref()
    }

    /// Where publishers take turns with those of other members, in a cluster.
    pub(crate) fn election(&self) -> Option<&PublisherElection> {
        self.handles.election.as_ref()
    }

    /// Waits until the first load is served or has failed.
    pub(crate) async fn loaded(&self) {
        for load in self.loads() {
            // An error says that the task has ended: nothing to wait for.
            drop(load.is_finished.clone().wait_for(|is| *is).await);
        }
    }

    /// Tells the source that queries are routed to it from now on.
    pub(crate) fn serve(&self) {
        if let Some(on_served) = &self.handles.on_served {
            on_served();
        }
    }

    /// Makes readiness wait for the first load, where it depends on the source: from now on
    /// that is served. One that a reload only tries out does not count.
    pub(crate) fn gate_readiness(&self, parts: &SourceServices) {
        if let Some(handle) = self.kubernetes() {
            // It stays ready while the API server is away.
            let is_ready = handle.is_ready();
            parts
                .readiness
                .hold(self.plugin, &is_ready, is_ready.clone(), self.stop.clone());
        }
        for load in self.loads() {
            if let Some(reachable) = load.reachable.clone() {
                let stop = self.stop.clone();
                parts
                    .readiness
                    .hold(self.plugin, &load.is_finished, reachable, stop);
            }
        }
    }

    /// Ends a source that was never served, and withdraws what it asserted.
    pub(crate) async fn discard(self, parts: &SourceServices) {
        self.stop.cancel();
        remove(&parts.builder, self.layer).await;
    }

    /// Ends a source that is served no more. What it asserted is withdrawn
    /// once no query can be at work that was routed before the hand-over: it
    /// would find that nobody knows the name.
    pub(crate) fn retire(self, parts: &SourceServices) {
        self.stop.cancel();
        let (builder, stop, layer) = (parts.builder.clone(), parts.stop.clone(), self.layer);
        parts.tasks.spawn(async move {
            stop.run_until_cancelled(tokio::time::sleep(LAYER_REMOVAL_DELAY))
                .await;
            remove(&builder, layer).await;
        });
    }
}

/// Removes the layers of a source.
async fn remove(builder: &BuilderHandle, layer: LayerId) {
    builder.remove_layer(layer).await;
    builder.remove_layer(derived(layer)).await;
}
