//! Applies inspection results to the inventory and retries failed inspections.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::ContainerInventory;
use super::actions::{ContainerInspectRequest, ContainerInventoryActions};
use super::container::{ContainerInspectState, TrackedContainer};
use crate::facts::{ContainerId, ContainerInspectResult, HealthStatus, ProcessState};

/// The delay before the first retry of a failed inspection. It doubles with each failure.
const INITIAL_INSPECT_BACKOFF: Duration = Duration::from_millis(100);

pub(super) const MAX_INSPECT_BACKOFF: Duration = Duration::from_secs(10);

impl ContainerInventory {
    /// Applies the result of an inspection and returns the resulting actions.
    pub(crate) fn handle_inspect(
        &mut self,
        ticket: &ContainerInspectRequest,
        outcome: ContainerInspectResult,
        now: Instant,
    ) -> ContainerInventoryActions {
        let mut actions = ContainerInventoryActions::default();
        let ContainerInspectRequest { id, generation } = ticket;
        let Some(container) = self.containers.get_mut(id) else {
            return actions;
        };
        let ContainerInspectState::InFlight {
            failures,
            generation: requested_generation,
        } = container.inspection
        else {
            return actions;
        };
        if requested_generation != *generation {
            return actions;
        }
        container.inspection = ContainerInspectState::Idle;
        let is_current = requested_generation == container.generation;
        if matches!(
            outcome,
            ContainerInspectResult::Found(_) | ContainerInspectResult::Gone
        ) {
            self.responded_at = Some(now);
        }
        match outcome {
            ContainerInspectResult::Failed => {
                // A proxy may still allow the list, which also contains addresses.
                actions.relist =
                    container.lacks_address(&self.config) || container.may_reuse_address;
                let factor = 1_u32.checked_shl(failures).unwrap_or(u32::MAX);
                let at = now
                    + INITIAL_INSPECT_BACKOFF
                        .saturating_mul(factor)
                        .min(MAX_INSPECT_BACKOFF);
                let failures = failures.saturating_add(1);
                container.inspection = ContainerInspectState::Waiting { failures, at };
                self.deadlines.insert((at, Arc::clone(id)));
            }
            ContainerInspectResult::Refused => {
                // A proxy may still allow the list, which also contains addresses.
                actions.relist =
                    container.lacks_address(&self.config) || container.may_reuse_address;
                container.inspection = ContainerInspectState::Refused;
                self.refusals.note(now);
            }
            ContainerInspectResult::Gone if is_current => container.process = ProcessState::Removed,
            ContainerInspectResult::Gone => {}
            ContainerInspectResult::Found(observed) => {
                let ends_refusals = self.refusals.on_success(id);
                let runs = observed.process == ProcessState::Running;
                if is_current {
                    container.process = observed.process;
                    container.is_health_stale = false;
                    container.health = match (observed.health, container.health) {
                        // No check has a result yet, and none has failed.
                        (HealthStatus::Unknown, HealthStatus::Unknown) => HealthStatus::Healthy,
                        (HealthStatus::Unknown, known) | (known, _) => known,
                    };
                    if let Some(mut check) = container.pending_check.take()
                        && let Some(due) = check.handle_inspection(observed.checked_at, now)
                    {
                        container.pending_check = Some(check);
                        self.deadlines.insert((due, Arc::clone(id)));
                    }
                }
                if container.name.is_empty() {
                    container.rename(Some(&observed.name));
                }
                self.update_records(id, observed.facts(), now);
                if is_current && runs {
                    self.expire_reassigned_addresses(&observed, now, &mut actions);
                    self.update_addresses(id, observed.networks.as_ref());
                }
                // A pending list may contain more containers.
                if self.touched.is_none() {
                    self.unused_networks.review();
                }
                if ends_refusals {
                    for id in refused(&self.containers)
                        .cloned()
                        .collect::<Vec<ContainerId>>()
                    {
                        self.retry_inspection(&id, now, &mut actions);
                    }
                }
            }
        }
        self.reconcile(id, now, &mut actions);
        actions
    }

    /// Retries one refused inspection if a retry is due.
    pub(super) fn retry_refused(&mut self, now: Instant, actions: &mut ContainerInventoryActions) {
        if let Some(id) = self.refusals.retry(now, refused(&self.containers)) {
            self.retry_inspection(&id, now, actions);
        }
    }

    /// Requests a refused inspection again.
    fn retry_inspection(
        &mut self,
        id: &ContainerId,
        now: Instant,
        actions: &mut ContainerInventoryActions,
    ) {
        if let Some(container) = self.containers.get_mut(id) {
            container.inspection = ContainerInspectState::Idle;
        }
        self.reconcile(id, now, actions);
    }
}

/// Returns the containers whose inspection was refused, ordered by ID.
fn refused(
    containers: &BTreeMap<ContainerId, Box<TrackedContainer>>,
) -> impl Iterator<Item = &ContainerId> + Clone {
    let is_refused =
        |container: &TrackedContainer| container.inspection == ContainerInspectState::Refused;
    let refused = containers.iter();
    refused.filter_map(move |(id, container)| is_refused(container).then_some(id))
}
