//! Applies an engine's events to the mirror.

use std::sync::Arc;
use std::time::Instant;

use super::container::{InspectionState, MirroredContainer};
use super::pending_check::PendingHealthCheck;
use super::{EngineMirror, MirrorNeeds, MirrorUpdate};
use crate::facts::event::{ContainerEvent, ContainerEventAction};
use crate::facts::exit::ProcessExit;
use crate::facts::{ContainerFacts, HealthStatus, ProcessState};

/// The maximum time in nanoseconds between two events that arrive out of order. An even older event
/// means that the engine's clock was set back.
const REORDER_WINDOW: i64 = 10_000_000_000;

impl EngineMirror {
    /// Applies an event, unless it is outdated or does not affect the facts of a container.
    pub(crate) fn handle_event(&mut self, event: ContainerEvent, now: Instant) -> MirrorUpdate {
        let mut update = MirrorUpdate::default();
        let known = self.containers.get(&event.id);
        if known.is_some_and(|container| container.has_later_event_than(&event)) {
            return update;
        }

        // Podman may list a container with shared addresses, and not name their owner.
        update.relist = event.action == ContainerEventAction::PodmanNetwork;
        let is_running = known.is_some_and(|container| container.facts.is_running());
        match event.action {
            // Docker has sent `start` before this event, but a `die` may have come in between.
            ContainerEventAction::Restart => update.relist = !is_running,
            ContainerEventAction::LanNetwork if self.needs.lan_networks => {
                self.lan_networks.add([event.id.to_string()]);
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
            ContainerEventAction::Network | ContainerEventAction::PodmanNetwork if !is_running => {}
            ContainerEventAction::Rename if known.is_none() => {}
            _ => self.apply_event(event, now, &mut update),
        }
        update
    }

    /// Changes the facts of the event's container, which becomes known if it was not.
    fn apply_event(&mut self, event: ContainerEvent, now: Instant, update: &mut MirrorUpdate) {
        self.generation += 1;
        let generation = self.generation;
        let needs = self.needs;
        let id = Arc::clone(&event.id);
        let is_new = !self.containers.contains_key(&id);

        self.edit(&id, now, update, |container, facts| {
            container.generation = generation;
            if !event.action.is_network_change() {
                container.last_event = event.time;
            }
            if is_new && event.action != ContainerEventAction::Create {
                facts.process = ProcessState::Stopped;
            }
            container.apply_action(&event, facts, needs, now);
            event.fill_missing_facts(facts);
        });
        self.share_networks(now, update);
    }
}

impl MirroredContainer {
    /// Returns whether `event` has arrived out of order, after a later one of this container.
    fn has_later_event_than(&self, event: &ContainerEvent) -> bool {
        // The events of networks are not in order with those of containers.
        if event.action.is_network_change() {
            return false;
        }
        if event.time == 0 || self.last_event == 0 {
            return false;
        }
        (1..REORDER_WINDOW).contains(&self.last_event.saturating_sub(event.time))
    }

    /// Changes the container's `facts`, and its need for an inspection, as the event's action implies.
    fn apply_action(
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
                // A stop event, or an inspection of a container that stays down, has ended these states.
                if matches!(
                    facts.process,
                    ProcessState::Ended | ProcessState::Restarting
                ) {
                    facts.restarts.add(now);
                }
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
                if event.action == ContainerEventAction::Stop {
                    facts.exit = ProcessExit::Requested;
                }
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
