//! A Kubernetes API server that has what a test gives it, and fails on order.

mod connection;
mod discovery;
pub mod objects;

use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;

use serde_json::{Value, json};

use self::discovery::KINDS;

/// An API server on loopback, without TLS. It ends when it is dropped.
#[derive(Debug)]
pub struct FakeKubernetes {
    /// Where it listens.
    addr: SocketAddr,
    /// What its connections share.
    shared: Arc<FakeKubernetesShared>,
}

/// What goes wrong with requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ApiFault {
    /// They get this status; 429 with `Retry-After: 3`.
    Status(u16),
    /// Their connections are closed.
    Disconnect,
    /// Their connections stay open, and nothing comes on them ever again.
    HalfOpen,
    /// Watches end at once.
    BrokenWatch,
    /// Pages behind the first get 410.
    ExpiredPages,
    /// They get status 200 and this body.
    Body(String),
}

/// What connections share.
#[derive(Debug, Default)]
struct FakeKubernetesShared {
    /// What the server has.
    state: Mutex<FakeKubernetesState>,
    /// Tells of its changes.
    changed: Condvar,
}

/// What the server has.
#[derive(Debug, Default)]
struct FakeKubernetesState {
    /// The objects as JSON.
    objects: BTreeMap<ObjectKey, Arc<str>>,
    /// The events since `forgotten`: type, key and object. Each is a resource version.
    events: Vec<(&'static str, ObjectKey, Arc<str>)>,
    /// The oldest resource version that can be watched from.
    oldest_revision: usize,
    /// The version of each kind that is installed.
    versions: BTreeMap<&'static str, &'static str>,
    /// Faults by kind; `*` is all.
    faults: BTreeMap<&'static str, ApiFault>,
    /// The token that requests need.
    token: Option<String>,
    /// How often watches were told to end.
    hang_ups: usize,
    /// Method and target of each request.
    requests: Vec<String>,
    /// Whether the server was dropped.
    is_stopped: bool,
}

/// Kind, namespace and name.
type ObjectKey = [String; 3];

// === impl FakeKubernetes ===

impl FakeKubernetes {
    /// Starts one with all kinds and no object.
    ///
    /// # Errors
    ///
    /// If there is no port.
    pub fn start() -> anyhow::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let fake = Self {
            addr: listener.local_addr()?,
            shared: Arc::default(),
        };
        fake.change(|state| {
            state.oldest_revision = 1;
            state.versions = KINDS.iter().map(|it| (it.name, it.version)).collect();
        });
        let shared = Arc::clone(&fake.shared);
        thread::spawn(move || {
            for stream in listener
                .incoming()
                .flatten()
                .take_while(|_| !shared.lock().is_stopped)
            {
                let shared = Arc::clone(&shared);
                thread::spawn(move || connection::serve(&stream, &shared));
            }
        });
        Ok(fake)
    }

    /// Where it listens.
    pub fn addr(&self) -> SocketAddr {
        self.addr
    }

    /// A kubeconfig for it, with the context `test`.
    pub fn kubeconfig(&self) -> String {
        kubeconfig(&format!("server: 'http://{}'", self.addr), "")
    }

    /// Adds or replaces an object.
    pub fn put(&self, object: &Value) {
        self.change(|state| state.apply(object.clone(), true));
    }

    /// Deletes an object.
    pub fn delete(&self, object: &Value) {
        self.change(|state| state.apply(object.clone(), false));
    }

    /// Serves a kind as one version, or not at all.
    pub fn install(&self, kind: &'static str, version: Option<&'static str>) {
        self.change(|state| {
            state.versions.remove(kind);
            state.versions.extend(version.map(|it| (kind, it)));
        });
    }

    /// Makes requests for a kind fail, or with `*` all. Watches that stand fail too.
    pub fn fail(&self, kind: &'static str, fault: ApiFault) {
        self.change(|state| drop(state.faults.insert(kind, fault)));
    }

    /// Ends all faults.
    pub fn recover(&self) {
        self.change(|state| state.faults.clear());
    }

    /// Answers 401 to requests without this token.
    pub fn require_token(&self, token: &str) {
        self.change(|state| state.token = Some(token.to_owned()));
    }

    /// Ends the watches that stand, after a bookmark.
    pub fn hang_up(&self) {
        self.change(|state| state.hang_ups += 1);
    }

    /// Forgets all events, so that watches get 410.
    pub fn compact(&self) {
        self.change(|state| {
            state.oldest_revision = state.revision() + 1;
            state.events.clear();
        });
    }

    /// The requests so far that contain a text, each as `GET /api/v1/nodes?limit=500`.
    pub fn requests(&self, text: &str) -> Vec<String> {
        self.shared
            .lock()
            .requests
            .iter()
            .filter(|it| it.contains(text))
            .cloned()
            .collect()
    }

    /// Changes what it has, and tells the watches.
    fn change(&self, change: impl FnOnce(&mut FakeKubernetesState)) {
        change(&mut self.shared.lock());
        self.shared.changed.notify_all();
    }
}

impl Drop for FakeKubernetes {
    fn drop(&mut self) {
        self.change(|state| state.is_stopped = true);
        // Wakes the thread that accepts.
        drop(TcpStream::connect(self.addr));
    }
}

// === impl Shared ===

impl FakeKubernetesShared {
    /// What the server has, locked.
    fn lock(&self) -> MutexGuard<'_, FakeKubernetesState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl State ===

impl FakeKubernetesState {
    /// The last resource version.
    fn revision(&self) -> usize {
        self.oldest_revision + self.events.len()
    }

    /// What goes wrong with a kind.
    fn fault(&self, kind: &str) -> Option<&ApiFault> {
        self.faults.get("*").or_else(|| self.faults.get(kind))
    }

    /// Notes that an object is there, or is not any more.
    fn apply(&mut self, mut object: Value, exists: bool) {
        object["metadata"]["resourceVersion"] = json!((self.revision() + 1).to_string());
        let key = [
            &object["kind"],
            &object["metadata"]["namespace"],
            &object["metadata"]["name"],
        ]
        .map(|it| it.as_str().unwrap_or_default().to_owned());
        let text: Arc<str> = object.to_string().into();
        let action = match self.objects.remove(&key) {
            _ if !exists => "DELETED",
            Some(_) => "MODIFIED",
            None => "ADDED",
        };
        self.objects
            .extend(exists.then(|| (key.clone(), Arc::clone(&text))));
        self.events.push((action, key, text));
    }
}

/// A kubeconfig with the context `test`; fields of `cluster` and `user` are separated by commas.
pub fn kubeconfig(cluster: &str, user: &str) -> String {
    format!(
        "apiVersion: v1\nkind: Config\ncurrent-context: test\n\
         contexts:\n- name: test\n  context:\n    cluster: c\n    user: u\n\
         clusters:\n- name: c\n  cluster: {{{cluster}}}\nusers:\n- name: u\n  user: {{{user}}}\n"
    )
}
