//! The state of an engine at one moment, from which other tasks read without asking the engine.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use portolan_clients::ContainerNames;
use portolan_host_network::host_addresses;
use portolan_memory::{GrowthBudget, NotEnoughMemory};
use portolan_sites::EngineState;
use portolan_source::Item;

use crate::config::DockerConfig;
use crate::facts::network::LanNetworks;
use crate::facts::{ContainerFacts, SHORT_ID_LEN};
use crate::verdict::Verdict;
use crate::verdict::sites::ProxyNetworks;

/// The verdicts of the containers and services of one engine.
#[derive(Debug)]
pub struct EngineSnapshot {
    pub(crate) config: Arc<DockerConfig>,
    pub(crate) verdicts: Vec<Arc<Verdict>>,
    pub(crate) lan_networks: LanNetworks,
    pub(crate) proxy_networks: ProxyNetworks,
    /// The watcher's entry in the directory of proxies, with which its successor begins.
    pub(crate) published_proxies: Arc<EngineState>,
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

/// The addresses of an engine's running containers.
#[derive(Debug)]
pub struct EngineAddresses {
    /// The names by address. Containers on the host's network, or on that of another container, have none.
    pub names: ContainerNames,
    /// Whether a container has started whose addresses are not known yet.
    pub is_pending: bool,
}

/// The containers that [`EngineSnapshot::ports`] needs: those that take certain ports, and those in which
/// this process may run.
#[derive(Debug)]
pub(crate) struct PortSelection {
    pub(crate) ports: Vec<u16>,
    pub(crate) own_addresses: Vec<IpAddr>,
    pub(crate) host_name: Arc<str>,
}

impl PortSelection {
    pub(crate) fn new(ports: &[u16]) -> Self {
        let host_name = nix::unistd::gethostname().unwrap_or_default();
        Self {
            ports: ports.to_vec(),
            own_addresses: host_addresses().iter().map(|local| local.address).collect(),
            host_name: host_name.to_string_lossy().into(),
        }
    }
}

impl EngineSnapshot {
    /// Returns whether the snapshot shows the engine's present state.
    pub fn is_current(&self) -> bool {
        self.is_listed && !self.is_away
    }

    /// Counts the memory that a second watcher needs for these containers, as after a reload.
    ///
    /// # Errors
    ///
    /// Fails if it does not fit beside this one.
    pub fn spend_on_successor(&self) -> Result<(), NotEnoughMemory> {
        GrowthBudget::default().spend(self.verdicts.iter().map(|verdict| verdict.memory()).sum())
    }

    /// Iterates over the addresses of the running containers, each with the container's name.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = (IpAddr, &str)> {
        self.containers().flat_map(|facts| {
            let name = &*facts.name;
            facts
                .addresses()
                .into_iter()
                .map(move |address| (address, name))
        })
    }

    /// Returns the ports that containers take from this process, as far as they are known.
    pub fn ports(&self) -> Vec<ContainerPort> {
        if self.contains_this_process() {
            return Vec::new();
        }
        let mut found = Vec::new();
        for facts in self.containers() {
            found.extend(facts.taken_ports().map(|address| ContainerPort {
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

    /// Iterates over an item for each container and layer, first those of explicit names and then the derived ones.
    pub(crate) fn items(&self) -> impl Iterator<Item = Item> {
        let derived_layer = self.config.derived.as_ref().map(|derived| derived.layer);
        let layers = std::iter::once(self.config.layer).chain(derived_layer);
        layers.flat_map(move |layer| {
            self.verdicts
                .iter()
                .flat_map(|verdict| verdict.updates(&self.config))
                .filter(move |update| update.layer == layer)
                .filter_map(move |update| {
                    let source = update.source.local()?.clone();
                    Some(Item::new(source, layer, update.rows))
                })
        })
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
            .filter_map(|verdict| verdict.container_facts())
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
