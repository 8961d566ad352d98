//! Follows the TCP ports that the containers on this host publish, also while they are stopped.
//!
//! If the server took such a port, its container could not start again.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::select_all;
use portolan_host_network::host_addresses;
use portolan_runtime::clock::{now, uptime};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::engine::client::EngineClient;
use crate::engine::error::EngineError;
use crate::facts::network::ContainerNetworks;
use crate::facts::{ContainerId, ObservedContainer, ProcessState};
use crate::source::container_addresses::ContainerAddressReader;

/// The addresses that containers publish, each with the name of one such container.
pub type ReservedPorts = BTreeMap<SocketAddr, String>;

/// The last known ports of one engine's containers.
struct EnginePorts {
    engine: ContainerAddressReader,
    /// The name and the ports of each container, or `None` until the first list.
    containers: Option<BTreeMap<ContainerId, (String, Vec<SocketAddr>)>>,
}

/// The time for which the ports of a removed container stay reserved, because an update removes it
/// before it creates the next.
const RESERVATION_TIME: Duration = Duration::from_mins(5);

/// The time after the host's boot during which an engine that cannot be reached is expected to start.
const ENGINE_BOOT_TIME: Duration = Duration::from_mins(2);

const MIN_LIST_INTERVAL: Duration = Duration::from_secs(2);

/// Keeps `reserved` up to date, from the moment at which each of the `engines` has listed its
/// containers or turned out to be missing. Its `earlier` value stays part of it until all have listed.
pub async fn follow_reserved_ports(
    engines: Vec<ContainerAddressReader>,
    earlier: ReservedPorts,
    reserved: watch::Sender<Option<ReservedPorts>>,
) {
    let local = engines
        .into_iter()
        .filter(|engine| !engine.config.endpoint.is_on_another_host());
    let mut engines: Vec<_> = local
        .map(|engine| EnginePorts {
            engine,
            containers: None,
        })
        .collect();
    let mut changes: Vec<_> = engines.iter().map(|ports| ports.engine.changes()).collect();
    let mut last_seen = BTreeMap::new();
    loop {
        let mut is_known = true;
        for engine in &mut engines {
            is_known &= engine.refresh().await;
            for (name, ports) in engine.containers.iter().flat_map(BTreeMap::values) {
                last_seen.extend(ports.iter().map(|port| (*port, (name.clone(), now()))));
            }
        }
        last_seen.retain(|_, (_, at)| now() < *at + RESERVATION_TIME);
        if is_known {
            let mut ports: ReservedPorts = last_seen
                .iter()
                .map(|(port, (name, _))| (*port, name.clone()))
                .collect();
            if engines.iter().any(|engine| engine.containers.is_none()) {
                ports.extend(earlier.clone());
            }
            reserved.send_replace(Some(ports));
        }
        if engines.is_empty() {
            return;
        }
        sleep(MIN_LIST_INTERVAL).await;
        if is_known {
            // The watcher also signals its periodic list, so reservations end in time.
            let next = changes
                .iter_mut()
                .map(|changes| Box::pin(changes.changed()));
            drop(select_all(next).await);
        }
    }
}

impl EnginePorts {
    /// Reads the ports again. Returns `false` if they are unknown and the engine is still expected.
    async fn refresh(&mut self) -> bool {
        let is_starting = match self.read().await {
            Ok(()) => false,
            // A starting engine responds only when it has started its containers.
            Err(EngineError::Timeout) => true,
            Err(_) => uptime().is_some_and(|time| time < ENGINE_BOOT_TIME),
        };
        self.containers.is_some() || !is_starting
    }

    async fn read(&mut self) -> Result<(), EngineError> {
        let client = EngineClient::new(&self.engine.config.endpoint, &self.engine.tasks)?;
        let mut list = client.list_all().await?;
        if has_own_network(&list) {
            list.clear();
        }
        let (mut known, mut containers) =
            (self.containers.take().unwrap_or_default(), BTreeMap::new());
        for observed in list {
            let tcp = observed.ports.iter().filter(|port| port.is_tcp());
            let published = Vec::from_iter(tcp.map(|port| port.host));
            let ports = match known.remove(&observed.id) {
                _ if !published.is_empty() => published,
                Some((_, ports)) => ports,
                // It may be stopping, so it is inspected once it has stopped.
                None if observed.process == ProcessState::Running => continue,
                None => match client.port_bindings(&observed.id).await {
                    Ok(ports) => ports,
                    Err(error) if error.status() == Some(403) => Vec::new(),
                    Err(_) => continue,
                },
            };
            containers.insert(observed.id, (observed.name, ports));
        }
        self.containers = Some(containers);
        Ok(())
    }
}

/// Returns whether this process runs in one of the containers, with a network of its own. Its ports
/// are then not those of the host.
fn has_own_network(list: &[ObservedContainer]) -> bool {
    let addresses = host_addresses();
    let host_name = nix::unistd::gethostname().unwrap_or_default();
    list.iter().any(|observed| {
        let mut own = observed
            .networks
            .iter()
            .flat_map(ContainerNetworks::all_addresses);
        // Rootless Podman lists no address, but the default host name is the container's short ID.
        own.any(|own| addresses.iter().any(|local| local.address == own))
            || observed.id.get(..12).is_some_and(|id| host_name == id)
    })
}
