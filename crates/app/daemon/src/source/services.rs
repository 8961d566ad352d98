//! The services with which the daemon runs sources.

use std::sync::Arc;

use portolan_config::source_definitions;
use portolan_health::HealthProber;
use portolan_pool::{PoolDirectives, PoolRegistry};
use portolan_runtime::UsagePool;
use portolan_runtime::readiness::Readiness;
use portolan_sites::ProxyDirectory;
use portolan_source::{SharedSourceStates, SourceServices};
use portolan_table::writer::TableBuilderHandle;
use portolan_wan::WanMonitor;
use tokio::sync::watch;

use super::{RunningRecordSource, SourceSetup};
use crate::PluginServices;
use crate::network::NetworkMonitor;
use crate::privileges::container;

/// The services with which the daemon runs sources.
pub(crate) struct RecordSourceServices {
    /// The part that the sources themselves may use.
    pub(crate) for_sources: SourceServices,
    /// The state that all sources of one type share, for each type.
    pub(crate) shared: SharedSourceStates,
    /// The sources that a configuration uses. A reload takes the unchanged ones from here.
    pub(crate) running: UsagePool<SourceSetup, RunningRecordSource>,
    /// The record table's writer.
    pub(crate) builder: TableBuilderHandle,
    /// The network of this host.
    pub(crate) network: NetworkMonitor,
    /// The monitor of this host's public IP address.
    pub(crate) wan: WanMonitor,
    /// The pools of all server blocks, for the console and the votes of the cluster.
    pub(crate) pools: PoolRegistry,
    /// The state of `/ready`, which is held until sources have loaded.
    pub(crate) readiness: Readiness,
    /// Sets [`SourceServices::has_final_user`].
    pub(crate) has_final_user: watch::Sender<bool>,
}

impl RecordSourceServices {
    /// Creates the services from those of the process, which may open `descriptors` files.
    pub(crate) fn new(process: &PluginServices, descriptors: u64) -> anyhow::Result<Self> {
        let network = NetworkMonitor::spawn(&process.tasks);
        let has_final_user = watch::Sender::new(false);
        let for_sources = SourceServices {
            registry: process.registry.clone(),
            table: Arc::clone(&process.table),
            builder: process.builder.clone(),
            state_directory: process.state_directory.clone(),
            settings: process.settings.clone(),
            prober: HealthProber::new(descriptors, &process.registry, &process.tasks),
            detected_addresses: network.addresses(),
            second_addresses: network.second_addresses(),
            lost_addresses: network.lost(),
            public_addresses: process.wan.public(),
            proxies: ProxyDirectory::default(),
            has_final_user: has_final_user.subscribe(),
            is_container: container::is_main_process(),
            tasks: process.tasks.clone(),
        };
        let shared = SharedSourceStates::new(source_definitions(), &for_sources)?;
        Ok(Self {
            pools: shared.get::<PoolDirectives>()?.clone(),
            for_sources,
            shared,
            running: UsagePool::with_hash(SourceSetup::partial_hash),
            builder: process.builder.clone(),
            network,
            wan: process.wan.clone(),
            readiness: process.readiness.clone(),
            has_final_user,
        })
    }
}
