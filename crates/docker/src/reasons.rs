//! Which containers have a name, and which almost have it: for people who ask.
//!
//! No container is kept for that. The engine is asked for all of its containers when somebody
//! wants to know, and their labels are read as those of running ones are. Of services,
//! the last list is kept, since a manager without a leader takes long to answer.

mod almost;
pub(crate) mod witness;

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

pub use self::witness::Reason;
pub use self::witness::Witness;
use crate::client::Client;
use crate::clock::now;
use crate::config::Config;
use crate::inventory::Inventory;
use crate::list::List;
use crate::model::Health;
use crate::model::Kind;
use crate::model::Observed;
use crate::pattern::is_task;
use crate::swarm::Service;

/// Tells people about the containers of one engine. Clones are the same.
#[derive(Clone, Debug)]
pub struct Reasons(Arc<Shared>);

/// What the clones share.
#[derive(Debug)]
struct Shared {
    /// What is wanted of the engine.
    config: Arc<Config>,
    /// Where connections belong.
    tracker: TaskTracker,
    /// Ends them.
    cancel: CancellationToken,
    /// The last list and when it came. One request at a time: whoever comes meanwhile waits
    /// for the same.
    list: Mutex<Option<(Instant, Arc<List>)>>,
    /// The services of the swarm, as they were listed last.
    services: watch::Receiver<Vec<Service>>,
    /// To the task that follows the engine.
    questions: mpsc::Sender<Question>,
}

/// How long a list is good for.
const FRESH: Duration = Duration::from_secs(2);

/// Questions that may wait for the task.
const QUESTIONS: usize = 16;

/// A request for something that only the inventory knows, with the channel for the reply.
#[derive(Debug)]
pub(crate) enum Question {
    /// How long the rows of the container with this id stay.
    Lingers(Arc<str>, oneshot::Sender<Option<Instant>>),
    /// Which containers and services are not allowed this name. A list cannot tell, because it
    /// does not contain variables.
    LeftOut(Name, oneshot::Sender<Vec<Witness>>),
}

/// The questions that wait for the task.
#[derive(Debug)]
pub(crate) struct Questions {
    /// The questions.
    waiting: mpsc::Receiver<Question>,
    /// Takes the services that people may ask about.
    pub(crate) services: watch::Sender<Vec<Service>>,
}

// === impl Reasons ===

impl Reasons {
    /// Tells about the containers of an engine. The task that follows it has to answer the
    /// questions.
    pub(crate) fn new(
        config: &Arc<Config>,
        tracker: &TaskTracker,
        cancel: &CancellationToken,
    ) -> (Self, Questions) {
        let (questions, waiting) = mpsc::channel(QUESTIONS);
        let services = watch::Sender::default();
        let shared = Shared {
            services: services.subscribe(),
            config: Arc::clone(config),
            tracker: tracker.clone(),
            cancel: cancel.clone(),
            list: Mutex::default(),
            questions,
        };
        (Self(Arc::new(shared)), Questions { waiting, services })
    }

    /// The containers and services that have a name, or almost; `None` if the engine does not tell.
    pub async fn about(&self, name: &Name) -> Option<Vec<Witness>> {
        let list = self.list().await?;
        let mut left_out = self
            .ask(|told| Question::LeftOut(name.clone(), told))
            .await?;
        let (mut witnesses, mut hint) = (Vec::new(), None);
        list.for_each(|observed| {
            hint = hint.take().or_else(|| self.unread(observed));
            if witnesses.len() < MAX_WITNESSES {
                witnesses.extend(witness(Kind::Container, name, observed, &self.0.config));
            }
        });
        let (config, services) = (self.0.config.for_services(), self.0.services.borrow());
        let found = services
            .iter()
            .filter_map(|it| witness(Kind::Service, name, &it.observed, &config));
        witnesses.extend(found.take(MAX_WITNESSES));
        // Another label with the same name would not help.
        witnesses.retain(|it| {
            matches!(it.reason, Reason::Served(_)) || left_out.iter().all(|other| other.id != it.id)
        });
        witnesses.append(&mut left_out);
        if witnesses.is_empty() {
            witnesses.extend(hint);
        }
        Some(witnesses)
    }

    /// The last of the labels that hold names, to show to a beginner.
    pub fn label(&self) -> Option<&str> {
        self.0.config.labels.last().map(String::as_str)
    }

    /// For how long the rows of a container stay that has lost its process.
    pub async fn lingers(&self, id: &Arc<str>) -> Option<Duration> {
        let until = self.ask(|told| Question::Lingers(Arc::clone(id), told));
        Some(until.await??.saturating_duration_since(now()))
    }

    async fn ask<T>(&self, question: impl FnOnce(oneshot::Sender<T>) -> Question) -> Option<T> {
        let (told, answer) = oneshot::channel();
        self.0.questions.send(question(told)).await.ok()?;
        answer.await.ok()
    }

    /// The container as a sign of names that are not read. Variables hold passwords, so
    /// nothing is inspected for this.
    fn unread(&self, observed: &Observed) -> Option<Witness> {
        let reason = if !self.0.config.nginx_proxy && is_nginx_proxy(&observed.image) {
            Reason::VariablesNotRead
        } else if is_task(&observed.labels) && self.0.services.borrow().is_empty() {
            Reason::ServicesNotRead
        } else {
            return None;
        };
        observed.is_alive().then(|| Witness {
            kind: Kind::Container,
            id: Arc::clone(&observed.id),
            container: observed.name.clone(),
            reason,
            unpublished: None,
        })
    }

    /// All containers of the engine.
    async fn list(&self) -> Option<Arc<List>> {
        let mut last = self.0.list.lock().await;
        if let Some((at, list)) = &*last
            && now().saturating_duration_since(*at) < FRESH
        {
            return Some(Arc::clone(list));
        }
        let Shared {
            config,
            tracker,
            cancel,
            ..
        } = &*self.0;
        let client = Client::new(&config.endpoint, tracker, cancel).ok()?;
        let list = Arc::new(client.list_all().await.ok()?);
        *last = Some((now(), Arc::clone(&list)));
        Some(list)
    }
}

// === impl Question ===

impl Question {
    /// Answers it. Nobody may be waiting any more.
    pub(crate) fn answer(self, inventory: &Inventory) {
        match self {
            Self::Lingers(id, told) => {
                let _ = told.send(inventory.lingers_until(&id));
            }
            Self::LeftOut(name, told) => {
                let _ = told.send(inventory.left_out(&name).take(MAX_WITNESSES).collect());
            }
        }
    }
}

// === impl Questions ===

impl Questions {
    /// The next one. Cancel safe.
    pub(crate) async fn next(&mut self) -> Question {
        match self.waiting.recv().await {
            Some(question) => question,
            None => std::future::pending().await,
        }
    }
}

/// How a container or service has a name, if it has anything like it.
fn witness(kind: Kind, name: &Name, observed: &Observed, config: &Config) -> Option<Witness> {
    let reason = match almost::label_of(name, observed, config) {
        Some(_) if !observed.is_alive() => Reason::Stopped,
        Some(_) if config.healthy_only && is_unwell(observed.health) => Reason::Unhealthy,
        Some(_) if almost::lacks_address(observed, config) => Reason::NoAddress,
        Some(label) => Reason::Served(label),
        None => almost::almost(name, observed, config)?,
    };
    Some(Witness {
        kind,
        id: Arc::clone(&observed.id),
        container: observed.name.clone(),
        reason,
        unpublished: almost::unpublished(name, observed, config),
    })
}

/// Whether an image is that of nginx-proxy, of any registry and tag.
fn is_nginx_proxy(image: &str) -> bool {
    image.split(['/', ':', '@']).any(|it| it == "nginx-proxy")
}

/// Whether a container is kept out where only healthy ones are wanted. A list does not tell
/// a container without a check from one whose check is unknown.
fn is_unwell(health: Health) -> bool {
    matches!(health, Health::Starting | Health::Unhealthy)
}

/// Most containers that are told of one name.
const MAX_WITNESSES: usize = 16;
