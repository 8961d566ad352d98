//! Where names point: the addresses of this host, and those of containers.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use super::Inventory;
use super::actions::Actions;
use super::faults::AddressFault;
use super::teller::Teller;
use super::teller::points_to;
use crate::labels;
use crate::model::Id;
use crate::model::Observed;
use crate::network::Networks;
use crate::records::Records;

// === impl Inventory ===

impl Inventory {
    /// Takes the addresses that this host has now: what is served of it gets
    /// them.
    pub(crate) fn handle_host_ips(&mut self, host_ips: Vec<IpAddr>) -> Actions {
        let mut actions = Actions::default();
        if self.host_ips != host_ips {
            actions.relist = self.doubt_screening();
        }
        self.host_ips = host_ips;
        self.services.tell_all(&self.host_ips, &mut actions);
        for (id, container) in &self.containers {
            if let (Some(served), Some(records)) = (&container.served, &container.records)
                && records.follows_host()
            {
                let own = container.addresses.as_deref();
                let addresses = points_to(records, own, &self.config, &self.host_ips);
                let teller = Teller::of_container(id, &self.config, addresses);
                for former in &served.former {
                    teller.tell_former(former, &mut actions);
                }
                teller.tell(&served.name, records, served.is_standby, &mut actions);
            }
        }
        actions
    }

    /// Marks the containers whose target may have become, or ceased to be, an address of this
    /// host. Returns whether a list is needed to read labels again.
    fn doubt_screening(&mut self) -> bool {
        // A container without any allowed name is not followed.
        let mut needs_list = self.mislabeled.has_flagged();
        for container in self.containers.values_mut() {
            let records = container.records.as_ref();
            container.is_screening_doubtful = records.is_some_and(Records::has_literal_target);
            needs_list |= container.is_screening_doubtful;
        }
        needs_list
    }

    /// Asks again for the addresses of containers that share the network of this one, which
    /// has entered or left one.
    pub(super) fn doubt_shared(&mut self, host: &Id, now: Instant, actions: &mut Actions) {
        let containers = self.containers.iter();
        let sharing = containers.filter(|(_, it)| it.network_host.as_ref() == Some(host));
        let sharing: Vec<Id> = sharing.map(|(id, _)| Arc::clone(id)).collect();
        for id in sharing {
            if let Some(container) = self.containers.get_mut(&id) {
                container.doubt_address();
            }
            self.touch(&id);
            self.settle(&id, now, actions);
        }
    }

    /// Notes the own addresses of a container whose names point there.
    pub(super) fn locate(&mut self, id: &Id, networks: Option<&Networks>) {
        let (Some(container), Some(networks)) = (self.containers.get_mut(id), networks) else {
            return;
        };
        let records = container.records.as_ref();
        let Some(wanted) = records.and_then(|records| records.own_networks(&self.config)) else {
            return;
        };
        container.is_address_doubtful = false;
        container.network_host = networks.host().cloned();
        let addresses = networks.addresses(wanted);
        let asked_for = records.and_then(Records::network_asked_for);
        if asked_for.is_none() && !container.has_no_rows() {
            self.unseen.note(id, &container.name, networks, wanted);
        }
        let is_shared = networks.host().is_some();
        let fault = match asked_for {
            _ if !addresses.is_empty() => None,
            // One that moves is in none for a moment.
            _ if networks.is_empty() => is_shared.then_some(AddressFault::UnknownShared),
            Some(network) if !networks.has(network) => Some(AddressFault::NotInNetwork(
                labels::no_network(network, networks),
            )),
            _ if !networks.has_place(wanted) => None,
            _ if is_shared => Some(AddressFault::UnknownShared),
            _ => Some(AddressFault::Unknown),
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

    /// A container runs, with these addresses: names of others that have left them point
    /// there no more.
    pub(super) fn vacate(&mut self, observed: &Observed, now: Instant, actions: &mut Actions) {
        if let Some(container) = self.containers.get_mut(&observed.id) {
            container.may_replace = false;
        }
        let networks = observed.networks.as_ref();
        let lost = networks.map(|networks| self.vacant.taken_by(&observed.id, networks));
        for id in lost.unwrap_or_default() {
            if let Some(container) = self.containers.get_mut(&id) {
                container.addresses = None;
                let until = container.served.as_mut().map(|served| &mut served.until);
                if let Some(at) = until.and_then(|until| until.replace(now)) {
                    self.alarms.remove(&(at, Arc::clone(&id)));
                }
            }
            self.settle(&id, now, actions);
        }
    }
}
