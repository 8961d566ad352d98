//! The reasons why a member cannot start.

use thiserror::Error;

use crate::advertise::AdvertiseError;

/// An error from starting a cluster member.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ClusterStartError {
    /// The address to advertise cannot be determined.
    #[error(transparent)]
    Advertise(#[from] AdvertiseError),
    /// The membership layer failed to start.
    #[error("{0}")]
    Membership(String),
    /// The member's runtime failed to start.
    #[error("cannot start the cluster thread")]
    Thread(#[source] std::io::Error),
    /// The start-up task was cancelled.
    #[error("the start was interrupted")]
    Interrupted,
}
