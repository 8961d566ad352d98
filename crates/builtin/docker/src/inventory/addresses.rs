//! Tracks the addresses that names point to: those of this host and those of containers.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use portolan_table::SourceRecordsUpdate;

use super::ContainerInventory;
use super::actions::ContainerInventoryActions;
use super::container::TrackedContainer;
use super::emitter::{ContainerRecordEmitter, default_addresses};
use super::faults::ContainerAddressProblem;
use crate::facts::network::ContainerNetworks;
use crate::facts::{ContainerId, ObservedContainer};
use crate::naming::labels;
use crate::naming::records::ContainerRecords;

impl ContainerInventory {
    /// Applies new host addresses and re-emits the rows that point to this host.
    pub(crate) fn handle_host_ips(&mut self, host_ips: Vec<IpAddr>) -> ContainerInventoryActions {
        let mut actions = ContainerInventoryActions::default();
        if self.host_ips != host_ips {
            actions.relist = self.invalidate_screening();
        }
        let knows_ports = self.needs_ports();
        self.host_ips = host_ips;
        self.refresh_second_addresses();
        // While ports made no difference, new containers were not inspected.
        actions.relist |= !knows_ports && self.needs_ports();
        self.services.emit_all(&self.host_ips, &mut actions);
        for (id, container) in &self.containers {
            if container
                .records
                .as_ref()
                .is_some_and(ContainerRecords::follows_host)
            {
                self.emit_again(id, container, &mut actions);
            }
        }
        actions
    }

    /// Returns the rows of all served containers and services.
    pub(crate) fn rows(&self) -> Vec<SourceRecordsUpdate> {
        let mut actions = ContainerInventoryActions::default();
        self.services.emit_all(&self.host_ips, &mut actions);
        for (id, container) in &self.containers {
            self.emit_again(id, container, &mut actions);
        }
        actions.changes
    }

    /// Emits the rows of a served container again.
    pub(super) fn emit_again(
        &self,
        id: &ContainerId,
        container: &TrackedContainer,
        actions: &mut ContainerInventoryActions,
    ) {
        if let (Some(served), Some(records)) = (&container.served, &container.records) {
            let own = container.addresses.as_deref();
            let addresses = default_addresses(records, own, &self.config, &self.host_ips);
            let emitter = ContainerRecordEmitter::for_container(id, &self.config, addresses)
                .with_placement(
                    self.second
                        .placement(container.ports.as_ref(), &self.host_ips),
                )
                .with_hold(served.hold);
            for former in &served.former {
                emitter.emit_former(former, actions);
            }
            emitter.emit(&served.name, records, served.is_standby, actions);
        }
    }

    /// Marks for rechecking the containers whose target may have become, or ceased to be, an
    /// address of this host. Returns whether the container list must be fetched to read their
    /// labels again.
    fn invalidate_screening(&mut self) -> bool {
        // A container without any allowed name is not tracked.
        let mut needs_list = self.mislabeled.has_flagged();
        for container in self.containers.values_mut() {
            let records = container.records.as_ref();
            container.is_screening_stale =
                records.is_some_and(ContainerRecords::has_literal_target);
            needs_list |= container.is_screening_stale;
        }
        needs_list
    }

    /// Requests fresh addresses for the containers that share the network of `host`, which has
    /// joined or left a network.
    pub(super) fn refresh_shared_addresses(
        &mut self,
        host: &ContainerId,
        now: Instant,
        actions: &mut ContainerInventoryActions,
    ) {
        let containers = self.containers.iter();
        let sharing = containers.filter(|(_, it)| it.network_host.as_ref() == Some(host));
        let sharing: Vec<ContainerId> = sharing.map(|(id, _)| Arc::clone(id)).collect();
        for id in sharing {
            if let Some(container) = self.containers.get_mut(&id) {
                container.invalidate_address();
            }
            self.touch(&id);
            self.reconcile(&id, now, actions);
        }
    }

    /// Updates the ports of a running container, and its own addresses if its names point to them.
    pub(super) fn update_addresses(
        &mut self,
        id: &ContainerId,
        networks: Option<&ContainerNetworks>,
    ) {
        let Some(networks) = networks else {
            return;
        };
        self.update_ports(id, networks);
        let Some(container) = self.containers.get_mut(id) else {
            return;
        };
        let records = container.records.as_ref();
        let Some(wanted) = records.and_then(|records| records.own_networks(&self.config)) else {
            return;
        };
        container.is_address_stale = false;
        container.network_host = networks.host().cloned();
        let addresses = networks.addresses(wanted);
        let requested_network = records.and_then(ContainerRecords::requested_network);
        if requested_network.is_none() && !container.has_no_rows() {
            self.unused_networks
                .note(id, &container.name, networks, wanted);
        }
        let is_shared = networks.host().is_some();
        let fault = match requested_network {
            _ if !addresses.is_empty() => None,
            // A container that moves between networks is briefly in none.
            _ if networks.is_empty() => is_shared.then_some(ContainerAddressProblem::UnknownShared),
            Some(network) if !networks.has(network) => Some(ContainerAddressProblem::NotInNetwork(
                labels::missing_network_problem(network, networks),
            )),
            _ if !networks.expects_address(wanted) => None,
            _ if is_shared => Some(ContainerAddressProblem::UnknownShared),
            _ => Some(ContainerAddressProblem::Unknown),
        };
        container.address_fault = fault.map(Box::new);
        if container.addresses.as_deref() == Some(&addresses[..]) {
            return;
        }
        container.addresses = Some(addresses.into());
        if let Some(served) = &mut container.served {
            served.is_outdated = true;
        }
    }

    /// Expires the names that stopped containers still have, if the running container `observed`
    /// now uses their addresses.
    pub(super) fn expire_reassigned_addresses(
        &mut self,
        observed: &ObservedContainer,
        now: Instant,
        actions: &mut ContainerInventoryActions,
    ) {
        if let Some(container) = self.containers.get_mut(&observed.id) {
            container.may_reuse_address = false;
        }
        let networks = observed.networks.as_ref();
        let lost =
            networks.map(|networks| self.released_addresses.taken_by(&observed.id, networks));
        for id in lost.unwrap_or_default() {
            if let Some(container) = self.containers.get_mut(&id) {
                (container.addresses, container.ports) = (None, None);
            }
            self.withdraw(&id, actions);
            self.reconcile(&id, now, actions);
        }
    }
}
