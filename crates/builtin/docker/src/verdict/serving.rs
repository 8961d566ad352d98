//! Moves a container's rows to their next [state](super::state), and builds them.

use std::time::Instant;

use portolan_proto::Name;
use portolan_table::{HoldReason, ItemState, RecordPriority};

use super::hold::{self, Hold, may_return};
use super::location::Location;
use super::rows::WorkloadRows;
use super::state::{AddressTenure, Entitlement, RowState};
use super::{MAX_FORMER_NAMES, Reason, Served, Verdict, VerdictContext};
use crate::config::DockerConfig;
use crate::facts::{HealthStatus, ProcessState, WorkloadKind};
use crate::naming::records::ContainerRecords;

impl Verdict {
    /// Decides the state of the container's rows, builds them if it has any, and sets the deadline.
    pub(super) fn serve(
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
        let known_location = match &location {
            Some(location) => location,
            None => &last?.location,
        };

        let state = self.decide_row_state(before, health, known_location, context);
        if matches!(state, RowState::Absent) {
            return None;
        }

        let timed_hold = self.timed_hold(state);
        let served = Served {
            state,
            health,
            is_inherited: timed_hold.is_some() && before.is_inherited(),
            ..self.build_rows(before, location, context)?
        };
        self.is_overdue = timed_hold.is_some_and(|hold| hold.until <= context.now);
        self.deadline = served.next_expiry(timed_hold, context.now);
        Some(served)
    }

    /// Returns whether the container may have rows, and why. `location` is `None` while it is unknown
    /// where its names point.
    pub(super) fn decide_entitlement(
        &self,
        location: Option<&Location>,
        config: &DockerConfig,
    ) -> Entitlement {
        match location {
            _ if self.reason == Reason::Unnamed => Entitlement::Unnamed,
            Some(location) if self.is_eligible() && location.is_stale => Entitlement::Unconfirmed,
            Some(_) if self.is_eligible() => Entitlement::Earned,
            Some(location) if self.stays_on_standby(location, config) => Entitlement::MayReturn,
            _ => Entitlement::Lost,
        }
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

    /// Returns the state that follows that of the rows `before`, given the last known health and location.
    fn decide_row_state(
        &self,
        before: &Self,
        health: HealthStatus,
        location: &Location,
        context: &VerdictContext<'_>,
    ) -> RowState {
        let address = self.address_tenure(location);
        let has_replacement =
            || self.replaces(before, context.now) || (context.has_replacement)(before);
        let has_successor = || (context.has_successor)(before);
        before.state().next(self.entitlement, address, |last_hold| {
            hold::decide(last_hold, health, has_replacement, has_successor, context)
        })
    }

    /// Returns what may become of the addresses that the names point to. They are at risk once a
    /// service, or a container with addresses of its own, no longer runs.
    fn address_tenure(&self, location: &Location) -> AddressTenure {
        if self.process() == ProcessState::Running {
            return AddressTenure::Kept;
        }
        if self.kind == WorkloadKind::Service || !location.own_addresses().is_empty() {
            return AddressTenure::AtRisk;
        }
        AddressTenure::Kept
    }

    /// Returns the hold of `state` if it ends at a time. That of a container that runs again waits for
    /// its address instead.
    fn timed_hold(&self, state: RowState) -> Option<Hold> {
        match self.entitlement {
            Entitlement::Unconfirmed => None,
            _ => state.hold(),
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
            rows: WorkloadRows::new(
                records,
                &former_names,
                self.moved_sites(),
                &location,
                context,
            ),
            location,
            former_names,
            ..Served::default()
        })
    }

    /// Returns the names from patterns that the container has lost by a rename within the linger time.
    fn former_names(&self, before: &Self, context: &VerdictContext<'_>) -> Vec<(Name, Instant)> {
        let (Some(last), Some(records)) = (&before.served, &self.records) else {
            return Vec::new();
        };
        let records_before_rename = if before.name == self.name {
            None
        } else {
            before.records.as_ref()
        };
        let until = context.now + context.config.linger();
        let lost = records_before_rename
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

    /// Returns the table's rank of the rows, unless the container may be restarting. A provider is not
    /// written to twice for that.
    pub(super) fn decide_priority(&self, served: &Served, last: Option<&Served>) -> RecordPriority {
        let may_restart = self.process() == ProcessState::Restarting
            || served
                .state
                .hold()
                .is_some_and(|hold| hold.reason == HoldReason::Stopped);
        match last {
            Some(last) if may_restart && served.mark != Some(HoldReason::SourceAway) => {
                last.priority
            }
            _ => RecordPriority::of(self.yields(served), served.mark),
        }
    }

    /// Returns the container's state, or the last one while its rows wait for the engine. They are then sent
    /// only once.
    pub(super) fn decide_item_state(
        &self,
        last: Option<&Served>,
        context: &VerdictContext<'_>,
    ) -> ItemState {
        let is_inherited = last.is_some_and(|last| last.is_inherited);
        let is_unreported = is_inherited && self.facts.is_none() && !context.engine.is_listed;
        let is_pending =
            self.reason == Reason::Pending || self.entitlement == Entitlement::Unconfirmed;
        if let Some(last) = last
            && (is_unreported || is_pending)
        {
            return last.item_state;
        }
        let health = self.facts.as_ref().map(|facts| facts.health);
        match (self.process(), health) {
            (ProcessState::Running, Some(HealthStatus::Unhealthy)) => ItemState::Unhealthy,
            (ProcessState::Running, _) => ItemState::Running,
            (ProcessState::Restarting, _) => ItemState::Restarting,
            _ => ItemState::Stopped,
        }
    }

    /// Returns whether its rows are on standby. A container of `docker compose run` has the names of its
    /// service, but does not serve them.
    pub(super) fn yields(&self, served: &Served) -> bool {
        served.state.is_standby()
            || self
                .records
                .as_ref()
                .is_some_and(ContainerRecords::is_one_off)
    }
}

impl Served {
    /// Returns the next time at which the hold or one of the former names ends.
    fn next_expiry(&self, timed_hold: Option<Hold>, now: Instant) -> Option<Instant> {
        self.former_names
            .iter()
            .map(|(_, until)| *until)
            .chain(timed_hold.map(|hold| hold.until))
            .filter(|at| *at > now)
            .min()
    }
}
