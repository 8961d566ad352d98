//! A client for etcd's gRPC API.
//!
//! [`ConnectionSettings`] holds the properties `endpoint`, `credentials` and `tls` of a directive.
//! [`EtcdClient`] sends requests to one endpoint at a time, and changes to the next one after a
//! failure. [`Mirror`] reads all keys below a prefix, watches them, and passes complete snapshots
//! and whole revisions to a [`MirrorConsumer`].
//!
//! The crate does not interpret keys or values.

#![forbid(unsafe_code)]

mod client;
mod connection;
mod error;
mod messages;
mod mirror;
mod settings;
mod status;
mod transaction;

pub use client::{EtcdClient, KeyRead};
pub use error::EtcdError;
pub use messages::KeyValue;
pub use mirror::{KeyChange, Mirror, MirrorConsumer, MirrorLimits};
pub use settings::ConnectionSettings;
pub use status::{MirrorHandle, MirrorStatus};
pub use transaction::Transaction;
