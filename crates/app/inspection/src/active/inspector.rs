//! Gives access to details about a source's names that the record table does not store.

use std::sync::Arc;
use std::time::SystemTime;

use parking_lot::Mutex;
use portolan_custom_records::CustomRecordSource;
use portolan_docker as docker;
use portolan_files as files;
use portolan_kubernetes::KubernetesHandle;
use portolan_pool::ServerBlockPools;
use portolan_runtime::Tasks;
use portolan_runtime::clock::wall_time;
use portolan_table::TableLayerId;
use tokio::sync::watch;

/// A description of a running source of DNS records, such as a `hosts` or `docker-cluster`
/// directive.
#[derive(Clone)]
pub struct RecordSourceInfo {
    /// The name of the source's directive.
    pub plugin: &'static str,
    /// The record table layer that holds the source's records. [`derived`] returns the layer for
    /// the names that it generates from patterns.
    pub layer: TableLayerId,
    /// The handle for looking up which container, file line or object provides a name.
    pub inspector: RecordSourceInspector,
}

/// A handle for looking up details about a source's names. Files are read on demand.
#[derive(Clone, Default)]
pub enum RecordSourceInspector {
    /// The source provides no details.
    #[default]
    None,
    /// The engines of a `docker-cluster` directive.
    Engines(Vec<ContainerEngineHandle>),
    /// The files of a `hosts` directive.
    Hosts(Arc<files::HostsFileConfig>),
    /// The records of a `custom-records` directive.
    Custom(CustomRecordSource),
    /// The objects of a `k8s_gateway` directive.
    Kubernetes(Arc<KubernetesHandle>),
    /// The `pool` directives of a server block, whose answers follow health checks.
    Pools(Arc<ServerBlockPools>),
    /// The files of a `traefik-externals` directive, and the task that watches them.
    Traefik(Arc<files::traefik::TraefikExternals>, files::FileTaskHandle),
}

/// The handle to one watched container engine.
#[derive(Clone)]
pub struct ContainerEngineHandle {
    /// The task that follows the engine.
    pub watcher: docker::DockerHandle,
    pub(crate) summaries: Arc<Mutex<docker::SummaryCache>>,
    /// The time since which the engine has been unreachable, or `None` while it is connected.
    pub unreachable_since: watch::Receiver<Option<SystemTime>>,
}

impl RecordSourceInfo {
    /// Returns whether the record table layer `layer` holds this source's own records or the names
    /// that it generates from patterns.
    pub(crate) fn owns_layer(&self, layer: TableLayerId) -> bool {
        layer == self.layer || layer == derived(self.layer)
    }
}

impl RecordSourceInspector {
    /// Returns the failing health checks of containers.
    pub(crate) fn failing_checks(&self) -> Vec<docker::FailingContainerCheck> {
        match self {
            Self::Engines(engines) => engines
                .iter()
                .flat_map(|it| it.watcher.config.failing.borrow().clone())
                .collect(),
            _ => Vec::new(),
        }
    }

    /// Returns the watcher of the source's engine with the URL `name`, if it has that engine.
    pub fn engine(&self, name: &str) -> Option<&docker::DockerHandle> {
        let Self::Engines(engines) = self else {
            return None;
        };
        Some(
            &engines
                .iter()
                .find(|it| *it.watcher.config.member == *name)?
                .watcher,
        )
    }

    /// Returns whether the names of the engine with the URL `name` point to another host than those of
    /// the first engine, which stands for this host.
    pub(crate) fn is_engine_elsewhere(&self, name: &str) -> bool {
        let (Self::Engines(engines), Some(engine)) = (self, self.engine(name)) else {
            return false;
        };
        engines
            .first()
            .is_some_and(|first| first.watcher.config.settings.host != engine.config.settings.host)
    }

    /// Returns the Kubernetes handle, if this is a Kubernetes source.
    pub fn kubernetes(&self) -> Option<&Arc<KubernetesHandle>> {
        match self {
            Self::Kubernetes(handle) => Some(handle),
            _ => None,
        }
    }

    /// Returns the health-checked address pools, or `None` unless this source stands for `pool`
    /// directives.
    pub fn pools(&self) -> Option<&Arc<ServerBlockPools>> {
        match self {
            Self::Pools(group) => Some(group),
            _ => None,
        }
    }
}

impl ContainerEngineHandle {
    /// Creates the handle, and spawns a task that tracks the engine's connection state.
    pub fn new(watcher: docker::DockerHandle, tasks: &Tasks) -> Self {
        let (sender, unreachable_since) = watch::channel(Some(wall_time()));
        tasks.spawn(track_connection(watcher.connected.clone(), sender));
        Self {
            watcher,
            summaries: Arc::default(),
            unreachable_since,
        }
    }
}

/// Returns the record table layer for the names that the source in `layer` generates from name
/// patterns.
pub fn derived(layer: TableLayerId) -> TableLayerId {
    TableLayerId(layer.0 | 1)
}

/// Records the time at which an engine becomes unreachable, and clears it on reconnection.
async fn track_connection(
    mut connected: watch::Receiver<bool>,
    unreachable_since: watch::Sender<Option<SystemTime>>,
) {
    loop {
        let is_unreachable = !*connected.borrow_and_update();
        unreachable_since.send_if_modified(|since| {
            let has_changed = since.is_some() != is_unreachable;
            if has_changed {
                *since = is_unreachable.then(wall_time);
            }
            has_changed
        });
        if connected.changed().await.is_err() {
            return;
        }
    }
}
