//! The readiness of the server, as reported by `/ready`.
//!
//! Each component that must initialize first takes a [`ReadinessLatch`] and releases it when it is
//! done. The server is ready while no latch is held, until it shuts down.

mod gate;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;

/// A handle to the readiness state of the process. Clones share the state.
#[derive(Debug, Clone, Default)]
pub struct Readiness {
    state: Arc<Mutex<ReadinessState>>,
}

/// A latch that keeps the server from reporting ready until one component releases it. Dropping the
/// latch unregisters the component.
#[derive(Debug)]
#[must_use = "a latch that is dropped holds nothing up"]
pub struct ReadinessLatch {
    /// The key of this latch in [`ReadinessState::latches`].
    id: u64,
    readiness: Readiness,
}

/// The policy for a component that was ready and no longer is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ReadinessMode {
    /// Once ready, a component stays ready.
    #[default]
    UntilReady,
    /// The server is unready until the component is ready again.
    Continuously,
}

/// The readiness of the server: ready, waiting for components, or shutting down.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReadinessStatus {
    /// Every component is ready.
    Ready,
    /// The names of the components that are not ready, in alphabetical order.
    Unready(Vec<String>),
    /// The server is shutting down.
    ShuttingDown,
}

/// The state shared by all readiness handles and latches.
#[derive(Debug, Default)]
struct ReadinessState {
    monitor: ReadinessMode,
    shutting_down: bool,
    /// The ID to assign to the next readiness latch that is registered.
    next_id: u64,
    latches: BTreeMap<u64, ReadinessLatchState>,
}

/// The state of one component's readiness latch.
#[derive(Debug)]
struct ReadinessLatchState {
    /// The component's name.
    name: String,
    /// Whether the component is ready now.
    ready: bool,
    /// Whether the component has ever been ready.
    was_ready: bool,
}

impl Readiness {
    /// Registers a component that is not ready yet, under the name that `/ready` lists.
    pub fn latch(&self, name: &str) -> ReadinessLatch {
        let mut state = self.state.lock();
        let id = state.next_id;
        state.next_id += 1;
        let entry = ReadinessLatchState {
            name: name.to_owned(),
            ready: false,
            was_ready: false,
        };
        state.latches.insert(id, entry);
        drop(state);
        ReadinessLatch {
            id,
            readiness: self.clone(),
        }
    }

    /// Sets whether a component that loses readiness makes the server unready.
    pub fn set_monitor(&self, monitor: ReadinessMode) {
        self.state.lock().monitor = monitor;
    }

    /// Marks the server as shutting down, which makes it permanently unready.
    pub fn shut_down(&self) {
        self.state.lock().shutting_down = true;
    }

    /// Returns the current readiness, with the names of any unready components.
    pub fn status(&self) -> ReadinessStatus {
        let state = self.state.lock();
        if state.shutting_down {
            return ReadinessStatus::ShuttingDown;
        }
        let unready = state.latches.values().filter(|entry| match state.monitor {
            ReadinessMode::UntilReady => !entry.was_ready,
            ReadinessMode::Continuously => !entry.ready,
        });
        let names: BTreeSet<&str> = unready.map(|entry| entry.name.as_str()).collect();
        if names.is_empty() {
            ReadinessStatus::Ready
        } else {
            ReadinessStatus::Unready(names.into_iter().map(str::to_owned).collect())
        }
    }
}

impl ReadinessLatch {
    /// Marks the component as ready.
    pub fn release(&self) {
        self.set(true);
    }

    /// Marks the component as no longer ready. This has an effect only with
    /// [`ReadinessMode::Continuously`].
    pub fn hold(&self) {
        self.set(false);
    }

    fn set(&self, ready: bool) {
        if let Some(entry) = self.readiness.state.lock().latches.get_mut(&self.id) {
            entry.ready = ready;
            entry.was_ready |= ready;
        }
    }
}

impl Drop for ReadinessLatch {
    fn drop(&mut self) {
        self.readiness.state.lock().latches.remove(&self.id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_to_wait_for_is_ready() {
        assert_eq!(Readiness::default().status(), ReadinessStatus::Ready);
    }

    #[test]
    fn unready_components_are_listed_once_and_in_order() {
        let readiness = Readiness::default();
        let traefik = readiness.latch("traefik-externals");
        let docker = readiness.latch("docker-cluster");
        let other_docker = readiness.latch("docker-cluster");

        assert_eq!(
            readiness.status(),
            unready(&["docker-cluster", "traefik-externals"])
        );
        traefik.release();
        docker.release();
        assert_eq!(readiness.status(), unready(&["docker-cluster"]));
        other_docker.release();
        assert_eq!(readiness.status(), ReadinessStatus::Ready);
    }

    #[test]
    fn lost_readiness_matters_only_when_monitored_continuously() {
        let readiness = Readiness::default();
        let latch = readiness.latch("docker-cluster");
        latch.release();
        latch.hold();

        assert_eq!(readiness.status(), ReadinessStatus::Ready);
        readiness.set_monitor(ReadinessMode::Continuously);
        assert_eq!(readiness.status(), unready(&["docker-cluster"]));
        latch.release();
        assert_eq!(readiness.status(), ReadinessStatus::Ready);
    }

    #[test]
    fn a_dropped_latch_does_not_block_readiness() {
        let readiness = Readiness::default();
        let latch = readiness.latch("docker-cluster");

        drop(latch);

        assert_eq!(readiness.status(), ReadinessStatus::Ready);
    }

    #[test]
    fn shutting_down_is_permanent() {
        let readiness = Readiness::default();
        let latch = readiness.latch("docker-cluster");

        readiness.shut_down();
        latch.release();

        assert_eq!(readiness.status(), ReadinessStatus::ShuttingDown);
    }

    fn unready(names: &[&str]) -> ReadinessStatus {
        ReadinessStatus::Unready(names.iter().map(|&name| name.to_owned()).collect())
    }
}
