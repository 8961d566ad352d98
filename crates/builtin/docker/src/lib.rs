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

mod config;
pub mod directive;
mod engine;
mod escape;
mod facts;
mod inventory;
mod naming;
mod reports;
mod reserved_ports;
mod source;

pub use config::{DEFAULT_RECONCILE, DockerConfig};
pub use directive::engines::EngineSettingError;
pub use engine::endpoint::{EndpointError, EngineEndpoint};
pub use engine::ssh::{SshEngine, SshUrlError};
pub use facts::WorkloadKind;
#[cfg(any(test, fuzzing))]
pub use naming::labels::fuzz::check as fuzz_labels;
pub use naming::labels::{MAX_TTL, NAMES_LABEL, TARGET_LABEL, TTL_LABEL};
pub use naming::pattern::NamePatternConfig;
pub use reports::explain::{
    ContainerMatchReason, ContainerNameMatch, ContainerState, DockerExplainer, MissingName,
    WebPort, WorkloadSummary,
};
pub use reserved_ports::{ReservedPorts, follow_reserved_ports};
pub use source::container_addresses::{ContainerAddress, ContainerAddressReader};
pub use source::container_warning::warn_of_container_address;
pub use source::failing_check::FailingContainerCheck;
pub use source::host_name::serve_host_names;
pub use source::inherited::InheritedRows;
pub use source::metrics::DockerMetrics;
pub use source::sink::InitialSyncState;
pub use source::store::NameStore;
pub use source::{DockerHandle, DockerTask};
