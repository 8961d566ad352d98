//! Detects host addresses that really belong to a container.

use std::net::IpAddr;

use portolan_host_network::{HostAddressReporter, is_veth, problems};
use portolan_table::LoadState;
use tokio::sync::watch;

use crate::reports::problems::PLUGIN;
use crate::snapshot::EngineSnapshot;
use crate::source::DockerHandle;

/// Once an engine has synchronized, warns about detected addresses that belong to a container. They
/// are still served, because the operator may intend that.
pub async fn warn_of_container_address(
    mut found: watch::Receiver<Vec<IpAddr>>,
    mut engine: DockerHandle,
    mut report: HostAddressReporter,
) {
    let is_synced = |state: &LoadState| *state == LoadState::Complete;
    if engine.ready.wait_for(is_synced).await.is_err() {
        return;
    }
    loop {
        let addresses = found.borrow_and_update().clone();
        let snapshot = engine.snapshot().await;
        let mut raised_subjects = Vec::new();
        for (address, container) in snapshot.iter().flat_map(EngineSnapshot::addresses) {
            // Other hosts do reach a container at its address in a macvlan network.
            if !addresses.contains(&address) || !is_veth(address) {
                continue;
            }
            let problem = problems::container_address(PLUGIN, address);
            raised_subjects.push(problem.subject.clone());
            report.raise(problem, |problem, hint| {
                tracing::warn!(
                    plugin = PLUGIN, %address, container, problem, hint,
                    "detected host IP: it looks like the address of this container, which other \
                     hosts cannot reach: use host networking, or set HOSTIP or host_ip"
                );
            });
        }
        report.retain(problems::WRONG_HOST_ADDRESS, |subject| {
            raised_subjects.iter().any(|raised| raised == subject)
        });
        if report.during(found.changed()).await.is_err() {
            return;
        }
    }
}
