//! Detects host addresses that really belong to a container.

use std::net::IpAddr;

use portolan_host_network::{HostAddressReporter, problems};
use tokio::sync::watch;

use crate::engine::endpoint::EngineEndpoint;
use crate::reports::problems::PLUGIN;
use crate::source::own_container::container_owning_address;
use crate::source::sink::InitialSyncState;

/// Once an engine has synchronized, warns about detected addresses that belong to a container. They
/// are still served, because the operator may intend that.
pub async fn warn_of_container_address(
    mut found: watch::Receiver<Vec<IpAddr>>,
    engine: EngineEndpoint,
    mut sync: watch::Receiver<InitialSyncState>,
    mut report: HostAddressReporter,
) {
    let is_synced = |state: &InitialSyncState| *state == InitialSyncState::Synced;
    if sync.wait_for(is_synced).await.is_err() {
        return;
    }
    loop {
        let addresses = found.borrow_and_update().clone();
        let mut wrong = Vec::new();
        for address in addresses {
            let Some(container) = container_owning_address(&engine, address).await else {
                continue;
            };
            let problem = problems::container_address(PLUGIN, address);
            wrong.push(problem.subject.clone());
            report.raise(problem, |problem, hint| {
                tracing::warn!(
                    plugin = PLUGIN, %address, container, problem, hint,
                    "detected host IP: it looks like the address of this container, which other \
                     hosts cannot reach: use host networking, or set HOSTIP or host_ip"
                );
            });
        }
        report.retain(problems::WRONG_HOST_ADDRESS, |subject| {
            wrong.iter().any(|it| it == subject)
        });
        if report.during(found.changed()).await.is_err() {
            return;
        }
    }
}
