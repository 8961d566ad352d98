//! The services and context with which sources are started.

use std::sync::Arc;

use portolan_health::HealthProber;
use portolan_host_network::HostAddressContext;
use portolan_inspection::RecordSourceInspector;
use portolan_pool::PoolRegistry;
use portolan_runtime::Tasks;
use portolan_runtime::readiness::Readiness;
use portolan_state::{SharedSettings, StateDirectory};
use portolan_table::writer::TableBuilderHandle;
use portolan_table::{
    RecordChangeFeed, RecordTable, TableLayerId, TableLayerOptions, WildcardDepth,
};
use portolan_wan::WanMonitor;
use tokio::sync::watch;

use crate::clusters::RunningClusterMember;
use crate::network::NetworkMonitor;

/// The services that all record sources, such as Docker engines and hosts files, share.
pub(crate) struct RecordSourceServices {
    /// The record table's writer.
    pub(crate) builder: TableBuilderHandle,
    pub(crate) table: Arc<RecordTable>,
    pub(crate) state_directory: StateDirectory,
    /// The network of this host.
    pub(crate) network: NetworkMonitor,
    /// The monitor of this host's public IP address.
    pub(crate) wan: WanMonitor,
    /// Sends the probes of health checks.
    pub(crate) prober: HealthProber,
    pub(crate) pools: PoolRegistry,
    /// The settings that hold the custom records.
    pub(crate) settings: SharedSettings,
    /// The state of `/ready`, which is held until sources have loaded.
    pub(crate) readiness: Readiness,
    /// Whether the process has switched to its final user, or has no switch to make. Sources start
    /// no other program before that.
    pub(crate) has_final_user: watch::Sender<bool>,
    /// The tasks of all sources.
    pub(crate) tasks: Tasks,
}

/// The context in which one name source is started.
pub(crate) struct RecordSourceContext<'a> {
    /// The source's layer in the record table.
    pub(crate) layer: TableLayerId,
    /// The identity of the first server block that uses the source.
    pub(crate) block: watch::Receiver<String>,
    /// The running cluster members, one of which may share this source's names with other servers.
    pub(crate) clusters: &'a [RunningClusterMember],
    /// The source of the same directive and server block that a reload replaces with this one.
    pub(crate) predecessor: Option<&'a RecordSourceInspector>,
    pub(crate) services: &'a RecordSourceServices,
    /// The tasks of this source.
    pub(crate) tasks: Tasks,
}

impl RecordSourceContext<'_> {
    /// Returns the handles that the source needs to track this host's IP addresses.
    pub(crate) fn host(&self) -> HostAddressContext {
        HostAddressContext {
            detected: self.services.network.addresses(),
            lost: self.services.network.lost(),
            public: self.services.wan.public(),
            tasks: self.tasks.clone(),
        }
    }

    /// Adds the source's layer to the record table, which accepts changes to it once this returns.
    /// If `feed` is given, the layer's records are also sent to that subscriber.
    pub(crate) async fn add_layer(
        &self,
        wildcard_depth: WildcardDepth,
        feed: Option<RecordChangeFeed>,
    ) {
        let options = TableLayerOptions { wildcard_depth };
        let builder = &self.services.builder;
        builder.add_layer(self.layer, options, feed).await;
    }
}
