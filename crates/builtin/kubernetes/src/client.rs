//! Shares watchers between directives, and thereby across reloads.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use prometheus::Registry;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::access::ApiCredentialSource;
use crate::api::ApiServerClient;
use crate::directive::K8sGateway;
use crate::exec::CredentialPlugin;
use crate::kind::ResourceKind;
use crate::metrics::KubernetesMetrics;
use crate::watcher::{ResourceKindWatcher, WatchSnapshot, WatcherContext};

/// The registry of a process's Kubernetes clients, through which directives share them.
pub struct KubernetesClients {
    /// The registry in which the metrics are registered when the first client is created.
    registry: Registry,
    families: Mutex<Option<Arc<KubernetesMetrics>>>,
    /// The clients that are still used by a source.
    clients: Mutex<Vec<Weak<KubernetesClient>>>,
}

/// The watchers of one Kubernetes cluster. Directives share a client if it retains all label and
/// annotation keys that their selectors use.
pub struct KubernetesClient {
    pub(crate) shared: Arc<WatcherContext>,
    /// The watches that are still used by a source.
    watches: Mutex<Vec<Weak<WatchHandle>>>,
}

/// A handle that keeps a watcher running and gives access to its objects.
pub(crate) struct WatchHandle {
    pub(crate) kind: ResourceKind,
    /// The watched namespace, or an empty string for all.
    namespace: String,
    /// The watcher's current objects and connection state.
    pub(crate) listing: watch::Receiver<WatchSnapshot>,
}

impl KubernetesClients {
    /// Creates an empty registry of clients.
    pub fn new(registry: &Registry) -> Self {
        Self {
            registry: registry.clone(),
            families: Mutex::default(),
            clients: Mutex::default(),
        }
    }

    /// Returns a suitable existing client for a directive, or creates one. Its tasks end at the
    /// latest when `stop` is cancelled. A credential plugin waits until `has_final_user` is true,
    /// so that it does not run with privileges that the process is about to drop.
    ///
    /// # Errors
    ///
    /// Fails if the names of the metrics are already registered.
    pub fn client(
        &self,
        access: ApiCredentialSource,
        config: &K8sGateway,
        has_final_user: watch::Receiver<bool>,
        tasks: &TaskTracker,
        stop: &CancellationToken,
    ) -> prometheus::Result<Arc<KubernetesClient>> {
        let keys = config.selected_keys();
        let mut clients = self.clients.lock();
        clients.retain(|it| it.strong_count() > 0);
        let fits = |it: &Arc<KubernetesClient>| {
            let api = &it.shared.api;
            api.access == access && keys.iter().all(|key| api.keys.contains(key))
        };
        if let Some(client) = clients.iter().filter_map(Weak::upgrade).find(fits) {
            return Ok(client);
        }
        let families = match &mut *self.families.lock() {
            Some(families) => Arc::clone(families),
            none => Arc::clone(none.insert(Arc::new(KubernetesMetrics::register(&self.registry)?))),
        };
        let api = ApiServerClient {
            access,
            plugin: CredentialPlugin::new(has_final_user),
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

impl KubernetesClient {
    /// Returns the watch of a kind in a namespace, and starts it if it is not running.
    pub(crate) fn watch(
        &self,
        kind: ResourceKind,
        namespace: &str,
        is_required: bool,
    ) -> Arc<WatchHandle> {
        let mut watches = self.watches.lock();
        watches.retain(|it| it.strong_count() > 0);
        let running = watches
            .iter()
            .filter_map(Weak::upgrade)
            .find(|it| it.kind == kind && it.namespace == namespace);
        running.unwrap_or_else(|| {
            let watch = Arc::new(WatchHandle {
                kind,
                namespace: namespace.to_owned(),
                listing: ResourceKindWatcher::spawn(&self.shared, kind, namespace, is_required),
            });
            watches.push(Arc::downgrade(&watch));
            watch
        })
    }
}
