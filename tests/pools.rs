//! Pools, checks on containers, and the public address.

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
