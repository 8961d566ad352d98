//! Sharing watchers between directives, and so across a reload.

use std::sync::{Arc, Mutex, PoisonError, Weak};

use prometheus::Registry;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::access::ClusterAccess;
use crate::api::ApiServerClient;
use crate::config::KubernetesConfig;
use crate::kind::ResourceKind;
use crate::metrics::KubernetesMetrics;
use crate::watcher::{KindWatcher, WatchSnapshot, WatcherContext};

/// The clients of a process.
pub struct KubernetesClients {
    /// Where metrics are registered, with the first client.
    registry: Registry,
    /// The metrics.
    families: Mutex<Option<Arc<KubernetesMetrics>>>,
    /// The clients, for as long as a source has them.
    clients: Mutex<Vec<Weak<KubernetesClient>>>,
}

/// The watchers of one cluster, for directives whose selectors look at keys that it keeps.
pub struct KubernetesClient {
    /// What they share.
    pub(crate) shared: Arc<WatcherContext>,
    /// The watches, for as long as a source has them.
    watches: Mutex<Vec<Weak<WatchHandle>>>,
}

/// Keeps a watcher running.
pub(crate) struct WatchHandle {
    /// Its kind.
    pub(crate) kind: ResourceKind,
    /// Its namespace; empty for all.
    namespace: String,
    /// What it knows.
    pub(crate) listing: watch::Receiver<WatchSnapshot>,
}

// === impl Clients ===

impl KubernetesClients {
    /// None yet.
    pub fn new(registry: &Registry) -> Self {
        Self {
            registry: registry.clone(),
            families: Mutex::default(),
            clients: Mutex::default(),
        }
    }

    /// The client for a directive. Its tasks end with `stop` at the latest.
    ///
    /// # Errors
    ///
    /// If somebody else has registered the metrics.
    pub fn client(
        &self,
        access: ClusterAccess,
        config: &KubernetesConfig,
        tasks: &TaskTracker,
        stop: &CancellationToken,
    ) -> prometheus::Result<Arc<KubernetesClient>> {
        let keys = config.selected_keys();
        let mut clients = self.clients.lock().unwrap_or_else(PoisonError::into_inner);
        clients.retain(|it| it.strong_count() > 0);
        let fits = |it: &Arc<KubernetesClient>| {
            let api = &it.shared.api;
            api.access == access && keys.iter().all(|key| api.keys.contains(key))
        };
        if let Some(client) = clients.iter().filter_map(Weak::upgrade).find(fits) {
            return Ok(client);
        }
        let families = match &mut *self.families.lock().unwrap_or_else(PoisonError::into_inner) {
            Some(families) => Arc::clone(families),
            none => Arc::clone(none.insert(Arc::new(KubernetesMetrics::register(&self.registry)?))),
        };
        let api = ApiServerClient {
            access,
            keys,
            tasks: tasks.clone(),
            stop: stop.clone(),
        };
        let client = Arc::new(KubernetesClient {
            shared: Arc::new(WatcherContext::new(api, families)),
            watches: Mutex::default(),
        });
        clients.push(Arc::downgrade(&client));
        Ok(client)
    }
}

// === impl Client ===

impl KubernetesClient {
    /// The watch of a kind in a namespace, which is started unless it runs.
    pub(crate) fn watch(
        &self,
        kind: ResourceKind,
        namespace: &str,
        is_required: bool,
    ) -> Arc<WatchHandle> {
        let mut watches = self.watches.lock().unwrap_or_else(PoisonError::into_inner);
        watches.retain(|it| it.strong_count() > 0);
        let running = watches
            .iter()
            .filter_map(Weak::upgrade)
            .find(|it| it.kind == kind && it.namespace == namespace);
        running.unwrap_or_else(|| {
            let watch = Arc::new(WatchHandle {
                kind,
                namespace: namespace.to_owned(),
                listing: KindWatcher::spawn(&self.shared, kind, namespace, is_required),
            });
            watches.push(Arc::downgrade(&watch));
            watch
        })
    }
}
