//! The containers of one engine, and what the table is told about them.
//!
//! A pure state machine: events, lists, inspections and time go in, changes
//! and requests come out. It does no I/O and reads no clock.
//! This file has the state; [`events`], [`lists`], [`inspections`] and [`timers`]
//! each take one kind of input.
//!
//! Two facts about a container are kept apart: whether it *should* be served
//! (it runs or is about to, is healthy enough and has names) and whether it *is* (the table
//! has its rows). [`Inventory::settle`] brings the second in line with the
//! first, with one delay: rows outlive their container by the linger time.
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
//! A container that its engine is about to start again keeps its rows, and a stopped one
//! where that is wanted. After the linger time they are on standby: another one that has
//! its names has them alone. No event says that a container is about to start again; its
//! death is followed by an inspection.
//!
//! Events go on arriving while a list is being fetched, and are obeyed at
//! once. A list is a picture of a moment between its request and its arrival,
//! so it has no say about the containers that an event has spoken of in
//! between: such an event is either younger than the picture or agrees with
//! it. The same goes for inspections. Of a death an event speaks too early: see [`Ended`].
//!
//! Where names point to the own address of a container, another one may get that while
//! they linger: then they go at once ([`Vacant`]).

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use portolan_proto::Name;

use self::clashes::NameClashDetector;
use self::container::InspectionState;
use self::container::TrackedContainer;
use self::limits::MAX_CONTAINERS;
use self::mislabeled::MislabeledContainers;
use self::recent_exits::RecentExits;
use self::refusals::RefusalBackoff;
use self::released_addresses::ReleasedAddresses;
use self::services::ServiceInventory;
use self::unused_networks::UnusedNetworks;
use crate::config::DockerConfig;
use crate::endpoint::EngineEndpoint;
use crate::labels;
use crate::model::ContainerId;
use crate::names::PackedNames;
use crate::probe_policy::ProbePolicy;

mod actions;
mod addresses;
mod clashes;
mod container;
mod emitter;
mod events;
mod faults;
mod inspections;
mod limits;
mod lists;
mod mislabeled;
mod naming;
mod pending_check;
mod recent_exits;
mod refusals;
mod released_addresses;
mod services;
mod serving;
mod timers;
mod unused_networks;

pub(crate) use actions::InspectionRequest;
pub(crate) use actions::InventoryActions;
pub(crate) use actions::ServingNotice;
pub(crate) use faults::{AddressProblem, InventoryProblem, LabelDiagnostics};

/// The containers of one engine.
#[derive(Debug)]
pub(crate) struct ContainerInventory {
    /// What is wanted.
    config: Arc<DockerConfig>,
    /// The addresses of this host, as they are now.
    host_ips: Vec<IpAddr>,
    /// Containers that run, or whose rows are in the table.
    /// Each in a piece of its own: nodes of the map are half empty.
    containers: BTreeMap<ContainerId, Box<TrackedContainer>>,
    /// The services of the swarm.
    services: ServiceInventory,
    /// When to look at which container again.
    deadlines: BTreeSet<(Instant, ContainerId)>,
    /// Containers that events spoke of since the list under way was asked for.
    touched: Option<BTreeSet<ContainerId>>,
    /// Containers that have just ended.
    ended: RecentExits,
    /// Containers that had a fault when they were last settled.
    faulty: BTreeSet<ContainerId>,
    /// Containers that are served with the addresses of this host.
    host_users: BTreeSet<ContainerId>,
    /// The first container since the last list that was not followed, because there are too many.
    first_ignored: Option<Arc<str>>,
    /// Containers that have bad labels.
    mislabeled: MislabeledContainers,
    /// Names that services of two projects have.
    clashes: NameClashDetector,
    /// Networks that names are to point into, and that no container is in.
    unused_networks: UnusedNetworks,
    /// Addresses that names point to, and that their containers have left.
    released_addresses: ReleasedAddresses,
    /// When to ask again where inspections are refused.
    refusals: RefusalBackoff,
    /// Counts what was learned; numbers the generations of containers.
    generation: u64,
    /// Sum of the names served.
    name_count: usize,
    /// Number of containers served.
    served_count: usize,
}

// === impl Inventory ===

impl ContainerInventory {
    /// An engine without containers.
    pub(crate) fn new(config: Arc<DockerConfig>) -> Self {
        let host_ips = config.host_ips.borrow().clone();
        let unused_networks = UnusedNetworks::new(config.own_networks.as_deref());
        Self {
            services: ServiceInventory::new(&config),
            config,
            host_ips,
            containers: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            touched: None,
            ended: RecentExits::default(),
            faulty: BTreeSet::new(),
            host_users: BTreeSet::new(),
            first_ignored: None,
            mislabeled: MislabeledContainers::default(),
            clashes: NameClashDetector::default(),
            unused_networks,
            released_addresses: ReleasedAddresses::default(),
            refusals: RefusalBackoff::default(),
            generation: 0,
            name_count: 0,
            served_count: 0,
        }
    }

    /// How many containers are served.
    pub(crate) fn container_count(&self) -> usize {
        self.served_count
    }

    /// How many names are served, counted once a container or service.
    pub(crate) fn name_count(&self) -> usize {
        self.name_count + self.services.name_count()
    }

    /// How many running containers and services have labels that cannot be used.
    pub(crate) fn mislabeled_count(&self) -> usize {
        self.mislabeled.count() + self.services.mislabeled_count()
    }

    /// Returns whether a container or service is served with the addresses of this host.
    pub(crate) fn uses_host(&self) -> bool {
        !self.host_users.is_empty() || self.services.uses_host()
    }

    /// What people want to know of these notices: a name is gone once no container
    /// here has it, and one that was only replaced has nothing to tell.
    pub(crate) fn filter_notices(&self, mut notices: Vec<ServingNotice>) -> Vec<ServingNotice> {
        let stopped = notices.iter().filter_map(|notice| match notice {
            ServingNotice::Stopped { hostnames, .. } => Some(hostnames),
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
            let ServingNotice::Stopped { hostnames, .. } = notice else {
                return true;
            };
            let left: Vec<Name> = hostnames.iter().filter(|it| gone.contains(it)).collect();
            *hostnames = PackedNames::new(&left);
            !left.is_empty()
        });
        notices
    }

    /// Forgets what was asked for: another connection is to answer it. Meanwhile containers
    /// may have entered networks.
    pub(crate) fn forget_requests(&mut self) {
        self.touched = None;
        self.ended = RecentExits::default();
        self.refusals = RefusalBackoff::default();
        let has_aliases = self.config.has_aliases();
        for container in self.containers.values_mut() {
            container.inspection = InspectionState::Idle;
            container.are_details_stale |= has_aliases;
        }
    }

    /// The check that a container or service asks for, and where it may go.
    pub(crate) fn requested_check(
        &self,
        id: &str,
    ) -> Option<(&labels::LabelCheck, ProbePolicy<'_>)> {
        let container = self.containers.get(id);
        let records = container.and_then(|it| it.records.as_ref());
        let check = records.or_else(|| self.services.records(id))?.check()?;
        let own = container.and_then(|it| it.addresses.as_deref());
        let reach = ProbePolicy {
            host_ips: &self.host_ips,
            public: self
                .config
                .host_is_public
                .then(|| *self.config.public.borrow()),
            container: own.unwrap_or_default(),
            is_local: matches!(self.config.endpoint, EngineEndpoint::Unix(_)),
            allows_any_host: self.config.checks_anywhere,
        };
        Some((check, reach))
    }

    /// Until when the rows of a container stay that has lost its process.
    pub(crate) fn lingers_until(&self, id: &str) -> Option<Instant> {
        match self.containers.get(id) {
            Some(container) => container.served.as_ref()?.until,
            None => self.services.lingers_until(id),
        }
    }

    /// Notes that an event spoke of a container.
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

    /// The container `id`, made known if need be.
    fn entry(&mut self, id: &ContainerId, name: &str) -> Option<&mut TrackedContainer> {
        if !self.containers.contains_key(id) {
            if self.containers.len() >= MAX_CONTAINERS {
                self.first_ignored.get_or_insert_with(|| Arc::from(name));
                return None;
            }
            self.containers
                .insert(Arc::clone(id), Box::new(TrackedContainer::new(name)));
        }
        self.containers.get_mut(id).map(Box::as_mut)
    }
}

#[cfg(test)]
mod tests;
