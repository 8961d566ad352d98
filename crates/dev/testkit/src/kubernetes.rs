//! A fake Kubernetes API server that serves the objects a test provides and can inject faults.

mod connection;
mod discovery;
pub mod objects;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;

use parking_lot::{Condvar, Mutex};
use serde_json::{Value, json};

use self::discovery::KINDS;

/// A fake Kubernetes API server on loopback, without TLS. It stops when dropped.
#[derive(Debug)]
pub struct FakeKubernetes {
    addr: SocketAddr,
    shared: Arc<FakeKubernetesShared>,
}

/// A fault that the fake Kubernetes API server injects into requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ApiFault {
    /// Respond with this status. A 429 includes `Retry-After: 3`.
    Status(u16),
    /// Close the connection.
    Disconnect,
    /// Keep the connection open but never send anything on it.
    HalfOpen,
    /// End watches immediately.
    BrokenWatch,
    /// Respond with 410 to every page after the first.
    ExpiredPages,
    /// Respond with status 200 and this body.
    Body(String),
}

/// The state shared between the fake Kubernetes API server and its connections.
#[derive(Debug, Default)]
struct FakeKubernetesShared {
    state: Mutex<FakeKubernetesState>,
    /// Notified whenever the state changes.
    changed: Condvar,
}

/// The objects, event history and injected faults of the fake Kubernetes API server.
#[derive(Debug, Default)]
struct FakeKubernetesState {
    /// The objects as JSON.
    objects: BTreeMap<ObjectKey, Arc<str>>,
    /// The events since `oldest_revision`, as type, key and object. Each event increments the
    /// resource version.
    events: Vec<(&'static str, ObjectKey, Arc<str>)>,
    /// The oldest resource version from which a watch can start.
    oldest_revision: usize,
    /// The API version of each installed kind.
    versions: BTreeMap<&'static str, &'static str>,
    /// The injected faults by kind, where `*` applies to all kinds.
    faults: BTreeMap<&'static str, ApiFault>,
    /// The bearer token that requests must carry, if any.
    token: Option<String>,
    /// The number of times that open watches were asked to end.
    hang_ups: usize,
    /// Method and target of each request.
    requests: Vec<String>,
    /// The distinct header lines of all requests.
    headers: BTreeSet<String>,
    is_stopped: bool,
}

/// The kind, namespace and name of a Kubernetes object.
type ObjectKey = [String; 3];

impl FakeKubernetes {
    /// Starts a server with all kinds installed and no objects.
    ///
    /// # Errors
    ///
    /// Fails if no port can be bound.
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
                .take_while(|_| !shared.state.lock().is_stopped)
            {
                let shared = Arc::clone(&shared);
                thread::spawn(move || connection::serve(&stream, &shared));
            }
        });
        Ok(fake)
    }

    /// Returns the listen address.
    pub fn addr(&self) -> SocketAddr {
        self.addr
    }

    /// Returns a kubeconfig for this server, with the context `test`.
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

    /// Installs a kind with this API version, or uninstalls it if `version` is `None`.
    pub fn install(&self, kind: &'static str, version: Option<&'static str>) {
        self.change(|state| {
            state.versions.remove(kind);
            state.versions.extend(version.map(|it| (kind, it)));
        });
    }

    /// Makes requests for a kind fail, or all requests if `kind` is `*`. Open watches fail too.
    pub fn fail(&self, kind: &'static str, fault: ApiFault) {
        self.change(|state| drop(state.faults.insert(kind, fault)));
    }

    /// Removes all injected faults.
    pub fn recover(&self) {
        self.change(|state| state.faults.clear());
    }

    /// Answers 401 to requests without this token.
    pub fn require_token(&self, token: &str) {
        self.change(|state| state.token = Some(token.to_owned()));
    }

    /// Ends all open watches after sending a bookmark.
    pub fn hang_up(&self) {
        self.change(|state| state.hang_ups += 1);
    }

    /// Discards the event history, so that watches from older versions get 410.
    pub fn compact(&self) {
        self.change(|state| {
            state.oldest_revision = state.revision() + 1;
            state.events.clear();
        });
    }

    /// Returns the requests so far that contain `text`, each formatted like
    /// `GET /api/v1/nodes?limit=500`.
    pub fn requests(&self, text: &str) -> Vec<String> {
        self.shared
            .state
            .lock()
            .requests
            .iter()
            .filter(|it| it.contains(text))
            .cloned()
            .collect()
    }

    /// Returns the distinct header lines received so far that start with `prefix`, in sorted order.
    pub fn headers(&self, prefix: &str) -> Vec<String> {
        let state = self.shared.state.lock();
        state
            .headers
            .iter()
            .filter(|line| line.starts_with(prefix))
            .cloned()
            .collect()
    }

    /// Modifies the state and wakes the open watches.
    fn change(&self, change: impl FnOnce(&mut FakeKubernetesState)) {
        change(&mut self.shared.state.lock());
        self.shared.changed.notify_all();
    }
}

impl Drop for FakeKubernetes {
    fn drop(&mut self) {
        self.change(|state| state.is_stopped = true);
        // Wake the accept thread.
        drop(TcpStream::connect(self.addr));
    }
}

impl FakeKubernetesState {
    /// Returns the latest resource version.
    fn revision(&self) -> usize {
        self.oldest_revision + self.events.len()
    }

    /// Returns the fault injected for a kind, if any.
    fn fault(&self, kind: &str) -> Option<&ApiFault> {
        self.faults.get("*").or_else(|| self.faults.get(kind))
    }

    /// Stores or deletes an object and records the watch event.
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

/// Builds a kubeconfig with the context `test`. `cluster` and `user` are comma-separated YAML
/// fields.
pub fn kubeconfig(cluster: &str, user: &str) -> String {
    format!(
        "apiVersion: v1\nkind: Config\ncurrent-context: test\n\
         contexts:\n- name: test\n  context:\n    cluster: c\n    user: u\n\
         clusters:\n- name: c\n  cluster: {{{cluster}}}\nusers:\n- name: u\n  user: {{{user}}}\n"
    )
}
