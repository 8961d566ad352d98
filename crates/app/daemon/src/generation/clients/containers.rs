//! Passes the addresses of this host's containers to the client directory.

use std::time::Duration;

use portolan_clients::ClientDirectory;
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
    let mut names = Vec::new();
    let mut is_pending = false;
    for engine in engines {
        let Some(addresses) = engine.addresses().await else {
            return;
        };
        names.push(addresses.names);
        is_pending |= addresses.is_pending;
    }
    directory.set_containers(names);
    if is_pending {
        directory.expect_containers();
    }
}
