//! Starts the watcher of one container engine.

use portolan_docker as docker;
use portolan_host_network::HostAddressReporter;
use portolan_inspection::ContainerEngineHandle;
use portolan_proto::Name;
use portolan_table::{SourceKind, SourceLoad};

use super::super::context::RecordSourceContext;

/// Watches a Docker engine for the lifetime of the source. If the host's addresses are
/// auto-detected, also checks whether they are really those of a container.
pub(super) async fn start(
    config: docker::DockerConfig,
    families: &docker::DockerMetrics,
    context: &RecordSourceContext<'_>,
) -> (SourceLoad, ContainerEngineHandle) {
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
    let load = SourceLoad {
        subject: format!("the container engine at {}", engine.config.endpoint).into(),
        kind: SourceKind::Engine {
            knows_earlier_names: engine.knows_earlier_names(),
        },
        zones: vec![Name::root()],
        state: engine.ready.clone(),
    };
    (load, ContainerEngineHandle::new(engine, tasks))
}
