//! Objects of a Kubernetes cluster to record changes.
//!
//! ```text
//! API server --watcher, one a kind--> objects --inventory, one a directive--> rows, wishes
//! ```
//!
//! `object` is what is kept of the JSON, `reading` gives the names of one object, and
//! `inventory` decides between objects and over time. These and `retry` are pure. Directives
//! share their watchers through a [`Client`], which sends nothing but GET requests.

#![forbid(unsafe_code)]

mod access;
mod api;
mod client;
mod config;
mod handle;
mod inventory;
mod json;
mod kind;
mod kubeconfig;
mod metrics;
mod object;
mod outcome;
mod problems;
mod reader;
mod records;
mod retry;
mod task;
mod watcher;

pub use access::{ClusterAccess, ClusterAccessError};
pub use client::{KubernetesClient, KubernetesClients};
pub use config::{KubernetesConfig, PLUGIN};
pub use handle::{KubernetesHandle, KubernetesSourceError};
pub use kind::ResourceKind;
pub use outcome::{ObjectOmission, OmissionReason};
pub use records::ZoneRecords;
pub use task::{KubernetesSink, follow};
