//! Converts the objects of a Kubernetes cluster to the items of an inventory, and to desired records.
//!
//! ```text
//! API server --watcher per kind--> objects --tracker per directive--> items, desired records
//! ```
//!
//! `object` holds the retained parts of the JSON, `reader` derives the names of one object, and
//! `tracker` resolves conflicts between objects and applies timers. These modules and `retry` do
//! no I/O. Directives share their watchers through a [`KubernetesClient`], which sends only GET
//! requests.
//!
//! Endpoint slices, listener sets, namespaces and the nodes of a `NodePort` service are watched
//! only while an object needs them.

#![forbid(unsafe_code)]

mod access;
mod api;
mod client;
pub mod directive;
mod exec;
mod handle;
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
mod source;
mod stage;
mod task;
mod tracker;
mod watcher;
mod words;

pub use access::ApiCredentialSource;
pub use client::{KubernetesClient, KubernetesClients};
pub use directive::{K8sGateway, PLUGIN};
pub use handle::{KubernetesHandle, KubernetesSourceError};
pub use kind::ResourceKind;
pub use kubeconfig::ApiCredentialError;
pub use outcome::{SkippedNameReason, SkippedNamesReport};
pub use records::ZoneRecords;
pub use stage::K8sGatewayQueryStage;
pub use words::OBJECT;
