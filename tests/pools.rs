//! Tests of pools, container health checks and public address detection.

mod answers;
mod checks;
mod containers;
mod example;
mod fixture;
pub(crate) mod host_names;
mod import;
mod loss;
mod publish;
pub(crate) mod service;
mod wan;
