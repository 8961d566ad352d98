//! Authoritative zones: the `file`, `auto`, `zone`, `secondary`, `transfer` and `dnssec`
//! directives.
//!
//! [`mod@file`], [`auto`], [`zone`] and [`secondary`] each provide the current state of their own
//! zones, and so does `k8s_gateway`. The `assembly` module merges these zones with the block's
//! local names and the records of `dynupdate` and `etcd`, and publishes the result as numbered
//! versions. [`dnssec`] signs the versions, and [`transfer`] offers them to secondaries.
//! [`ZoneServices::serve`] connects all this for one server block.

#![forbid(unsafe_code)]

pub mod active_zones;
mod address;
mod assembly;
mod clock;
mod coverage;
mod directive_zones;
pub mod dnssec;
mod feeds;
pub mod file;
mod k8s_gateway;
mod primary;
mod problems;
pub mod secondary;
mod services;
pub mod transfer;
pub mod zone;

pub use assembly::waiting::SourceInput;
pub use file::auto;
pub use secondary::ZoneStore;
pub use services::{LocalNameSources, ServerBlockZones, ZoneDirectives, ZoneServices};
