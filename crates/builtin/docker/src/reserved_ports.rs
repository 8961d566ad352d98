//! Follows the TCP ports that the containers on this host publish, also while they are stopped.
//!
//! If the server took such a port, its container could not start again.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::select_all;
use portolan_runtime::clock::{now, uptime};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::client::EngineClient;
use crate::container_addresses::ContainerAddressReader;
use crate::error::EngineError;
use crate::host_ip::host_addresses;
use crate::model::{ContainerId, ObservedContainer, ProcessState};
use crate::network::ContainerNetworks;

/// The addresses that containers publish, each with the name of one such container.
pub type ReservedPorts = BTreeMap<SocketAddr, String>;

/// The last known ports of one engine's containers.
struct EnginePorts {
    engine: ContainerAddressReader,
    /// The name and the ports of each container, or `None` while the first list is awaited.
    containers: Option<BTreeMap<ContainerId, (String, Vec<SocketAddr>)>>,
}

/// The time for which the ports of a removed container stay reserved, because an update removes it
/// before it creates the next.
const RESERVATION_TIME: Duration = Duration::from_mins(5);

/// The time after the host's boot during which an engine that cannot be reached is expected to start.
const ENGINE_BOOT_TIME: Duration = Duration::from_mins(2);

const MIN_LIST_INTERVAL: Duration = Duration::from_secs(2);

/// Keeps `reserved` up to date, from the moment at which each of the `engines` has listed its
/// containers or turned out to be missing.
pub async fn follow_reserved_ports(
    engines: Vec<ContainerAddressReader>,
    reserved: watch::Sender<Option<ReservedPorts>>,
) {
    let local = engines
        .into_iter()
        .filter(|engine| !engine.config.endpoint.is_on_another_host());
    let (mut changes, mut engines): (Vec<_>, Vec<_>) = local
        .map(|engine| {
            (
                engine.changes(),
                EnginePorts {
                    engine,
                    containers: None,
                },
            )
        })
        .unzip();
    let mut last_seen = BTreeMap::new();
    loop {
        for engine in &mut engines {
            engine.refresh().await;
            for (name, ports) in engine.containers.iter().flat_map(BTreeMap::values) {
                last_seen.extend(ports.iter().map(|port| (*port, (name.clone(), now()))));
            }
        }
        last_seen.retain(|_, (_, at)| now() < *at + RESERVATION_TIME);
        let is_known = engines.iter().all(|engine| engine.containers.is_some());
        if is_known {
            let ports = last_seen
                .iter()
                .map(|(port, (name, _))| (*port, name.clone()));
            reserved.send_replace(Some(ports.collect()));
        }
        if engines.is_empty() {
            return;
        }
        sleep(MIN_LIST_INTERVAL).await;
        if is_known {
            // The watcher also signals its periodic list, so reservations end in time.
            drop(
                select_all(
                    changes
                        .iter_mut()
                        .map(|changes| Box::pin(changes.changed())),
                )
                .await,
            );
        }
    }
}

impl EnginePorts {
    async fn refresh(&mut self) {
        match self.read().await {
            // A starting engine responds only when it has started its containers.
            Ok(()) | Err(EngineError::Timeout) => {}
            Err(_) if uptime().is_some_and(|time| time < ENGINE_BOOT_TIME) => {}
            Err(_) => _ = self.containers.get_or_insert_default(),
        }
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
            let ports = match known.remove(&observed.id) {
                _ if !observed.tcp_ports.is_empty() => observed.tcp_ports,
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
