//! What events say of containers.

use std::sync::Arc;
use std::time::Instant;

use super::Inventory;
use super::actions::Actions;
use super::pending_check::PendingCheck;
use crate::labels;
use crate::model::Action;
use crate::model::Event;
use crate::model::Health;
use crate::model::Id;
use crate::model::Process;

/// How far apart two events can be and still arrive in the wrong order. An
/// event that is older still means that the engine's clock was set back.
const REORDER_WINDOW: i64 = 10_000_000_000;

// === impl Inventory ===

impl Inventory {
    /// Takes an event.
    pub(crate) fn handle_event(&mut self, event: Event, now: Instant) -> Actions {
        let mut actions = Actions::default();
        if self.is_outdated(&event) {
            return actions;
        }
        let Event {
            id,
            action,
            name,
            labels,
            time,
        } = &event;
        let (id, action, time) = (Arc::clone(id), *action, *time);
        self.mislabeled.handle_event(&event);
        match action {
            Action::Start | Action::Unpause => self.ended.forget(&id),
            Action::Die | Action::Stop | Action::Destroy if self.containers.contains_key(&id) => {
                self.ended.note(&id, now);
            }
            _ => {}
        }
        match action {
            Action::Start | Action::Unpause => self.on_running(&event, now),
            Action::Restart => {
                // A start has come before; a death may have come in between.
                let known = self
                    .containers
                    .get(&id)
                    .map(|c| c.process == Process::Running);
                let has_names = labels::has_names(labels, self.config.wanted());
                actions.relist = !known.unwrap_or(!has_names);
            }
            Action::Pause => self.on_seen_running(&id, None),
            Action::Health(health) => self.on_seen_running(&id, Some(health)),
            Action::PodmanHealth(health) => {
                self.on_seen_running(&id, Some(health));
                if let Some(container) = self.containers.get_mut(&id)
                    && self.config.healthy_only
                {
                    container.pending_check = Some(Box::new(PendingCheck::new(time, now)));
                }
            }
            Action::Die => self.on_gone(&id, Process::Ended),
            Action::Stop => self.on_gone(&id, Process::Stopped),
            Action::Destroy => self.on_gone(&id, Process::Removed),
            Action::Rename => {
                if let Some(container) = self.containers.get_mut(&id) {
                    container.rename(name.as_deref());
                    let is_served =
                        container.process == Process::Running || self.config.keeps_stopped;
                    self.touch(&id);
                    if let Some(facts) = event.facts().filter(|_| is_served) {
                        self.learn(&id, facts, now);
                    }
                }
            }
            Action::Network | Action::PodmanNetwork => {
                // Podman lists a container with the addresses that it shares, and does not say
                // whose they are.
                actions.relist = action == Action::PodmanNetwork;
                if let Some(container) = self.containers.get_mut(&id) {
                    container.doubt_address();
                    container.are_details_doubtful = true;
                    self.touch(&id);
                }
                self.doubt_shared(&id, now, &mut actions);
            }
            Action::Kill | Action::Swarm | Action::Other => return actions,
        }
        if let Some(container) = self.containers.get_mut(&id) {
            container.last_event = time;
        }
        self.settle(&id, now, &mut actions);
        actions
    }

    /// Whether an event was overtaken by one that came after it.
    fn is_outdated(&self, event: &Event) -> bool {
        let Some(container) = self.containers.get(&event.id) else {
            return false;
        };
        let age = container.last_event.saturating_sub(event.time);
        event.time != 0 && container.last_event != 0 && age > 0 && age < REORDER_WINDOW
    }

    /// An event says that a container runs from now on. Some engines leave
    /// its labels out: then it is of interest until they are known.
    fn on_running(&mut self, event: &Event, now: Instant) {
        let Event { id, labels, .. } = event;
        let name = event.name.as_deref();
        let may_replace = !self.vacant.is_empty();
        let Some(container) = self.entry(id, name.unwrap_or_default()) else {
            return;
        };
        if container.process != Process::Running {
            container.start();
            container.may_replace = may_replace;
        }
        self.touch(id);
        if let Some(facts) = event.facts()
            && labels::has_names(labels, self.config.wanted())
        {
            self.learn(id, facts, now);
        }
    }

    /// An event shows that a container runs, by the way. It does not bring
    /// back one that has stopped: such an event may come late.
    fn on_seen_running(&mut self, id: &Id, health: Option<Health>) {
        if let Some(container) = self.containers.get_mut(id)
            && container.process == Process::Running
        {
            match health {
                // It says that there was a check, and not how it went.
                Some(Health::Unknown) => container.is_health_doubtful = true,
                Some(health) => {
                    container.health = health;
                    container.is_health_doubtful = false;
                }
                None => {}
            }
            self.touch(id);
        }
    }

    /// An event says that a container has no process any more.
    fn on_gone(&mut self, id: &Id, process: Process) {
        if let Some(container) = self.containers.get_mut(id) {
            container.process = process;
        }
        self.touch(id);
    }
}
