//! The lists and events in which Podman differs from Docker, as Podman 4.3.1 sends them.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::filters::RequestFilters;
use super::{EngineControl, FakeContainer, unix_nanos};

/// The state that only a fake Podman has.
#[derive(Debug, Default)]
pub(super) struct FakePodman {
    /// Whether lists are those of Podman.
    pub(super) is_imitated: bool,
    /// The IDs of the containers that the storage has lost.
    damaged: BTreeSet<String>,
}

/// The values that Podman accepts in the filter `status`.
const FILTER_STATES: [&str; 8] = [
    "created",
    "initialized",
    "running",
    "paused",
    "stopped",
    "exited",
    "removing",
    "unknown",
];

impl FakePodman {
    /// Returns the message with which a list of the `selected` containers fails, if it does.
    pub(super) fn list_error(
        &self,
        filters: &RequestFilters,
        selected: &[&FakeContainer],
    ) -> Option<String> {
        if self.is_imitated
            && let Some(state) = filters
                .states
                .iter()
                .find(|state| !FILTER_STATES.contains(&state.as_str()))
        {
            return Some(format!(
                "unknown container state: {state}: invalid argument"
            ));
        }
        selected
            .iter()
            .find_map(|container| self.damage_of(&container.id))
    }

    /// Returns the message of every request that reads a container, if the storage has lost it.
    pub(super) fn damage_of(&self, id: &str) -> Option<String> {
        self.damaged
            .contains(id)
            .then(|| format!("getting container from store \"{id}\": container not known"))
    }
}

impl EngineControl {
    /// Selects and shows the containers of a list as Podman does.
    pub fn imitate_podman(&self) {
        self.shared.state.lock().podman.is_imitated = true;
    }

    /// Makes the storage lose a container, as a power cut can.
    pub fn damage(&self, id: &str) {
        let mut state = self.shared.state.lock();
        state.podman.damaged.insert(id.to_owned());
    }

    /// Begins a health check. The emitted event carries the status from before the check.
    pub fn begin_podman_check(&self, id: &str) {
        let health = self
            .shared
            .state
            .lock()
            .containers
            .get(id)
            .and_then(|it| it.health.clone());
        let event =
            json!({ "Type": "container", "Action": "health_status", "HealthStatus": health });
        self.emit_podman(id, event);
    }

    /// Ends a health check with a result. Podman emits no event for this.
    pub fn end_podman_check(&self, id: &str, health: &str) {
        if let Some(container) = self.shared.state.lock().containers.get_mut(id) {
            container.health = Some(health.to_owned());
        }
    }

    /// Moves a container to another network. The actor of the events is the container, and they
    /// do not name the network.
    pub fn podman_move_to(&self, id: &str, network: &str, address: &str) {
        if let Some(container) = self.shared.state.lock().containers.get_mut(id) {
            container.network = Some((network.to_owned(), address.to_owned()));
        }
        for action in ["connect", "disconnect"] {
            self.emit_podman(id, json!({ "Type": "network", "Action": action }));
        }
    }

    fn emit_podman(&self, id: &str, mut event: Value) {
        let mut state = self.shared.state.lock();
        let Some(container) = state.containers.get(id) else {
            return;
        };
        let time = unix_nanos();
        let attributes = json!({ "containerExitCode": "0", "name": container.name, "podId": "" });
        event["Actor"] = json!({ "ID": id, "Attributes": attributes });
        event["timeNano"] = u64::try_from(time).unwrap_or_default().into();
        self.send(&mut state, time, format!("{event}\n"));
    }
}
