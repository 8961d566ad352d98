//! Decides where a container's names point: to the container, or to which address of the host.
//!
//! A host may have a second address so that two containers can use the same port. At the first
//! address, clients would reach the wrong one. Nor do they reach a port at the host's IPv6 address if
//! it is published only for IPv4, or a container in a macvlan network at any address of the host.
//! On a host where one of these can happen, a new container's names wait until its ports are known.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use portolan_proto::Name;

use super::Verdict;
use super::sites::ProxyNetworks;
use crate::config::DockerConfig;
use crate::facts::network::{ContainerNetworks, LanNetworks};
use crate::facts::ports::PublishedPorts;
use crate::facts::{ContainerFacts, ContainerId, ServiceFacts};
use crate::naming::labels::{self, IgnoredLabelValues, MAX_TARGETS};
use crate::naming::records::ContainerRecords;

/// The addresses of the host, the networks in which containers have their own, and those of its proxies.
#[derive(Debug, Default)]
pub(crate) struct HostState {
    /// The addresses that names point to by default.
    pub(crate) addresses: Vec<IpAddr>,
    /// The detected addresses of this host, whether or not names point to them.
    pub(crate) detected: Vec<IpAddr>,
    pub(crate) second: Vec<IpAddr>,
    /// The names that point to a second address, by container.
    pub(crate) claims: BTreeMap<ContainerId, BTreeSet<Name>>,
    pub(crate) lan_networks: LanNetworks,
    pub(crate) proxies: ProxyNetworks,
    /// Whether the first description of the proxies is about to arrive.
    pub(crate) awaits_proxies: bool,
}

/// The addresses and ports that a container had when it last ran.
#[derive(Clone, Debug, Default)]
pub(crate) struct Location {
    /// Its own addresses, if its names should point to them. Without any, they point to the host.
    pub(crate) own: Option<Vec<IpAddr>>,
    /// Its published ports, if they are known and may decide the address of its names.
    pub(crate) ports: Option<PublishedPorts>,
    /// Whether it has addresses of its own, which may have changed.
    pub(crate) is_stale: bool,
    pub(super) fault: Option<Box<ContainerAddressProblem>>,
}

/// The reason why a container's own address is unknown.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ContainerAddressProblem {
    /// The container is not in the network that its label names.
    NotInNetwork(IgnoredLabelValues),
    /// The engine reports no address.
    Unknown,
    /// The container whose network it shares is stopped or gone, or has no known address.
    UnknownShared,
}

/// The effect of a container's ports on those of its names that no reverse proxy serves.
pub(crate) enum Placement {
    /// The names have their usual addresses.
    Usual,
    /// The names point to these addresses instead.
    At(Vec<IpAddr>),
    /// The names have only their usual IPv4 addresses.
    Ipv4Only,
    /// The names from patterns point to these addresses of the container.
    Own(Vec<IpAddr>),
    /// The container publishes no port, so it does not join a name that points to a second address.
    Unpublished,
}

impl Location {
    /// Returns the current location of a running container, and otherwise the `last` one. Returns
    /// `None` if its names depend on something that is unknown.
    pub(super) fn find(
        verdict: &Verdict,
        last: Option<&Self>,
        host: &HostState,
        config: &DockerConfig,
    ) -> Option<Self> {
        let records = verdict.records.as_ref()?;
        let facts = verdict.facts.as_deref();
        let running = facts.filter(|facts| facts.is_running());
        let wanted_networks = records.own_networks(config);
        let service = facts.and_then(|facts| facts.service.as_deref());
        let follows_nodes =
            service.is_some_and(|service| service.is_bound_to_nodes) && records.may_follow_nodes();
        let needs_own_addresses = wanted_networks.is_some() || follows_nodes;

        let mut location = last.cloned().unwrap_or_default();
        location.is_stale = !location.own_addresses().is_empty();

        if let Some(facts) = running {
            if let Some(service) = service {
                let own = needs_own_addresses
                    .then(|| service_addresses(service, wanted_networks, follows_nodes));
                return Some(Self {
                    own,
                    ..Self::default()
                });
            }
            if let Some(networks) = &facts.networks {
                let ports = records
                    .follows_ports(config)
                    .then(|| current_ports(networks, location.ports, host, config));
                return Some(Self {
                    ports,
                    ..Self::in_networks(facts, networks, wanted_networks, records)
                });
            }
        }

        // The last location stays, provided that it has all that the names depend on.
        let needs_ports =
            running.is_some() && records.follows_ports(config) && host.depends_on_ports(config);
        if needs_own_addresses && location.own.is_none() {
            return None;
        }
        if needs_ports && location.ports.is_none() {
            return None;
        }
        Some(location)
    }

    /// Returns the location of a running container in `wanted_networks`, without its ports.
    fn in_networks(
        facts: &ContainerFacts,
        networks: &ContainerNetworks,
        wanted_networks: Option<&[String]>,
        records: &ContainerRecords,
    ) -> Self {
        let Some(wanted_networks) = wanted_networks else {
            return Self::default();
        };
        let own = networks.addresses(wanted_networks);
        let fault = if own.is_empty() {
            address_fault(facts, networks, wanted_networks, records)
        } else {
            None
        };
        Self {
            own: Some(own),
            fault: fault.map(Box::new),
            ..Self::default()
        }
    }

    /// Returns the addresses that the container's target asks for.
    pub(crate) fn own(&self) -> &[IpAddr] {
        self.own.as_deref().unwrap_or_default()
    }

    /// Returns the container's own addresses, if any of its names point to them.
    pub(crate) fn own_addresses(&self) -> &[IpAddr] {
        match &self.ports {
            Some(PublishedPorts::Own(addresses)) => addresses,
            _ => self.own(),
        }
    }
}

impl HostState {
    /// Returns whether no address of this host has been detected.
    pub(crate) fn lacks_address(&self, config: &DockerConfig) -> bool {
        self.addresses.is_empty() && !config.settings.host_is_public()
    }

    /// Decides the effect of a container's ports.
    pub(crate) fn placement(&self, location: &Location) -> Placement {
        let covers_default_address =
            |address: &IpAddr| address.is_unspecified() || self.addresses.contains(address);
        match &location.ports {
            Some(PublishedPorts::Own(addresses)) => Placement::Own(addresses.to_vec()),
            Some(PublishedPorts::None) => Placement::Unpublished,
            Some(PublishedPorts::At(bound)) if !bound.iter().any(covers_default_address) => {
                // Ports at a loopback or bridge address are meant for a proxy on this host.
                let second: Vec<_> = bound
                    .iter()
                    .copied()
                    .filter(|address| self.second.contains(address))
                    .collect();
                if second.is_empty() {
                    Placement::Usual
                } else {
                    Placement::At(second)
                }
            }
            Some(PublishedPorts::At(bound))
                if self.is_dual_stack() && bound.iter().all(IpAddr::is_ipv4) =>
            {
                Placement::Ipv4Only
            }
            _ => Placement::Usual,
        }
    }

    /// Returns whether the ports or networks of a container can make a difference on this host.
    fn depends_on_ports(&self, config: &DockerConfig) -> bool {
        if !self.lan_networks.is_empty() {
            return true;
        }
        let has_choice = !self.second.is_empty() || self.is_dual_stack();
        has_choice && config.follows_ports()
    }

    fn is_dual_stack(&self) -> bool {
        self.addresses.iter().any(IpAddr::is_ipv4) && self.addresses.iter().any(IpAddr::is_ipv6)
    }
}

fn current_ports(
    networks: &ContainerNetworks,
    last: Option<PublishedPorts>,
    host: &HostState,
    config: &DockerConfig,
) -> PublishedPorts {
    match (last, networks.ports(&host.lan_networks)) {
        // An engine lists no ports, and then no addresses, while it stops a container.
        (Some(last @ PublishedPorts::Own(_)), _) if networks.all_addresses().is_empty() => last,
        (_, PublishedPorts::None | PublishedPorts::At(_)) if !config.follows_ports() => {
            PublishedPorts::Everywhere
        }
        (
            Some(last @ (PublishedPorts::At(_) | PublishedPorts::Everywhere)),
            PublishedPorts::None,
        ) => last,
        (_, ports) => ports,
    }
}

/// Returns why a container has no address in `wanted_networks`, if it should have one.
fn address_fault(
    facts: &ContainerFacts,
    networks: &ContainerNetworks,
    wanted_networks: &[String],
    records: &ContainerRecords,
) -> Option<ContainerAddressProblem> {
    let shared = facts
        .network_host
        .as_ref()
        .map(|_| ContainerAddressProblem::UnknownShared);
    match records.requested_network() {
        // A container that moves between networks is briefly in none.
        _ if networks.is_empty() => shared,
        Some(network) if !networks.has(network) => Some(ContainerAddressProblem::NotInNetwork(
            labels::missing_network_problem(network, networks),
        )),
        _ if !networks.expects_address(wanted_networks) => None,
        _ => shared.or(Some(ContainerAddressProblem::Unknown)),
    }
}

/// Returns the addresses of the service's tasks in `wanted_networks`. A task without one contributes
/// its node's address if `follows_nodes` is set.
fn service_addresses(
    service: &ServiceFacts,
    wanted_networks: Option<&[String]>,
    follows_nodes: bool,
) -> Vec<IpAddr> {
    let mut addresses = BTreeSet::new();
    for (node, networks) in &service.tasks {
        let own = wanted_networks
            .map(|wanted| networks.addresses(wanted))
            .unwrap_or_default();
        if follows_nodes && own.is_empty() {
            addresses.extend(*node);
        }
        addresses.extend(own);
    }
    addresses.into_iter().take(MAX_TARGETS).collect()
}
