//! The state of an engine at one moment, from which other tasks read without asking the engine.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use portolan_host_network::host_addresses;

use crate::config::DockerConfig;
use crate::facts::network::LanNetworks;
use crate::facts::{ContainerFacts, SHORT_ID_LEN, ports};
use crate::verdict::Verdict;
use crate::verdict::rows::RowsBySource;

/// The verdicts of the containers and services of one engine.
#[derive(Debug)]
pub struct EngineSnapshot {
    pub(crate) config: Arc<DockerConfig>,
    pub(crate) verdicts: Vec<Arc<Verdict>>,
    pub(crate) lan_networks: LanNetworks,
    /// Whether the engine has listed its containers since the watcher started.
    pub(crate) is_listed: bool,
    pub(crate) is_away: bool,
    /// Whether the last attempt to reach the engine has failed, other than by a timeout. A starting
    /// engine accepts connections, but responds only when it has started its containers.
    pub is_missing: bool,
    /// Whether the ports of containers are known as far as the engine will tell, also those of stopped
    /// ones.
    pub has_all_ports: bool,
    /// The containers that were inspected for this snapshot, because the mirror lacks their ports.
    pub(crate) inspected: Vec<ContainerFacts>,
}

/// A TCP port of this host that a container takes when it runs.
#[derive(Clone, Debug)]
pub struct ContainerPort {
    /// The address and the port.
    pub address: SocketAddr,
    /// The name of the container.
    pub container: Arc<str>,
    /// Whether the container is running or restarting.
    pub is_running: bool,
}

impl EngineSnapshot {
    /// Returns whether the snapshot shows the engine's present state.
    pub fn is_current(&self) -> bool {
        self.is_listed && !self.is_away
    }

    /// Returns whether a container has started whose addresses are not known yet.
    pub fn awaits_addresses(&self) -> bool {
        self.is_current() && self.containers().any(ContainerFacts::lacks_listed_facts)
    }

    /// Returns the addresses of the running containers with their names, or `None` while the first
    /// list is under way. Containers on the host's network, or on that of another container, have none.
    pub fn addresses(&self) -> Option<Vec<(IpAddr, Arc<str>)>> {
        let named = self.containers().flat_map(|facts| {
            facts
                .addresses()
                .into_iter()
                .map(|address| (address, Arc::clone(&facts.name)))
        });
        (self.is_listed || self.is_away).then(|| named.collect())
    }

    /// Returns the ports that containers take from this process, as far as they are known.
    pub fn ports(&self) -> Vec<ContainerPort> {
        if self.contains_this_process() {
            return Vec::new();
        }
        let mut found = Vec::new();
        for facts in self.containers() {
            let addresses = ports::tcp_bindings(&facts.ports)
                .into_iter()
                .chain(facts.bindings.iter().flatten().copied());
            found.extend(addresses.map(|address| ContainerPort {
                address,
                container: Arc::clone(&facts.name),
                is_running: facts.is_alive(),
            }));
        }
        found
    }

    /// Returns whether the snapshot has the ports that the container called `name` takes.
    pub(crate) fn has_ports_of(&self, name: &str) -> bool {
        self.containers()
            .any(|facts| *facts.name == *name && (facts.is_running() || facts.bindings.is_some()))
    }

    pub(crate) fn rows(&self) -> RowsBySource {
        self.verdicts
            .iter()
            .flat_map(|verdict| verdict.updates(&self.config))
            .map(|(kind, update)| ((kind, update.source), update.rows))
            .collect()
    }

    pub(crate) fn has_services(&self) -> bool {
        self.verdicts.iter().any(|verdict| {
            verdict
                .facts
                .as_ref()
                .is_some_and(|facts| facts.service.is_some())
        })
    }

    fn containers(&self) -> impl Iterator<Item = &ContainerFacts> {
        self.verdicts
            .iter()
            .filter_map(|verdict| verdict.facts.as_deref())
            .filter(|facts| facts.service.is_none())
            .chain(&self.inspected)
    }

    /// Returns whether this process runs in one of the containers, with a network of its own.
    fn contains_this_process(&self) -> bool {
        let local = host_addresses();
        let host_name = nix::unistd::gethostname().unwrap_or_default();
        self.containers().any(|facts| {
            // Rootless Podman lists no address, but the default host name is the container's short ID.
            facts
                .addresses()
                .iter()
                .any(|own| local.iter().any(|local| local.address == *own))
                || facts
                    .id
                    .get(..SHORT_ID_LEN)
                    .is_some_and(|id| host_name == id)
        })
    }
}
