//! Decides which rows a container or service has, and why.
//!
//! [`Verdict::next`] is a pure function of the engine's facts and the previous verdict. The table, the
//! publishers, the store and all reports use its result. [`state`] has the life cycle of the rows.

pub(crate) mod hold;
pub(crate) mod location;
pub(crate) mod rows;
pub(crate) mod state;

use std::sync::Arc;
use std::time::{Duration, Instant};

use portolan_proto::Name;
use portolan_table::{HoldReason, RecordPriority};

use self::hold::{Hold, may_return};
use self::location::{ContainerAddressProblem, HostState, Location};
use self::rows::WorkloadRows;
use self::state::{Entitlement, RowState};
use crate::config::DockerConfig;
use crate::facts::{ContainerFacts, ContainerId, HealthStatus, ProcessState, WorkloadKind};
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
    /// The records that it asks for, as far as its labels were ever known.
    pub(crate) records: Option<ContainerRecords>,
    pub(crate) diagnostics: Option<Arc<LabelDiagnostics>>,
    pub(crate) address_fault: Option<Box<ContainerAddressProblem>>,
    pub(crate) reason: Reason,
    pub(crate) entitlement: Entitlement,
    pub(crate) served: Option<Box<Served>>,
    /// The time until which a container that was created is expected to get its names.
    pub(crate) expected_until: Option<Instant>,
    /// Whether it was created but not started when this server started. It may replace one whose names are published.
    pub(crate) is_awaited: bool,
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
    /// The engine has not reported its labels, its health or its address.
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
    /// The names that patterns gave it before a rename, with the times at which they end.
    former_names: Vec<(Name, Instant)>,
}

/// The inputs of a verdict other than the container.
pub(crate) struct VerdictContext<'a> {
    pub(crate) config: &'a DockerConfig,
    pub(crate) host: &'a HostState,
    pub(crate) engine: EngineState,
    /// Returns whether another container is about to start in the place of the given one.
    pub(crate) has_replacement: &'a dyn Fn(&Verdict) -> bool,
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

    fn decide(&self, facts: Option<&Arc<ContainerFacts>>, context: &VerdictContext<'_>) -> Self {
        let VerdictContext {
            config,
            host,
            engine,
            now,
            ..
        } = *context;
        let mut next = Self {
            kind: self.kind,
            id: Arc::clone(&self.id),
            name: Arc::clone(
                facts
                    .map(|facts| &facts.name)
                    .filter(|name| !name.is_empty())
                    .unwrap_or(&self.name),
            ),
            facts: facts.cloned(),
            records: self.records.clone(),
            ..Self::default()
        };
        if self.keeps_last_names(facts) {
            next.diagnostics.clone_from(&self.diagnostics);
        } else if let Some(inputs) = facts.and_then(|facts| facts.naming_inputs()) {
            let request = screening::read(inputs, config);
            next.records = Some(ContainerRecords::new(&request));
            next.diagnostics = LabelDiagnostics::from_request(request);
        }

        let last = self.served.as_deref();
        let location = Location::find(&next, last.map(|served| &served.location), host, config);
        next.address_fault = location
            .as_ref()
            .and_then(|location| location.fault.clone());
        next.reason = next.reason(location.as_ref(), context);
        next.entitlement = next.entitlement(location.as_ref(), config);
        next.expected_until = match (next.process(), next.reason) {
            (ProcessState::Created, _) => Some(self.expected_until.unwrap_or(now + START_TIMEOUT)),
            (ProcessState::Running, Reason::Pending | Reason::Unhealthy) => self.expected_until,
            _ => None,
        };

        // The rows of the previous watcher or run stay until the engine has said enough to replace them.
        let is_complete = next.is_eligible() && !next.lacks_details(config);
        let kept = last.filter(|last| last.is_inherited && !engine.is_listed && !is_complete);
        let mut served = kept
            .cloned()
            .or_else(|| next.serve(self, location, context));
        if let Some(served) = &mut served {
            served.mark = hold::mark(served.state.hold(), context);
            served.priority = next.priority(served, last);
        }

        let may_be_awaited = served.is_none() && (self.is_awaited || !engine.is_listed);
        let awaited_until = next
            .expected_until
            .filter(|until| may_be_awaited && *until > now);
        next.is_awaited = awaited_until.is_some();
        next.deadline = next.deadline.or(awaited_until);
        next.served = served.map(Box::new);
        next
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

    /// Returns whether this container is about to start, and is called like `held` or has one of its
    /// names. The next task of a service replaces only that service's last one.
    pub(crate) fn replaces(&self, held: &Self, now: Instant) -> bool {
        if self.expected_until.is_none_or(|until| until <= now) {
            return false;
        }
        if self.kind == WorkloadKind::Service {
            return self.id == held.id;
        }
        let mut rows = held
            .served
            .iter()
            .flat_map(|served| served.rows.explicit.iter().chain(&served.rows.derived));
        let shares_name =
            |records: &ContainerRecords| rows.any(|row| records.names().contains(&row.owner));
        self.id != held.id
            && (self.name == held.name || self.records.as_ref().is_some_and(shares_name))
    }

    /// Returns the table's rank of the rows, unless the container may be restarting. A provider is not
    /// written to twice for that.
    fn priority(&self, served: &Served, last: Option<&Served>) -> RecordPriority {
        let may_restart = self.process() == ProcessState::Restarting
            || served
                .state
                .hold()
                .is_some_and(|hold| hold.reason == HoldReason::Stopped);
        match last {
            Some(last) if may_restart && served.mark != Some(HoldReason::EngineAway) => {
                last.priority
            }
            _ => RecordPriority::of(self.yields(served), served.mark),
        }
    }

    /// Returns whether its rows are on standby. A container of `docker compose run` has the names of its
    /// service, but does not serve them.
    fn yields(&self, served: &Served) -> bool {
        served.state.is_standby()
            || self
                .records
                .as_ref()
                .is_some_and(ContainerRecords::is_one_off)
    }

    fn lacks_details(&self, config: &DockerConfig) -> bool {
        config.needs_details()
            && self
                .facts
                .as_ref()
                .is_none_or(|facts| facts.details.is_none())
    }

    fn reason(&self, location: Option<&Location>, context: &VerdictContext<'_>) -> Reason {
        let settings = &context.config.settings;
        let running = self.facts.as_ref().filter(|facts| facts.is_running());
        let (facts, records) = match (running, &self.records) {
            (Some(_), None) => return Reason::Pending,
            (Some(_), Some(records))
                if !records.has_rows() && self.lacks_details(context.config) =>
            {
                return Reason::Pending;
            }
            (_, Some(records)) if !records.has_rows() => return Reason::Unnamed,
            (Some(facts), Some(records)) => (facts, records),
            (None, _) => return Reason::NotRunning,
        };
        match (facts.health, location) {
            (HealthStatus::Starting | HealthStatus::Unhealthy, _) if settings.healthy_only => {
                Reason::Unhealthy
            }
            (HealthStatus::Unknown, _) if settings.healthy_only => Reason::Pending,
            (_, None) => Reason::Pending,
            (_, Some(location))
                if context.host.lacks_address(context.config)
                    && records.uses_host(location.own()) =>
            {
                Reason::NoHostAddress
            }
            (_, Some(_)) => Reason::Running,
        }
    }

    /// Returns the container's rows, or the last ones while it is unknown where its names point.
    fn build_rows(
        &self,
        before: &Self,
        location: Option<Location>,
        context: &VerdictContext<'_>,
    ) -> Option<Served> {
        let (Some(records), Some(location)) = (&self.records, location) else {
            return Some(Served {
                former_names: Vec::new(),
                ..before.served.as_deref()?.clone()
            });
        };
        let former_names = self.former_names(before, context);
        Some(Served {
            rows: WorkloadRows::new(records, &former_names, &location, context),
            location,
            former_names,
            ..Served::default()
        })
    }

    /// Decides the state of the container's rows, builds them if it has any, and sets the deadline.
    fn serve(
        &mut self,
        before: &Self,
        location: Option<Location>,
        context: &VerdictContext<'_>,
    ) -> Option<Served> {
        let last = before.served.as_deref();
        let health = match &self.facts {
            Some(facts) => facts.health,
            None => last?.health,
        };
        let known_location = location
            .as_ref()
            .or_else(|| last.map(|last| &last.location))?;
        let has_replacement =
            || self.replaces(before, context.now) || (context.has_replacement)(before);
        let state = before.state().next(
            self.entitlement,
            self.may_lose_address(known_location),
            |hold| hold::decide(hold, health, has_replacement, context),
        );
        if matches!(state, RowState::Absent) {
            return None;
        }

        // The hold of a container that runs again waits for its address, and not for a time.
        let timed_hold = match self.entitlement {
            Entitlement::Unconfirmed => None,
            _ => state.hold(),
        };
        let served = Served {
            state,
            health,
            is_inherited: timed_hold.is_some() && last.is_some_and(|last| last.is_inherited),
            ..self.build_rows(before, location, context)?
        };
        self.is_overdue = timed_hold.is_some_and(|hold| hold.until <= context.now);
        self.deadline = served
            .former_names
            .iter()
            .map(|(_, until)| *until)
            .chain(timed_hold.map(|hold| hold.until))
            .filter(|at| *at > context.now)
            .min();
        Some(served)
    }

    /// Returns whether the container may have rows, and why. `location` is `None` while it is unknown
    /// where its names point.
    fn entitlement(&self, location: Option<&Location>, config: &DockerConfig) -> Entitlement {
        match location {
            _ if self.reason == Reason::Unnamed => Entitlement::Unnamed,
            Some(location) if self.is_eligible() && location.is_stale => Entitlement::Unconfirmed,
            Some(_) if self.is_eligible() => Entitlement::Earned,
            Some(location) if self.stays_on_standby(location, config) => Entitlement::MayReturn,
            _ => Entitlement::Lost,
        }
    }

    /// Returns whether the engine may give the addresses of the container's names to another one.
    fn may_lose_address(&self, location: &Location) -> bool {
        self.process() != ProcessState::Running
            && (self.kind == WorkloadKind::Service || !location.own_addresses().is_empty())
    }

    /// Returns whether a container that does not run has its rows on standby.
    fn stays_on_standby(&self, location: &Location, config: &DockerConfig) -> bool {
        if self.reason != Reason::NotRunning {
            return false;
        }
        match self.facts.as_deref() {
            Some(facts) if facts.process == ProcessState::Restarting => {
                may_return(facts.health, config)
            }
            Some(_) => config.settings.keeps_stopped && location.own.is_none(),
            None => false,
        }
    }

    /// Returns the names from patterns that the container has lost by a rename within the linger time.
    fn former_names(&self, before: &Self, context: &VerdictContext<'_>) -> Vec<(Name, Instant)> {
        let (Some(last), Some(records)) = (&before.served, &self.records) else {
            return Vec::new();
        };
        let renamed = if before.name == self.name {
            None
        } else {
            before.records.as_ref()
        };
        let until = context.now + context.config.linger();
        let lost = renamed
            .into_iter()
            .flat_map(ContainerRecords::derived)
            .map(|name| (name, until));
        let is_former = |(name, until): &(Name, Instant)| {
            *until > context.now && !records.names().contains(name)
        };
        lost.chain(last.former_names.iter().cloned())
            .filter(is_former)
            .take(MAX_FORMER_NAMES)
            .collect()
    }
}

impl Served {
    /// Returns the state of rows from the store, which have yet to be added.
    pub(crate) fn stored(now: Instant) -> Self {
        Self {
            state: RowState::Held {
                hold: Hold::stored(now),
                is_standby: false,
            },
            is_inherited: true,
            ..Self::default()
        }
    }
}
