//! Turns the containers of a Docker Engine into changes to the record table.
//!
//! [`DockerTask`] follows the containers of one engine and sends a
//! [`RecordChangeBatch`](portolan_table::RecordChangeBatch) whenever their names change. It
//! subscribes to events before it lists the containers, so that nothing is missed in between, and
//! lists again every minute and after each reconnect. While the engine is unreachable, the last
//! known records are held, and [`store`] keeps them across a restart.
//!
//! [`inventory`] makes the decisions and does no I/O. [`labels`] and [`records`] turn labels into
//! rows, [`pattern`] derives names from other container properties, and [`screening`] drops names
//! that are not allowed. [`session`] is one connection, and [`watcher`] reconnects. [`client`]
//! sends requests with bollard, which reaches the engine through [`relay`] and [`connection`].
//! [`events`], [`list`], [`inspection`] and [`swarm`] convert bollard's models.
//!
//! The crate knows nothing about zones, the cluster protocol or other sources.

#![forbid(unsafe_code)]

mod checks;
mod client;
mod config;
mod connection;
mod container_addresses;
mod container_warning;
mod details;
pub mod directive;
mod endpoint;
mod engines;
mod error;
mod escape;
mod events;
mod explain;
mod failing_check;
mod fault_report;
mod flagged;
mod host_name;
mod inherited;
mod inspection;
mod inventory;
mod labels;
mod lenient;
mod list;
mod metrics;
mod model;
mod names;
mod network;
mod outage;
mod own_container;
mod pattern;
mod ports;
mod probe_policy;
mod problems;
mod records;
mod relay;
mod reserved_ports;
mod screening;
mod session;
mod sink;
mod socket_watch;
mod ssh;
mod store;
mod swarm;
mod task;
mod tls;
mod transport;
mod variables;
mod version;
mod watcher;

pub use config::{DEFAULT_RECONCILE, DockerConfig};
pub use container_addresses::{ContainerAddress, ContainerAddressReader};
pub use container_warning::warn_of_container_address;
pub use endpoint::{EndpointError, EngineEndpoint};
pub use engines::EngineSettingError;
pub use explain::{
    ContainerMatchReason, ContainerNameMatch, ContainerState, DockerExplainer, MissingName,
    WebPort, WorkloadSummary,
};
pub use failing_check::FailingContainerCheck;
pub use host_name::serve_host_names;
pub use inherited::InheritedRows;
#[cfg(any(test, fuzzing))]
pub use labels::fuzz::check as fuzz_labels;
pub use labels::{MAX_TTL, NAMES_LABEL, TARGET_LABEL, TTL_LABEL};
pub use metrics::DockerMetrics;
pub use model::WorkloadKind;
pub use pattern::NamePatternConfig;
pub use reserved_ports::{ReservedPorts, follow_reserved_ports};
pub use sink::InitialSyncState;
pub use ssh::{SshEngine, SshUrlError};
pub use store::NameStore;
pub use task::{DockerHandle, DockerTask};
