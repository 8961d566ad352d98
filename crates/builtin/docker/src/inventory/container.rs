//! The tracked state of one container, including its rows in the record table.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use portolan_table::HoldReason;

use super::actions::{ContainerInspectRequest, ContainerInventoryActions};
use super::faults::{ContainerAddressProblem, ContainerProblem};
use super::pending_check::PendingHealthCheck;
use crate::config::DockerConfig;
use crate::facts::details::ContainerDetails;
use crate::facts::ports::PublishedPorts;
use crate::facts::{ContainerId, HealthStatus, ProcessState};
use crate::naming::records::ContainerRecords;

/// The inventory's state for one container.
#[derive(Debug)]
pub(super) struct TrackedContainer {
    pub(super) name: Arc<str>,
    /// The last known state of the container's process.
    pub(super) process: ProcessState,
    /// Whether the container appears in the list that is being processed.
    pub(super) is_listed: bool,
    pub(super) health: HealthStatus,
    /// Whether `health` may be out of date.
    pub(super) is_health_stale: bool,
    /// The health check whose result is awaited.
    pub(super) pending_check: Option<Box<PendingHealthCheck>>,
    /// The records that the container requests, or `None` until its labels are known.
    pub(super) records: Option<ContainerRecords>,
    /// The Compose project, set only if derived names could clash with those of another project.
    pub(super) project: Option<Arc<str>>,
    /// Whether the container was renamed after `records` was computed.
    pub(super) is_renamed: bool,
    /// Whether the host's addresses have changed since it was decided which of the container's
    /// names are allowed.
    pub(super) is_screening_stale: bool,
    /// The details from inspecting the container, kept only if its DNS names depend on them.
    pub(super) details: Option<Arc<ContainerDetails>>,
    /// Whether the aliases in `details` may be out of date.
    pub(super) are_details_stale: bool,
    /// The container's own addresses, if its names point to them and they are known.
    pub(super) addresses: Option<Arc<[IpAddr]>>,
    /// Whether `addresses` may be out of date.
    pub(super) is_address_stale: bool,
    /// Whether the container may have been assigned an address that another container's names still
    /// point to.
    pub(super) may_reuse_address: bool,
    /// The container whose network this one shares, if `addresses` come from there.
    pub(super) network_host: Option<ContainerId>,
    /// The reason why `addresses` are missing.
    pub(super) address_fault: Option<Box<ContainerAddressProblem>>,
    /// The container's published ports, if they are known and may decide the address of its names.
    pub(super) ports: Option<PublishedPorts>,
    /// Whether the container is served only once `ports` are known.
    pub(super) needs_ports: bool,
    /// The state of the container's rows, or `None` if it has none in the table.
    pub(super) served: Option<ServedContainer>,
    pub(super) inspection: ContainerInspectState,
    /// A counter that changes with every event of the container, so that outdated inspection
    /// results can be recognized.
    pub(super) generation: u64,
    /// The time of the last event, in Unix nanoseconds on the engine's clock.
    pub(super) last_event: i64,
}

/// The state of a container's rows in the record table.
#[derive(Debug)]
pub(super) struct ServedContainer {
    /// The container name under which the rows were emitted.
    pub(super) name: Arc<str>,
    /// Whether the records are on standby, that is, served only while no other source provides the
    /// name.
    pub(super) is_standby: bool,
    /// The reason why the records are held, if they are.
    pub(super) hold: Option<HoldReason>,
    /// Whether the container's records must be sent to the record table again.
    pub(super) is_outdated: bool,
    /// The time to withdraw the container's records, or `None` until the container is gone.
    pub(super) until: Option<Instant>,
    /// The container's previous names, whose derived DNS names are still served for a while after a
    /// rename.
    pub(super) former: Vec<FormerContainerName>,
}

/// A previous name of a renamed container, whose derived DNS names are still served for a while.
#[derive(Debug)]
pub(super) struct FormerContainerName {
    pub(super) name: Arc<str>,
    /// The records that the container requested under this name.
    pub(super) records: ContainerRecords,
    /// The time to withdraw the rows.
    pub(super) until: Instant,
}

/// The progress of a container's inspection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ContainerInspectState {
    /// No inspection is needed.
    Idle,
    /// A request is in flight.
    InFlight {
        failures: u32,
        /// The container's change counter at the time of the request, used to recognize an outdated
        /// result.
        generation: u64,
    },
    /// The request was refused; [`RefusedInspectionBackoff`] schedules the retry.
    ///
    /// [`RefusedInspectionBackoff`]: super::refusals::RefusedInspectionBackoff
    Refused,
    /// The inspection request failed and will be retried.
    Waiting {
        failures: u32,
        /// The time of the retry.
        at: Instant,
    },
}

/// The number of consecutive failed inspections after which a problem is reported. With backoff,
/// these attempts take 3 s.
const MAX_FAILURES: u32 = 6;

impl ContainerInspectState {
    /// Returns whether the last request was refused or has failed.
    pub(super) fn has_failed(self) -> bool {
        !matches!(self, Self::Idle | Self::InFlight { failures: 0, .. })
    }
}

impl TrackedContainer {
    pub(super) fn new(name: &str, needs_ports: bool) -> Self {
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
            ports: None,
            needs_ports,
            served: None,
            inspection: ContainerInspectState::Idle,
            generation: 0,
            last_event: 0,
        }
    }

    /// Marks the container as running and discards its previous health status.
    pub(super) fn start(&mut self) {
        self.process = ProcessState::Running;
        self.pending_check = None;
        self.invalidate_address();
        if self.health != HealthStatus::Unchecked {
            self.health = HealthStatus::Unknown;
        }
    }

    /// Marks the container's addresses as stale. The container is inspected again even if that was
    /// refused before, because a second refusal triggers a fetch of the container list, which may
    /// contain the addresses.
    pub(super) fn invalidate_address(&mut self) {
        self.is_address_stale = true;
        if self.inspection == ContainerInspectState::Refused {
            self.inspection = ContainerInspectState::Idle;
        }
    }

    /// Sets the container's name, unless `name` is missing or empty.
    pub(super) fn rename(&mut self, name: Option<&str>) {
        if let Some(name) = name.filter(|name| !name.is_empty() && **name != *self.name) {
            self.name = Arc::from(name);
            self.is_renamed = true;
        }
    }

    /// Returns whether the container's records must be computed, or computed again.
    pub(super) fn lacks_names(&self, config: &DockerConfig) -> bool {
        self.records.is_none()
            || self.is_screening_stale
            || self.is_renamed && config.derived.is_some()
            || config.needs_details() && (self.details.is_none() || self.are_details_stale)
    }

    /// Returns whether the container's names point to its own addresses.
    pub(super) fn has_own_target(&self, config: &DockerConfig) -> bool {
        let records = self.records.as_ref();
        records.is_some_and(|records| records.own_networks(config).is_some())
    }

    /// Returns whether the container runs, and its ports are needed but unknown.
    pub(super) fn lacks_ports(&self, config: &DockerConfig) -> bool {
        let follows_ports = |records: &ContainerRecords| records.follows_ports(config);
        self.needs_ports
            && self.ports.is_none()
            && self.process == ProcessState::Running
            && self.records.as_ref().is_some_and(follows_ports)
    }

    /// Returns whether the container's ports or own addresses are needed but unknown or stale.
    pub(super) fn lacks_address(&self, config: &DockerConfig) -> bool {
        self.has_own_target(config) && (self.addresses.is_none() || self.is_address_stale)
            || matches!(self.ports, Some(PublishedPorts::Own(_))) && self.is_address_stale
            || self.lacks_ports(config)
    }

    /// Returns the container's own addresses, if any of its names point to them.
    pub(super) fn own_addresses(&self) -> Option<&Arc<[IpAddr]>> {
        match &self.ports {
            Some(PublishedPorts::Own(addresses)) => Some(addresses),
            _ => self.addresses.as_ref(),
        }
    }

    /// Returns whether the container is served with the addresses of this host.
    pub(super) fn uses_host(&self) -> bool {
        let own = self.addresses.as_deref().unwrap_or_default();
        self.served.is_some() && self.records.as_ref().is_some_and(|it| it.uses_host(own))
    }

    /// Returns whether the container is known to have no rows to serve.
    pub(super) fn has_no_rows(&self) -> bool {
        self.records
            .as_ref()
            .is_some_and(|records| !records.has_rows())
    }

    /// Returns the problem that keeps a running container from having the right records, if any.
    /// Label errors are not included.
    pub(super) fn fault(&self, id: &ContainerId) -> Option<ContainerProblem> {
        if self.process != ProcessState::Running {
            return None;
        }
        if let ContainerInspectState::InFlight { failures, .. }
        | ContainerInspectState::Waiting { failures, .. } = self.inspection
            && failures >= MAX_FAILURES
        {
            let name = Arc::clone(&self.name);
            return Some(ContainerProblem::Inspection { name });
        }
        Some(ContainerProblem::Address {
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

    /// Returns whether the container should be served.
    pub(super) fn is_eligible(&self, config: &DockerConfig) -> bool {
        let has_rows = self
            .records
            .as_ref()
            .is_some_and(ContainerRecords::has_rows);
        let is_located = self.addresses.is_some() || !self.has_own_target(config);
        has_rows
            && is_located
            && !self.lacks_ports(config)
            && match self.process {
                ProcessState::Running => {
                    !config.settings.healthy_only
                        || matches!(self.health, HealthStatus::Healthy | HealthStatus::Unchecked)
                }
                ProcessState::Restarting => self.is_kept_restarting(config),
                ProcessState::Created | ProcessState::Ended | ProcessState::Stopped => {
                    self.is_kept_stopped(config)
                }
                ProcessState::Removed => false,
            }
    }

    /// Returns whether the names stay after a stop until the container is removed. They never do if
    /// they point to its own address, which the engine reassigns.
    fn is_kept_stopped(&self, config: &DockerConfig) -> bool {
        config.settings.keeps_stopped && !self.has_own_target(config)
    }

    /// Returns whether a stopped container needs an inspection to find the names that it keeps.
    pub(super) fn lacks_kept_names(&self, config: &DockerConfig) -> bool {
        !matches!(self.process, ProcessState::Running | ProcessState::Removed)
            && self.is_kept_stopped(config)
            && config.needs_details()
            && self.details.is_none()
    }

    /// Returns whether the names stay while the container is restarted or replaced. They do not if
    /// `healthy_only` applies to it or the linger time is zero.
    pub(super) fn is_kept_restarting(&self, config: &DockerConfig) -> bool {
        let may_be_unhealthy =
            !config.settings.healthy_only || self.health == HealthStatus::Unchecked;
        may_be_unhealthy && !config.settings.linger.is_zero()
    }

    /// Requests an inspection if needed information is missing, or if `is_overdue` says that the
    /// linger time has ended.
    pub(super) fn inspect_if_needed(
        &mut self,
        id: &ContainerId,
        config: &DockerConfig,
        is_overdue: bool,
        now: Instant,
        actions: &mut ContainerInventoryActions,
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
                    || config.settings.healthy_only && lacks_health
            }
            ProcessState::Ended => self.is_kept_restarting(config) && !self.is_kept_stopped(config),
            ProcessState::Created
            | ProcessState::Restarting
            | ProcessState::Stopped
            | ProcessState::Removed => false,
        };
        if !is_wanted && !is_overdue && !self.lacks_kept_names(config) {
            self.inspection = ContainerInspectState::Idle;
            return;
        }
        let failures = match self.inspection {
            ContainerInspectState::Idle => 0,
            ContainerInspectState::Waiting { failures, at } if at <= now => failures,
            ContainerInspectState::InFlight { .. }
            | ContainerInspectState::Waiting { .. }
            | ContainerInspectState::Refused => {
                return;
            }
        };
        let generation = self.generation;
        self.inspection = ContainerInspectState::InFlight {
            failures,
            generation,
        };
        actions.inspect.push(ContainerInspectRequest {
            id: Arc::clone(id),
            generation,
        });
    }
}
