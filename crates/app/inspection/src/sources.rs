//! The state of the Kubernetes clusters and the zones that names come from.

pub(crate) mod kubernetes;
pub mod zones;
