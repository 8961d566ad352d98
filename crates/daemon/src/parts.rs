//! What the configurations of one process share.

use std::sync::Arc;

use portolan_certificates::Watcher;
use portolan_check::Prober;
use portolan_dnstap::Outputs;
use portolan_forward as forward;
use portolan_pool::Pools;
use portolan_server::{Limits, RefusedClients, Server};
use portolan_table::{Builder, Table};
use portolan_telemetry::metrics::Metrics;
use portolan_telemetry::readiness::Readiness;
use portolan_wan::Wan;
use prometheus::{IntGaugeVec, Opts, Registry};
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::at_work::AtWork;
use crate::builder::BuilderHandle;
use crate::clusters::Shown;
use crate::flush::Caches;
use crate::memory;
use crate::network::Network;
use crate::pipeline::{TransferParts, ZoneOrigins};
use crate::publish::Publishers;
use crate::readers::AllowedReaders;
use crate::readiness::Holder;
use crate::source::{Directives, Layers, SourceParts};

/// What generations share.
pub(crate) struct Parts {
    /// For sources.
    pub(crate) sources: SourceParts,
    /// The directives that have some.
    pub(crate) directives: Directives,
    /// The record table.
    pub(crate) table: Arc<Table>,
    /// The listeners.
    pub(crate) server: Arc<Server>,
    /// Their certificates.
    pub(crate) certificates: Arc<Watcher>,
    /// Where `dnstap` writes.
    pub(crate) dnstap: Outputs,
    /// Figures of blocks.
    pub(crate) server_families: portolan_server::Families,
    /// Figures of blocks without `prometheus`, which only the console shows.
    pub(crate) unexported_families: portolan_server::Families,
    /// Clients that were refused.
    pub(crate) refused_clients: Arc<RefusedClients>,
    /// Figures of upstreams and caches.
    pub(crate) forward_families: forward::Families,
    /// Figures of clusters.
    pub(crate) cluster_families: portolan_cluster::Families,
    /// Who is in them.
    pub(crate) clusters: Shown,
    /// The caches in effect.
    pub(crate) caches: Caches,
    /// The configuration in effect, as people are told of it.
    pub(crate) at_work: AtWork,
    /// Who may read that.
    pub(crate) access: AllowedReaders,
    /// Figure of the directives in effect.
    pub(crate) plugin_enabled: IntGaugeVec,
    /// The query runtime.
    pub(crate) queries: Handle,
    /// Queries that may wait for upstreams.
    pub(crate) pending: usize,
    /// Whether idle sockets to upstreams may be kept.
    pub(crate) socket_room: forward::SocketRoom,
    /// What zones come from.
    pub(crate) zones: ZoneOrigins,
    /// What their transfers share.
    pub(crate) transfers: TransferParts,
    /// Tasks of upstreams, caches and logs.
    pub(crate) tasks: TaskTracker,
    /// Ends them.
    pub(crate) stop: CancellationToken,
    /// Numbers of layers.
    pub(crate) layers: Layers,
    /// What tells other servers names.
    pub(crate) publishers: Publishers,
}

// === impl Parts ===

impl Parts {
    /// Builds it, with nothing to serve yet. Queries wait on `queries`.
    pub(crate) fn new(
        metrics: &Metrics,
        readiness: &Readiness,
        queries: &Handle,
    ) -> anyhow::Result<Self> {
        let registry = metrics.registry();
        let (tasks, stop) = (TaskTracker::new(), CancellationToken::new());
        let table = Arc::new(Table::new());
        let builder = BuilderHandle::spawn(
            Builder::new(Arc::clone(&table)),
            registry,
            &tasks,
            stop.clone(),
        )?;
        let descriptors = descriptors();
        let memory = memory::limit().unwrap_or(u64::MAX);
        let limits = Limits::within_descriptors(descriptors).within_memory(memory);
        let server_families = portolan_server::Families::register(registry)?;
        let server = Server::new(
            queries.clone(),
            Arc::clone(&table),
            server_families.clone(),
            limits,
            cores(),
        );
        let plugin_enabled = IntGaugeVec::new(
            Opts::new(
                "coredns_plugin_enabled",
                "Directives in effect, by server, zone and name.",
            ),
            &["server", "zone", "view", "name"],
        )?;
        registry.register(Box::new(plugin_enabled.clone()))?;
        let transfers = TransferParts::new(registry)?;
        let copies = transfers.copies();
        let zones = ZoneOrigins::new(
            Arc::clone(&table),
            builder.clone(),
            copies,
            registry,
            &tasks,
            &stop,
        )?;
        let wan = Wan::new(portolan_docker::host_addresses, registry);
        let prober = Prober::new(descriptors, registry, &tasks, &stop);
        let pools = Pools::new(prober.clone(), wan.public());
        pools.register(registry)?;
        let caches = Caches::default();
        Ok(Self {
            publishers: Publishers::new(registry, &caches, &wan, &tasks, &stop),
            sources: SourceParts {
                builder,
                wan,
                prober,
                pools,
                network: Network::follow(&tasks, stop.clone()),
                readiness: Holder {
                    readiness: readiness.clone(),
                    tasks: tasks.clone(),
                },
                tasks: tasks.clone(),
                stop: stop.clone(),
            },
            directives: Directives::register(registry)?,
            table,
            server: Arc::new(server),
            certificates: Watcher::new(registry, &tasks, &stop)?,
            dnstap: Outputs::new(registry, &tasks, &stop)?,
            server_families,
            unexported_families: portolan_server::Families::register(&Registry::new())?,
            refused_clients: Arc::default(),
            forward_families: portolan_forward::Families::register(registry)?,
            cluster_families: portolan_cluster::Families::register(registry)?,
            clusters: Shown::default(),
            caches,
            at_work: AtWork::default(),
            access: AllowedReaders::default(),
            plugin_enabled,
            queries: queries.clone(),
            pending: limits.pending,
            socket_room: forward::SocketRoom::within(descriptors, memory, cores()),
            zones,
            transfers,
            tasks,
            stop,
            layers: Layers::default(),
        })
    }
}

/// How many files the process may have open.
fn descriptors() -> u64 {
    use nix::sys::resource::{Resource, getrlimit, setrlimit};
    match getrlimit(Resource::RLIMIT_NOFILE) {
        Ok((soft, hard)) if soft < hard => {
            // The soft limit guards old programs that use select(2).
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

/// How many cores the process may use, quotas respected.
pub(crate) fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, std::num::NonZero::get)
}
