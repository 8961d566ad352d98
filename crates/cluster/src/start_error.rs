//! The reasons why a member cannot start.

use thiserror::Error;

use crate::advertise::AdvertiseError;

/// A member could not start.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ClusterStartError {
    /// It does not know by which address others reach it.
    #[error(transparent)]
    Advertise(#[from] AdvertiseError),
    /// Membership did not start.
    #[error("{0}")]
    Membership(String),
    /// The runtime did not start.
    #[error("cannot start the cluster thread")]
    Thread(#[source] std::io::Error),
    /// The task that starts it was ended.
    #[error("the start was interrupted")]
    Interrupted,
}
