//! One container of the mirror, and the decision when to inspect it.

use std::sync::Arc;
use std::time::Instant;

use super::pending_check::PendingHealthCheck;
use super::proxies::InspectionObstacle;
use super::{ContainerInspectRequest, MirrorNeeds};
use crate::facts::image::ContainerImage;
use crate::facts::ports::Exposure;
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
    /// Whether its names depend on its image, whose ID no event has.
    pub(super) needs_image_id: bool,
    /// Whether a container that concerns proxies shares its network, or has done so.
    pub(super) owns_proxy_network: bool,
    pub(super) obstacle: Option<InspectionObstacle>,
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

/// How soon a container must be inspected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum InspectionNeed {
    None,
    /// Only the ports or the restart policy of a stopped container, or the details of a proxy, are unknown, for which no name waits.
    Background,
    /// Only the networks and ports of a running container are unknown, which a list also shows.
    Deferrable,
    Urgent,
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

    /// Returns whether names wait for the ID of its image, which both a list and an inspection show.
    pub(super) fn lacks_image_id(&self, facts: &ContainerFacts) -> bool {
        self.needs_image_id
            && facts.image_id == ContainerImage::Unreported
            && facts.process != ProcessState::Removed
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
                self.obstacle = None;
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

    /// Advances the state of the container's inspection. Returns a request if one must be sent now.
    fn next_inspection(
        &mut self,
        facts: &ContainerFacts,
        needs: MirrorNeeds,
        now: Instant,
    ) -> Option<ContainerInspectRequest> {
        let need = self.inspection_need(facts, needs, now);
        let failures = match (need, self.inspection) {
            (InspectionNeed::None, _) => {
                self.inspection = InspectionState::Idle;
                return None;
            }
            (InspectionNeed::Deferrable, InspectionState::Idle | InspectionState::Deferred) => {
                self.inspection = InspectionState::Deferred;
                return None;
            }
            (_, InspectionState::Idle | InspectionState::Deferred) => 0,
            (_, InspectionState::Waiting { failures, at }) if at <= now => failures,
            _ => return None,
        };

        let is_background = need == InspectionNeed::Background;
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

    /// Returns how soon the container must be inspected.
    fn inspection_need(
        &self,
        facts: &ContainerFacts,
        needs: MirrorNeeds,
        now: Instant,
    ) -> InspectionNeed {
        if self.is_stale
            || self.lacks_inspected_facts(facts, needs, now)
            || self.lacks_image_id(facts)
        {
            return InspectionNeed::Urgent;
        }
        if facts.lacks_listed_facts() {
            return if facts.is_running() && facts.labels.is_some() {
                InspectionNeed::Deferrable
            } else {
                InspectionNeed::Urgent
            };
        }
        // Only its restart policy can show that a container with a bad exit code was stopped on purpose.
        let may_have_crashed =
            facts.crash_code().is_some() && facts.exposure == Exposure::Uninspected;
        if self.lacks_bindings(facts, needs) || self.lacks_proxy_details(facts) || may_have_crashed
        {
            return InspectionNeed::Background;
        }
        InspectionNeed::None
    }

    /// Returns whether names depend on something that an inspection must show: the container's
    /// details, its health, or whether it restarts after its exit.
    fn lacks_inspected_facts(
        &self,
        facts: &ContainerFacts,
        needs: MirrorNeeds,
        now: Instant,
    ) -> bool {
        let lacks_details = facts.details.is_none();
        match facts.process {
            ProcessState::Running if needs.details && lacks_details => true,
            ProcessState::Running => needs.health && self.lacks_health(facts, now),
            ProcessState::Ended => true,
            ProcessState::Removed => false,
            ProcessState::Created | ProcessState::Restarting | ProcessState::Stopped => {
                needs.stopped_details && lacks_details
            }
        }
    }

    fn lacks_health(&self, facts: &ContainerFacts, now: Instant) -> bool {
        let is_check_due = self
            .pending_check
            .as_ref()
            .is_some_and(|check| check.due <= now);
        facts.health == HealthStatus::Unknown || is_check_due
    }
}
