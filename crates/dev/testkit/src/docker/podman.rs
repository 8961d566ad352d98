//! The events in which Podman differs from Docker, as Podman 4.3.1 sends them.

use serde_json::{Value, json};

use super::{EngineControl, unix_nanos};

impl EngineControl {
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
