//! The task that follows one engine, and sends the changes of its verdicts to the table and the publishers.

mod checks;
pub(crate) mod container_warning;
pub(crate) mod failing_check;
pub(crate) mod host_name;
pub(crate) mod metrics;
pub(crate) mod probe_policy;
mod session;
pub(crate) mod sink;
pub(crate) mod store;
mod watcher;

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use portolan_proto::Name;
use portolan_runtime::Tasks;
use portolan_source::RowSender;
use portolan_table::{LoadState, RecordChangeBatch};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::timeout;

use self::metrics::DockerMetrics;
use self::sink::DockerRecordSink;
use self::watcher::{EngineWatcher, WatcherRequest};
use crate::config::DockerConfig;
use crate::engine::client::EngineClient;
use crate::facts::{ContainerFacts, ContainerInspectResult};
use crate::naming::names::covers;
use crate::proxies::ProxyPublisher;
use crate::proxies::variables::EngineVariables;
use crate::snapshot::{EngineAddresses, EngineSnapshot, PortSelection};
use crate::verdict::Verdict;

/// A handle to the task that keeps DNS records in sync with the containers of one engine.
#[derive(Clone, Debug)]
pub struct DockerHandle {
    /// The configuration of the task.
    pub config: Arc<DockerConfig>,
    /// The progress of the first sync.
    pub ready: watch::Receiver<LoadState>,
    /// Whether the engine is connected and the served records are in sync with it.
    pub connected: watch::Receiver<bool>,
    /// Whether the store has supplied the names that the engine had before the start.
    knows_earlier_names: watch::Sender<bool>,
    /// The signal that a snapshot may differ from the last one. It comes at least once a minute.
    changes: watch::Receiver<()>,
    requests: mpsc::Sender<WatcherRequest>,
    tasks: Tasks,
}

/// The failure to get a response from the engine itself.
struct EngineUnreachable;

const MAX_PENDING_REQUESTS: usize = 16;

/// The time for which an explanation waits for the engine's networks, which only add a hint to it.
const NETWORKS_WAIT: Duration = Duration::from_millis(500);

impl DockerHandle {
    /// Follows the engine of `config` until `tasks` are cancelled or the receiver of `batches` is
    /// dropped. The rows then stay in the table. Those of the `previous` task are served until the first sync.
    ///
    /// [`LoadState::Complete`] is reached once the `published` callback of the first list's
    /// batch has run.
    pub fn spawn(
        mut config: DockerConfig,
        previous: Option<EngineSnapshot>,
        batches: mpsc::Sender<RecordChangeBatch>,
        metrics: DockerMetrics,
        tasks: &Tasks,
    ) -> Self {
        let rows = RowSender::new(batches);
        let ready = rows.state();
        let (is_connected, connected) = watch::channel(false);
        let (requests, received) = mpsc::channel(MAX_PENDING_REQUESTS);
        if let Some(previous) = &previous {
            config.recreated = previous.config.recreated.clone();
        }
        let config = Arc::new(config);
        let sink = DockerRecordSink::new(&config, metrics, is_connected);
        let registration = config.proxies.register_engine(Arc::new(EngineVariables {
            endpoint: config.endpoint.clone(),
            tasks: tasks.clone(),
        }));
        let published = previous
            .as_ref()
            .map(|previous| &*previous.published_proxies);
        let proxies = ProxyPublisher::new(registration, &config, published);
        let watcher = EngineWatcher::new(
            Arc::clone(&config),
            rows,
            sink,
            proxies,
            received,
            tasks.clone(),
        );
        let changes = watcher.changes.subscribe();
        tasks.spawn_to_end(watcher.run(previous));
        Self {
            config,
            ready,
            connected,
            knows_earlier_names: watch::Sender::default(),
            changes,
            requests,
            tasks: tasks.clone(),
        }
    }

    /// Returns a flag that is set once the names that the engine had before the start are all served
    /// from the state directory.
    pub fn knows_earlier_names(&self) -> watch::Receiver<bool> {
        self.knows_earlier_names.subscribe()
    }

    /// Returns what is known about the engine's containers, or `None` if the task has ended.
    pub async fn snapshot(&self) -> Option<EngineSnapshot> {
        self.call(|reply| WatcherRequest::Snapshot(None, reply))
            .await
    }

    /// Returns a current snapshot for explaining `name`. The mirror lacks the kinds of networks unless
    /// names depend on them, so they are fetched if the container with the name has an address.
    pub async fn snapshot_for(&self, name: &Name) -> Option<EngineSnapshot> {
        let mut snapshot = self.snapshot().await.filter(EngineSnapshot::is_current)?;
        let owner_has_address = snapshot
            .verdicts
            .iter()
            .any(|verdict| has_name(verdict, name) && has_own_address(verdict));
        if owner_has_address
            && !self.config.follows_lan_networks()
            && let Ok(client) = EngineClient::new(&self.config.endpoint, &self.tasks)
        {
            let networks = timeout(NETWORKS_WAIT, client.lan_networks()).await;
            snapshot
                .lan_networks
                .add(networks.into_iter().flatten().flatten());
        }
        Some(snapshot)
    }

    /// Returns the addresses of the running containers, or `None` while the first list is under way or
    /// if the task has ended. The cost does not grow with the number of containers.
    pub async fn addresses(&self) -> Option<EngineAddresses> {
        self.call(WatcherRequest::Addresses).await?
    }

    /// Returns a snapshot with the containers that take one of the TCP `ports`, and with the ports of
    /// those called `names`, if they exist. The mirror lacks most of the stopped containers of an engine
    /// that has many.
    pub async fn snapshot_for_ports(
        &self,
        ports: &[u16],
        names: &[String],
    ) -> Option<EngineSnapshot> {
        let selection = names.is_empty().then(|| PortSelection::new(ports));
        let mut snapshot = self
            .call(|reply| WatcherRequest::Snapshot(selection, reply))
            .await?;
        for name in names {
            // Single inspections cannot complete a snapshot that may lack other ports too.
            if !snapshot.has_all_ports {
                break;
            }
            if snapshot.has_ports_of(name) {
                continue;
            }
            match self.look_up_container(name).await {
                Ok(Some(facts)) => snapshot.inspected.push(facts),
                Ok(None) => {}
                // The container may exist and take ports, since the engine has not denied it.
                Err(EngineUnreachable) => snapshot.has_all_ports = false,
            }
        }
        Some(snapshot)
    }

    /// Inspects the container called `name`. Returns `None` if there is none, or if the engine will
    /// not describe it.
    async fn look_up_container(
        &self,
        name: &str,
    ) -> Result<Option<ContainerFacts>, EngineUnreachable> {
        let Ok(client) = EngineClient::new(&self.config.endpoint, &self.tasks) else {
            return Err(EngineUnreachable);
        };
        match client.inspect(name).await {
            (ContainerInspectResult::Found(facts), _) => Ok(Some(facts)),
            (_, None) => Ok(None),
            (_, Some(error)) if error.is_blocked() || error.is_from_engine() => Ok(None),
            (_, Some(_)) => Err(EngineUnreachable),
        }
    }

    /// Waits until the snapshot of one of the `engines` may have changed. Cancel safe.
    pub async fn any_changed(engines: &mut [Self]) {
        let mut changes: FuturesUnordered<_> = engines
            .iter_mut()
            .map(|engine| engine.changes.changed())
            .collect();
        while changes.next().await.is_none_or(|changed| changed.is_err()) {
            if changes.is_empty() {
                std::future::pending::<()>().await;
            }
        }
    }

    async fn call<T>(
        &self,
        request: impl FnOnce(oneshot::Sender<T>) -> WatcherRequest,
    ) -> Option<T> {
        let (sender, reply) = oneshot::channel();
        self.requests.send(request(sender)).await.ok()?;
        reply.await.ok()
    }
}

/// Returns whether the container asks for `name`, itself or by a wildcard.
fn has_name(verdict: &Verdict, name: &Name) -> bool {
    verdict
        .records
        .as_ref()
        .is_some_and(|records| records.names().iter().any(|own| covers(&own, name)))
}

fn has_own_address(verdict: &Verdict) -> bool {
    verdict
        .facts
        .as_ref()
        .is_some_and(|facts| !facts.addresses().is_empty())
}
