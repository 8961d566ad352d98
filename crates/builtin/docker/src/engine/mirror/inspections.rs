//! Applies the results of inspections to the mirror, and retries those that have failed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::container::{InspectionState, MirroredContainer};
use super::proxies::InspectionObstacle;
use super::{ContainerInspectRequest, DeferralPeriod, EngineMirror, MirrorUpdate};
use crate::facts::{
    ContainerFacts, ContainerId, ContainerInspectResult, HealthStatus, ProcessState, WorkloadKind,
};

/// The delay before the first retry of a failed inspection. It doubles with each failure.
const INITIAL_INSPECT_BACKOFF: Duration = Duration::from_millis(100);

const MAX_INSPECT_BACKOFF: Duration = Duration::from_secs(10);

const MAX_BACKGROUND_RETRIES: u32 = 3;

/// The time without a start after which deferred inspections are sent, and their longest delay.
const QUIET_TIME: Duration = Duration::from_millis(50);
const MAX_DEFERRAL: Duration = Duration::from_secs(2);

/// The number of containers in a list that cost as much as one inspection.
const LISTED_PER_INSPECTION: usize = 8;

/// The requests that the outcome of an inspection calls for.
#[derive(Default)]
struct InspectionFollowUp {
    /// Whether to fetch the container list as soon as possible.
    relist: bool,
    /// The time at which to inspect the container again.
    inspect_at: Option<Instant>,
}

impl EngineMirror {
    /// Requests the deferred inspection of a container at once, because a name waits for it.
    pub(crate) fn hurry(&mut self, id: &ContainerId, now: Instant) -> MirrorUpdate {
        let mut update = MirrorUpdate::default();
        if self.inspection_state(id) == Some(InspectionState::Deferred) {
            self.edit(id, now, &mut update, |container, _| container.hurry(now));
        }
        update
    }

    /// Requests the inspection of a container, because its names wait for the ID of its image.
    pub(crate) fn request_image_id(&mut self, id: &ContainerId, now: Instant) -> MirrorUpdate {
        let mut update = MirrorUpdate::default();
        self.edit(id, now, &mut update, |container, _| {
            container.needs_image_id = true;
        });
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

    /// Applies the outcome of an inspection, unless a later request has replaced it, and schedules a
    /// retry if one is needed.
    pub(crate) fn handle_inspect(
        &mut self,
        request: &ContainerInspectRequest,
        outcome: ContainerInspectResult,
        now: Instant,
    ) -> MirrorUpdate {
        let id = &request.id;
        let mut update = MirrorUpdate::default();
        let failures = match self.inspection_state(id) {
            Some(InspectionState::InFlight {
                failures,
                generation,
                ..
            }) if generation == request.generation => failures,
            _ => return update,
        };

        let is_found = matches!(outcome, ContainerInspectResult::Found(_));
        if outcome.is_response() {
            self.responded_at.insert(WorkloadKind::Container, now);
        }
        let mut follow_up = InspectionFollowUp::default();
        self.edit(id, now, &mut update, |container, facts| {
            follow_up = container.apply_inspection(facts, request, outcome, failures, now);
        });

        match self.inspection_state(id) {
            Some(InspectionState::Refused) => self.refusals.note(now),
            Some(InspectionState::Waiting { at, .. }) => follow_up.inspect_at = Some(at),
            _ => {}
        }
        if let Some(at) = follow_up.inspect_at {
            self.deadlines.insert((at, Arc::clone(id)));
        }
        if is_found && self.refusals.on_success(id) {
            self.retry_all_refused(now, &mut update);
        }

        self.share_networks(now, &mut update);
        update.relist = follow_up.relist;
        update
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
            // Even an empty edit requests the container's inspection if that is due.
            self.edit(&id, now, &mut update, |_, _| {});
        }

        if self.deferred_until().is_some_and(|at| at <= now) {
            self.request_deferred(now, &mut update);
        }

        let refused = in_state(&self.containers, InspectionState::Refused);
        if let Some(id) = self.refusals.retry(now, refused) {
            self.retry_refused(&id, now, &mut update);
        }
        update
    }

    /// Requests the deferred inspections, or one list in their place if that costs less.
    fn request_deferred(&mut self, now: Instant, update: &mut MirrorUpdate) {
        self.deferred = None;
        let deferred = self.index.deferred.clone();
        let list_cost = LISTED_PER_INSPECTION.max(self.containers.len() / LISTED_PER_INSPECTION);
        update.relist = deferred.len() > list_cost;
        if update.relist {
            return;
        }
        for id in &deferred {
            update.inspect.extend(self.hurry(id, now).inspect);
        }
    }

    /// Returns whether an inspection is in flight that a name may wait for.
    pub(crate) fn is_inspecting(&self) -> bool {
        !self.index.urgent.is_empty()
    }

    /// Returns whether the inspection of some container is still being refused.
    pub(crate) fn has_refusals(&self) -> bool {
        self.refusals.due().is_some()
    }

    fn deferred_until(&self) -> Option<Instant> {
        self.deferred
            .map(|DeferralPeriod { first, latest }| (latest + QUIET_TIME).min(first + MAX_DEFERRAL))
    }

    fn inspection_state(&self, id: &ContainerId) -> Option<InspectionState> {
        self.containers
            .get(id)
            .map(|container| container.inspection)
    }

    fn retry_all_refused(&mut self, now: Instant, update: &mut MirrorUpdate) {
        let refused: Vec<_> = in_state(&self.containers, InspectionState::Refused)
            .cloned()
            .collect();
        for id in refused {
            self.retry_refused(&id, now, update);
        }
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

impl MirroredContainer {
    /// Updates `facts` and the inspection state with the outcome of an inspection. `failures` is the
    /// number of attempts that failed before this one.
    fn apply_inspection(
        &mut self,
        facts: &mut ContainerFacts,
        request: &ContainerInspectRequest,
        outcome: ContainerInspectResult,
        failures: u32,
        now: Instant,
    ) -> InspectionFollowUp {
        // An event that has arrived since the request is newer than the response.
        let is_current = request.generation == self.generation;
        let mut follow_up = InspectionFollowUp::default();
        self.inspection = InspectionState::Idle;
        let needs_list = facts.lacks_listed_facts() || self.lacks_image_id(facts);

        match outcome {
            ContainerInspectResult::Found(found) => {
                if is_current && let Some(mut check) = self.pending_check.take() {
                    follow_up.inspect_at = check.handle_inspection(found.checked_at, now);
                    self.pending_check = follow_up.inspect_at.map(|_| check);
                }
                facts.merge(found, is_current);
                // No check has a result yet, and none has failed.
                if is_current && facts.is_running() && facts.health == HealthStatus::Unknown {
                    facts.health = HealthStatus::Healthy;
                }
                self.is_stale &= !is_current;
            }
            // Some proxies answer 404 too, so only an event or a list removes a container.
            ContainerInspectResult::Gone if !request.is_background => {
                if is_current && facts.process == ProcessState::Ended {
                    facts.process = ProcessState::Stopped;
                }
                follow_up.relist = is_current && needs_list;
                self.inspection = state_after_failure(&outcome, failures, now);
                self.is_stale &= !is_current;
            }
            failure if request.is_background && !is_retried_in_background(&failure, failures) => {
                if facts.is_running() {
                    self.obstacle = Some(match failure {
                        ContainerInspectResult::Failed => InspectionObstacle::Failed,
                        _ => InspectionObstacle::Refused,
                    });
                } else {
                    // Give up on the ports of this stopped container, and assume that it has none.
                    facts.bindings = Some(Vec::new());
                }
            }
            failure => {
                // A proxy may still allow the list.
                follow_up.relist = self.is_stale || needs_list;
                self.inspection = state_after_failure(&failure, failures, now);
            }
        }
        follow_up
    }
}

/// Returns whether to repeat an inspection for which no name waits. An engine may never be able to
/// inspect a broken container.
fn is_retried_in_background(failure: &ContainerInspectResult, failures: u32) -> bool {
    matches!(failure, ContainerInspectResult::Failed) && failures < MAX_BACKGROUND_RETRIES
}

fn state_after_failure(
    outcome: &ContainerInspectResult,
    failures: u32,
    now: Instant,
) -> InspectionState {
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
