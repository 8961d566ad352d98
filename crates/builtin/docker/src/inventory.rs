//! Tracks the containers of one engine and derives their changes to the record table.
//!
//! This is a pure state machine: events, lists, inspections and time go in, changes and requests
//! come out. It does no I/O and reads no clock. This file holds the state; [`events`], [`lists`],
//! [`inspections`] and [`timers`] each handle one kind of input.
//!
//! Two facts about a container are kept apart: whether it *should* be served (it is running or
//! restarting, is healthy enough and has names) and whether it *is* (its rows are in the table).
//! [`ContainerInventory::reconcile`] reconciles the second with the first, with one delay: rows
//! outlive their container by the [`linger`] time, or until one of the [`replacements`] starts.
//! Meanwhile they are [held](portolan_table::RecordRow::held).
//!
//! ```text
//!            start                       stop, die, destroy,
//!           (healthy)                    gone from the list
//!  absent ------------> served --------------------------> lingering
//!    ^                    ^                                    |  |
//!    |                    +------------ start (healthy) -------+  |
//!    +----------------------- linger is over ---------------------+
//! ```
//!
//! A restarting container keeps its rows, and so does a stopped one if that is configured. After
//! the linger time the rows are on standby: any other container with the same names takes
//! precedence. No event announces a restart, so a `die` event is followed by an inspection.
//!
//! Events keep arriving while a list is being fetched, and are applied immediately. A list is a
//! snapshot from some moment between request and response, so it is ignored for containers that had
//! an event in that window: such an event is either newer than the snapshot or agrees with it. The
//! same holds for inspections. A `die` event arrives before the engine's state reflects it: see
//! [`RecentContainerExits`].
//!
//! If names point to a container's own address, another container may be assigned that address
//! while they linger. They are then removed immediately ([`ReleasedAddresses`]).

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use portolan_proto::Name;
use portolan_table::HoldReason;

use self::clashes::NameClashDetector;
use self::container::{ContainerInspectState, TrackedContainer};
use self::limits::MAX_CONTAINERS;
use self::mislabeled::MislabeledContainers;
use self::placement::SecondAddresses;
use self::recent_exits::RecentContainerExits;
use self::refusals::RefusedInspectionBackoff;
use self::released_addresses::ReleasedAddresses;
use self::replacements::PendingReplacements;
use self::services::ServiceInventory;
use self::unused_networks::UnusedNetworks;
use crate::config::DockerConfig;
use crate::engine::endpoint::EngineEndpoint;
use crate::facts::ContainerId;
use crate::facts::details::ContainerDetails;
use crate::facts::network::LanNetworks;
use crate::naming::labels;
use crate::naming::names::PackedNames;
use crate::source::probe_policy::HealthProbePolicy;

mod actions;
mod addresses;
mod clashes;
mod container;
mod emitter;
mod events;
mod faults;
mod inspections;
mod limits;
mod linger;
mod lists;
mod mislabeled;
mod naming;
mod pending_check;
mod placement;
mod recent_exits;
mod refusals;
mod released_addresses;
mod replacements;
mod services;
mod serving;
mod timers;
mod unused_networks;

pub(crate) use actions::{ContainerInspectRequest, ContainerInventoryActions, NameChangeNotice};
pub(crate) use faults::{ContainerAddressProblem, ContainerProblem, LabelDiagnostics};
pub(crate) use linger::EngineAbsence;

/// The state machine that tracks the containers and services of one engine.
#[derive(Debug)]
pub(crate) struct ContainerInventory {
    config: Arc<DockerConfig>,
    host_ips: Vec<IpAddr>,
    second: SecondAddresses,
    pub(crate) lan_networks: LanNetworks,
    /// The containers that are running or whose rows are in the table. Boxed because the nodes of
    /// the map are half empty.
    containers: BTreeMap<ContainerId, Box<TrackedContainer>>,
    services: ServiceInventory,
    /// The times at which containers must be re-evaluated.
    deadlines: BTreeSet<(Instant, ContainerId)>,
    /// The time of the engine's last response to a list request or an inspection.
    responded_at: Option<Instant>,
    /// The containers whose linger time is over, and whose names stay until the engine responds.
    overdue: BTreeSet<ContainerId>,
    /// The containers that had an event since the pending list was requested, or `None` if no list
    /// is pending.
    touched: Option<BTreeSet<ContainerId>>,
    /// Containers that have just ended.
    ended: RecentContainerExits,
    pub(crate) replacements: PendingReplacements,
    /// Containers that had a problem when their records were last reconciled with their state.
    faulty: BTreeSet<ContainerId>,
    /// Containers that are served with the addresses of this host.
    host_users: BTreeSet<ContainerId>,
    /// The name of the first container since the last container list that was ignored because
    /// `MAX_CONTAINERS` was reached.
    first_ignored: Option<Arc<str>>,
    /// Containers that have bad labels.
    mislabeled: MislabeledContainers,
    /// Detects pattern-derived DNS names that services of two Compose projects share.
    clashes: NameClashDetector,
    /// Configured target networks that no container is connected to.
    unused_networks: UnusedNetworks,
    /// Addresses that names still point to although their containers have released them.
    released_addresses: ReleasedAddresses,
    /// The retry schedule for refused inspections.
    refusals: RefusedInspectionBackoff,
    /// A counter that increases with every update and supplies the generation numbers of
    /// containers.
    generation: u64,
    /// The total number of names of served containers.
    name_count: usize,
    served_count: usize,
}

impl ContainerInventory {
    pub(crate) fn new(config: Arc<DockerConfig>) -> Self {
        let host_ips = config.host_ips.borrow().clone();
        let unused_networks = UnusedNetworks::new(config.settings.own_networks.as_deref());
        Self {
            services: ServiceInventory::new(&config),
            second: SecondAddresses::new(&config),
            lan_networks: LanNetworks::default(),
            config,
            host_ips,
            containers: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            responded_at: None,
            overdue: BTreeSet::new(),
            touched: None,
            ended: RecentContainerExits::default(),
            replacements: PendingReplacements::default(),
            faulty: BTreeSet::new(),
            host_users: BTreeSet::new(),
            first_ignored: None,
            mislabeled: MislabeledContainers::default(),
            clashes: NameClashDetector::default(),
            unused_networks,
            released_addresses: ReleasedAddresses::default(),
            refusals: RefusedInspectionBackoff::default(),
            generation: 0,
            name_count: 0,
            served_count: 0,
        }
    }

    /// Returns the number of served containers.
    pub(crate) fn container_count(&self) -> usize {
        self.served_count
    }

    /// Returns the number of served names, summed over containers and services.
    pub(crate) fn name_count(&self) -> usize {
        self.name_count + self.services.name_count()
    }

    /// Returns the number of running containers and services with invalid labels.
    pub(crate) fn mislabeled_count(&self) -> usize {
        self.mislabeled.count() + self.services.mislabeled_count()
    }

    /// Returns whether a container or service is served with the addresses of this host.
    pub(crate) fn uses_host(&self) -> bool {
        !self.host_users.is_empty() || self.services.uses_host()
    }

    /// Returns whether no address of this host has been detected, which is reported on its own.
    pub(crate) fn lacks_host_address(&self) -> bool {
        self.host_ips.is_empty() && !self.config.settings.host_is_public()
    }

    /// Drops the notices that should not be logged. A DNS name is reported as stopped only if no
    /// container of this engine still has it, so a replaced container produces no stop notice.
    pub(crate) fn filter_notices(
        &self,
        mut notices: Vec<NameChangeNotice>,
    ) -> Vec<NameChangeNotice> {
        let stopped = notices.iter().filter_map(|notice| match notice {
            NameChangeNotice::Stopped { hostnames, .. } => Some(hostnames),
            _ => None,
        });
        let mut gone: BTreeSet<Name> = stopped.flat_map(PackedNames::iter).collect();
        if gone.is_empty() {
            return notices;
        }
        let served = self.containers.values().filter(|it| it.served.is_some());
        for records in served.filter_map(|container| container.records.as_ref()) {
            for name in records.names().wires() {
                gone.remove(name);
            }
        }
        notices.retain_mut(|notice| {
            let NameChangeNotice::Stopped { hostnames, .. } = notice else {
                return true;
            };
            let left: Vec<Name> = hostnames.iter().filter(|it| gone.contains(it)).collect();
            *hostnames = PackedNames::new(&left);
            !left.is_empty()
        });
        notices
    }

    /// Forgets pending requests to the engine, because a new connection will repeat them.
    /// Containers may have joined networks in the meantime.
    pub(crate) fn forget_requests(&mut self) {
        self.touched = None;
        self.ended = RecentContainerExits::default();
        self.refusals = RefusedInspectionBackoff::default();
        let has_aliases = self.config.has_aliases();
        for container in self.containers.values_mut() {
            container.inspection = ContainerInspectState::Idle;
            container.are_details_stale |= has_aliases;
        }
    }

    /// Returns the health check that a container or service requests, and the policy for which
    /// addresses it may probe.
    pub(crate) fn requested_check(
        &self,
        id: &str,
    ) -> Option<(&labels::HealthCheckLabel, HealthProbePolicy<'_>)> {
        let container = self.containers.get(id);
        let records = container.and_then(|it| it.records.as_ref());
        let check = records.or_else(|| self.services.records(id))?.check()?;
        let own = container.and_then(|it| it.addresses.as_deref());
        let reach = HealthProbePolicy {
            host_ips: &self.host_ips,
            public: self
                .config
                .settings
                .host_is_public()
                .then(|| *self.config.public.borrow()),
            container: own.unwrap_or_default(),
            is_local: matches!(self.config.endpoint, EngineEndpoint::Unix(_)),
            allows_any_host: self.config.settings.checks_anywhere,
        };
        Some((check, reach))
    }

    /// Returns the time until which a stopped container or service keeps its DNS records, or `None`
    /// if no withdrawal is scheduled.
    pub(crate) fn lingers_until(&self, id: &str) -> Option<Instant> {
        match self.containers.get(id) {
            Some(container) => {
                let served = container.served.as_ref()?;
                served
                    .until
                    .filter(|_| served.hold != Some(HoldReason::Replacement))
            }
            None => self.services.lingers_until(id),
        }
    }

    /// Returns the details of the containers whose names depend on an inspection.
    pub(crate) fn details(&self) -> BTreeMap<ContainerId, Arc<ContainerDetails>> {
        let containers = self.containers.iter();
        containers
            .filter_map(|(id, container)| Some((Arc::clone(id), container.details.clone()?)))
            .collect()
    }

    /// Records that an event mentioned the container, so that older lists and inspections are
    /// ignored for it.
    fn touch(&mut self, id: &ContainerId) {
        if let Some(touched) = &mut self.touched
            && touched.len() < MAX_CONTAINERS
        {
            touched.insert(Arc::clone(id));
        }
        if let Some(container) = self.containers.get_mut(id) {
            self.generation += 1;
            container.generation = self.generation;
        }
    }

    /// Returns the container `id`, inserting it if necessary. Returns `None` if `MAX_CONTAINERS` is
    /// reached.
    fn entry(&mut self, id: &ContainerId, name: &str) -> Option<&mut TrackedContainer> {
        if !self.containers.contains_key(id) {
            if self.containers.len() >= MAX_CONTAINERS {
                self.first_ignored.get_or_insert_with(|| Arc::from(name));
                return None;
            }
            let container = TrackedContainer::new(name, self.needs_ports());
            self.containers.insert(Arc::clone(id), Box::new(container));
        }
        self.containers.get_mut(id).map(Box::as_mut)
    }
}

#[cfg(test)]
mod tests;
