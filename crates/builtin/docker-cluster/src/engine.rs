//! Starts the watcher of one container engine.

use std::time::Duration;

use anyhow::Context as _;
use portolan_docker as docker;
use portolan_host_network::HostAddressReporter;
use portolan_proto::Name;
use portolan_source::{ReadinessGate, SourceContext};
use portolan_table::{LoadPolicy, LoadState, SourceLoad};

use crate::{ContainerEngineHandle, ContainerEngines};

/// A container engine that is being watched.
pub(crate) struct StartedEngine {
    /// The progress of its first list of containers.
    pub(crate) load: SourceLoad,
    pub(crate) handle: ContainerEngineHandle,
}

/// Watches a Docker engine for the lifetime of the source. If the host's addresses are
/// auto-detected, also checks whether they are really those of a container.
pub(crate) async fn start(
    config: docker::DockerConfig,
    metrics: &docker::DockerMetrics,
    context: &SourceContext<'_>,
) -> anyhow::Result<StartedEngine> {
    let tasks = &context.tasks;
    let report = HostAddressReporter::new(config.host_users.subscribe());
    let previous = match context
        .predecessor
        .and_then(|source| source.get::<ContainerEngines>()?.find(&config.member))
    {
        Some(previous) => previous.snapshot().await,
        None => None,
    };
    if let Some(previous) = &previous {
        previous
            .spend_on_successor()
            .context("cannot apply the change of docker-cluster without a restart")?;
    }
    let batches = context.batches();
    let engine = docker::DockerHandle::spawn(config, previous, batches, metrics.clone(), tasks);

    if engine.config.settings.host.detect {
        let found = context.services.detected_addresses.clone();
        tasks.spawn(docker::warn_of_container_address(
            found,
            engine.clone(),
            report,
        ));
    }

    let load = SourceLoad {
        subject: format!("the container engine at {}", engine.config.endpoint).into(),
        policy: LoadPolicy {
            // An engine usually starts with this server.
            transfer_wait: Duration::from_mins(2),
            knows_earlier_names: Some(engine.knows_earlier_names()),
            changes_only_by_edit: false,
            incomplete_hint: "check 'docker_socket', and see the log for what the engine has not listed",
            ..LoadPolicy::FILES
        },
        zones: vec![Name::root()],
        state: engine.ready.clone(),
    };
    Ok(StartedEngine {
        load,
        handle: ContainerEngineHandle::new(engine, tasks),
    })
}

impl StartedEngine {
    /// Returns the condition under which the engine counts as ready.
    pub(crate) fn readiness_gate(&self) -> ReadinessGate {
        // A server whose engine is away still forwards, and serves the names of other hosts.
        ReadinessGate {
            state: self.load.state.clone(),
            ready: LoadState::Unlisted,
            reachable: self.handle.watcher.connected.clone(),
        }
    }
}
