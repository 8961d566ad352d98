//! One container: what is known of it, and what the table has of it.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use super::actions::InspectionRequest;
use super::actions::InventoryActions;
use super::faults::{AddressProblem, InventoryProblem};
use super::pending_check::PendingCheck;
use crate::config::DockerConfig;
use crate::details::ContainerDetails;
use crate::model::ContainerId;
use crate::model::HealthStatus;
use crate::model::ProcessState;
use crate::records::ContainerRecords;

/// A container.
#[derive(Debug)]
pub(super) struct TrackedContainer {
    /// Its name.
    pub(super) name: Arc<str>,
    /// Whether it has a process, as far as we know.
    pub(super) process: ProcessState,
    /// Whether the list that is being read has it.
    pub(super) is_listed: bool,
    /// Its health.
    pub(super) health: HealthStatus,
    /// Whether its health may be another by now.
    pub(super) is_health_stale: bool,
    /// The health check whose result is awaited.
    pub(super) pending_check: Option<Box<PendingCheck>>,
    /// What its names amount to, once its labels are known.
    pub(super) records: Option<ContainerRecords>,
    /// The project that it belongs to, if that tells its names from others.
    pub(super) project: Option<Arc<str>>,
    /// Whether it has had another name when they were read.
    pub(super) is_renamed: bool,
    /// Whether the addresses of this host have changed since its names were screened.
    pub(super) is_screening_stale: bool,
    /// What an inspection told, if that names it.
    pub(super) details: Option<Arc<ContainerDetails>>,
    /// Whether its aliases may be others by now.
    pub(super) are_details_stale: bool,
    /// Its own addresses, if its names point there and they are known.
    pub(super) addresses: Option<Arc<[IpAddr]>>,
    /// Whether they may be others by now.
    pub(super) is_address_stale: bool,
    /// Whether it may have got the address of another one, to which names still point.
    pub(super) may_reuse_address: bool,
    /// The container whose network it shares, if they are those.
    pub(super) network_host: Option<ContainerId>,
    /// Why they are missing, if they are.
    pub(super) address_fault: Option<Box<AddressProblem>>,
    /// Its rows in the table.
    pub(super) served: Option<ServedContainer>,
    /// Where its inspection stands.
    pub(super) inspection: InspectionState,
    /// Changes with every event; tells whether an inspection is out of date.
    pub(super) generation: u64,
    /// Time of the last event, on the engine's clock.
    pub(super) last_event: i64,
}

/// What the table has of a container.
#[derive(Debug)]
pub(super) struct ServedContainer {
    /// The name that the owner of the rows goes by.
    pub(super) name: Arc<str>,
    /// Whether they are on standby.
    pub(super) is_standby: bool,
    /// Whether they are not what they should be.
    pub(super) is_outdated: bool,
    /// When to withdraw them, if the container is gone.
    pub(super) until: Option<Instant>,
    /// What patterns made of names that the container had before.
    pub(super) former: Vec<FormerName>,
}

/// What patterns made of a name that a container had before.
#[derive(Debug)]
pub(super) struct FormerName {
    /// The name.
    pub(super) name: Arc<str>,
    /// What the container asked for then.
    pub(super) records: ContainerRecords,
    /// When to withdraw the rows.
    pub(super) until: Instant,
}

/// Where an inspection stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum InspectionState {
    /// None is needed.
    Idle,
    /// One is under way.
    InFlight {
        /// Failures before.
        failures: u32,
        /// The container's generation when it was asked for.
        generation: u64,
    },
    /// One was refused: [`Refusals`] says when it is asked for again.
    ///
    /// [`Refusals`]: super::refusals::Refusals
    Refused,
    /// One failed.
    Waiting {
        /// Failures so far.
        failures: u32,
        /// When to try again.
        at: Instant,
    },
}

/// How many inspections in a row have to fail before that is a fault. They take 3 s.
const MAX_FAILURES: u32 = 6;

// === impl Container ===

impl TrackedContainer {
    /// A container of which only the name is known.
    pub(super) fn new(name: &str) -> Self {
        Self {
            name: Arc::from(name),
            process: ProcessState::Stopped,
            is_listed: false,
            health: HealthStatus::Unknown,
            is_health_stale: false,
            pending_check: None,
            records: None,
            project: None,
            is_renamed: false,
            is_screening_stale: false,
            details: None,
            are_details_stale: false,
            addresses: None,
            is_address_stale: false,
            may_reuse_address: false,
            network_host: None,
            address_fault: None,
            served: None,
            inspection: InspectionState::Idle,
            generation: 0,
            last_event: 0,
        }
    }

    /// Its process begins: what its health check said before is void.
    pub(super) fn start(&mut self) {
        self.process = ProcessState::Running;
        self.pending_check = None;
        self.invalidate_address();
        if self.health != HealthStatus::Unchecked {
            self.health = HealthStatus::Unknown;
        }
    }

    /// Its addresses may be others from now on. It is asked for once more even if that was
    /// refused: then a list is fetched, which may have them.
    pub(super) fn invalidate_address(&mut self) {
        self.is_address_stale = true;
        if self.inspection == InspectionState::Refused {
            self.inspection = InspectionState::Idle;
        }
    }

    /// Gives it a name.
    pub(super) fn rename(&mut self, name: Option<&str>) {
        if let Some(name) = name.filter(|name| !name.is_empty() && **name != *self.name) {
            self.name = Arc::from(name);
            self.is_renamed = true;
        }
    }

    /// Whether it has to be told what names are made from.
    pub(super) fn lacks_names(&self, config: &DockerConfig) -> bool {
        self.records.is_none()
            || self.is_screening_stale
            || self.is_renamed && config.derived.is_some()
            || config.needs_details() && (self.details.is_none() || self.are_details_stale)
    }

    /// Whether its names point to addresses of its own.
    pub(super) fn has_own_target(&self, config: &DockerConfig) -> bool {
        let records = self.records.as_ref();
        records.is_some_and(|records| records.own_networks(config).is_some())
    }

    /// Whether it has to be told which addresses it has.
    pub(super) fn lacks_address(&self, config: &DockerConfig) -> bool {
        self.has_own_target(config) && (self.addresses.is_none() || self.is_address_stale)
    }

    /// Returns whether it is served with the addresses of this host.
    pub(super) fn uses_host(&self) -> bool {
        let own = self.addresses.as_deref().unwrap_or_default();
        self.served.is_some() && self.records.as_ref().is_some_and(|it| it.uses_host(own))
    }

    /// Whether it is known to have nothing to serve.
    pub(super) fn has_no_rows(&self) -> bool {
        self.records
            .as_ref()
            .is_some_and(|records| !records.has_rows())
    }

    /// Returns what keeps a running container from having the right records, apart from its labels.
    pub(super) fn fault(&self, id: &ContainerId) -> Option<InventoryProblem> {
        if self.process != ProcessState::Running {
            return None;
        }
        if let InspectionState::InFlight { failures, .. }
        | InspectionState::Waiting { failures, .. } = self.inspection
            && failures >= MAX_FAILURES
        {
            let name = Arc::clone(&self.name);
            return Some(InventoryProblem::Inspection { name });
        }
        Some(InventoryProblem::Address {
            fault: self.address_fault.as_deref()?.clone(),
            zone: self
                .records
                .as_ref()
                .filter(|it| it.has_rows())?
                .names()
                .iter()
                .next(),
            id: Arc::clone(id),
            name: Arc::clone(&self.name),
        })
    }

    /// Whether it should be served.
    pub(super) fn is_eligible(&self, config: &DockerConfig) -> bool {
        let has_rows = self
            .records
            .as_ref()
            .is_some_and(ContainerRecords::has_rows);
        let is_located = self.addresses.is_some() || !self.has_own_target(config);
        has_rows
            && is_located
            && match self.process {
                ProcessState::Running => {
                    !config.healthy_only
                        || matches!(self.health, HealthStatus::Healthy | HealthStatus::Unchecked)
                }
                ProcessState::Restarting => self.is_kept_restarting(config),
                ProcessState::Ended | ProcessState::Stopped => self.is_kept_stopped(config),
                ProcessState::Removed => false,
            }
    }

    /// Whether its names stay until it is removed. Not where they point to its own address:
    /// its engine gives that to others.
    fn is_kept_stopped(&self, config: &DockerConfig) -> bool {
        config.keeps_stopped && !self.has_own_target(config)
    }

    /// Whether it was found stopped, and may have names that stay and take an inspection.
    pub(super) fn lacks_kept_names(&self, config: &DockerConfig) -> bool {
        !matches!(self.process, ProcessState::Running | ProcessState::Removed)
            && self.is_kept_stopped(config)
            && config.needs_details()
            && self.details.is_none()
    }

    /// Whether its names stay while its engine is about to start it again: it
    /// is not stopped. Not where only healthy containers are wanted, and not
    /// where nothing is to outlive a process.
    fn is_kept_restarting(&self, config: &DockerConfig) -> bool {
        let may_be_unhealthy = !config.healthy_only || self.health == HealthStatus::Unchecked;
        may_be_unhealthy && !config.linger.is_zero()
    }

    /// Asks for an inspection if something that matters is not known.
    pub(super) fn inspect_if_needed(
        &mut self,
        id: &ContainerId,
        config: &DockerConfig,
        now: Instant,
        actions: &mut InventoryActions,
    ) {
        let lacks_health = self.health == HealthStatus::Unknown
            || self.is_health_stale
            || self
                .pending_check
                .as_ref()
                .is_some_and(|check| check.due <= now);
        let is_wanted = match self.process {
            ProcessState::Running => {
                self.lacks_names(config)
                    || self.lacks_address(config)
                    || self.may_reuse_address
                    || config.healthy_only && lacks_health
            }
            ProcessState::Ended => self.is_kept_restarting(config) && !self.is_kept_stopped(config),
            ProcessState::Restarting | ProcessState::Stopped | ProcessState::Removed => false,
        };
        if !is_wanted && !self.lacks_kept_names(config) {
            self.inspection = InspectionState::Idle;
            return;
        }
        let failures = match self.inspection {
            InspectionState::Idle => 0,
            InspectionState::Waiting { failures, at } if at <= now => failures,
            InspectionState::InFlight { .. }
            | InspectionState::Waiting { .. }
            | InspectionState::Refused => {
                return;
            }
        };
        let generation = self.generation;
        self.inspection = InspectionState::InFlight {
            failures,
            generation,
        };
        actions.inspect.push(InspectionRequest {
            id: Arc::clone(id),
            generation,
        });
    }
}
