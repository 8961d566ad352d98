//! Shares watchers between directives, and thereby across reloads.

use std::sync::Arc;

use parking_lot::Mutex;
use portolan_runtime::{Tasks, UsagePool};
use prometheus::Registry;
use tokio::sync::watch;

use crate::access::ApiCredentialSource;
use crate::api::ApiServerClient;
use crate::directive::K8sGateway;
use crate::exec::CredentialPlugin;
use crate::kind::ResourceKind;
use crate::metrics::KubernetesMetrics;
use crate::object::ObjectKey;
use crate::watcher::{ResourceKindWatcher, WatchSnapshot, WatcherContext};

/// The registry of a process's Kubernetes clients, through which directives share them.
pub struct KubernetesClients {
    /// The registry in which the metrics are registered when the first client is created.
    registry: Registry,
    families: Mutex<Option<Arc<KubernetesMetrics>>>,
    /// The clients that are still used by a source.
    clients: UsagePool<(), KubernetesClient>,
}

/// The watchers of one Kubernetes cluster. Directives share a client if it retains all label and
/// annotation keys that their selectors use.
pub struct KubernetesClient {
    pub(crate) shared: Arc<WatcherContext>,
    /// The watches that are still used by a source, by their kind and namespace.
    watches: UsagePool<(ResourceKind, String), WatchHandle>,
}

/// A handle that keeps a watcher running and gives access to its objects.
pub(crate) struct WatchHandle {
    pub(crate) kind: ResourceKind,
    /// The start of the names that its objects have as items, such as `Ingress prod/`.
    pub(crate) item_prefix: String,
    /// The watcher's current objects and connection state.
    pub(crate) listing: watch::Receiver<WatchSnapshot>,
}

impl KubernetesClients {
    /// Creates an empty registry of clients.
    pub fn new(registry: &Registry) -> Self {
        Self {
            registry: registry.clone(),
            families: Mutex::default(),
            clients: UsagePool::default(),
        }
    }

    /// Returns a suitable existing client for a directive, or creates one. Its tasks end at the
    /// latest when `tasks` are cancelled. A credential plugin waits until `has_final_user` is true,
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
        tasks: &Tasks,
    ) -> prometheus::Result<Arc<KubernetesClient>> {
        let keys = config.selected_keys();
        let fits = |it: &Arc<KubernetesClient>| {
            let api = &it.shared.api;
            api.access == access && keys.iter().all(|key| api.keys.contains(key))
        };
        if let Some(client) = self.clients.values().into_iter().find(fits) {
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
        };
        let client = KubernetesClient {
            shared: Arc::new(WatcherContext::new(api, families)),
            watches: UsagePool::default(),
        };
        Ok(self.clients.insert((), client))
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
        let nameless = ObjectKey {
            kind,
            namespace: namespace.into(),
            name: Box::default(),
        };
        self.watches
            .get_or_start((kind, namespace.to_owned()), || WatchHandle {
                kind,
                item_prefix: nameless.to_string(),
                listing: ResourceKindWatcher::spawn(&self.shared, kind, namespace, is_required),
            })
    }
}
