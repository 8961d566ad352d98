//! Decides which rows a container or service has, and why.
//!
//! [`Verdict::next`] is a pure function of the engine's facts and the previous verdict. The table, the
//! publishers, the store and all reports use its result. [`state`] has the life cycle of the rows.

pub(crate) mod hold;
pub(crate) mod location;
pub(crate) mod origin;
pub(crate) mod rows;
mod serving;
pub(crate) mod sites;
pub(crate) mod state;

use std::sync::Arc;
use std::time::{Duration, Instant};

use portolan_proto::{Name, Rdata};
use portolan_table::{HoldReason, ItemState, RecordPriority, RecordRow};

use self::hold::Hold;
use self::location::{ContainerAddressProblem, HostState, Location};
use self::origin::LabelOrigin;
use self::rows::WorkloadRows;
use self::sites::SiteDecisions;
use self::state::{Entitlement, RowState};
use crate::config::DockerConfig;
use crate::facts::image::{ContainerImage, ImageId, ImageStatus};
use crate::facts::{
    ContainerFacts, ContainerId, ContainerNamingInputs, HealthStatus, ProcessState, WorkloadKind,
};
use crate::naming::records::ContainerRecords;
use crate::naming::{LabelDiagnostics, screening};

/// The decision about one container or service, with what it was made from.
#[derive(Clone, Debug, Default)]
pub(crate) struct Verdict {
    pub(crate) kind: WorkloadKind,
    pub(crate) id: ContainerId,
    pub(crate) name: Arc<str>,
    /// The engine's facts, or `None` if it knows no such container.
    pub(crate) facts: Option<Arc<ContainerFacts>>,
    pub(crate) origin: LabelOrigin,
    /// The records that it asks for, as far as its labels were ever known, without the sites that get no name.
    pub(crate) records: Option<ContainerRecords>,
    /// The effect of the rules for sites, if they have any.
    pub(crate) sites: Option<Box<SiteDecisions>>,
    pub(crate) diagnostics: Option<Arc<LabelDiagnostics>>,
    pub(crate) address_fault: Option<Box<ContainerAddressProblem>>,
    pub(crate) reason: Reason,
    pub(crate) entitlement: Entitlement,
    pub(crate) served: Option<Box<Served>>,
    /// The time until which a container that was created is expected to get its names.
    pub(crate) expected_until: Option<Instant>,
    /// Whether it was created but not started when this server started. It may replace one whose names are published.
    pub(crate) is_awaited: bool,
    /// Whether it has waited for its image since this server started, so that its names may be published.
    pub(crate) awaits_image_since_start: bool,
    /// The time at which the decision must be made again.
    pub(crate) deadline: Option<Instant>,
    /// Whether its hold is over, and only waits for a sign that the engine is there.
    pub(crate) is_overdue: bool,
}

/// The reason why a container has its names or not. Its last rows may stay for any reason.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Reason {
    Running,
    /// It runs, but its names point to this host, which has no address.
    NoHostAddress,
    /// It asks for no valid name.
    Unnamed,
    #[default]
    NotRunning,
    /// `healthy_only` is set, and its health check has not passed.
    Unhealthy,
    /// The engine has not reported its labels, its image, its health, its address or its proxy.
    Pending,
}

/// The rows of a container that are in the table.
#[derive(Clone, Debug, Default)]
pub(crate) struct Served {
    pub(crate) rows: WorkloadRows,
    pub(crate) location: Location,
    pub(crate) state: RowState,
    /// The reason for which the table treats the rows as held, if it does.
    pub(crate) mark: Option<HoldReason>,
    /// The rank of the records for publishers.
    pub(crate) priority: RecordPriority,
    /// Whether the rows date from before a reload or a restart.
    pub(crate) is_inherited: bool,
    /// The container's last known health.
    pub(crate) health: HealthStatus,
    /// The state that other members get with the rows.
    pub(crate) item_state: ItemState,
    /// The names that patterns gave it before a rename, with the times at which they end.
    former_names: Vec<(Name, Instant)>,
}

/// The inputs of a verdict other than the container.
pub(crate) struct VerdictContext<'a> {
    pub(crate) config: &'a DockerConfig,
    pub(crate) host: &'a HostState,
    pub(crate) engine: EngineState,
    /// What is known about the container's image, if it has one.
    pub(crate) image: Option<ImageStatus>,
    /// Returns whether another container is about to start in the place of the given one.
    pub(crate) has_replacement: &'a dyn Fn(&Verdict) -> bool,
    /// Returns whether a running container lacks a name of the given one only until its image is known.
    pub(crate) has_successor: &'a dyn Fn(&Verdict) -> bool,
    pub(crate) now: Instant,
}

/// What is known about the engine.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct EngineState {
    /// Whether it has ever reported all that this container's names depend on.
    pub(crate) is_listed: bool,
    pub(crate) is_away: bool,
    pub(crate) responded_at: Option<Instant>,
}

/// The time for which a created container is expected to start. Compose starts it only when its
/// dependencies are healthy.
pub(crate) const START_TIMEOUT: Duration = Duration::from_mins(5);

/// Maximum number of names that a container keeps from before its renames.
pub(crate) const MAX_FORMER_NAMES: usize = 32;

impl Verdict {
    /// Returns the verdict that follows this one, given the container's current `facts`.
    pub(crate) fn next(
        &self,
        facts: Option<&Arc<ContainerFacts>>,
        context: &VerdictContext<'_>,
    ) -> Self {
        let next = self.decide(facts, context);
        let has_hold_ended = self.keeps_last_names(facts) && next.hold().is_none();
        if has_hold_ended {
            // That decision kept the old names. The container may have been renamed, so read them again.
            return next.decide(facts, context);
        }
        next
    }

    /// Returns whether the container is held with the names that it had when it last ran. Portainer
    /// renames a stopped container to make room for its replacement.
    fn keeps_last_names(&self, facts: Option<&Arc<ContainerFacts>>) -> bool {
        self.hold().is_some()
            && !self.is_inherited()
            && facts.is_some_and(|facts| !facts.is_running())
    }

    /// Makes one decision: which names the container asks for, where they point, and which rows it has.
    fn decide(&self, facts: Option<&Arc<ContainerFacts>>, context: &VerdictContext<'_>) -> Self {
        let config = context.config;
        let last = self.served.as_deref();
        let mut next = self.read_names(facts, context);

        let last_location = last.map(|served| &served.location);
        let location = Location::find(&next, last_location, context.host, config);
        next.address_fault = location
            .as_ref()
            .and_then(|location| location.fault.clone());
        next.decide_sites(location.as_ref(), context);
        next.reason = next.decide_reason(location.as_ref(), context);
        next.entitlement = next.decide_entitlement(location.as_ref(), config);
        next.expected_until = next.decide_expected_until(self, context.now);

        let mut served = if self.is_inherited() && !next.may_replace_inherited_rows(context) {
            last.cloned()
        } else {
            next.serve(self, location, context)
        };
        if let Some(served) = &mut served {
            served.mark = hold::mark(served.state.hold(), context);
            served.priority = next.decide_priority(served, last);
            served.item_state = next.decide_item_state(last, context);
        }
        next.served = served.map(Box::new);

        let awaited_until = next.decide_awaited_until(self, context);
        next.is_awaited = awaited_until.is_some();
        next.awaits_image_since_start = next.awaits_image_for_rows(config)
            && (!context.engine.is_listed || self.awaits_image_since_start || self.is_awaited);
        next.deadline = next.deadline.or(awaited_until);
        next
    }

    /// Begins the next verdict, with the container's `facts` and the records that it asks for.
    fn read_names(
        &self,
        facts: Option<&Arc<ContainerFacts>>,
        context: &VerdictContext<'_>,
    ) -> Self {
        let config = context.config;
        let name = facts
            .map(|facts| &facts.name)
            .filter(|name| !name.is_empty())
            .unwrap_or(&self.name);
        let mut next = Self {
            kind: self.kind,
            id: Arc::clone(&self.id),
            name: Arc::clone(name),
            facts: facts.cloned(),
            records: self.requested_records().cloned(),
            ..Self::default()
        };

        if let Some(inputs) = facts.and_then(|facts| facts.naming_inputs()) {
            next.origin = LabelOrigin::decide(inputs, context.image.as_ref(), config);
        }

        if next.origin.awaits_image() && self.is_inherited() && !next.awaits_image_for_rows(config)
        {
            // Another configuration has allowed these records, so they must not return with a start.
            next.records = None;
        } else if next.origin.awaits_image() || self.keeps_last_names(facts) {
            next.diagnostics.clone_from(&self.diagnostics);
        } else if let Some(inputs) = next.naming_inputs() {
            let request = screening::read(inputs, config);
            next.records = Some(ContainerRecords::new(&request));
            next.diagnostics = LabelDiagnostics::from_request(request);
        }
        next
    }

    /// Returns the time until which a container that was created is expected to get its names.
    fn decide_expected_until(&self, before: &Self, now: Instant) -> Option<Instant> {
        match (self.process(), self.reason) {
            (ProcessState::Created, _) => {
                Some(before.expected_until.unwrap_or(now + START_TIMEOUT))
            }
            (ProcessState::Running, Reason::Pending | Reason::Unhealthy) => before.expected_until,
            _ => None,
        }
    }

    /// Returns the time until which publishers wait for a container that is expected but has no rows
    /// yet. Such a wait can begin only before the engine's first list, and may continue after it.
    fn decide_awaited_until(&self, before: &Self, context: &VerdictContext<'_>) -> Option<Instant> {
        if self.served.is_some() {
            return None;
        }
        if context.engine.is_listed && !before.is_awaited {
            return None;
        }
        self.expected_until.filter(|until| *until > context.now)
    }

    /// Returns whether the engine has said enough to replace the rows of the previous watcher or run.
    fn may_replace_inherited_rows(&self, context: &VerdictContext<'_>) -> bool {
        if self.awaits_image_for_rows(context.config) || self.awaits_proxy() {
            return false;
        }
        if context.engine.is_listed {
            return true;
        }
        self.is_eligible() && !self.lacks_details(context.config)
    }

    /// Returns whether the container may have rows as soon as its image is known.
    fn awaits_image_for_rows(&self, config: &DockerConfig) -> bool {
        self.origin.awaits_image() && (self.is_alive() || config.settings.keeps_stopped)
    }

    /// Returns the inputs for computing its names, without what is known to come from its image.
    pub(crate) fn naming_inputs(&self) -> Option<ContainerNamingInputs<'_>> {
        let inputs = self.facts.as_ref()?.naming_inputs()?;
        Some(match &self.origin {
            LabelOrigin::Mixed(own) => own.replace_in(inputs),
            _ => inputs,
        })
    }

    /// Returns the ID of the image that its names depend on, if they do and the ID is known.
    pub(crate) fn needed_image(&self) -> Option<&ImageId> {
        match (&self.origin, &self.facts.as_ref()?.image_id) {
            (LabelOrigin::Irrelevant, _)
            | (_, ContainerImage::Unreported | ContainerImage::None) => None,
            (_, ContainerImage::Id(id)) => Some(id),
        }
    }

    /// Returns whether the container earns its names, rather than just keeping them.
    pub(crate) fn is_eligible(&self) -> bool {
        matches!(self.reason, Reason::Running | Reason::NoHostAddress)
    }

    /// Returns whether its labels and the patterns give it no DNS name.
    pub(crate) fn requests_no_name(&self) -> bool {
        self.records
            .as_ref()
            .is_none_or(|records| records.names().len() == 0)
    }

    pub(crate) fn process(&self) -> ProcessState {
        self.facts
            .as_ref()
            .map_or(ProcessState::Removed, |facts| facts.process)
    }

    pub(crate) fn is_alive(&self) -> bool {
        self.facts.as_ref().is_some_and(|facts| facts.is_alive())
    }

    pub(crate) fn has_exited(&self) -> bool {
        self.facts.as_ref().is_some_and(|facts| facts.has_exited())
    }

    /// Returns whether it has rows from before a reload or a restart.
    pub(crate) fn is_inherited(&self) -> bool {
        self.served
            .as_ref()
            .is_some_and(|served| served.is_inherited)
    }

    pub(crate) fn state(&self) -> RowState {
        self.served
            .as_ref()
            .map_or(RowState::Absent, |served| served.state)
    }

    pub(crate) fn hold(&self) -> Option<Hold> {
        self.state().hold()
    }

    /// Returns the records and the rows, unless they are left from before a reload or a restart.
    pub(crate) fn own_rows(&self) -> Option<(&ContainerRecords, &Served)> {
        self.records
            .as_ref()
            .zip(self.served.as_deref().filter(|served| !served.is_inherited))
    }

    pub(crate) fn without_rows(&self) -> Self {
        Self {
            served: None,
            deadline: None,
            is_overdue: false,
            ..self.clone()
        }
    }

    /// Returns the engine's facts, unless they are those of a service.
    pub(crate) fn container_facts(&self) -> Option<&ContainerFacts> {
        self.facts
            .as_deref()
            .filter(|facts| facts.service.is_none())
    }

    /// Iterates over the rows of the names that patterns give, without their reverse names.
    pub(crate) fn derived_rows(&self) -> impl Iterator<Item = &RecordRow> {
        self.served
            .iter()
            .flat_map(|served| &served.rows.derived)
            .filter(|row| !matches!(row.rdata, Rdata::Ptr(_)))
    }

    /// Returns whether this container is about to start, and is called like `held` or has one of its
    /// names. The next task of a service replaces only that service's last one.
    pub(crate) fn replaces(&self, held: &Self, now: Instant) -> bool {
        if self.expected_until.is_none_or(|until| until <= now) {
            return false;
        }
        if self.kind == WorkloadKind::Service {
            return self.id == held.id;
        }
        self.id != held.id && (self.name == held.name || self.asks_for_name_of(held))
    }

    /// Returns whether this container has, or may turn out to have, a name that `held` serves.
    pub(crate) fn asks_for_name_of(&self, held: &Self) -> bool {
        let mut rows = held
            .served
            .iter()
            .flat_map(|served| served.rows.explicit.iter().chain(&served.rows.derived));
        let shares_name =
            |records: &ContainerRecords| rows.any(|row| records.names().contains(&row.owner));
        let records = self.origin.claimed().or(self.records.as_ref());
        records.is_some_and(shares_name)
    }

    fn lacks_details(&self, config: &DockerConfig) -> bool {
        config.needs_details()
            && self
                .facts
                .as_ref()
                .is_none_or(|facts| facts.details.is_none())
    }

    /// Returns why the container has its names or not. `location` is `None` while it is unknown where
    /// they point.
    fn decide_reason(&self, location: Option<&Location>, context: &VerdictContext<'_>) -> Reason {
        let config = context.config;
        let running = self.facts.as_ref().filter(|facts| facts.is_running());
        let Some(facts) = running else {
            return match &self.records {
                Some(records) if !records.has_rows() => Reason::Unnamed,
                _ => Reason::NotRunning,
            };
        };

        let Some(records) = &self.records else {
            return Reason::Pending;
        };
        if !records.has_rows() {
            // An inspection may still show a name.
            let is_incomplete = self.lacks_details(config) || self.origin.awaits_image();
            return if is_incomplete || self.awaits_proxy() {
                Reason::Pending
            } else {
                Reason::Unnamed
            };
        }

        if config.settings.healthy_only {
            match facts.health {
                HealthStatus::Starting | HealthStatus::Unhealthy => return Reason::Unhealthy,
                HealthStatus::Unknown => return Reason::Pending,
                HealthStatus::Healthy | HealthStatus::Unchecked => {}
            }
        }

        let Some(location) = location else {
            return Reason::Pending;
        };
        if context.host.lacks_address(config) && records.uses_host(location.own()) {
            return Reason::NoHostAddress;
        }
        Reason::Running
    }
}

impl Served {
    /// Returns the state of rows from the store, which have yet to be added.
    pub(crate) fn stored(item_state: ItemState, now: Instant) -> Self {
        Self {
            state: RowState::Held(Hold::stored(now)),
            is_inherited: true,
            item_state,
            ..Self::default()
        }
    }
}
