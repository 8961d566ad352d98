//! Which containers have a name, and which almost have it: for people who ask.
//!
//! No container is kept for that. The engine is asked for all of its containers when somebody
//! wants to know, and their labels are read as those of running ones are. Of services,
//! the last list is kept, since a manager without a leader takes long to answer.

pub(crate) mod container_match;
mod near_miss;

use std::sync::Arc;
use std::time::Duration;
use std::time::Instant;

use portolan_proto::Name;
use tokio::sync::Mutex;
use tokio::sync::mpsc;
use tokio::sync::oneshot;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub use self::container_match::ContainerMatch;
pub use self::container_match::MatchReason;
use crate::client::EngineClient;
use crate::clock::now;
use crate::config::DockerConfig;
use crate::inventory::ContainerInventory;
use crate::list::ContainerList;
use crate::model::HealthStatus;
use crate::model::ObservedContainer;
use crate::model::WorkloadKind;
use crate::pattern::is_task;
use crate::swarm::SwarmService;

/// Tells people about the containers of one engine. Clones are the same.
#[derive(Clone, Debug)]
pub struct DockerExplainer(Arc<ExplainerState>);

/// What the clones share.
#[derive(Debug)]
struct ExplainerState {
    /// What is wanted of the engine.
    config: Arc<DockerConfig>,
    /// Where connections belong.
    tracker: TaskTracker,
    /// Ends them.
    cancel: CancellationToken,
    /// The last list and when it came. One request at a time: whoever comes meanwhile waits
    /// for the same.
    list: Mutex<Option<(Instant, Arc<ContainerList>)>>,
    /// The services of the swarm, as they were listed last.
    services: watch::Receiver<Vec<SwarmService>>,
    /// To the task that follows the engine.
    requests: mpsc::Sender<ExplainRequest>,
}

/// How long a list is good for.
const LIST_CACHE_TTL: Duration = Duration::from_secs(2);

/// Questions that may wait for the task.
const MAX_PENDING_REQUESTS: usize = 16;

/// A request for something that only the inventory knows, with the channel for the reply.
#[derive(Debug)]
pub(crate) enum ExplainRequest {
    /// How long the rows of the container with this id stay.
    Lingers(Arc<str>, oneshot::Sender<Option<Instant>>),
    /// Which containers and services are not allowed this name. A list cannot tell, because it
    /// does not contain variables.
    Rejected(Name, oneshot::Sender<Vec<ContainerMatch>>),
}

/// The questions that wait for the task.
#[derive(Debug)]
pub(crate) struct ExplainReceiver {
    /// The questions.
    waiting: mpsc::Receiver<ExplainRequest>,
    /// Takes the services that people may ask about.
    pub(crate) services: watch::Sender<Vec<SwarmService>>,
}

// === impl Reasons ===

impl DockerExplainer {
    /// Tells about the containers of an engine. The task that follows it has to answer the
    /// questions.
    pub(crate) fn new(
        config: &Arc<DockerConfig>,
        tracker: &TaskTracker,
        cancel: &CancellationToken,
    ) -> (Self, ExplainReceiver) {
        let (requests, waiting) = mpsc::channel(MAX_PENDING_REQUESTS);
        let services = watch::Sender::default();
        let shared = ExplainerState {
            services: services.subscribe(),
            config: Arc::clone(config),
            tracker: tracker.clone(),
            cancel: cancel.clone(),
            list: Mutex::default(),
            requests,
        };
        (
            Self(Arc::new(shared)),
            ExplainReceiver { waiting, services },
        )
    }

    /// The containers and services that have a name, or almost; `None` if the engine does not tell.
    pub async fn find_matches(&self, name: &Name) -> Option<Vec<ContainerMatch>> {
        let list = self.list().await?;
        let mut left_out = self
            .call(|reply_tx| ExplainRequest::Rejected(name.clone(), reply_tx))
            .await?;
        let (mut matches, mut hint) = (Vec::new(), None);
        list.for_each(|observed| {
            hint = hint.take().or_else(|| self.disabled_source_hint(observed));
            if matches.len() < MAX_MATCHES {
                matches.extend(match_container(
                    WorkloadKind::Container,
                    name,
                    observed,
                    &self.0.config,
                ));
            }
        });
        let (config, services) = (self.0.config.for_services(), self.0.services.borrow());
        let found = services
            .iter()
            .filter_map(|it| match_container(WorkloadKind::Service, name, &it.observed, &config));
        matches.extend(found.take(MAX_MATCHES));
        // Another label with the same name would not help.
        matches.retain(|it| {
            matches!(it.reason, MatchReason::Served(_))
                || left_out.iter().all(|other| other.id != it.id)
        });
        matches.append(&mut left_out);
        if matches.is_empty() {
            matches.extend(hint);
        }
        Some(matches)
    }

    /// The last of the labels that hold names, to show to a beginner.
    pub fn label(&self) -> Option<&str> {
        self.0.config.labels.last().map(String::as_str)
    }

    /// For how long the rows of a container stay that has lost its process.
    pub async fn lingers(&self, id: &Arc<str>) -> Option<Duration> {
        let until = self.call(|reply_tx| ExplainRequest::Lingers(Arc::clone(id), reply_tx));
        Some(until.await??.saturating_duration_since(now()))
    }

    async fn call<T>(
        &self,
        request: impl FnOnce(oneshot::Sender<T>) -> ExplainRequest,
    ) -> Option<T> {
        let (reply_tx, answer) = oneshot::channel();
        self.0.requests.send(request(reply_tx)).await.ok()?;
        answer.await.ok()
    }

    /// The container as a sign of names that are not read. Variables hold passwords, so
    /// nothing is inspected for this.
    fn disabled_source_hint(&self, observed: &ObservedContainer) -> Option<ContainerMatch> {
        let reason = if !self.0.config.nginx_proxy && is_nginx_proxy(&observed.image) {
            MatchReason::VariablesNotRead
        } else if is_task(&observed.labels) && self.0.services.borrow().is_empty() {
            MatchReason::ServicesNotRead
        } else {
            return None;
        };
        observed.is_alive().then(|| ContainerMatch {
            kind: WorkloadKind::Container,
            id: Arc::clone(&observed.id),
            container: observed.name.clone(),
            reason,
            unpublished: None,
        })
    }

    /// All containers of the engine.
    async fn list(&self) -> Option<Arc<ContainerList>> {
        let mut last = self.0.list.lock().await;
        if let Some((at, list)) = &*last
            && now().saturating_duration_since(*at) < LIST_CACHE_TTL
        {
            return Some(Arc::clone(list));
        }
        let ExplainerState {
            config,
            tracker,
            cancel,
            ..
        } = &*self.0;
        let client = EngineClient::new(&config.endpoint, tracker, cancel).ok()?;
        let list = Arc::new(client.list_all().await.ok()?);
        *last = Some((now(), Arc::clone(&list)));
        Some(list)
    }
}

// === impl Question ===

impl ExplainRequest {
    /// Answers it. Nobody may be waiting any more.
    pub(crate) fn answer(self, inventory: &ContainerInventory) {
        match self {
            Self::Lingers(id, reply_tx) => {
                let _ = reply_tx.send(inventory.lingers_until(&id));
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
    }
}

// === impl Questions ===

impl ExplainReceiver {
    /// The next one. Cancel safe.
    pub(crate) async fn next(&mut self) -> ExplainRequest {
        match self.waiting.recv().await {
            Some(request) => request,
            None => std::future::pending().await,
        }
    }
}

/// How a container or service has a name, if it has anything like it.
fn match_container(
    kind: WorkloadKind,
    name: &Name,
    observed: &ObservedContainer,
    config: &DockerConfig,
) -> Option<ContainerMatch> {
    let reason = match near_miss::source_label(name, observed, config) {
        Some(_) if !observed.is_alive() => MatchReason::Stopped,
        Some(_) if config.healthy_only && is_unhealthy(observed.health) => MatchReason::Unhealthy,
        Some(_) if near_miss::lacks_address(observed, config) => MatchReason::NoAddress,
        Some(label) => MatchReason::Served(label),
        None => near_miss::near_miss_reason(name, observed, config)?,
    };
    Some(ContainerMatch {
        kind,
        id: Arc::clone(&observed.id),
        container: observed.name.clone(),
        reason,
        unpublished: near_miss::unpublished(name, observed, config),
    })
}

/// Whether an image is that of nginx-proxy, of any registry and tag.
fn is_nginx_proxy(image: &str) -> bool {
    image.split(['/', ':', '@']).any(|it| it == "nginx-proxy")
}

/// Whether a container is kept out where only healthy ones are wanted. A list does not tell
/// a container without a check from one whose check is unknown.
fn is_unhealthy(health: HealthStatus) -> bool {
    matches!(health, HealthStatus::Starting | HealthStatus::Unhealthy)
}

/// Most containers that are told of one name.
const MAX_MATCHES: usize = 16;
