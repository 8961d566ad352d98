//! Finds containers by their addresses and ports, without a search through all of them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use portolan_clients::{ClientName, ContainerNames};

use crate::facts::{ContainerFacts, ContainerId};
use crate::verdict::Verdict;

/// The addresses and the TCP ports of all containers.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct NetworkIndex {
    /// The names of the containers that have each address. Separate networks may repeat an address.
    addresses: BTreeMap<(IpAddr, ContainerId), Arc<str>>,
    /// One name for each address.
    pub(super) names: ContainerNames,
    ports: BTreeSet<(u16, ContainerId)>,
    /// The containers whose addresses are not known yet.
    pub(super) pending: BTreeSet<ContainerId>,
}

impl NetworkIndex {
    /// Replaces the entries of a container's verdict `before` with those of its `next`.
    pub(super) fn replace(&mut self, before: &Verdict, next: &Verdict) {
        if before.facts.as_ref().map(Arc::as_ptr) == next.facts.as_ref().map(Arc::as_ptr) {
            return;
        }
        if let Some(facts) = before.container_facts() {
            self.remove(facts);
        }
        if let Some(facts) = next.container_facts() {
            self.add(facts);
        }
    }

    /// Iterates over the containers that have an address.
    pub(super) fn with_address(
        &self,
        address: IpAddr,
    ) -> impl Iterator<Item = (&ContainerId, &Arc<str>)> {
        self.addresses
            .range((address, ContainerId::default())..)
            .take_while(move |((other, _), _)| *other == address)
            .map(|((_, id), name)| (id, name))
    }

    /// Iterates over the containers that take a TCP port with this number when they run.
    pub(super) fn with_port(&self, number: u16) -> impl Iterator<Item = &ContainerId> {
        self.ports
            .range((number, ContainerId::default())..)
            .take_while(move |(other, _)| *other == number)
            .map(|(_, id)| id)
    }

    fn add(&mut self, facts: &ContainerFacts) {
        for address in facts.addresses() {
            self.addresses
                .insert((address, Arc::clone(&facts.id)), Arc::clone(&facts.name));
            self.choose_name(address);
        }
        for port in facts.taken_ports() {
            self.ports.insert((port.port(), Arc::clone(&facts.id)));
        }
        if facts.lacks_listed_facts() {
            self.pending.insert(Arc::clone(&facts.id));
        }
    }

    fn remove(&mut self, facts: &ContainerFacts) {
        for address in facts.addresses() {
            self.addresses.remove(&(address, Arc::clone(&facts.id)));
            self.choose_name(address);
        }
        for port in facts.taken_ports() {
            self.ports.remove(&(port.port(), Arc::clone(&facts.id)));
        }
        self.pending.remove(&facts.id);
    }

    fn choose_name(&mut self, address: IpAddr) {
        let name = self
            .with_address(address)
            .find_map(|(_, name)| ClientName::sanitized(name.as_bytes()));
        self.names.set(address, name);
    }
}
