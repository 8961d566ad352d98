//! Applies engine events to the inventory.

use std::sync::Arc;
use std::time::Instant;

use super::ContainerInventory;
use super::actions::ContainerInventoryActions;
use super::pending_check::PendingHealthCheck;
use crate::facts::{ContainerEvent, ContainerEventAction, ContainerId, HealthStatus, ProcessState};
use crate::naming::labels;

/// The maximum time in nanoseconds between two events that arrive out of order. An even older event
/// means that the engine's clock was set back.
const REORDER_WINDOW: i64 = 10_000_000_000;

impl ContainerInventory {
    /// Applies an event and returns the resulting actions.
    pub(crate) fn handle_event(
        &mut self,
        event: ContainerEvent,
        now: Instant,
    ) -> ContainerInventoryActions {
        let mut actions = ContainerInventoryActions::default();
        if self.is_outdated(&event) {
            return actions;
        }
        let ContainerEvent {
            id,
            action,
            name,
            labels,
            time,
        } = &event;
        let (id, action, time) = (Arc::clone(id), *action, *time);
        self.mislabeled.handle_event(&event);
        match action {
            ContainerEventAction::Start | ContainerEventAction::Unpause => self.ended.forget(&id),
            ContainerEventAction::Die
            | ContainerEventAction::Stop
            | ContainerEventAction::Destroy
                if self.containers.contains_key(&id) =>
            {
                self.ended.note(&id, now);
            }
            _ => {}
        }
        match action {
            ContainerEventAction::Start | ContainerEventAction::Unpause => {
                self.on_running(&event, now);
            }
            ContainerEventAction::Restart => {
                // A `start` event came before this one, but a `die` may have come in between.
                let known = self
                    .containers
                    .get(&id)
                    .map(|c| c.process == ProcessState::Running);
                let has_names = labels::has_names(labels, self.config.label_options());
                actions.relist = !known.unwrap_or(!has_names);
            }
            ContainerEventAction::Pause => self.on_seen_running(&id, None),
            ContainerEventAction::Health(health) => self.on_seen_running(&id, Some(health)),
            ContainerEventAction::PodmanHealth(health) => {
                self.on_seen_running(&id, Some(health));
                if let Some(container) = self.containers.get_mut(&id)
                    && self.config.settings.healthy_only
                {
                    container.pending_check = Some(Box::new(PendingHealthCheck::new(time, now)));
                }
            }
            ContainerEventAction::Die => self.on_gone(&id, ProcessState::Ended),
            ContainerEventAction::Stop => self.on_gone(&id, ProcessState::Stopped),
            ContainerEventAction::Destroy => self.on_gone(&id, ProcessState::Removed),
            ContainerEventAction::Rename => {
                if self.replacements.contains(&id) {
                    self.replacements
                        .note(&id, event.known_facts(), &self.config, now);
                }
                if let Some(container) = self.containers.get_mut(&id) {
                    container.rename(name.as_deref());
                    let is_served = container.process == ProcessState::Running
                        || self.config.settings.keeps_stopped;
                    self.touch(&id);
                    if let Some(facts) = event.facts().filter(|_| is_served) {
                        self.update_records(&id, facts, now);
                    }
                }
            }
            ContainerEventAction::Network | ContainerEventAction::PodmanNetwork => {
                // Podman lists a container with its shared addresses, without naming the container
                // that owns them.
                actions.relist = action == ContainerEventAction::PodmanNetwork;
                if let Some(container) = self.containers.get_mut(&id) {
                    container.invalidate_address();
                    container.are_details_stale = true;
                    self.touch(&id);
                }
                self.refresh_shared_addresses(&id, now, &mut actions);
            }
            ContainerEventAction::Create => {
                self.replacements
                    .note(&id, event.known_facts(), &self.config, now);

                // A list that is in flight may lack the container.
                self.touch(&id);
                actions.relist = self.config.settings.keeps_stopped
                    && labels::has_names(labels, self.config.label_options());
                return actions;
            }
            ContainerEventAction::LanNetwork if self.config.follows_lan_networks() => {
                self.lan_networks.add([id.to_string()]);
            }
            ContainerEventAction::Kill
            | ContainerEventAction::LanNetwork
            | ContainerEventAction::Swarm
            | ContainerEventAction::Other => return actions,
        }
        if let Some(container) = self.containers.get_mut(&id) {
            container.last_event = time;
        }
        self.reconcile(&id, now, &mut actions);
        actions
    }

    /// Returns whether a newer event for the same container was already applied.
    fn is_outdated(&self, event: &ContainerEvent) -> bool {
        let Some(container) = self.containers.get(&event.id) else {
            return false;
        };
        let age = container.last_event.saturating_sub(event.time);
        event.time != 0 && container.last_event != 0 && age > 0 && age < REORDER_WINDOW
    }

    /// Handles a `start` or `unpause` event. Some engines omit the labels, so the container is
    /// tracked until they are known.
    fn on_running(&mut self, event: &ContainerEvent, now: Instant) {
        let ContainerEvent { id, labels, .. } = event;
        let name = event.name.as_deref();
        let may_reuse_address = !self.released_addresses.is_empty();
        let Some(container) = self.entry(id, name.unwrap_or_default()) else {
            return;
        };
        if container.process != ProcessState::Running {
            container.start();
            container.may_reuse_address = may_reuse_address;
        }
        self.touch(id);
        if let Some(facts) = event.facts()
            && labels::has_names(labels, self.config.label_options())
        {
            self.update_records(id, facts, now);
        }
    }

    /// Handles an event that implies a running container. It does not revive a stopped container,
    /// because such an event may arrive late.
    fn on_seen_running(&mut self, id: &ContainerId, health: Option<HealthStatus>) {
        if let Some(container) = self.containers.get_mut(id)
            && container.process == ProcessState::Running
        {
            match health {
                // The event reports a health check without its result.
                Some(HealthStatus::Unknown) => container.is_health_stale = true,
                Some(health) => {
                    container.health = health;
                    container.is_health_stale = false;
                }
                None => {}
            }
            self.touch(id);
        }
    }

    /// Handles an event that reports the end of a container's process.
    fn on_gone(&mut self, id: &ContainerId, process: ProcessState) {
        self.replacements.forget(id);
        if let Some(container) = self.containers.get_mut(id) {
            container.process = process;
        }
        self.touch(id);
    }
}
