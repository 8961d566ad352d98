//! Applies the results of inspections to the mirror, and retries those that have failed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::container::{InspectionState, MirroredContainer};
use super::{ContainerInspectRequest, EngineMirror, MirrorUpdate};
use crate::facts::{ContainerId, ContainerInspectResult, HealthStatus, ProcessState, WorkloadKind};

/// The delay before the first retry of a failed inspection. It doubles with each failure.
const INITIAL_INSPECT_BACKOFF: Duration = Duration::from_millis(100);

const MAX_INSPECT_BACKOFF: Duration = Duration::from_secs(10);

const MAX_BACKGROUND_RETRIES: u32 = 3;

/// The time without a start after which deferred inspections are sent, and their longest delay.
const QUIET_TIME: Duration = Duration::from_millis(50);
const MAX_DEFERRAL: Duration = Duration::from_secs(2);

/// The number of containers in a list that cost as much as one inspection.
const LISTED_PER_INSPECTION: usize = 8;

impl EngineMirror {
    /// Requests the deferred inspection of a container at once, because a name waits for it.
    pub(crate) fn hurry(&mut self, id: &ContainerId, now: Instant) -> MirrorUpdate {
        let mut update = MirrorUpdate::default();
        if self
            .containers
            .get(id)
            .is_some_and(|container| container.inspection == InspectionState::Deferred)
        {
            self.edit(id, now, &mut update, |container, _| container.hurry(now));
        }
        update
    }

    /// Asks the engine about a container, to find out whether the engine still responds.
    pub(crate) fn confirm(&mut self, id: &ContainerId, now: Instant) -> MirrorUpdate {
        let mut update = MirrorUpdate::default();
        let mut relist = true;
        self.edit(id, now, &mut update, |container, _| {
            container.is_stale = true;
            relist = container.inspection.has_failed();
        });
        MirrorUpdate {
            relist: relist || !self.containers.contains_key(id),
            ..update
        }
    }

    pub(crate) fn handle_inspect(
        &mut self,
        request: &ContainerInspectRequest,
        outcome: ContainerInspectResult,
        now: Instant,
    ) -> MirrorUpdate {
        let id = &request.id;
        let mut update = MirrorUpdate::default();
        let state = self
            .containers
            .get(id)
            .map(|container| container.inspection);
        let Some(InspectionState::InFlight {
            failures,
            generation,
            ..
        }) = state
        else {
            return update;
        };
        if generation != request.generation {
            return update;
        }

        let is_found = matches!(outcome, ContainerInspectResult::Found(_));
        if outcome.is_response() {
            self.responded_at.insert(WorkloadKind::Container, now);
        }
        let mut relist = false;
        let mut due = None;
        self.edit(id, now, &mut update, |container, facts| {
            let is_current = generation == container.generation;
            container.inspection = InspectionState::Idle;
            match outcome {
                ContainerInspectResult::Found(found) => {
                    if is_current && let Some(mut check) = container.pending_check.take() {
                        due = check.handle_inspection(found.checked_at, now);
                        container.pending_check = due.map(|_| check);
                    }
                    facts.merge(found, is_current);
                    // No check has a result yet, and none has failed.
                    if is_current && facts.is_running() && facts.health == HealthStatus::Unknown {
                        facts.health = HealthStatus::Healthy;
                    }
                }
                // Some proxies answer 404 too, so only an event or a list removes a container.
                ContainerInspectResult::Gone if !request.is_background => {
                    if is_current && facts.process == ProcessState::Ended {
                        facts.process = ProcessState::Stopped;
                    }
                    relist = is_current && facts.lacks_listed_facts();
                    container.inspection = after_failure(&outcome, failures, now);
                }
                // An engine may never be able to inspect a broken container that has stopped.
                failure
                    if request.is_background
                        && (failures >= MAX_BACKGROUND_RETRIES
                            || !matches!(failure, ContainerInspectResult::Failed)) =>
                {
                    facts.bindings = Some(Vec::new());
                    return;
                }
                failure => {
                    // A proxy may still allow the list.
                    relist = container.is_stale || facts.lacks_listed_facts();
                    container.inspection = after_failure(&failure, failures, now);
                    return;
                }
            }
            container.is_stale &= !is_current;
        });

        match self
            .containers
            .get(id)
            .map(|container| container.inspection)
        {
            Some(InspectionState::Refused) => self.refusals.note(now),
            Some(InspectionState::Waiting { at, .. }) => due = Some(at),
            _ => {}
        }
        self.deadlines.extend(due.map(|at| (at, Arc::clone(id))));
        if is_found && self.refusals.on_success(id) {
            let refused: Vec<_> = in_state(&self.containers, InspectionState::Refused)
                .cloned()
                .collect();
            for id in refused {
                self.retry_refused(&id, now, &mut update);
            }
        }
        self.share_networks(now, &mut update);
        MirrorUpdate { relist, ..update }
    }

    /// Returns the time at which [`EngineMirror::handle_timeout`] must be called next.
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        let next = self.deadlines.first().map(|(at, _)| *at);
        [next, self.refusals.due(), self.deferred_until()]
            .into_iter()
            .flatten()
            .min()
    }

    /// Requests the inspections that have become due.
    pub(crate) fn handle_timeout(&mut self, now: Instant) -> MirrorUpdate {
        let mut update = MirrorUpdate::default();
        while self.deadlines.first().is_some_and(|(at, _)| *at <= now)
            && let Some((_, id)) = self.deadlines.pop_first()
        {
            self.edit(&id, now, &mut update, |_, _| {});
        }
        if self.deferred_until().is_some_and(|at| at <= now) {
            self.deferred = None;
            let deferred: Vec<_> = in_state(&self.containers, InspectionState::Deferred)
                .cloned()
                .collect();
            update.relist = deferred.len()
                > LISTED_PER_INSPECTION.max(self.containers.len() / LISTED_PER_INSPECTION);
            let inspected = if update.relist { Vec::new() } else { deferred };
            for id in &inspected {
                update.inspect.extend(self.hurry(id, now).inspect);
            }
        }
        if let Some(id) = self
            .refusals
            .retry(now, in_state(&self.containers, InspectionState::Refused))
        {
            self.retry_refused(&id, now, &mut update);
        }
        update
    }

    /// Returns whether an inspection is in flight that a name may wait for.
    pub(crate) fn is_inspecting(&self) -> bool {
        self.containers
            .values()
            .any(|container| container.inspection.is_urgent())
    }

    /// Returns whether the inspection of some container is still being refused.
    pub(crate) fn has_refusals(&self) -> bool {
        self.refusals.due().is_some()
    }

    fn deferred_until(&self) -> Option<Instant> {
        self.deferred
            .map(|(first, latest)| (latest + QUIET_TIME).min(first + MAX_DEFERRAL))
    }

    fn retry_refused(&mut self, id: &ContainerId, now: Instant, update: &mut MirrorUpdate) {
        self.edit(id, now, update, |container, _| {
            container.inspection = InspectionState::Waiting {
                failures: 0,
                at: now,
            };
        });
    }
}

fn after_failure(outcome: &ContainerInspectResult, failures: u32, now: Instant) -> InspectionState {
    let factor = 1_u32.checked_shl(failures).unwrap_or(u32::MAX);
    let delay = INITIAL_INSPECT_BACKOFF
        .saturating_mul(factor)
        .min(MAX_INSPECT_BACKOFF);
    match outcome {
        ContainerInspectResult::Refused => InspectionState::Refused,
        _ => InspectionState::Waiting {
            failures: failures.saturating_add(1),
            at: now + delay,
        },
    }
}

/// Returns the containers whose inspection is in this state, ordered by ID.
fn in_state(
    containers: &BTreeMap<ContainerId, MirroredContainer>,
    state: InspectionState,
) -> impl Iterator<Item = &ContainerId> + Clone {
    containers
        .iter()
        .filter_map(move |(id, container)| (container.inspection == state).then_some(id))
}
