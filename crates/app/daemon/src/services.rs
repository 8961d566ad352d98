//! The long-lived services that all configurations of a process share.

mod block_metrics;

use std::sync::Arc;

use portolan_admin::accounts::password::PRIVATE_PREFIX;
use portolan_authority::ZoneServices;
use portolan_certificates::CertificateWatcher;
use portolan_clients::ClientDirectory;
use portolan_cluster::{ActiveClusters, ClusterMetrics};
use portolan_console::{ActiveCaches, ConsoleAccess};
use portolan_forward as forward;
use portolan_household::SettingKind;
use portolan_inspection::ActiveConfig;
use portolan_inspection::upstreams::ChosenUpstreams;
use portolan_members::MemberReports;
use portolan_runtime::Tasks;
use portolan_runtime::readiness::Readiness;
use portolan_server::multisocket::default_sockets;
use portolan_server::{ClientLimits, FailedNameLog, InheritedSockets, RefusedClientLog, Server};
use portolan_state::{
    MemberRequests, RECOVERY_DIRECTORY, SettingsPolicy, SharedSettings, StateDirectory,
};
use portolan_table::writer::TableBuilderHandle;
use portolan_table::{RecordTable, TableBuilder};
use portolan_telemetry::metrics::MetricsRegistry;
use portolan_wan::WanMonitor;
use prometheus::Registry;
use tokio::runtime::Handle;

use self::block_metrics::BlockMetrics;
pub(crate) use self::block_metrics::EnabledDirective;
use crate::clock_watch::{ClockWatch, earliest_time};
use crate::plugin::{PluginFactory, PluginServices, RunningPlugins};
use crate::privileges::container;
use crate::source::{RecordSourceServices, TableLayerIdAllocator};

/// The process-wide services that outlive reloads and are shared by successive configurations.
pub(crate) struct SharedServices {
    /// The services that record sources, such as Docker engines and hosts files, need.
    pub(crate) sources: RecordSourceServices,
    pub(crate) table: Arc<RecordTable>,
    /// The DNS server, which owns the listeners.
    pub(crate) server: Arc<Server>,
    /// The watcher that reloads the listeners' TLS certificates.
    pub(crate) certificates: Arc<CertificateWatcher>,
    /// The metrics of server blocks and their directives.
    pub(crate) block_metrics: BlockMetrics,
    /// The names and addresses of the clients that send queries.
    pub(crate) clients: ClientDirectory,
    /// The clients whose queries were refused.
    pub(crate) refused_clients: Arc<RefusedClientLog>,
    pub(crate) failed_names: Arc<FailedNameLog>,
    /// The services shared by the upstreams and caches of all server blocks.
    pub(crate) forwarding: ForwardServices,
    /// The services shared by the cluster members of all configurations.
    pub(crate) cluster: ClusterServices,
    /// The directory in which lists, rules and the query log are stored.
    pub(crate) state_directory: StateDirectory,
    /// The names of the plugins' folders in that directory.
    pub(crate) state_subdirectories: Vec<&'static str>,
    /// The settings that change at run time. A configuration that uses them opens them.
    pub(crate) settings: SharedSettings,
    /// The upstreams in those settings.
    pub(crate) upstreams: Arc<ChosenUpstreams>,
    /// The caches of the active configuration.
    pub(crate) caches: ActiveCaches,
    /// The active configuration, as the console sees it.
    pub(crate) active_config: ActiveConfig,
    /// The access policy of the console.
    pub(crate) access: ConsoleAccess,
    /// The services that load zones and keep them up to date.
    pub(crate) zones: ZoneServices,
    /// All background tasks of the process.
    pub(crate) tasks: Tasks,
    /// The allocator of the IDs of record table layers.
    pub(crate) layer_ids: TableLayerIdAllocator,
    /// The services that plugins may use.
    pub(crate) for_plugins: PluginServices,
    pub(crate) plugins: RunningPlugins,
    pub(crate) clock: ClockWatch,
}

/// The services shared by the upstreams and caches of all server blocks.
pub(crate) struct ForwardServices {
    /// The runtime that handles queries.
    pub(crate) queries: Handle,
    metrics: forward::ForwardMetrics,
    /// The maximum number of queries that may wait for upstreams.
    max_in_flight: usize,
    /// The budget that limits idle sockets to upstreams.
    socket_budget: forward::SocketBudget,
    challenges: Arc<forward::ChallengeNames>,
}

/// The services shared by the cluster members of all configurations.
pub(crate) struct ClusterServices {
    pub(crate) metrics: ClusterMetrics,
    /// The running clusters.
    pub(crate) active: ActiveClusters,
    /// The requests between the members of a cluster.
    pub(crate) requests: MemberRequests,
    /// The reports of the other members.
    pub(crate) reports: Arc<MemberReports>,
}

impl SharedServices {
    /// Creates the services, with nothing to serve yet. `queries` is the runtime on which queries
    /// wait for upstreams.
    pub(crate) fn new(
        metrics: &MetricsRegistry,
        readiness: &Readiness,
        queries: &Handle,
        sockets: InheritedSockets,
        plugins: &[PluginFactory],
        state_directory: StateDirectory,
    ) -> anyhow::Result<Self> {
        let registry = metrics.registry();
        let tasks = Tasks::default();
        let clock = ClockWatch::start(&state_directory, &tasks);
        let table = Arc::new(RecordTable::new());
        let builder =
            TableBuilderHandle::spawn(TableBuilder::new(Arc::clone(&table)), registry, &tasks)?;

        let threads = queries.metrics().num_workers();
        let descriptors = raise_descriptor_limit();
        let memory = portolan_memory::limit().unwrap_or(u64::MAX);
        let limits = ClientLimits::within_descriptors(descriptors).within_memory(memory);
        let server_metrics = portolan_server::ServerMetrics::register(registry)?;
        let server = Server::new(
            queries.clone(),
            Arc::clone(&table),
            server_metrics.clone(),
            limits,
            default_sockets().get(),
        )
        .with_inherited_sockets(sockets);

        let zones = ZoneServices::new(
            Arc::clone(&table),
            builder.clone(),
            earliest_time(),
            &state_directory,
            registry,
            &tasks,
        )?;
        let wan = WanMonitor::new(portolan_host_network::host_addresses, registry);
        let caches = ActiveCaches::default();

        let settings = start_settings(&state_directory, plugins, &tasks);
        let clients = ClientDirectory::default();
        let member_requests = MemberRequests::default();
        let for_plugins = PluginServices {
            registry: registry.clone(),
            table: Arc::clone(&table),
            builder,
            state_directory: state_directory.clone(),
            settings: settings.clone(),
            member_requests: member_requests.clone(),
            clients: clients.clone(),
            caches: caches.clone(),
            wan,
            readiness: readiness.clone(),
            queries: queries.clone(),
            threads,
            memory_limit: memory,
            tasks: tasks.clone(),
        };

        let sources = RecordSourceServices::new(&for_plugins, descriptors)?;
        let neighbors = sources.network.neighbors();
        let upstreams = ChosenUpstreams::new(settings.clone(), neighbors, container::is_bridged());
        Ok(Self {
            plugins: RunningPlugins::new(plugins, &for_plugins)?,
            for_plugins,
            clock,
            state_subdirectories: state_subdirectories(plugins),
            sources,
            table,
            server: Arc::new(server),
            certificates: CertificateWatcher::new(registry, &tasks)?,
            block_metrics: BlockMetrics::register(server_metrics, registry)?,
            clients,
            refused_clients: Arc::default(),
            failed_names: Arc::default(),
            forwarding: ForwardServices {
                queries: queries.clone(),
                metrics: forward::ForwardMetrics::register(registry)?,
                max_in_flight: limits.pending,
                socket_budget: forward::SocketBudget::from_limits(descriptors, memory, threads),
                challenges: Arc::default(),
            },
            cluster: ClusterServices::register(member_requests, registry)?,
            access: ConsoleAccess::new(settings.clone()),
            settings,
            upstreams: Arc::new(upstreams),
            state_directory,
            caches,
            active_config: ActiveConfig::default(),
            zones,
            tasks,
            layer_ids: TableLayerIdAllocator::default(),
        })
    }
}

impl ForwardServices {
    /// Returns a context for the server's own lookups, which run until `tasks` are cancelled.
    pub(crate) fn context_for_own_lookups(&self, tasks: &Tasks) -> forward::ForwardContext {
        self.base_context(tasks)
    }

    /// Returns a context for the queries of clients, which is subject to the limits of the process.
    pub(crate) fn context_for_clients(&self, tasks: &Tasks) -> forward::ForwardContext {
        self.base_context(tasks)
            .with_max_in_flight(self.max_in_flight)
            .with_socket_budget(self.socket_budget.clone())
            .with_challenges(Arc::clone(&self.challenges))
    }

    fn base_context(&self, tasks: &Tasks) -> forward::ForwardContext {
        // The background tasks of the forwarder must run on the query runtime.
        let _queries = self.queries.enter();
        forward::ForwardContext::new(tasks, self.metrics.clone())
    }
}

impl ClusterServices {
    fn register(requests: MemberRequests, registry: &Registry) -> anyhow::Result<Self> {
        Ok(Self {
            metrics: ClusterMetrics::new(registry)?,
            active: ActiveClusters::default(),
            requests,
            reports: Arc::default(),
        })
    }
}

/// Returns the names of the folders that the state directory may contain.
fn state_subdirectories(plugins: &[PluginFactory]) -> Vec<&'static str> {
    plugins
        .iter()
        .filter_map(|plugin| plugin.state_subdirectory)
        .chain([RECOVERY_DIRECTORY])
        .collect()
}

/// Creates the settings, which are not open yet, and starts the task that maintains their files.
fn start_settings(
    directory: &StateDirectory,
    plugins: &[PluginFactory],
    tasks: &Tasks,
) -> SharedSettings {
    let secrets = plugins.iter().flat_map(|plugin| plugin.secret_settings);
    let policy = SettingsPolicy {
        secret_prefixes: secrets
            .copied()
            .chain([PRIVATE_PREFIX, SettingKind::Upstreams.prefix()])
            .collect(),
        review: Some(portolan_household::merge::review),
        stays_in_doubt: Some(portolan_household::stays_in_doubt),
    };
    let settings = SharedSettings::with_policy(directory.clone(), policy);
    tasks.spawn(settings.clone().maintain());
    settings
}

/// Raises the soft limit on open files to the hard limit if possible, and returns the resulting
/// limit.
fn raise_descriptor_limit() -> u64 {
    use nix::sys::resource::{Resource, getrlimit, setrlimit};
    match getrlimit(Resource::RLIMIT_NOFILE) {
        Ok((soft, hard)) if soft < hard => {
            // The soft limit only protects old programs that use select(2).
            if setrlimit(Resource::RLIMIT_NOFILE, hard, hard).is_ok() {
                hard
            } else {
                soft
            }
        }
        Ok((soft, _)) => soft,
        Err(_) => 1024,
    }
}
