//! One container of the mirror, and the decision when to inspect it.

use std::sync::Arc;
use std::time::Instant;

use super::pending_check::PendingHealthCheck;
use super::{ContainerInspectRequest, MirrorNeeds};
use crate::facts::{ContainerFacts, ContainerId, HealthStatus, ProcessState};

/// The facts of a container, and how far they can be trusted.
#[derive(Debug, Default)]
pub(super) struct MirroredContainer {
    pub(super) facts: Arc<ContainerFacts>,
    /// Whether the container is to be inspected although no fact is missing.
    pub(super) is_stale: bool,
    /// Whether it has left the list of running and created containers without an event.
    pub(super) is_unlisted: bool,
    /// Whether it had exited before it became known, and its ports are not worth an inspection.
    pub(super) skips_bindings: bool,
    pub(super) pending_check: Option<Box<PendingHealthCheck>>,
    pub(super) inspection: InspectionState,
    /// The mirror's generation at the container's last event.
    pub(super) generation: u64,
    /// The time of that event, in Unix nanoseconds on the engine's clock.
    pub(super) last_event: i64,
    /// The time of the event that reported its end, unless it has started since.
    pub(super) exited_at: Option<Instant>,
}

/// The progress of a container's inspection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum InspectionState {
    #[default]
    Idle,
    /// Only its networks and ports are unknown, which may be fetched together with those of others.
    Deferred,
    /// A request is in flight, since the container's event with this generation.
    InFlight {
        failures: u32,
        generation: u64,
        is_background: bool,
    },
    /// The request was refused, and is retried in turn with the other refused ones.
    Refused,
    /// The next request is due at this time.
    Waiting { failures: u32, at: Instant },
}

/// The number of consecutive failed inspections after which a problem is reported. With backoff,
/// these attempts take 3 s.
const MAX_FAILURES: u32 = 6;

impl InspectionState {
    /// Returns whether the last request was refused or has failed.
    pub(super) fn has_failed(self) -> bool {
        self == Self::Refused || self.failures() > 0
    }

    /// Returns whether a request is in flight that a name may wait for.
    pub(super) fn is_urgent(self) -> bool {
        matches!(self, Self::InFlight { is_background, .. } if !is_background)
    }

    fn failures(self) -> u32 {
        match self {
            Self::InFlight { failures, .. } | Self::Waiting { failures, .. } => failures,
            Self::Idle | Self::Deferred | Self::Refused => 0,
        }
    }
}

impl MirroredContainer {
    pub(super) fn new(id: &ContainerId) -> Self {
        Self {
            facts: Arc::new(ContainerFacts::removed(id)),
            ..Self::default()
        }
    }

    /// Makes a deferred inspection due.
    pub(super) fn hurry(&mut self, now: Instant) {
        if self.inspection == InspectionState::Deferred {
            self.inspection = InspectionState::Waiting {
                failures: 0,
                at: now,
            };
        }
    }

    /// Returns whether the container does not run, and only a list can tell if it exists or which
    /// labels it has.
    pub(super) fn is_in_doubt(&self) -> bool {
        if self.facts.is_alive() || self.facts.process == ProcessState::Removed {
            return false;
        }
        self.is_unlisted || self.is_stale || self.facts.lacks_listed_facts()
    }

    /// Returns whether the container does not run, and the ports that it would take are wanted.
    pub(super) fn lacks_bindings(&self, facts: &ContainerFacts, needs: MirrorNeeds) -> bool {
        if facts.is_running() || facts.process == ProcessState::Removed {
            return false;
        }
        needs.bindings && facts.bindings.is_none() && !self.skips_bindings
    }

    /// Stores `facts` if they are new. Returns the request for an inspection, if one is due.
    pub(super) fn update(
        &mut self,
        mut facts: ContainerFacts,
        needs: MirrorNeeds,
        now: Instant,
    ) -> Option<ContainerInspectRequest> {
        match facts.process {
            ProcessState::Running => {}
            ProcessState::Removed => facts = ContainerFacts::removed(&facts.id),
            _ => {
                facts.networks = None;
                facts.ports = Vec::new();
                facts.is_paused = false;
            }
        }
        facts.details.take_if(|_| !needs.details);
        let request = self.next_inspection(&facts, needs, now);
        facts.is_inspection_failing = self.inspection.failures() >= MAX_FAILURES;
        if *self.facts != facts {
            self.facts = Arc::new(facts);
        }
        request
    }

    fn next_inspection(
        &mut self,
        facts: &ContainerFacts,
        needs: MirrorNeeds,
        now: Instant,
    ) -> Option<ContainerInspectRequest> {
        let lacks_health = facts.health == HealthStatus::Unknown
            || self
                .pending_check
                .as_ref()
                .is_some_and(|check| check.due <= now);
        let lacks_details = facts.details.is_none();
        let (is_urgent, lacks_bindings) = match facts.process {
            ProcessState::Running => (
                (needs.details && lacks_details) || (needs.health && lacks_health),
                false,
            ),
            ProcessState::Ended => (true, false),
            ProcessState::Removed => (false, false),
            ProcessState::Created | ProcessState::Restarting | ProcessState::Stopped => (
                needs.stopped_details && lacks_details,
                self.lacks_bindings(facts, needs),
            ),
        };
        let is_background = !(is_urgent || self.is_stale || facts.lacks_listed_facts());
        let can_wait = facts.is_running() && facts.labels.is_some() && !is_urgent && !self.is_stale;
        let failures = match self.inspection {
            _ if is_background && !lacks_bindings => {
                self.inspection = InspectionState::Idle;
                return None;
            }
            InspectionState::Idle | InspectionState::Deferred if can_wait => {
                self.inspection = InspectionState::Deferred;
                return None;
            }
            InspectionState::Idle | InspectionState::Deferred => 0,
            InspectionState::Waiting { failures, at } if at <= now => failures,
            _ => return None,
        };
        let generation = self.generation;
        self.inspection = InspectionState::InFlight {
            failures,
            generation,
            is_background,
        };
        Some(ContainerInspectRequest {
            id: Arc::clone(&facts.id),
            is_background,
            generation,
        })
    }
}
