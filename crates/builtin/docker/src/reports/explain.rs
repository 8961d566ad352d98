//! Finds the containers that have a name or nearly have it, for `explain`, and summarizes all
//! containers for their list.
//!
//! On demand, the engine is asked for all containers, and their
//! labels are parsed like those of running ones. The last list of services is kept, because a Swarm
//! manager without a leader is slow to respond.

pub(crate) mod container_match;
mod missing_name;
mod near_miss;
mod summary;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use portolan_proto::Name;
use portolan_runtime::Tasks;
use portolan_runtime::clock::now;
use tokio::runtime::Handle;
use tokio::sync::{Mutex, Semaphore, mpsc, oneshot, watch};
use tokio::time::timeout;

pub use self::container_match::{ContainerMatchReason, ContainerNameMatch};
pub use self::missing_name::MissingName;
pub use self::summary::{ContainerState, WebPort, WorkloadSummary};
use crate::config::DockerConfig;
use crate::engine::client::EngineClient;
use crate::engine::swarm::SwarmService;
use crate::facts::details::ContainerDetails;
use crate::facts::network::LanNetworks;
use crate::facts::{ContainerId, HealthStatus, ObservedContainer, WorkloadKind};
use crate::naming::labels::TARGET_LABEL;
use crate::naming::pattern::is_task;
use crate::source::inherited::{InheritedRows, RowsBySource};
use crate::source::sink::RecordTableClosed;
use crate::source::watcher::EngineWatcher;

/// A handle for finding out why the containers of one Docker engine do or do not have a given DNS
/// name. Clones share their state.
#[derive(Clone, Debug)]
pub struct DockerExplainer(Arc<DockerExplainerState>);

/// The state that all clones of a `DockerExplainer` share.
#[derive(Debug)]
struct DockerExplainerState {
    config: Arc<DockerConfig>,
    tasks: Tasks,
    /// The cached container list and its arrival time. The lock is held during a fetch, so
    /// concurrent callers share one request.
    list: Mutex<Option<(Instant, Arc<Vec<ObservedContainer>>)>>,
    /// The latest summaries, or `None` after a failure.
    summaries: watch::Sender<Option<CachedSummaries>>,
    /// The permit of the one task that renews `summaries`.
    renewal: Arc<Semaphore>,
    /// The runtime for that task, which must not hold up the thread of the console or the cluster.
    runtime: Handle,
    /// The latest list of Swarm services.
    services: watch::Receiver<Vec<SwarmService>>,
    /// The channel to the task that follows the engine.
    requests: mpsc::Sender<WatcherRequest>,
}

#[derive(Debug)]
struct CachedSummaries {
    all: Vec<WorkloadSummary>,
    arrived: Instant,
    changes: watch::Receiver<()>,
}

/// The time to wait for new summaries. It leaves another member the time to reply within a second.
const SUMMARY_TIMEOUT: Duration = Duration::from_millis(600);

/// The time for which earlier summaries stand in for those of a slow engine.
const MAX_SUMMARY_AGE: Duration = Duration::from_secs(30);

/// The time for which summaries are cached, unless a container changes. A change of health does not count.
const SUMMARY_CACHE_TTL: Duration = Duration::from_secs(5);

/// The time for which a container list is cached.
const LIST_CACHE_TTL: Duration = Duration::from_secs(2);

/// The capacity of the request channel.
const MAX_PENDING_REQUESTS: usize = 16;

/// A request from `DockerExplainer` to the engine's watcher, with the channel for the reply.
#[derive(Debug)]
pub(crate) enum WatcherRequest {
    /// Requests the time until which the stopped container with this ID keeps its DNS records.
    Lingers(Arc<str>, oneshot::Sender<Option<Instant>>),
    /// Requests the containers and services whose claim to this DNS name was rejected. The engine's
    /// container list cannot show that, because it lacks environment variables.
    Rejected(Name, oneshot::Sender<Vec<ContainerNameMatch>>),
    /// Requests the details that the engine's container list lacks.
    Details(oneshot::Sender<BTreeMap<ContainerId, Arc<ContainerDetails>>>),
    /// Requests all rows that are served.
    Rows(oneshot::Sender<InheritedRows>),
    /// Passes stored rows, and requests a reply when queries see them.
    Restore(RowsBySource, oneshot::Sender<()>),
}

/// The watcher task's end of the channels of a `DockerExplainer`.
#[derive(Debug)]
pub(crate) struct ExplainRequestReceiver {
    waiting: mpsc::Receiver<WatcherRequest>,
    /// Publishes the latest list of Swarm services to the explainer.
    pub(crate) services: watch::Sender<Vec<SwarmService>>,
}

impl DockerExplainer {
    /// Creates an explainer, and the receiver whose requests the engine's task must answer.
    pub(crate) fn new(config: &Arc<DockerConfig>, tasks: &Tasks) -> (Self, ExplainRequestReceiver) {
        let (requests, waiting) = mpsc::channel(MAX_PENDING_REQUESTS);
        let services = watch::Sender::default();
        let shared = DockerExplainerState {
            services: services.subscribe(),
            config: Arc::clone(config),
            tasks: tasks.clone(),
            list: Mutex::default(),
            summaries: watch::Sender::default(),
            renewal: Arc::new(Semaphore::new(1)),
            runtime: Handle::current(),
            requests,
        };
        (
            Self(Arc::new(shared)),
            ExplainRequestReceiver { waiting, services },
        )
    }

    /// Returns the containers and services that have the DNS name `name`, or would have it but for
    /// a problem such as a wrong label. Returns `None` if the engine does not respond.
    pub async fn find_matches(&self, name: &Name) -> Option<Vec<ContainerNameMatch>> {
        let list = self.list().await?;
        let mut left_out = self
            .call(|reply_tx| WatcherRequest::Rejected(name.clone(), reply_tx))
            .await?;
        let (mut matches, mut hint) = (Vec::new(), None);
        for observed in list.iter() {
            hint = unnamed_hint(name, observed)
                .or_else(|| hint.take())
                .or_else(|| self.disabled_source_hint(observed));
            if matches.len() < MAX_MATCHES {
                matches.extend(match_container(
                    WorkloadKind::Container,
                    name,
                    observed,
                    &self.0.config,
                ));
            }
        }
        if let [found] = &mut matches[..]
            && matches!(found.reason, ContainerMatchReason::Served(_))
        {
            found.lan_address = self.lan_address(&list, &found.id).await;
        }
        let (config, services) = (self.0.config.for_services(), self.0.services.borrow());
        let found = services
            .iter()
            .filter_map(|it| match_container(WorkloadKind::Service, name, &it.observed, &config));
        matches.extend(found.take(MAX_MATCHES));
        // Another label with the same name would not help.
        matches.retain(|it| {
            matches!(it.reason, ContainerMatchReason::Served(_))
                || left_out.iter().all(|other| other.id != it.id)
        });
        matches.append(&mut left_out);
        if matches.is_empty() {
            matches.extend(hint);
        }
        Some(matches)
    }

    /// Returns a summary of each container and service, or `None` if the engine does not respond in
    /// time. The request then continues, so that a later call gets its result.
    pub async fn summaries(&self) -> Option<Vec<WorkloadSummary>> {
        let mut latest = self.0.summaries.subscribe();
        if let Some(cached) = &*latest.borrow()
            && now() < cached.arrived + SUMMARY_CACHE_TTL
            && !cached.changes.has_changed().unwrap_or_default()
        {
            return Some(cached.all.clone());
        }
        if let Ok(permit) = Arc::clone(&self.0.renewal).try_acquire_owned() {
            let (explainer, _runtime) = (self.clone(), self.0.runtime.enter());
            self.0.tasks.spawn(async move {
                let summaries = explainer.summarize().await;
                drop(permit);
                explainer.0.summaries.send_replace(summaries);
            });
        }
        let _ = timeout(SUMMARY_TIMEOUT, latest.changed()).await;
        let latest = latest.borrow();
        let cached = latest.as_ref()?;
        (now() < cached.arrived + MAX_SUMMARY_AGE).then(|| cached.all.clone())
    }

    async fn summarize(&self) -> Option<CachedSummaries> {
        let changes = self.0.config.container_changes.subscribe();
        let list = self.fetch_list().await?;
        let details = self.call(WatcherRequest::Details).await?;
        let (config, services) = (&self.0.config, self.0.services.borrow());
        let for_services = config.for_services();
        let mut summaries = Vec::new();
        for observed in &list {
            // The names of a task are usually those of its service.
            let has_service = is_task(&observed.labels) && !services.is_empty();
            let summary = WorkloadSummary::new(observed, details.get(&observed.id), config);
            summaries.extend(summary.filter(|summary| !has_service || summary.missing.is_none()));
        }
        for service in services.iter() {
            summaries.extend(WorkloadSummary::new(&service.observed, None, &for_services));
        }
        Some(CachedSummaries {
            all: summaries,
            arrived: now(),
            changes,
        })
    }

    /// Returns the key of the first container label that is configured to hold DNS names, for use in
    /// hints.
    pub fn label(&self) -> Option<&str> {
        self.0.config.settings.labels.first().map(String::as_str)
    }

    /// Returns the remaining time for which a stopped container keeps its DNS records, or `None` if
    /// it is not keeping any or the engine's task has ended.
    pub async fn lingers(&self, id: &Arc<str>) -> Option<Duration> {
        let until = self.call(|reply_tx| WatcherRequest::Lingers(Arc::clone(id), reply_tx));
        Some(until.await??.saturating_duration_since(now()))
    }

    /// Returns the rows that are served for the engine, for a watcher that replaces this one.
    /// Returns `None` if the watcher has ended.
    pub async fn rows(&self) -> Option<InheritedRows> {
        self.call(WatcherRequest::Rows).await
    }

    /// Serves stored rows until the engine lists its containers.
    pub(crate) async fn restore(&self, stored: RowsBySource) {
        self.call(|done| WatcherRequest::Restore(stored, done))
            .await;
    }

    /// Returns the configuration of the engine's watcher.
    pub fn config(&self) -> &DockerConfig {
        &self.0.config
    }

    async fn call<T>(
        &self,
        request: impl FnOnce(oneshot::Sender<T>) -> WatcherRequest,
    ) -> Option<T> {
        let (reply_tx, answer) = oneshot::channel();
        self.0.requests.send(request(reply_tx)).await.ok()?;
        answer.await.ok()
    }

    /// Returns a hint if the container is nginx-proxy or a Swarm task, but reading such names is
    /// not enabled. Does not inspect the container, because environment variables hold passwords.
    fn disabled_source_hint(&self, observed: &ObservedContainer) -> Option<ContainerNameMatch> {
        let reason = if !self.0.config.settings.nginx_proxy && is_nginx_proxy(&observed.image) {
            ContainerMatchReason::VariablesNotRead
        } else if is_task(&observed.labels) && self.0.services.borrow().is_empty() {
            ContainerMatchReason::ServicesNotRead
        } else {
            return None;
        };
        observed.is_alive().then(|| ContainerNameMatch {
            kind: WorkloadKind::Container,
            id: Arc::clone(&observed.id),
            container: observed.name.clone(),
            reason,
            unpublished: None,
            lan_address: None,
        })
    }

    async fn lan_address(&self, list: &[ObservedContainer], id: &str) -> Option<(String, IpAddr)> {
        let container = list
            .iter()
            .find(|observed| *observed.id == *id && !observed.labels.contains_key(TARGET_LABEL))?;
        let networks = container
            .networks
            .as_ref()
            .filter(|networks| !networks.all_addresses().is_empty())?;
        let client = EngineClient::new(&self.0.config.endpoint, &self.0.tasks).ok()?;
        let mut lan = LanNetworks::default();
        lan.add(client.lan_networks().await);
        networks.lan_address(&lan)
    }

    /// Returns all containers of the engine, from the cache if it is fresh.
    async fn list(&self) -> Option<Arc<Vec<ObservedContainer>>> {
        let mut last = self.0.list.lock().await;
        if let Some((at, list)) = &*last
            && now().saturating_duration_since(*at) < LIST_CACHE_TTL
        {
            return Some(Arc::clone(list));
        }
        let list = Arc::new(self.fetch_list().await?);
        *last = Some((now(), Arc::clone(&list)));
        Some(list)
    }

    async fn fetch_list(&self) -> Option<Vec<ObservedContainer>> {
        let DockerExplainerState { config, tasks, .. } = &*self.0;
        config.wait_until_may_connect().await;
        let client = EngineClient::new(&config.endpoint, tasks).ok()?;
        client.list_all().await.ok()
    }
}

impl WatcherRequest {
    /// Looks up the reply in `watcher` and sends it to the requester, which may have stopped
    /// waiting.
    pub(crate) async fn answer(self, watcher: &mut EngineWatcher) -> Result<(), RecordTableClosed> {
        let inventory = &watcher.inventory;
        match self {
            Self::Rows(reply_tx) => {
                let _ = reply_tx.send(watcher.inherited.with(inventory.rows(), &watcher.config));
            }
            Self::Details(reply_tx) => {
                let _ = reply_tx.send(inventory.details());
            }
            Self::Restore(stored, done) => {
                watcher.restore(stored).await?;
                let _ = done.send(());
            }
            Self::Lingers(id, reply_tx) => {
                // No linger time runs while the engine is away.
                let until = inventory.lingers_until(&id).filter(|until| *until > now());
                let _ = reply_tx.send(until.filter(|_| watcher.absence.is_none()));
            }
            Self::Rejected(name, reply_tx) => {
                let _ = reply_tx.send(
                    inventory
                        .rejected_matches(&name)
                        .take(MAX_MATCHES)
                        .collect(),
                );
            }
        }
        Ok(())
    }
}

impl ExplainRequestReceiver {
    /// Waits for the next request. Cancel safe.
    pub(crate) async fn next(&mut self) -> WatcherRequest {
        match self.waiting.recv().await {
            Some(request) => request,
            None => std::future::pending().await,
        }
    }
}

/// Returns why a container or service does or does not serve `name`, or `None` if it is unrelated
/// to that name.
fn match_container(
    kind: WorkloadKind,
    name: &Name,
    observed: &ObservedContainer,
    config: &DockerConfig,
) -> Option<ContainerNameMatch> {
    let reason = match near_miss::source_label(name, observed, config) {
        Some(_) if !observed.is_alive() => ContainerMatchReason::Stopped,
        Some(_) if config.settings.healthy_only && is_unhealthy(observed.health) => {
            ContainerMatchReason::Unhealthy
        }
        Some(_) if near_miss::lacks_address(observed, config) => ContainerMatchReason::NoAddress,
        Some(label) => ContainerMatchReason::Served(label),
        None => near_miss::near_miss_reason(name, observed, config)?,
    };
    Some(ContainerNameMatch {
        kind,
        id: Arc::clone(&observed.id),
        container: observed.name.clone(),
        reason,
        unpublished: near_miss::unpublished(name, observed, config),
        lan_address: None,
    })
}

/// Returns whether `image` is nginx-proxy, from any registry and with any tag.
fn is_nginx_proxy(image: &str) -> bool {
    image.split(['/', ':', '@']).any(|it| it == "nginx-proxy")
}

/// Returns whether `healthy_only` excludes a container with this status. `Unknown` does not count,
/// because a list also shows it for containers without a check.
fn is_unhealthy(health: HealthStatus) -> bool {
    matches!(health, HealthStatus::Starting | HealthStatus::Unhealthy)
}

/// Maximum number of containers that are reported for one name.
const MAX_MATCHES: usize = 16;

/// Returns a hint if a running container's name is the first label of `name`.
fn unnamed_hint(name: &Name, observed: &ObservedContainer) -> Option<ContainerNameMatch> {
    let is_same = name
        .labels()
        .next()?
        .eq_ignore_ascii_case(observed.name.as_bytes());
    (is_same && observed.is_alive()).then(|| ContainerNameMatch {
        kind: WorkloadKind::Container,
        id: Arc::clone(&observed.id),
        container: observed.name.clone(),
        reason: ContainerMatchReason::SameContainerName,
        unpublished: None,
        lan_address: None,
    })
}
