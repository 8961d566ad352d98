//! Starts the watcher of one container engine.

use std::sync::Arc;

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
) -> (
    SourceLoadProgress,
    ContainerEngineHandle,
    docker::DockerHandle,
) {
    let tasks = &context.tasks;
    let (name, endpoint) = (Arc::clone(&config.member), config.endpoint.clone());
    let detects_host = config.settings.host.detect;
    let report = HostAddressReporter::new(config.host_users.subscribe());
    let failing = config.failing.subscribe();
    let addresses = docker::ContainerAddressReader::new(&config, tasks);
    let inherited = match context.predecessor.and_then(|source| source.engine(&name)) {
        Some(previous) => previous.rows().await.unwrap_or_default(),
        None => docker::InheritedRows::default(),
    };
    let engine = docker::DockerTask::spawn(
        config,
        inherited,
        context.parts.builder.batches(),
        families.clone(),
        tasks,
    );
    if detects_host {
        let found = context.parts.network.addresses();
        let check =
            docker::warn_of_container_address(found, endpoint, engine.ready.clone(), report);
        tasks.spawn(check);
    }
    let (finished, is_finished) = watch::channel(false);
    let (complete, is_complete) = watch::channel(false);
    let first = note_first_sync(engine.ready.clone(), finished, complete);
    tasks.spawn(first);
    let handle = ContainerEngineHandle::new(
        name,
        engine.explainer.clone(),
        addresses,
        failing,
        engine.connected.clone(),
        tasks,
    );
    let load = SourceLoadProgress {
        is_finished,
        is_complete,
        reachable: Some(engine.connected.clone()),
    };
    (load, handle, engine)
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
