//! The facts about the containers and services of an engine, kept current from its events, lists and
//! inspections. It does no I/O and reads no clock.
//!
//! There are two lists. One has the containers that run or were created, and corrects missed events
//! every minute. The other has the stopped ones. It may be long or fail, so it runs beside the first.
//!
//! Events keep arriving while a list is being fetched, and are applied immediately. A list is a
//! snapshot from some moment between request and response, so it is ignored for containers that had
//! an event in that window: such an event is either newer than the snapshot or agrees with it. The
//! same holds for inspections.
//!
//! Events mention neither ports nor networks, and none announces a restart. So a container is
//! inspected when it has started and when it has exited. A list takes the place of inspections that
//! fail, and of those for a burst of starts.

mod container;
mod events;
mod index;
mod inspections;
mod lists;
mod pending_check;
mod proxies;
mod refusals;
pub(crate) mod stopped_lists;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use self::container::{InspectionState, MirroredContainer};
use self::index::MirrorIndex;
use self::lists::ListRequest;
use self::proxies::MirroredProxies;
use self::refusals::RefusedInspectionBackoff;
use self::stopped_lists::PendingStoppedList;
use crate::facts::network::{ContainerNetworks, LanNetworks};
use crate::facts::{ContainerFacts, ContainerId, ProcessState, WorkloadKind};

/// The copy of an engine's state.
#[derive(Debug, Default)]
pub(crate) struct EngineMirror {
    needs: MirrorNeeds,
    /// The containers, including those that were removed since the last list.
    containers: BTreeMap<ContainerId, MirroredContainer>,
    services: BTreeMap<ContainerId, Arc<ContainerFacts>>,
    index: MirrorIndex,
    pub(crate) lan_networks: LanNetworks,
    pub(crate) proxies: MirroredProxies,
    /// The running containers that share the network of another one.
    sharing: BTreeSet<ContainerId>,
    /// The times at which containers may need an inspection.
    deadlines: BTreeSet<(Instant, ContainerId)>,
    /// The period in which inspections were deferred, while any is.
    deferred: Option<DeferralPeriod>,
    refusals: RefusedInspectionBackoff,
    /// The number of events so far, including missed ones that a list has revealed.
    generation: u64,
    pending_list: Option<ListRequest>,
    pending_stopped_list: Option<PendingStoppedList>,
    /// The time of the engine's last response about containers, and about services.
    pub(crate) responded_at: BTreeMap<WorkloadKind, Instant>,
    /// The name of the first container, and of the first service, that exceeds the limit.
    pub(crate) first_ignored: BTreeMap<WorkloadKind, Arc<str>>,
}

/// The times at which the first and the latest inspection was deferred.
#[derive(Clone, Copy, Debug)]
struct DeferralPeriod {
    first: Instant,
    latest: Instant,
}

/// The facts that are worth a request, beyond those that the list of containers shows.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct MirrorNeeds {
    /// The variables, host names and aliases of running containers. Otherwise they are not kept.
    pub(crate) details: bool,
    /// The same details of stopped containers.
    pub(crate) stopped_details: bool,
    /// The changes of aliases.
    pub(crate) aliases: bool,
    /// The exact health of running containers.
    pub(crate) health: bool,
    /// The ports that stopped containers take when they start.
    pub(crate) bindings: bool,
    /// The macvlan and ipvlan networks.
    pub(crate) lan_networks: bool,
}

/// The result of an input to the mirror.
#[derive(Debug, Default)]
pub(crate) struct MirrorUpdate {
    /// The containers and services whose facts have changed.
    pub(crate) changed: BTreeSet<ContainerId>,
    pub(crate) inspect: Vec<ContainerInspectRequest>,
    /// Whether to fetch the container list as soon as possible.
    pub(crate) relist: bool,
    /// Whether a list has shown a running container that no event had announced.
    pub(crate) has_missed_start: bool,
}

/// A request to inspect one container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ContainerInspectRequest {
    pub(crate) id: ContainerId,
    /// Whether it only reads the ports of a stopped container or the details of a proxy, for which no name waits.
    pub(crate) is_background: bool,
    generation: u64,
}

/// The worth of keeping an exited container. The lowest is forgotten first.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RetentionRank {
    /// A pile of finished jobs must not displace a service that was stopped before them.
    may_start_again: bool,
    /// The mirror's generation at the last event, or zero if the container was only listed.
    last_event: u64,
    created: Option<i64>,
}

pub(crate) const MAX_CONTAINERS: usize = 65_536;

/// Maximum length of a chain of containers that each share the network of the next.
const MAX_SHARING_DEPTH: usize = 4;

impl EngineMirror {
    pub(crate) fn new(needs: MirrorNeeds) -> Self {
        Self {
            needs,
            ..Self::default()
        }
    }

    /// Returns the facts of a container or service, if it exists.
    pub(crate) fn get(&self, id: &str) -> Option<&Arc<ContainerFacts>> {
        self.containers
            .get(id)
            .map(|container| &container.facts)
            .filter(|facts| facts.process != ProcessState::Removed)
            .or_else(|| self.services.get(id))
    }

    /// Returns whether the engine has said all about a container that its names depend on, or that
    /// it was removed.
    pub(crate) fn has_reported(&self, id: &str) -> bool {
        match self.get(id) {
            Some(facts) => facts.details.is_some() || !self.needs.stopped_details,
            None => self.containers.contains_key(id),
        }
    }

    /// Returns whether the ports of a stopped container are still to be inspected.
    pub(crate) fn awaits_bindings(&self) -> bool {
        !self.index.lacking_bindings.is_empty()
    }

    pub(crate) fn retention_rank(&self, id: &str) -> Option<RetentionRank> {
        let container = self.containers.get(id)?;
        Some(RetentionRank {
            may_start_again: !container.facts.is_job(),
            last_event: container.generation,
            created: container.facts.created,
        })
    }

    /// Forgets pending requests, because a new connection will repeat them. Events may have been
    /// missed in the meantime.
    pub(crate) fn forget_requests(&mut self) {
        self.pending_list = None;
        self.pending_stopped_list = None;
        self.refusals = RefusedInspectionBackoff::default();
        for container in self.containers.values_mut() {
            container.inspection = InspectionState::Idle;
            container.obstacle = None;
            container.exited_at = None;
            container.is_stale |= self.needs.aliases;
            self.index.update(container, self.needs);
        }
    }

    /// Applies `change` to a container and its facts, and then requests an inspection if one is needed.
    /// An unknown container counts as removed.
    fn edit(
        &mut self,
        id: &ContainerId,
        now: Instant,
        update: &mut MirrorUpdate,
        change: impl FnOnce(&mut MirroredContainer, &mut ContainerFacts),
    ) {
        let is_new = !self.containers.contains_key(id);
        let container = self
            .containers
            .entry(Arc::clone(id))
            .or_insert_with(|| MirroredContainer::new(id));
        let mut facts = ContainerFacts::clone(&container.facts);
        let concerned_proxies = container.concerns_proxies();
        let awaited_details = container.awaits_proxy_details();
        change(container, &mut facts);

        if is_new && self.containers.len() > MAX_CONTAINERS {
            self.containers.remove(id);
            self.first_ignored
                .entry(WorkloadKind::Container)
                .or_insert(facts.name);
            return;
        }

        let Some(container) = self.containers.get_mut(id) else {
            return;
        };
        if facts.is_running() && facts.network_host.is_some() {
            self.sharing.insert(Arc::clone(id));
        } else {
            self.sharing.remove(id);
        }

        self.proxies.admit(&mut facts);

        let before = Arc::clone(&container.facts);
        update
            .inspect
            .extend(container.update(facts, self.needs, now));
        self.index.update(container, self.needs);
        if container.inspection == InspectionState::Deferred {
            let first = self.deferred.map_or(now, |period| period.first);
            self.deferred = Some(DeferralPeriod { first, latest: now });
        }
        let has_changed = is_new || !Arc::ptr_eq(&before, &container.facts);
        if has_changed {
            update.changed.insert(Arc::clone(&before.id));
        }
        if concerned_proxies || container.concerns_proxies() {
            self.proxies.has_changed |=
                has_changed || awaited_details != container.awaits_proxy_details();
        }
    }

    /// Copies the networks of containers to those that share them.
    fn share_networks(&mut self, now: Instant, update: &mut MirrorUpdate) {
        for id in self.sharing.clone() {
            let Some(sharer) = self.get(&id) else {
                continue;
            };
            let owner = self.network_owner(sharer);
            let networks = match owner {
                Some(owner) => owner.networks.clone(),
                None => Some(ContainerNetworks::default()),
            };
            if let Some(owner) = owner
                && sharer.proxy.is_some()
            {
                let owner = Arc::clone(&owner.id);
                self.edit(&owner, now, update, |container, _| {
                    container.owns_proxy_network = true;
                });
            }
            self.edit(&id, now, update, |_, facts| facts.networks = networks);
        }
    }

    /// Returns the container at the end of a chain of shared networks, unless one in the chain does not run.
    pub(crate) fn network_owner<'a>(
        &'a self,
        mut owner: &'a ContainerFacts,
    ) -> Option<&'a ContainerFacts> {
        for _ in 0..=MAX_SHARING_DEPTH {
            let Some(host) = owner.network_host.as_deref() else {
                return Some(owner);
            };
            let mut all = self.containers.values().map(|container| &container.facts);
            match self
                .get(host)
                .or_else(|| all.find(|facts| *facts.name == *host))
            {
                Some(next) if next.is_running() => owner = next,
                _ => break,
            }
        }
        None
    }
}
