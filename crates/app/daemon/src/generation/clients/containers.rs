//! Passes the addresses of this host's containers to the client directory.

use std::time::Duration;

use portolan_clients::{ClientDirectory, ClientName};
use portolan_docker::DockerHandle;
use tokio::time::sleep;

/// The pause between a change and the next reading, which collects a burst of changes.
const PAUSE: Duration = Duration::from_millis(50);

/// Reads the addresses whenever an engine's containers change.
pub(super) async fn follow(directory: ClientDirectory, mut engines: Vec<DockerHandle>) {
    loop {
        update_names(&directory, &engines).await;
        DockerHandle::any_changed(&mut engines).await;
        directory.expect_containers();
        sleep(PAUSE).await;
    }
}

/// Replaces the names in the directory, unless an engine is about to send its first list.
async fn update_names(directory: &ClientDirectory, engines: &[DockerHandle]) {
    let mut addresses = Vec::new();
    let mut is_pending = false;
    // Later entries replace earlier ones, and the first engine takes precedence.
    for engine in engines.iter().rev() {
        let Some(snapshot) = engine.snapshot().await else {
            return;
        };
        let Some(listed) = snapshot.addresses() else {
            return;
        };
        addresses.extend(listed);
        is_pending |= snapshot.awaits_addresses();
    }

    let named = addresses
        .into_iter()
        .filter_map(|(address, name)| Some((address, ClientName::sanitized(name.as_bytes())?)));
    directory.set_containers(named);
    if is_pending {
        directory.expect_containers();
    }
}
