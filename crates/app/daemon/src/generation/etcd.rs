//! Starts the `etcd` directives of a configuration, and waits for their keys.

use std::sync::Arc;

use portolan_config::ServerBlock;
use portolan_etcd::RunningEtcd;
use portolan_etcd::directive::PLUGIN;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use super::next::PendingConfigGeneration;
use crate::services::SharedServices;

/// Starts the `etcd` directives of a block.
pub(super) async fn start(
    block: &ServerBlock,
    services: &SharedServices,
) -> anyhow::Result<Vec<Arc<RunningEtcd>>> {
    let mut running = Vec::new();
    for directive in &block.etcd {
        running.push(services.etcd.start(directive).await?);
    }
    Ok(running)
}

/// Waits until the copies that `next` has started are loaded, or until `deadline`.
pub(super) async fn wait_until_loaded(next: &PendingConfigGeneration, deadline: Instant) {
    let directives = next.blocks.iter().flat_map(|block| &block.etcd);
    for etcd in directives.filter(|it| it.has_new_source()) {
        let mut loaded = etcd.loaded();
        drop(timeout_at(deadline, loaded.wait_for(|is_loaded| *is_loaded)).await);
    }
}

/// Delays readiness until the keys of all directives have been read. A later outage does not
/// affect readiness, because the copy is still served.
pub(super) fn gate_readiness(next: &PendingConfigGeneration, services: &SharedServices) {
    for etcd in next.blocks.iter().flat_map(|block| &block.etcd) {
        let (gate, (_, reachable)) = (&services.sources.readiness, watch::channel(true));
        gate.hold(PLUGIN, &etcd.loaded(), reachable, next.stop.clone());
    }
}
