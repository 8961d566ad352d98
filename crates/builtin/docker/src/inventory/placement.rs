//! Points names to the address at which their container's ports are published.
//!
//! A host may have a second address so that two containers can use the same port. At the first
//! address, clients would reach the wrong one. Nor do they reach a port at the host's IPv6 address if
//! it is published only for IPv4, or a container in a macvlan network at any address of the host.
//! Events mention neither ports nor networks, so on a host where one of these can happen, a new
//! container is inspected before it is served.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use portolan_proto::Name;

use super::ContainerInventory;
use super::actions::ContainerInventoryActions;
use super::container::TrackedContainer;
use crate::config::DockerConfig;
use crate::facts::ContainerId;
use crate::facts::network::ContainerNetworks;
use crate::facts::ports::PublishedPorts;
use crate::naming::records::ContainerRecords;

/// The second addresses of this host, and the names that point to them.
#[derive(Debug)]
pub(super) struct SecondAddresses {
    addresses: Vec<IpAddr>,
    /// The names that point to one of `addresses`, by container.
    claims: BTreeMap<ContainerId, Vec<Name>>,
}

/// The effect of a container's ports on those of its names that no reverse proxy serves.
pub(super) enum Placement<'a> {
    /// The names have their usual addresses.
    Usual,
    /// The names point to these addresses instead.
    At(Vec<IpAddr>),
    /// The names have only their usual IPv4 addresses.
    Ipv4Only,
    /// The names from patterns point to these addresses of the container.
    Own(Arc<[IpAddr]>),
    /// The container publishes no port, so it does not join a name that points to a second address.
    Unpublished(&'a SecondAddresses),
}

impl SecondAddresses {
    pub(super) fn new(config: &DockerConfig) -> Self {
        Self {
            addresses: config.second_ips.borrow().clone(),
            claims: BTreeMap::new(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.addresses.is_empty()
    }

    /// Returns whether `name` points to a second address.
    pub(super) fn is_claimed(&self, name: &Name) -> bool {
        self.claims.values().any(|names| names.contains(name))
    }

    /// Decides the effect of `ports`, which are known only if they may have one.
    pub(super) fn placement(
        &self,
        ports: Option<&PublishedPorts>,
        host_ips: &[IpAddr],
    ) -> Placement<'_> {
        let is_usual = |address: &IpAddr| address.is_unspecified() || host_ips.contains(address);
        match ports {
            Some(PublishedPorts::Own(addresses)) => Placement::Own(Arc::clone(addresses)),
            Some(PublishedPorts::None) if !self.claims.is_empty() => Placement::Unpublished(self),
            Some(PublishedPorts::At(bound)) if !bound.iter().any(is_usual) => {
                // Ports at a loopback or bridge address are meant for a proxy on this host.
                let second = bound.iter().filter(|it| self.addresses.contains(it));
                let second: Vec<IpAddr> = second.copied().collect();
                match second.is_empty() {
                    true => Placement::Usual,
                    false => Placement::At(second),
                }
            }
            Some(PublishedPorts::At(bound))
                if is_dual_stack(host_ips) && bound.iter().all(IpAddr::is_ipv4) =>
            {
                Placement::Ipv4Only
            }
            _ => Placement::Usual,
        }
    }

    /// Returns the names of a container that point to a second address.
    fn claim_of(&self, container: &TrackedContainer, host_ips: &[IpAddr]) -> Vec<Name> {
        let placement = self.placement(container.ports.as_ref(), host_ips);
        match (&container.records, &container.served, placement) {
            (Some(records), Some(served), Placement::At(_)) if !served.is_standby => {
                let names = records.names().iter();
                names.filter(|name| !records.is_proxied(name)).collect()
            }
            _ => Vec::new(),
        }
    }
}

impl ContainerInventory {
    /// Returns whether the ports or networks of a container can make a difference on this host.
    pub(super) fn needs_ports(&self) -> bool {
        let has_choice = !self.second.is_empty() || is_dual_stack(&self.host_ips);
        has_choice && self.config.follows_ports() || !self.lan_networks.is_empty()
    }

    /// Records the ports of a running container, if they may decide the address of its names.
    pub(super) fn update_ports(&mut self, id: &ContainerId, networks: &ContainerNetworks) {
        let needs_ports = self.needs_ports();
        let follows_ports = |records: &ContainerRecords| records.follows_ports(&self.config);
        let container = self.containers.get_mut(id);
        let Some(container) =
            container.filter(|container| container.records.as_ref().is_some_and(follows_ports))
        else {
            return;
        };
        container.is_address_stale = false;
        let ports = networks.ports(&self.lan_networks);
        // An engine lists no ports, and then no addresses, while it stops a container.
        let is_stopping = match &container.ports {
            Some(PublishedPorts::Own(_)) => networks.all_addresses().is_empty(),
            known => known.is_some() && ports == PublishedPorts::None,
        };
        let ports = match ports {
            PublishedPorts::None | PublishedPorts::At(_) if !self.config.follows_ports() => {
                PublishedPorts::Everywhere
            }
            ports => ports,
        };
        if !is_stopping && container.ports.as_ref() != Some(&ports) {
            container.ports = Some(ports);
            if let Some(served) = &mut container.served {
                served.is_outdated |= needs_ports;
            }
        }
    }

    /// Reads the second addresses of this host again. One that a container is bound to stays,
    /// because it may only have moved to another host, and the first address would be wrong anyway.
    pub(super) fn refresh_second_addresses(&mut self) {
        let ports = self.containers.values().filter_map(|it| it.ports.as_ref());
        let bound: Vec<&IpAddr> = ports.flat_map(PublishedPorts::addresses).collect();
        let addresses = &mut self.second.addresses;
        let current = self.config.second_ips.borrow();
        addresses.retain(|it| bound.contains(&it) && !current.contains(it));
        addresses.extend(current.iter());
        let claims = self.containers.iter().map(|(id, container)| {
            (
                Arc::clone(id),
                self.second.claim_of(container, &self.host_ips),
            )
        });
        self.second.claims = claims.filter(|(_, names)| !names.is_empty()).collect();
    }

    /// Updates the names that the container `id` has at a second address. If they change, emits the
    /// containers again that share them without publishing a port.
    pub(super) fn update_claim(
        &mut self,
        id: &ContainerId,
        actions: &mut ContainerInventoryActions,
    ) {
        let Some(container) = self.containers.get(id) else {
            return;
        };
        let claim = self.second.claim_of(container, &self.host_ips);
        let before = match claim.is_empty() {
            true => self.second.claims.remove(id),
            false => self.second.claims.insert(Arc::clone(id), claim.clone()),
        };
        let before = before.unwrap_or_default();
        if before == claim {
            return;
        }
        let is_affected = |name: Name| before.contains(&name) != claim.contains(&name);
        for (id, container) in &self.containers {
            let mut names = container.records.iter().flat_map(|it| it.names().iter());
            if container.ports == Some(PublishedPorts::None) && names.any(is_affected) {
                self.emit_again(id, container, actions);
            }
        }
    }
}

fn is_dual_stack(addresses: &[IpAddr]) -> bool {
    addresses.iter().any(IpAddr::is_ipv4) && addresses.iter().any(IpAddr::is_ipv6)
}
