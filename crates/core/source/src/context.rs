//! What a source is given when it starts.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use portolan_corefile::host_ip::HostAddresses;
use portolan_health::HealthProber;
use portolan_host_network::HostAddressContext;
use portolan_proto::Name;
use portolan_runtime::Tasks;
use portolan_sites::ProxyDirectory;
use portolan_state::{SharedSettings, StateDirectory};
use portolan_table::writer::TableBuilderHandle;
use portolan_table::{DesiredRecordStore, RecordChangeBatch, RecordTable, TableLayerId};
use portolan_targets::PublicAddresses;
use prometheus::Registry;
use tokio::sync::{mpsc, watch};

use crate::SourceInspector;

/// The services of the process that sources may use.
pub struct SourceServices {
    /// The registry of the metrics.
    pub registry: Registry,
    /// The record table.
    pub table: Arc<RecordTable>,
    /// The task that writes the record table.
    pub builder: TableBuilderHandle,
    /// The directory for data that outlives the process.
    pub state_directory: StateDirectory,
    /// The settings that the members of a cluster share.
    pub settings: SharedSettings,
    /// Sends the probes of health checks.
    pub prober: HealthProber,
    /// The addresses at which other hosts reach this host.
    pub detected_addresses: watch::Receiver<Vec<IpAddr>>,
    /// The second addresses of this host, at which containers may publish ports.
    pub second_addresses: watch::Receiver<Vec<IpAddr>>,
    /// The addresses that this host has had and lost.
    pub lost_addresses: watch::Receiver<BTreeSet<IpAddr>>,
    /// The public addresses of this host.
    pub public_addresses: watch::Receiver<PublicAddresses>,
    /// The containers of this host that run reverse proxies.
    pub proxies: ProxyDirectory,
    /// Whether the process has switched to its final user, or has no switch to make. Sources start
    /// no other program before that.
    pub has_final_user: watch::Receiver<bool>,
    /// Whether this process is the main process of a container.
    pub is_container: bool,
    /// The tasks that may outlive any one source.
    pub tasks: Tasks,
}

/// The context in which one source starts.
pub struct SourceContext<'a> {
    /// The IDs of its [layers](crate::NameSource::layers), in their order.
    pub layers: &'a [TableLayerId],
    /// The identity of the first server block that uses the source.
    pub block: watch::Receiver<String>,
    /// The names of this host as a name server of the block's zones, if the source
    /// [serves them](crate::SourceEffects::serves_name_servers).
    pub name_servers: &'a [Name],
    /// The addresses to which the containers of the block point, if it has some and the source
    /// [follows them](crate::SourceEffects::follows_containers).
    pub container_host: Option<&'a HostAddresses>,
    /// Whether the block gives its names to other DNS servers, if the source [has sites](crate::SourceEffects::has_sites).
    pub exports_names: bool,
    /// The store for the records that it wants published, if a publisher or another member may read them.
    pub desired: Option<DesiredRecordStore>,
    /// Whether publishers may want all of its names, and not only those that ask to be published.
    pub desires_all_names: bool,
    /// The source of the same directive and server block that a reload replaces with this one.
    pub predecessor: Option<&'a dyn SourceInspector>,
    /// The services of the process.
    pub services: &'a SourceServices,
    /// The tasks of this source.
    pub tasks: Tasks,
}

impl SourceContext<'_> {
    /// Returns the ID of the source's first layer.
    pub fn layer(&self) -> TableLayerId {
        self.layers[0]
    }

    /// Returns the channel on which the source sends its rows.
    pub fn batches(&self) -> mpsc::Sender<RecordChangeBatch> {
        self.services.builder.batches()
    }

    /// Returns the handles with which the source follows the addresses of this host.
    pub fn host(&self) -> HostAddressContext {
        HostAddressContext {
            detected: self.services.detected_addresses.clone(),
            lost: self.services.lost_addresses.clone(),
            public: self.services.public_addresses.clone(),
            tasks: self.tasks.clone(),
        }
    }
}
