//! Keeps a [`Verdict`] for each container and service of one engine, and works out what differs when
//! one changes.
//!
//! This is a pure state machine: events, lists, inspections and time go in, changes and requests
//! come out. It does no I/O and reads no clock.
//!
//! This crate does not use the shared [`Inventory`](portolan_source::Inventory), which would keep a second copy
//! of all rows, and knows nothing of the verdicts on which their holds depend. The task in
//! [`source`](crate::source) does use the shared `RowSender` and `ItemStore`.

pub(crate) mod actions;
pub(crate) mod admission;
mod clashes;
pub(crate) mod faults;
mod images;
mod index;
mod judging;
mod name_index;
mod network_index;
mod proxy_networks;
mod stopped;
#[cfg(test)]
mod tests;
mod totals;
mod unused_networks;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use portolan_proto::Name;
use portolan_source::Item;
use portolan_table::LoadState;

use self::actions::ContainerInventoryActions;
use self::admission::{MAX_RECOVERY_LISTS, MemoryRefusal};
use self::clashes::NameClashDetector;
use self::index::VerdictIndex;
use self::name_index::NameIndex;
use self::network_index::NetworkIndex;
use self::proxy_networks::ProxyDeadlines;
use self::totals::InventoryTotals;
use self::unused_networks::UnusedNetworks;
use crate::config::DockerConfig;
use crate::engine::endpoint::EngineEndpoint;
use crate::engine::image_cache::ImageCache;
use crate::engine::mirror::{ContainerInspectRequest, EngineMirror, MirrorUpdate};
use crate::engine::requests::stopped_lists::StoppedListState;
use crate::facts::event::ContainerEvent;
use crate::facts::{ContainerFacts, ContainerId, ContainerInspectResult, WorkloadKind};
use crate::naming::labels::HealthCheckLabel;
use crate::snapshot::{EngineAddresses, EngineSnapshot, PortSelection};
use crate::source::probe_policy::HealthProbePolicy;
use crate::verdict::hold::{EngineAbsence, Hold};
use crate::verdict::location::HostState;
use crate::verdict::state::RowState;
use crate::verdict::{Served, Verdict};

/// The mirror of one engine, and the verdicts that follow from it.
#[derive(Debug)]
pub(crate) struct ContainerInventory {
    config: Arc<DockerConfig>,
    service_config: DockerConfig,
    pub(crate) mirror: EngineMirror,
    pub(crate) images: ImageCache,
    host: HostState,
    /// The verdicts of all that the mirror has, and of the containers whose rows outlive them.
    verdicts: BTreeMap<ContainerId, Arc<Verdict>>,
    /// The kinds of which the engine has reported all that the names of running ones depend on.
    listed: BTreeSet<WorkloadKind>,
    /// The best outcome that a list of stopped containers has had.
    best_stopped_list: StoppedListState,
    is_away: bool,
    index: VerdictIndex,
    by_name: NameIndex,
    by_network: NetworkIndex,
    /// The first running container that did not fit into the memory since the last list began.
    pub(crate) refused_running: Option<MemoryRefusal>,
    /// The first stopped container that did not fit since the last list of all of them began.
    pub(crate) refused_stopped: Option<MemoryRefusal>,
    /// The first service of the last list that did not fit.
    pub(crate) refused_service: Option<MemoryRefusal>,
    /// The number of lists that may still bring back containers from before a restart.
    recovery_lists_left: u32,
    pub(crate) totals: InventoryTotals,
    clashes: NameClashDetector,
    unused_networks: UnusedNetworks,
    proxy_deadlines: ProxyDeadlines,
}

impl ContainerInventory {
    pub(crate) fn new(config: Arc<DockerConfig>) -> Self {
        let host = HostState {
            addresses: config.target_addresses(),
            detected: config.detected_ips.borrow().clone(),
            second: config.second_ips.borrow().clone(),
            ..HostState::default()
        };
        Self {
            service_config: config.for_services(),
            mirror: EngineMirror::new(config.mirror_needs()),
            images: ImageCache::default(),
            unused_networks: UnusedNetworks::new(config.settings.own_networks.as_deref()),
            config,
            host,
            verdicts: BTreeMap::new(),
            listed: BTreeSet::new(),
            best_stopped_list: StoppedListState::default(),
            is_away: false,
            index: VerdictIndex::default(),
            by_name: NameIndex::default(),
            by_network: NetworkIndex::default(),
            refused_running: None,
            refused_stopped: None,
            refused_service: None,
            recovery_lists_left: 0,
            totals: InventoryTotals::default(),
            clashes: NameClashDetector::default(),
            proxy_deadlines: ProxyDeadlines::default(),
        }
    }

    /// Takes over the rows of the watcher that this one replaces.
    pub(crate) fn inherit(
        &mut self,
        previous: &EngineSnapshot,
        now: Instant,
    ) -> ContainerInventoryActions {
        let mut actions = ContainerInventoryActions::default();
        for verdict in &previous.verdicts {
            let mut verdict = Verdict::clone(verdict);
            if let Some(served) = &mut verdict.served {
                served.is_inherited = true;
                served.rows.desired = Vec::new();
                self.judge_after(&verdict, now, &mut actions);
            }
        }
        actions
    }

    /// Serves rows from the store in the place of earlier ones, for the containers that have no others.
    pub(crate) fn restore(&mut self, stored: Vec<Item>, now: Instant) -> ContainerInventoryActions {
        self.recovery_lists_left = MAX_RECOVERY_LISTS;
        let is_stored = |verdict: &Verdict| verdict.hold().is_some_and(Hold::is_stored);
        let mut restored: BTreeMap<_, _> = self
            .verdicts
            .iter()
            .filter(|(_, verdict)| is_stored(verdict))
            .map(|(id, verdict)| (Arc::clone(id), verdict.without_rows()))
            .collect();

        for item in stored {
            let id = &item.source.id;
            let has_newer_rows = self
                .verdicts
                .get(id)
                .is_some_and(|known| known.served.is_some() && !is_stored(known));
            if item.rows.is_empty() || has_newer_rows {
                continue;
            }

            let verdict = restored.entry(Arc::clone(id)).or_insert_with(|| Verdict {
                kind: WorkloadKind::of(&item.source),
                id: Arc::clone(id),
                name: Arc::clone(&item.source.name),
                ..Verdict::default()
            });
            let served = verdict
                .served
                .get_or_insert_with(|| Box::new(Served::stored(item.source.facts().state, now)));
            if item.layer == self.config.layer {
                served.rows.explicit.extend(item.rows);
            } else {
                served.rows.derived.extend(item.rows);
            }
        }

        let mut actions = ContainerInventoryActions::default();
        for verdict in restored.values() {
            self.judge_after(verdict, now, &mut actions);
        }
        actions
    }

    pub(crate) fn handle_event(
        &mut self,
        event: ContainerEvent,
        now: Instant,
    ) -> ContainerInventoryActions {
        if !self.admits_event(&event) {
            return ContainerInventoryActions::default();
        }
        let update = self.mirror.handle_event(event, now);
        self.judge_changed(update, now)
    }

    /// Applies the result of an inspection. If the container's hold is overdue, a response shows that the
    /// engine is there, so the container is judged again even if its facts are unchanged.
    pub(crate) fn handle_inspect(
        &mut self,
        request: &ContainerInspectRequest,
        outcome: ContainerInspectResult,
        now: Instant,
    ) -> ContainerInventoryActions {
        let has_responded = outcome.is_response();
        let mut update = self.mirror.handle_inspect(request, outcome, now);
        let is_overdue = self
            .verdicts
            .get(&request.id)
            .is_some_and(|verdict| verdict.is_overdue);
        if has_responded && is_overdue {
            update.changed.insert(Arc::clone(&request.id));
        }

        let actions = self.judge_changed(update, now);
        self.review_networks();
        actions
    }

    /// Applies the list of running and created containers, which ends an absence of the engine.
    pub(crate) fn handle_list(
        &mut self,
        list: Vec<ContainerFacts>,
        now: Instant,
    ) -> ContainerInventoryActions {
        let mut update = self.mirror.handle_list(list, now);
        let was_away = std::mem::take(&mut self.is_away);
        update
            .changed
            .extend(self.ids_where(|verdict| was_away || verdict.is_overdue));
        let actions = self.judge_changed(update, now);
        self.unused_networks.review();
        actions
    }

    /// Applies the list of all Swarm services.
    pub(crate) fn handle_services(
        &mut self,
        list: Vec<ContainerFacts>,
        now: Instant,
    ) -> ContainerInventoryActions {
        let mut update = self.mirror.handle_services(list, now);
        let is_first = self.listed.insert(WorkloadKind::Service);
        let is_due = |verdict: &Verdict| {
            verdict.kind == WorkloadKind::Service && (is_first || verdict.is_overdue)
        };
        update.changed.extend(self.ids_where(is_due));
        self.judge_changed(update, now)
    }

    /// Ends the first sync of containers, and with it the wait of inherited rows. Those of stopped
    /// containers may still wait for their list.
    pub(crate) fn complete_first_sync(
        &mut self,
        now: Instant,
        actions: &mut ContainerInventoryActions,
    ) {
        self.listed.insert(WorkloadKind::Container);
        self.limit_wait_for_proxies(now);
        actions.has_changed = true;
        for id in self.ids_where(Verdict::is_inherited) {
            self.judge(&id, now, actions);
        }
        self.review_networks();
    }

    /// Holds all rows until the next list.
    pub(crate) fn handle_absence(&mut self, now: Instant) -> ContainerInventoryActions {
        let was_away = std::mem::replace(&mut self.is_away, true);
        self.judge_where(|_| !was_away, now)
    }

    /// Postpones the end of each hold, because the engine is about to deliver its list again.
    pub(crate) fn handle_reconnect(&mut self, absence: EngineAbsence, now: Instant) {
        for verdict in self
            .verdicts
            .values_mut()
            .filter(|verdict| verdict.hold().is_some())
        {
            if let Some(served) = &mut Arc::make_mut(verdict).served
                && let RowState::Held(hold) | RowState::HeldOnStandby(hold) = &mut served.state
            {
                hold.postpone(absence, &self.config, now);
            }
        }
    }

    /// Applies new addresses of the host. A second address that a container is bound to stays, because
    /// it may only have moved to another host, and the first address would be wrong anyway.
    pub(crate) fn handle_host_ips(
        &mut self,
        host_ips: Vec<IpAddr>,
        now: Instant,
    ) -> ContainerInventoryActions {
        let published_at: BTreeSet<_> = self
            .verdicts
            .values()
            .filter_map(|verdict| verdict.served.as_ref())
            .flat_map(|served| &served.location.ports)
            .flat_map(|ports| ports.addresses())
            .collect();
        let second_ips = self.config.second_ips.borrow().clone();
        // Keep the former second addresses that are still in use, and then add the current ones.
        self.host
            .second
            .retain(|address| published_at.contains(address) && !second_ips.contains(address));
        self.host.second.extend(second_ips);
        self.host.addresses = host_ips;
        self.host.detected = self.config.detected_ips.borrow().clone();
        self.judge_where(|_| true, now)
    }

    /// Returns the time at which [`ContainerInventory::handle_timeout`] must be called next.
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        let next = self.index.next_deadline();
        [
            next,
            self.clashes.due(),
            self.mirror.poll_timeout(),
            self.proxy_deadlines.next(),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    pub(crate) fn handle_timeout(&mut self, now: Instant) -> ContainerInventoryActions {
        let mut update = self.mirror.handle_timeout(now);
        update.changed.extend(self.index.due(now).cloned());
        update.changed.extend(self.expire_proxies(now));
        let actions = self.judge_changed(update, now);
        if let Some(derived) = &self.config.derived {
            let holders = |name: &Name| holders_of(name, &self.by_name, &self.verdicts).collect();
            self.clashes.find(now, derived, holders);
        }
        actions
    }

    /// Returns the current verdicts, for readers in other tasks.
    pub(crate) fn snapshot(&self) -> EngineSnapshot {
        self.snapshot_of(self.verdicts.values().cloned().collect())
    }

    /// Returns the verdicts of the selected containers only.
    pub(crate) fn partial_snapshot(&self, selection: &PortSelection) -> EngineSnapshot {
        let network = &self.by_network;
        let with_ports = selection
            .ports
            .iter()
            .flat_map(|port| network.with_port(*port));
        let with_addresses = selection
            .own_addresses
            .iter()
            .flat_map(|address| network.with_address(*address))
            .map(|(id, _)| id);
        let with_host_name = self
            .verdicts
            .range(Arc::clone(&selection.host_name)..)
            .map(|(id, _)| id)
            .take(1)
            .filter(|id| id.starts_with(&*selection.host_name));
        let ids: BTreeSet<_> = with_ports
            .chain(with_addresses)
            .chain(with_host_name)
            .collect();
        self.snapshot_of(
            ids.into_iter()
                .filter_map(|id| self.verdicts.get(id))
                .cloned()
                .collect(),
        )
    }

    /// Returns the addresses of the running containers, or `None` while the first list is under way.
    pub(crate) fn addresses(&self) -> Option<EngineAddresses> {
        let is_listed = self.listed.contains(&WorkloadKind::Container);
        (is_listed || self.is_away).then(|| EngineAddresses {
            names: self.by_network.names.clone(),
            is_pending: !self.is_away && !self.by_network.pending.is_empty(),
        })
    }

    fn snapshot_of(&self, verdicts: Vec<Arc<Verdict>>) -> EngineSnapshot {
        EngineSnapshot {
            config: Arc::clone(&self.config),
            verdicts,
            lan_networks: self.host.lan_networks.clone(),
            proxy_networks: self.host.proxies.clone(),
            is_listed: self.listed.contains(&WorkloadKind::Container),
            is_away: self.is_away,
            published_proxies: Arc::default(),
            is_missing: false,
            has_all_ports: self.best_stopped_list >= StoppedListState::Failed
                && !self.mirror.awaits_bindings(),
            inspected: Vec::new(),
        }
    }

    /// Returns how much the engine has reported of all that names depend on.
    pub(crate) fn load_state(&self) -> LoadState {
        let lacks_services =
            self.config.settings.swarm && !self.listed.contains(&WorkloadKind::Service);
        let lacks_containers =
            !self.listed.contains(&WorkloadKind::Container) || self.host.awaits_proxies;
        if lacks_services || lacks_containers {
            return LoadState::Starting;
        }
        match self.best_stopped_list {
            _ if !self.config.settings.keeps_stopped => LoadState::Complete,
            StoppedListState::Awaited => LoadState::Starting,
            StoppedListState::Overdue | StoppedListState::Failed => LoadState::Unlisted,
            StoppedListState::Listed => LoadState::Complete,
        }
    }

    pub(crate) fn has_rows(&self) -> bool {
        self.verdicts
            .values()
            .any(|verdict| verdict.served.is_some())
    }

    /// Returns whether a name points to the configured or detected addresses of this host.
    pub(crate) fn uses_host_ips(&self) -> bool {
        self.totals.host_users > 0 && self.config.targets_host_ips()
    }

    /// Returns whether no address of the engine's host is known, which is reported on its own.
    pub(crate) fn lacks_host_address(&self) -> bool {
        self.host.lacks_address(&self.config)
    }

    /// Returns the health check that a container or service requests, and the policy for which
    /// addresses it may probe.
    pub(crate) fn requested_check(
        &self,
        id: &str,
    ) -> Option<(&HealthCheckLabel, HealthProbePolicy<'_>)> {
        let verdict = self.verdicts.get(id)?;
        let settings = &self.config.settings;
        let container = match &verdict.served {
            Some(served) if verdict.kind == WorkloadKind::Container => served.location.own(),
            _ => &[],
        };
        let policy = HealthProbePolicy {
            host_ips: &self.host.addresses,
            public: settings
                .host_is_public()
                .then(|| *self.config.public.borrow()),
            container,
            is_local: matches!(self.config.endpoint, EngineEndpoint::Unix(_)),
            allows_any_host: settings.checks_anywhere,
        };
        Some((verdict.records.as_ref()?.check()?, policy))
    }

    /// Looks for unused networks. Until the first list, a network may only seem unused.
    fn review_networks(&mut self) {
        if self.listed.contains(&WorkloadKind::Container) {
            self.unused_networks.review();
        }
    }

    /// Brings all that is derived from the verdicts up to date, when `next` replaces `before`.
    fn reindex(&mut self, before: &Verdict, next: &Verdict) {
        self.index.replace(before, next);
        self.by_name.replace(before, next);
        self.by_network.replace(before, next);
        self.totals.replace(before, next);
    }

    fn judge_where(
        &mut self,
        is_affected: impl Fn(&Verdict) -> bool,
        now: Instant,
    ) -> ContainerInventoryActions {
        let changed = self.ids_where(is_affected).into_iter().collect();
        self.judge_changed(
            MirrorUpdate {
                changed,
                ..MirrorUpdate::default()
            },
            now,
        )
    }

    fn ids_where(&self, is_wanted: impl Fn(&Verdict) -> bool) -> Vec<ContainerId> {
        self.verdicts
            .values()
            .filter(|verdict| is_wanted(verdict))
            .map(|verdict| Arc::clone(&verdict.id))
            .collect()
    }
}

/// Iterates over the verdicts with rows that may have a name.
fn holders_of<'a>(
    name: &Name,
    index: &'a NameIndex,
    verdicts: &'a BTreeMap<ContainerId, Arc<Verdict>>,
) -> impl Iterator<Item = &'a Verdict> + use<'a> {
    index
        .candidates(name)
        .filter_map(|id| verdicts.get(id))
        .map(Arc::as_ref)
}
