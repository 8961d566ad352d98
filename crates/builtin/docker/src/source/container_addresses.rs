//! Lists the addresses of an engine's running containers, which give names to DNS clients.
//!
//! The inventory tracks only containers that have DNS names, so the list is fetched on demand.

use std::net::IpAddr;

use portolan_runtime::Tasks;
use tokio::sync::watch;

use crate::config::DockerConfig;
use crate::engine::client::EngineClient;
use crate::engine::endpoint::EngineEndpoint;

/// A handle for listing the addresses of the containers on this host.
#[derive(Clone, Debug)]
pub struct ContainerAddressReader {
    pub(crate) config: DockerConfig,
    pub(crate) tasks: Tasks,
}

/// One address of a running container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContainerAddress {
    /// The address in one of the container's networks.
    pub address: IpAddr,
    /// The container's name.
    pub container: String,
}

impl ContainerAddressReader {
    /// Creates the reader for an engine. Returns `None` for an engine behind SSH or TLS, which is
    /// on another host, where the same addresses mean other containers.
    pub fn new(config: &DockerConfig, tasks: &Tasks) -> Option<Self> {
        // Plain HTTP is how a socket proxy on this host is reached.
        let is_local = matches!(
            config.endpoint,
            EngineEndpoint::Unix(_) | EngineEndpoint::Tcp(_)
        );
        is_local.then(|| Self {
            config: config.clone(),
            tasks: tasks.clone(),
        })
    }

    /// Returns a receiver that is notified whenever the addresses may have changed.
    pub fn changes(&self) -> watch::Receiver<()> {
        self.config.container_changes.subscribe()
    }

    /// Fetches the addresses. Containers on the host's network, or on that of another container,
    /// have none. Returns `None` if the engine does not respond.
    pub async fn read(&self) -> Option<Vec<ContainerAddress>> {
        self.config.wait_until_may_connect().await;
        let client = EngineClient::new(&self.config.endpoint, &self.tasks).ok()?;
        let mut found = Vec::new();
        for observed in client.list(false).await.ok()? {
            let addresses = observed.networks.iter().flat_map(|it| it.all_addresses());
            found.extend(addresses.map(|address| ContainerAddress {
                address,
                container: observed.name.clone(),
            }));
        }
        Some(found)
    }
}
