//! What inspections say of containers, and when they are tried again.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use std::time::Instant;

use super::Inventory;
use super::actions::Actions;
use super::actions::Ticket;
use super::container::Container;
use super::container::Inspection;
use crate::model::Health;
use crate::model::Id;
use crate::model::Inspected;
use crate::model::Process;

/// Delay before a failed inspection is tried again, doubled each time.
const INSPECT_RETRY: Duration = Duration::from_millis(100);

/// Longest such delay.
pub(super) const MAX_INSPECT_RETRY: Duration = Duration::from_secs(10);

// === impl Inventory ===

impl Inventory {
    /// Takes the outcome of an inspection.
    pub(crate) fn handle_inspect(
        &mut self,
        ticket: &Ticket,
        outcome: Inspected,
        now: Instant,
    ) -> Actions {
        let mut actions = Actions::default();
        let Ticket { id, generation } = ticket;
        let Some(container) = self.containers.get_mut(id) else {
            return actions;
        };
        let Inspection::InFlight {
            failures,
            generation: asked,
        } = container.inspection
        else {
            return actions;
        };
        if asked != *generation {
            return actions;
        }
        container.inspection = Inspection::Idle;
        let is_current = asked == container.generation;
        match outcome {
            Inspected::Failed => {
                // A proxy may let a list pass, which has addresses as well.
                actions.relist = container.lacks_address(&self.config) || container.may_replace;
                let factor = 1_u32.checked_shl(failures).unwrap_or(u32::MAX);
                let at = now + INSPECT_RETRY.saturating_mul(factor).min(MAX_INSPECT_RETRY);
                let failures = failures.saturating_add(1);
                container.inspection = Inspection::Waiting { failures, at };
                self.alarms.insert((at, Arc::clone(id)));
            }
            Inspected::Refused => {
                // As above.
                actions.relist = container.lacks_address(&self.config) || container.may_replace;
                container.inspection = Inspection::Refused;
                self.refusals.note(now);
            }
            Inspected::Gone if is_current => container.process = Process::Removed,
            Inspected::Gone => {}
            Inspected::Found(observed) => {
                let ends_refusals = self.refusals.end_with(id);
                let runs = observed.process == Process::Running;
                if is_current {
                    container.process = observed.process;
                    container.is_health_doubtful = false;
                    container.health = match (observed.health, container.health) {
                        // No check has a result yet, and none has failed.
                        (Health::Unknown, Health::Unknown) => Health::Healthy,
                        (Health::Unknown, known) | (known, _) => known,
                    };
                    if let Some(mut check) = container.pending_check.take()
                        && let Some(due) = check.handle_inspection(observed.checked_at, now)
                    {
                        container.pending_check = Some(check);
                        self.alarms.insert((due, Arc::clone(id)));
                    }
                }
                if container.name.is_empty() {
                    container.rename(Some(&observed.name));
                }
                self.learn(id, observed.facts(), now);
                if is_current && runs {
                    self.vacate(&observed, now, &mut actions);
                    self.locate(id, observed.networks.as_ref());
                }
                // A list under way may have more containers.
                if self.touched.is_none() {
                    self.unseen.review();
                }
                if ends_refusals {
                    for id in refused(&self.containers).cloned().collect::<Vec<Id>>() {
                        self.ask_again(&id, now, &mut actions);
                    }
                }
            }
        }
        self.settle(id, now, &mut actions);
        actions
    }

    /// Asks for one of the containers again whose inspection was refused, if that is due.
    pub(super) fn retry_refused(&mut self, now: Instant, actions: &mut Actions) {
        if let Some(id) = self.refusals.retry(now, refused(&self.containers)) {
            self.ask_again(&id, now, actions);
        }
    }

    /// Asks for a container again whose inspection was refused.
    fn ask_again(&mut self, id: &Id, now: Instant, actions: &mut Actions) {
        if let Some(container) = self.containers.get_mut(id) {
            container.inspection = Inspection::Idle;
        }
        self.settle(id, now, actions);
    }
}

/// The containers whose inspection was refused, in order.
fn refused(containers: &BTreeMap<Id, Box<Container>>) -> impl Iterator<Item = &Id> + Clone {
    let is_refused = |container: &Container| container.inspection == Inspection::Refused;
    let refused = containers.iter();
    refused.filter_map(move |(id, container)| is_refused(container).then_some(id))
}
