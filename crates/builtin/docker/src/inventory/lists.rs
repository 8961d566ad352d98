//! Applies container and service lists to the inventory.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

use super::ContainerInventory;
use super::actions::ContainerInventoryActions;
use super::limits::MAX_CONTAINERS;
use crate::engine::swarm::SwarmService;
use crate::facts::{ContainerId, HealthStatus, ObservedContainer, ProcessState};
use crate::naming::labels;

impl ContainerInventory {
    /// Records that a container list is being requested.
    pub(crate) fn begin_list(&mut self, now: Instant) {
        self.touched = Some(self.ended.recent(now));
    }

    /// Applies a list of all created, running and restarting containers, which includes stopped ones if
    /// `keeps_stopped` is set.
    pub(crate) fn handle_list(
        &mut self,
        list: Vec<ObservedContainer>,
        now: Instant,
    ) -> ContainerInventoryActions {
        let mut actions = ContainerInventoryActions::default();
        let touched = self.touched.take().unwrap_or_default();
        if touched.len() >= MAX_CONTAINERS {
            actions.relist = true;
            return actions;
        }
        self.first_ignored = None;
        let is_tracked = |id: &str| self.containers.contains_key(id);
        self.mislabeled
            .prepare_for_list(|id| touched.contains(id), is_tracked);
        // Allocate long-lived state first and the changes afterwards: memory that is freed between
        // long-lived allocations is lost to fragmentation.
        let with_stopped = self.config.settings.keeps_stopped;
        for observed in &list {
            let is_wanted = with_stopped || observed.is_alive();
            if is_wanted && !touched.contains(&observed.id) {
                self.expire_reassigned_addresses(observed, now, &mut actions);
                self.on_listed(observed, now);
                let runs = observed.process == ProcessState::Running;
                self.mislabeled.set_running(&observed.id, runs);
            }
        }
        let mut created = BTreeSet::new();
        for observed in &list {
            if observed.process == ProcessState::Created && !touched.contains(&observed.id) {
                self.replacements
                    .note(&observed.id, observed.facts(), &self.config, now);
                created.insert(&observed.id);
            }
        }
        self.replacements
            .retain(|id| created.contains(id) || touched.contains(id));
        drop(list);
        let untouched = self.containers.iter_mut();
        let untouched = untouched.filter(|(id, _)| !touched.contains(*id));
        let followed = untouched.filter_map(|(id, container)| {
            let was_removed = container.process == ProcessState::Removed;
            if !std::mem::take(&mut container.is_listed) {
                container.process = ProcessState::Removed;
            }
            (!was_removed).then(|| Arc::clone(id))
        });
        for id in followed.collect::<Vec<ContainerId>>() {
            self.reconcile(&id, now, &mut actions);
        }
        self.unused_networks.review();
        actions
    }

    /// Applies a list of all Swarm services.
    pub(crate) fn handle_services(
        &mut self,
        list: &[SwarmService],
        now: Instant,
    ) -> ContainerInventoryActions {
        self.services.handle_list(list, &self.host_ips, now)
    }

    /// Updates a container from its entry in a list.
    fn on_listed(&mut self, observed: &ObservedContainer, now: Instant) {
        let id = &observed.id;
        let has_names = labels::has_names(&observed.labels, self.config.label_options());
        if !self.containers.contains_key(id) && !has_names {
            return;
        }
        let Some(container) = self.entry(id, &observed.name) else {
            return;
        };
        if container.process != ProcessState::Running {
            container.start();
        }
        container.process = observed.process;
        if observed.health != HealthStatus::Unknown {
            container.health = observed.health;
        }
        container.is_listed = true;
        container.rename(Some(&observed.name));
        // The list is authoritative: the engine's clock may have been set back.
        container.last_event = 0;
        // A list omits networks that are shared from another container.
        container.is_address_stale |= observed.networks.is_none();
        // If neither a list nor an inspection shows the ports, the names point to the usual address.
        container.needs_ports &= observed.networks.is_some() || !container.inspection.has_failed();
        self.update_records(id, observed.facts(), now);
        // Only running containers have addresses.
        if observed.process == ProcessState::Running {
            self.update_addresses(id, observed.networks.as_ref());
        }
    }
}
