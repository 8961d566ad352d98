//! Applies an engine's events to the mirror.

use std::sync::Arc;
use std::time::Instant;

use super::container::{InspectionState, MirroredContainer};
use super::pending_check::PendingHealthCheck;
use super::{EngineMirror, MirrorNeeds, MirrorUpdate};
use crate::facts::event::{ContainerEvent, ContainerEventAction};
use crate::facts::{ContainerFacts, HealthStatus, ProcessState};

/// The maximum time in nanoseconds between two events that arrive out of order. An even older event
/// means that the engine's clock was set back.
const REORDER_WINDOW: i64 = 10_000_000_000;

impl EngineMirror {
    pub(crate) fn handle_event(&mut self, event: ContainerEvent, now: Instant) -> MirrorUpdate {
        let id = Arc::clone(&event.id);
        let mut update = MirrorUpdate::default();
        let known = self.containers.get(&id);
        let is_network = matches!(
            event.action,
            ContainerEventAction::Network | ContainerEventAction::PodmanNetwork
        );
        // The events of networks are not in order with those of containers.
        let time = if is_network { 0 } else { event.time };
        let last_event = known.map_or(0, |container| container.last_event);
        if time != 0
            && last_event != 0
            && (1..REORDER_WINDOW).contains(&last_event.saturating_sub(time))
        {
            return update;
        }
        // Podman may list a container with shared addresses, and not name their owner.
        update.relist = event.action == ContainerEventAction::PodmanNetwork;
        let is_running = known.is_some_and(|container| container.facts.is_running());
        match event.action {
            // Docker has sent `start` before this event, but a `die` may have come in between.
            ContainerEventAction::Restart => update.relist = !is_running,
            ContainerEventAction::LanNetwork if self.needs.lan_networks => {
                self.lan_networks.add([id.to_string()]);
            }
            ContainerEventAction::Kill
            | ContainerEventAction::LanNetwork
            | ContainerEventAction::Swarm
            | ContainerEventAction::Other => {}
            // These events may arrive late, and must not revive a container.
            ContainerEventAction::Pause
            | ContainerEventAction::Health(_)
            | ContainerEventAction::PodmanHealth(_)
                if !is_running => {}
            _ if is_network && !is_running => {}
            ContainerEventAction::Rename if known.is_none() => {}
            action => {
                self.generation += 1;
                let needs = self.needs;
                let generation = self.generation;
                let is_new = known.is_none();
                self.edit(&id, now, &mut update, |container, facts| {
                    container.generation = generation;
                    if !is_network {
                        container.last_event = time;
                    }
                    if is_new && action != ContainerEventAction::Create {
                        facts.process = ProcessState::Stopped;
                    }
                    container.apply(&event, facts, needs, now);
                    event.fill_missing_facts(facts);
                });
                self.share_networks(now, &mut update);
            }
        }
        update
    }
}

impl MirroredContainer {
    fn apply(
        &mut self,
        event: &ContainerEvent,
        facts: &mut ContainerFacts,
        needs: MirrorNeeds,
        now: Instant,
    ) {
        match event.action {
            ContainerEventAction::Create if facts.process == ProcessState::Removed => {
                facts.process = ProcessState::Created;
            }
            ContainerEventAction::Start | ContainerEventAction::Unpause => {
                self.exited_at = None;
                facts.is_paused = false;
                if !facts.is_running() {
                    facts.start();
                    // The member of a pod learns the pod's ports only from an inspection.
                    self.is_stale |= facts.network_host.is_some();
                    self.inspection = InspectionState::Idle;
                    self.pending_check = None;
                }
            }
            ContainerEventAction::Pause => facts.is_paused = true,
            ContainerEventAction::Health(health) | ContainerEventAction::PodmanHealth(health) => {
                match health {
                    HealthStatus::Unknown => self.is_stale |= needs.health,
                    known => facts.health = known,
                }
                if needs.health && matches!(event.action, ContainerEventAction::PodmanHealth(_)) {
                    self.pending_check = Some(Box::new(PendingHealthCheck::new(event.time, now)));
                }
            }
            ContainerEventAction::Die
            | ContainerEventAction::Stop
            | ContainerEventAction::Destroy => {
                self.exited_at = Some(now);
                self.inspection = InspectionState::Idle;
                facts.process = match event.action {
                    _ if facts.process == ProcessState::Removed => ProcessState::Removed,
                    ContainerEventAction::Die => ProcessState::Ended,
                    ContainerEventAction::Stop => ProcessState::Stopped,
                    _ => ProcessState::Removed,
                };
            }
            ContainerEventAction::Network | ContainerEventAction::PodmanNetwork => {
                // Even a refused inspection is repeated, because its refusal causes a list.
                facts.networks = None;
                self.inspection = InspectionState::Idle;
                self.is_stale |= needs.aliases;
            }
            _ => {}
        }
    }
}
