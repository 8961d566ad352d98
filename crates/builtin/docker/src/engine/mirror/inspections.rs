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

impl EngineMirror {
    /// Asks the engine about a container, to find out whether the engine still responds.
    pub(crate) fn confirm(&mut self, id: &ContainerId, now: Instant) -> MirrorUpdate {
        let (mut update, mut relist) = (MirrorUpdate::default(), true);
        self.edit(id, now, &mut update, |container, _| {
            (container.is_stale, relist) = (true, container.inspection.has_failed());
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
        let (id, mut update) = (&request.id, MirrorUpdate::default());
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
        if is_found || matches!(outcome, ContainerInspectResult::Gone) {
            self.responded_at.insert(WorkloadKind::Container, now);
        }
        let (mut relist, mut due) = (false, None);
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
                ContainerInspectResult::Gone if is_current => facts.process = ProcessState::Removed,
                ContainerInspectResult::Gone => {}
                _ if request.is_background => return facts.bindings = Some(Vec::new()),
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
            for id in Vec::from_iter(refused(&self.containers).cloned()) {
                self.retry_refused(&id, now, &mut update);
            }
        }
        self.share_networks(now, &mut update);
        MirrorUpdate { relist, ..update }
    }

    /// Returns the time at which [`EngineMirror::handle_timeout`] must be called next.
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        let next = self.deadlines.first().map(|(at, _)| *at);
        next.into_iter().chain(self.refusals.due()).min()
    }

    /// Requests the inspections that have become due.
    pub(crate) fn handle_timeout(&mut self, now: Instant) -> MirrorUpdate {
        let mut update = MirrorUpdate::default();
        while self.deadlines.first().is_some_and(|(at, _)| *at <= now)
            && let Some((_, id)) = self.deadlines.pop_first()
        {
            self.edit(&id, now, &mut update, |_, _| {});
        }
        if let Some(id) = self.refusals.retry(now, refused(&self.containers)) {
            self.retry_refused(&id, now, &mut update);
        }
        update
    }

    /// Returns whether an inspection is in flight that a name may wait for.
    pub(crate) fn is_inspecting(&self) -> bool {
        self.containers.values().any(|container| {
            matches!(
                container.inspection,
                InspectionState::InFlight {
                    is_background: false,
                    ..
                }
            )
        })
    }

    /// Returns whether the inspection of some container is still being refused.
    pub(crate) fn has_refusals(&self) -> bool {
        self.refusals.due().is_some()
    }

    fn retry_refused(&mut self, id: &ContainerId, now: Instant, update: &mut MirrorUpdate) {
        self.edit(id, now, update, |container, _| {
            container.inspection = InspectionState::Idle;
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

/// Returns the containers whose inspection was refused, ordered by ID.
fn refused(
    containers: &BTreeMap<ContainerId, MirroredContainer>,
) -> impl Iterator<Item = &ContainerId> + Clone {
    let all = containers.iter();
    all.filter_map(|(id, container)| {
        (container.inspection == InspectionState::Refused).then_some(id)
    })
}
