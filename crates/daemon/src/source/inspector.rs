//! Who tells people more about the names of a source than the record table knows.

use std::sync::Arc;
use std::time::SystemTime;

use portolan_docker as docker;
use portolan_files as files;
use portolan_kubernetes::KubernetesHandle;
use portolan_pool::PoolGroup;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::change_log::now;

/// Who tells people more about the names of a source. Nothing is kept for that: files are
/// read and engines asked when somebody wants to know.
#[derive(Clone, Default)]
pub(crate) enum SourceInspector {
    /// Nobody.
    #[default]
    None,
    /// The engines of a `docker-cluster` directive.
    Engines(Vec<EngineHandle>),
    /// The files of a `hosts` directive.
    Hosts(Arc<files::HostsConfig>),
    /// The objects of a `k8s_gateway` directive.
    Kubernetes(Arc<KubernetesHandle>),
    /// The pools of a block.
    Pools(Arc<PoolGroup>),
    /// The files of a `traefik-externals` directive, and the task that follows them.
    Traefik(Arc<files::traefik::TraefikConfig>, files::FileTaskHandle),
}

/// An engine.
#[derive(Clone)]
pub(crate) struct EngineHandle {
    /// Its URL.
    pub(crate) name: Arc<str>,
    /// Tells about its containers.
    pub(crate) explainer: docker::DockerExplainer,
    /// The checks of its containers that fail.
    failing: watch::Receiver<Vec<docker::FailingCheck>>,
    /// Since when it has been away, if it is.
    pub(crate) unreachable_since: watch::Receiver<Option<SystemTime>>,
}

// === impl Tellers ===

impl SourceInspector {
    /// The checks of containers that fail.
    pub(crate) fn failing_checks(&self) -> Vec<docker::FailingCheck> {
        match self {
            Self::Engines(engines) => engines
                .iter()
                .flat_map(|it| it.failing.borrow().clone())
                .collect(),
            _ => Vec::new(),
        }
    }

    /// The objects of Kubernetes, if that is what the source is.
    pub(crate) fn kubernetes(&self) -> Option<&Arc<KubernetesHandle>> {
        match self {
            Self::Kubernetes(handle) => Some(handle),
            _ => None,
        }
    }

    /// The pools, if that is what the source is.
    pub(crate) fn pools(&self) -> Option<&Arc<PoolGroup>> {
        match self {
            Self::Pools(group) => Some(group),
            _ => None,
        }
    }
}

// === impl Engine ===

impl EngineHandle {
    /// The engine of a source that has started.
    pub(super) fn new(
        name: Arc<str>,
        explainer: docker::DockerExplainer,
        failing: watch::Receiver<Vec<docker::FailingCheck>>,
        connected: watch::Receiver<bool>,
        tasks: &TaskTracker,
        stop: &CancellationToken,
    ) -> Self {
        let (sender, unreachable_since) = watch::channel(Some(now()));
        let follow = track_connection(connected, sender);
        tasks.spawn(stop.clone().run_until_cancelled_owned(follow));
        Self {
            name,
            explainer,
            failing,
            unreachable_since,
        }
    }
}

/// Notes since when an engine has been away.
async fn track_connection(
    mut connected: watch::Receiver<bool>,
    unreachable_since: watch::Sender<Option<SystemTime>>,
) {
    loop {
        let is_unreachable = !*connected.borrow_and_update();
        unreachable_since.send_if_modified(|since| {
            let has_changed = since.is_some() != is_unreachable;
            if has_changed {
                *since = is_unreachable.then(now);
            }
            has_changed
        });
        if connected.changed().await.is_err() {
            return;
        }
    }
}
