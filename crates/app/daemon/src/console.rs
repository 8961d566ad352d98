//! Connects the console to the shared services.

use std::sync::Arc;

use portolan_console::page::notice::PendingNotices;
use portolan_console::{Console, ConsoleHandles, MemberReports, PluginRegistry, TrafficHistory};
use portolan_runtime::clock::wall_time;
use portolan_runtime::readiness::Readiness;
use portolan_telemetry::metrics::MetricsRegistry;

use crate::services::SharedServices;

/// Starts the console, with handles to the services that it reports on.
pub(crate) fn start(
    services: &SharedServices,
    metrics: &MetricsRegistry,
    readiness: &Readiness,
) -> Console {
    let mut plugins = PluginRegistry::default();
    for plugin in services.plugins.consoles() {
        plugin.register(&mut plugins);
    }
    Console::new(ConsoleHandles {
        server: Arc::clone(&services.server),
        builder: services.sources.builder.clone(),
        active_config: services.active_config.clone(),
        clients: services.clients.clone(),
        settings: services.settings.clone(),
        unfinished_restore: portolan_console::backup::unfinished_restore(&services.state_directory),
        access: services.access.clone(),
        clusters: services.clusters.clone(),
        member_requests: services.member_requests.clone(),
        reports: MemberReports::default(),
        failed_names: Arc::clone(&services.failed_names),
        notices: PendingNotices::default(),
        plugins,
        caches: services.caches.clone(),
        pools: services.sources.pools.clone(),
        wan: services.sources.wan.clone(),
        readiness: readiness.clone(),
        metrics: metrics.clone(),
        traffic: TrafficHistory::new(&services.server_families, &services.unexported_families),
        version: crate::version::VERSION,
        started: wall_time(),
        redact: crate::load::redact,
        tasks: services.tasks.clone(),
    })
}
