//! Turns the containers of a Docker Engine into changes to the record table.
//!
//! ```text
//! engine --> facts --> naming --> verdict --> inventory --> source --> table, publishers, store
//!                                                |
//!                                             snapshot --> reports, ports, client names
//! ```
//!
//! [`engine`] talks to the engine, and keeps a mirror of the [`facts`] of its containers. Nothing
//! else lists them. [`naming`] reads which names a container asks for, and [`verdict`] decides which
//! rows it has, and why. [`inventory`] keeps the verdicts, and the task in [`source`] sends what
//! differs. Other tasks read a [`snapshot`] of the verdicts, which [`reports`] puts into words.
//!
//! [`proxies`] describes the containers of reverse proxies to the readers of their sites.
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
mod proxies;
mod recreated;
mod reports;
mod snapshot;
mod source;
mod verdict;
mod words;

pub use config::{DEFAULT_RECONCILE, DockerConfig, EngineHostCell};
pub use engine::endpoint::{EndpointError, EngineEndpoint};
pub use engine::settings::EngineSettingError;
pub use engine::ssh::{SshEngine, SshUrlError};
pub use facts::WorkloadKind;
#[cfg(any(test, fuzzing))]
pub use naming::labels::fuzz::check as fuzz_labels;
pub use naming::labels::{MAX_TTL, NAMES_LABEL, TARGET_LABEL, TTL_LABEL};
pub use naming::pattern::NamePatternConfig;
pub use recreated::RecreatedContainers;
pub use reports::container_match::{ContainerMatchReason, ContainerNameMatch};
pub use reports::linger::Linger;
pub use reports::missing_name::MissingName;
pub use reports::problems::DOCKER_AWAY;
pub use reports::summary::{ContainerState, SummaryCache, WebPort, WorkloadSummary};
pub use snapshot::{ContainerPort, EngineAddresses, EngineSnapshot};
pub use source::DockerHandle;
pub use source::container_warning::warn_of_container_address;
pub use source::failing_check::FailingContainerCheck;
pub use source::host_name::HostNames;
pub use source::metrics::DockerMetrics;
pub use source::store::NameStore;
pub use words::{CONTAINER, ENGINE, SERVICE};
