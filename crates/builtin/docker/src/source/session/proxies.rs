//! Sends the requests that the description of proxies needs.

use std::sync::Arc;

use portolan_runtime::clock::now;

use crate::engine::client::EngineClient;
use crate::engine::host::EngineHost;
use crate::engine::requests::EngineRequests;
use crate::source::watcher::{EngineDisconnectReason, EngineWatcher};

impl EngineWatcher {
    /// Follows the proxies behind a new connection, if its engine runs on this host.
    pub(super) async fn follow_proxies(&mut self) -> Result<(), EngineDisconnectReason> {
        let config = Arc::clone(&self.config);
        let is_here = if !config.is_local() {
            false
        } else if config.settings.follows_host_of(&config.endpoint) {
            config.targets_host_ips()
        } else {
            let search = EngineHost::find(&config.endpoint, config.is_container);
            matches!(self.drive(Box::pin(search)).await?, Ok(EngineHost::Default))
        };
        self.on_proxy_paths();
        self.proxies
            .handle_connection(is_here, &mut self.inventory.mirror);
        Ok(())
    }

    /// Takes over the paths whose files are read.
    pub(super) fn on_proxy_paths(&mut self) {
        self.proxies.handle_paths(self.config.proxies.paths());
    }

    /// Publishes the proxies if they have changed, and requests what their description lacks.
    pub(super) fn publish_proxies(&mut self, client: &EngineClient, requests: &mut EngineRequests) {
        let has_refusals = self.inventory.refused_running.is_some();
        self.proxies
            .update(&mut self.inventory.mirror, has_refusals);
        // The retry of a failed list serves as well.
        if self.proxies.needs_list() && requests.lists.failures == 0 {
            requests.lists.due = now();
        }
        if let Some(networks) = self.proxies.take_missing_networks() {
            requests.networks.begin(client, networks);
        }
    }
}
