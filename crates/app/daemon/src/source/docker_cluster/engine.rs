//! Starts the watcher of one container engine.

use portolan_docker as docker;
use portolan_docker::InitialSyncState;
use portolan_host_network::HostAddressReporter;
use portolan_inspection::ContainerEngineHandle;
use tokio::sync::watch;

use super::super::context::RecordSourceContext;
use super::super::directive::SourceLoadProgress;

/// Watches a Docker engine for the lifetime of the source. If the host's addresses are
/// auto-detected, also checks whether they are really those of a container.
pub(super) async fn start(
    config: docker::DockerConfig,
    families: &docker::DockerMetrics,
    context: &RecordSourceContext<'_>,
) -> (SourceLoadProgress, ContainerEngineHandle) {
    let tasks = &context.tasks;
    let report = HostAddressReporter::new(config.host_users.subscribe());
    let previous = match context
        .predecessor
        .and_then(|source| source.engine(&config.member))
    {
        Some(previous) => previous.snapshot().await,
        None => None,
    };
    let batches = context.parts.builder.batches();
    let engine = docker::DockerHandle::spawn(config, previous, batches, families.clone(), tasks);
    if engine.config.settings.host.detect {
        let found = context.parts.network.addresses();
        tasks.spawn(docker::warn_of_container_address(
            found,
            engine.clone(),
            report,
        ));
    }
    let (finished, is_finished) = watch::channel(false);
    let (complete, is_complete) = watch::channel(false);
    let first = note_first_sync(engine.ready.clone(), finished, complete);
    tasks.spawn(first);
    let load = SourceLoadProgress {
        is_finished,
        is_complete,
        reachable: Some(engine.connected.clone()),
    };
    (load, ContainerEngineHandle::new(engine, tasks))
}

/// Signals `finished` when the first listing of the Docker engine's containers is served or has
/// failed, and `complete` when a listing has succeeded. Then keeps both channels open as long as
/// the source runs.
async fn note_first_sync(
    mut state: watch::Receiver<InitialSyncState>,
    finished: watch::Sender<bool>,
    complete: watch::Sender<bool>,
) {
    let is_finished = |state: &InitialSyncState| *state != InitialSyncState::Starting;
    if state.wait_for(is_finished).await.is_ok() {
        finished.send_replace(true);
    }
    let is_complete = |state: &InitialSyncState| *state == InitialSyncState::Synced;
    if state.wait_for(is_complete).await.is_ok() {
        complete.send_replace(true);
    }
    while state.changed().await.is_ok() {}
}
