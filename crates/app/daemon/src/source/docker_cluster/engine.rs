//! Configures and starts the watcher of one container engine.

use std::net::IpAddr;
use std::sync::Arc;

use portolan_config as config;
use portolan_docker as docker;
use portolan_docker::InitialSyncState;
use portolan_table::LayerId;
use tokio::sync::watch;

use super::super::context::SourceContext;
use super::super::directive::LoadProgress;
use super::super::host_ips::AddressReporter;
use super::super::inspector::EngineHandle;
use super::container_address;
use super::names;

/// Builds the watcher configuration for an engine. `name` identifies the engine in record sources.
pub(super) fn config(
    directive: &config::DockerCluster,
    name: Arc<str>,
    endpoint: docker::EngineEndpoint,
    host_ips: &watch::Receiver<Vec<IpAddr>>,
    layer: LayerId,
) -> docker::DockerConfig {
    docker::DockerConfig {
        host_ips: host_ips.clone(),
        labels: directive.labels.clone(),
        traefik_labels: directive.traefik_labels,
        caddy_labels: directive.caddy_labels.clone(),
        nginx_proxy: directive.nginx_proxy,
        own_networks: directive.own_networks.clone(),
        derived: names::derived(directive, layer),
        only: directive.only.clone(),
        allowed_zones: directive.allowed_zones.clone(),
        swarm: directive.swarm,
        ttl: directive.ttl,
        linger: directive.linger,
        keeps_stopped: directive.keeps_stopped,
        healthy_only: directive.healthy_only,
        checks_anywhere: directive.checks_anywhere,
        host_is_public: !directive.host.public.is_empty(),
        host_is_wan: directive
            .host
            .public
            .contains(&portolan_target::AddressTarget::Wan),
        reverse: directive.reverse,
        max_names: directive.max_names,
        ..docker::DockerConfig::new(layer, name, endpoint, Vec::new())
    }
}

/// Watches an engine for the lifetime of the source. If `detects_host` is set, also checks whether
/// the detected host addresses belong to a container.
pub(super) fn start(
    config: docker::DockerConfig,
    detects_host: bool,
    families: &docker::DockerMetrics,
    context: &SourceContext<'_>,
) -> (LoadProgress, EngineHandle) {
    let (tasks, stop) = (&context.parts.tasks, &context.stop);
    let (name, endpoint) = (Arc::clone(&config.member), config.endpoint.clone());
    let config = docker::DockerConfig {
        public: context.parts.wan.public(),
        prober: Some(context.parts.prober.clone()),
        ..config
    };
    let report = AddressReporter::new(config.host_users.subscribe());
    let failing = config.failing.subscribe();
    let engine = docker::DockerTask::spawn(
        config,
        context.parts.builder.batches(),
        families.clone(),
        tasks,
        stop.clone(),
    );
    if detects_host {
        let found = context.parts.network.addresses();
        let check = container_address::warn(found, endpoint, engine.ready.clone(), report);
        tasks.spawn(stop.clone().run_until_cancelled_owned(check));
    }
    let (finished, is_finished) = watch::channel(false);
    let (complete, is_complete) = watch::channel(false);
    let first = note_first_sync(engine.ready, finished, complete);
    tasks.spawn(stop.clone().run_until_cancelled_owned(first));
    let handle = EngineHandle::new(
        name,
        engine.explainer,
        failing,
        engine.connected.clone(),
        tasks,
        stop,
    );
    let load = LoadProgress {
        is_finished,
        is_complete,
        reachable: Some(engine.connected),
    };
    (load, handle)
}

/// Signals `finished` when the first sync is served or has failed, and `complete` when a sync has
/// succeeded. Then keeps both channels open as long as the source runs.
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
