//! Tests of `proxmox`, against a fake cluster.
//!
//! Those of outages are in `problems::proxmox`, and that of a VM without an agent is in `devices`.

pub(crate) mod fixture;
mod gentleness;
mod members;
mod names;
mod trust;
