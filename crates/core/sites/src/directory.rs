//! The place at which the engines of this host describe its proxies to the readers of their files.
//!
//! A container's variables may be secrets. So they are not part of its description, and a reader asks for those
//! that it needs by name.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::path::PathBuf;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use tokio::sync::watch;

use crate::container::{ContainerMount, ProxyContainer};

/// The proxy containers of this host, and the paths whose files are read. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct ProxyDirectory {
    engines: watch::Sender<Registry<RegisteredEngine>>,
    paths: watch::Sender<Registry<Vec<PathBuf>>>,
}

/// The knowledge about the containers of one engine, or of all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum EngineState {
    /// The first answer is still awaited.
    Pending,
    /// There is no engine, or it does not answer.
    #[default]
    Unknown,
    /// The containers are known and current.
    Listed(EngineProxies),
}

/// The running containers that concern the sites of proxies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EngineProxies {
    /// The recognized proxies, and the other containers with a mount whose source is at or below a path that is
    /// read. This server's own container is not among them.
    pub containers: Vec<Arc<ProxyContainer>>,
    /// The mounts of this server's own container, if the engine runs that.
    pub own_mounts: Vec<ContainerMount>,
    /// The paths for which the other containers have been searched. One that was just registered follows shortly.
    pub searched_paths: BTreeSet<PathBuf>,
}

/// Environment variables by name.
pub type ProxyVariables = BTreeMap<String, String>;

/// An engine that can be asked for the variables of its containers.
pub trait VariableSource: Debug + Send + Sync {
    /// Returns those of the variables called `names` that the container with the ID `container` has. Returns `None`
    /// if the engine does not tell. The future ends within the engine's timeout.
    fn variables<'a>(
        &'a self,
        container: &'a str,
        names: &'a BTreeSet<String>,
    ) -> BoxFuture<'a, Option<ProxyVariables>>;
}

/// An engine's entry in the directory, which is removed when this is dropped.
#[derive(Debug)]
pub struct EngineRegistration {
    engines: watch::Sender<Registry<RegisteredEngine>>,
    key: u64,
}

/// A reader's paths in the directory, which are removed when this is dropped.
#[derive(Debug)]
pub struct PathRegistration {
    paths: watch::Sender<Registry<Vec<PathBuf>>>,
    key: u64,
}

/// A subscription to the changes of the engines, or of the paths.
#[derive(Clone, Debug)]
pub struct DirectoryChanges(Subscription);

#[derive(Clone, Debug)]
enum Subscription {
    Engines(watch::Receiver<Registry<RegisteredEngine>>),
    Paths(watch::Receiver<Registry<Vec<PathBuf>>>),
}

#[derive(Debug)]
struct RegisteredEngine {
    state: EngineState,
    variables: Arc<dyn VariableSource>,
}

/// Entries in the order of their registration.
type Registry<T> = BTreeMap<u64, T>;

impl ProxyDirectory {
    /// Adds an engine of this host, whose state is [`EngineState::Pending`].
    pub fn register_engine(&self, variables: Arc<dyn VariableSource>) -> EngineRegistration {
        let engine = RegisteredEngine {
            state: EngineState::Pending,
            variables,
        };
        EngineRegistration {
            key: register(&self.engines, engine),
            engines: self.engines.clone(),
        }
    }

    /// Adds the absolute paths that a reader is given, as this process sees them.
    pub fn register_paths(&self, paths: Vec<PathBuf>) -> PathRegistration {
        PathRegistration {
            key: register(&self.paths, paths),
            paths: self.paths.clone(),
        }
    }

    /// Returns the paths of all readers.
    pub fn paths(&self) -> BTreeSet<PathBuf> {
        self.paths.borrow().values().flatten().cloned().collect()
    }

    /// Returns the containers of all engines that answer. Without one, returns whether one may yet do so.
    pub fn state(&self) -> EngineState {
        let engines = self.engines.borrow();
        let mut all = EngineState::Unknown;
        for engine in engines.values() {
            match (&mut all, &engine.state) {
                (EngineState::Listed(all), EngineState::Listed(more)) => all.add(more),
                (EngineState::Listed(_), _) | (_, EngineState::Unknown) => {}
                (_, state) => all = state.clone(),
            }
        }
        all
    }

    /// Returns those of the variables called `names` that a listed container has, if its engine tells.
    pub async fn variables(
        &self,
        container: &str,
        names: &BTreeSet<String>,
    ) -> Option<ProxyVariables> {
        let source = self
            .engines
            .borrow()
            .values()
            .find(|engine| engine.has_container(container))
            .map(|engine| Arc::clone(&engine.variables))?;
        source.variables(container, names).await
    }

    /// Subscribes to the changes of [`state`](Self::state).
    pub fn state_changes(&self) -> DirectoryChanges {
        DirectoryChanges(Subscription::Engines(self.engines.subscribe()))
    }

    /// Subscribes to the changes of [`paths`](Self::paths).
    pub fn path_changes(&self) -> DirectoryChanges {
        DirectoryChanges(Subscription::Paths(self.paths.subscribe()))
    }
}

impl DirectoryChanges {
    /// Waits for a change since the last call, or since the subscription. Cancel safe.
    pub async fn changed(&mut self) {
        let changed = match &mut self.0 {
            Subscription::Engines(engines) => engines.changed().await,
            Subscription::Paths(paths) => paths.changed().await,
        };
        if changed.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

impl EngineProxies {
    /// Adds the containers of another engine. Two server blocks may watch the same one.
    fn add(&mut self, more: &Self) {
        let known: BTreeSet<_> = self.containers.iter().map(|known| &known.id).collect();
        let added: Vec<_> = more
            .containers
            .iter()
            .filter(|container| !known.contains(&container.id))
            .cloned()
            .collect();
        self.containers.extend(added);
        self.searched_paths
            .retain(|path| more.searched_paths.contains(path));
        if self.own_mounts.is_empty() {
            self.own_mounts.clone_from(&more.own_mounts);
        }
    }
}

impl EngineRegistration {
    /// Replaces the state of the engine. Subscribers are woken only if it differs.
    pub fn publish(&self, state: EngineState) {
        self.engines
            .send_if_modified(|engines| match engines.get_mut(&self.key) {
                Some(engine) if engine.state != state => {
                    engine.state = state;
                    true
                }
                _ => false,
            });
    }
}

impl RegisteredEngine {
    fn has_container(&self, id: &str) -> bool {
        let EngineState::Listed(listed) = &self.state else {
            return false;
        };
        listed.containers.iter().any(|container| container.id == id)
    }
}

impl Drop for EngineRegistration {
    fn drop(&mut self) {
        self.engines
            .send_modify(|engines| drop(engines.remove(&self.key)));
    }
}

impl Drop for PathRegistration {
    fn drop(&mut self) {
        self.paths
            .send_modify(|paths| drop(paths.remove(&self.key)));
    }
}

/// Adds an entry, and returns its key.
fn register<T>(registry: &watch::Sender<Registry<T>>, entry: T) -> u64 {
    let mut key = 0;
    registry.send_modify(|entries| {
        key = entries.last_key_value().map_or(0, |(last, _)| last + 1);
        entries.insert(key, entry);
    });
    key
}
