//! Connects the console to the shared services.

use std::sync::Arc;

use portolan_backup::{Backups, unfinished_restore};
use portolan_console::editor::RecordStores;
use portolan_console::{
    Console, ConsoleHandles, PendingNotices, PluginRegistry, RecentServices, answer_members,
};
use portolan_inspection::clients::devices::DeviceList;
use portolan_inspection::explain::Explainer;
use portolan_inspection::records::{OpenListings, RecordList, unreachable};
use portolan_inspection::status::{StatusCollector, traffic};
use portolan_inspection::{ServerView, TrafficHistory};
use portolan_members::{ContainerReplies, MemberReporter};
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
    let view = Arc::new(ServerView {
        server: Arc::clone(&services.server),
        builder: services.sources.builder.clone(),
        active_config: services.active_config.clone(),
        clients: services.clients.clone(),
        settings: services.settings.clone(),
        upstreams: Arc::clone(&services.upstreams),
        clusters: services.cluster.active.clone(),
        proxies: services.sources.for_sources.proxies.clone(),
        redact: crate::load::redact,
    });
    let tasks = &services.tasks;
    let traffic = TrafficHistory::new(
        &services.block_metrics.exported,
        &services.block_metrics.unexported,
    );
    tasks.spawn(traffic::run(
        traffic.clone(),
        Arc::clone(&services.failed_names),
        Arc::clone(&view),
    ));
    tasks.spawn(unreachable::run(Arc::clone(&view)));
    let started = wall_time();
    let accounts = services.access.accounts.clone();
    let members = Arc::new(MemberReporter {
        view: Arc::clone(&view),
        requests: services.cluster.requests.clone(),
        container_replies: ContainerReplies::default(),
        reports: Arc::clone(&services.cluster.reports),
        readiness: readiness.clone(),
        plugins: plugins.blocking,
        apply_credentials: Box::new(move || accounts.apply_settings()),
    });
    members.start(tasks);
    let status = StatusCollector {
        view: Arc::clone(&view),
        plugins: plugins.status,
        readiness: readiness.clone(),
        metrics: metrics.clone(),
        traffic,
        version: crate::version::VERSION,
        started,
    };
    answer_members(&services.cluster.requests, &status);
    services.caches.answer_members(&services.cluster.requests);
    Console::new(ConsoleHandles {
        backups: Backups {
            view: Arc::clone(&view),
            members: Arc::clone(&members),
            plugins: plugins.backup,
            converters: plugins.converters,
            unfinished_restore: unfinished_restore(&services.state_directory),
            tasks: tasks.clone(),
        },
        editor: RecordStores {
            view: Arc::clone(&view),
            members: Arc::clone(&members),
            plugins: plugins.zones,
        },
        members,
        status,
        explainer: Explainer {
            view: Arc::clone(&view),
            devices: DeviceList {
                view: Arc::clone(&view),
                plugins: plugins.activity.clone(),
            },
            plugins: plugins.explain,
        },
        records: RecordList {
            view: Arc::clone(&view),
            plugins: plugins.records,
            open: OpenListings::new(tasks),
            started,
        },
        devices: DeviceList {
            view: Arc::clone(&view),
            plugins: plugins.activity,
        },
        view,
        access: services.access.clone(),
        services: RecentServices::default(),
        notices: PendingNotices::default(),
        plugins: plugins.pages,
        caches: services.caches.clone(),
        pools: services.sources.pools.clone(),
        wan: services.sources.wan.clone(),
        tasks: services.tasks.clone(),
    })
}
