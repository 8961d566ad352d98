//! The error that ends a task.

use tokio::task;

/// Why a task cannot go on.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Stopped {
    /// Nobody takes the rows any more.
    #[error("the record table is gone")]
    NoTable,
    /// The blocking pool did not finish a piece of work.
    #[error("work on the files was broken off")]
    BrokenOff(#[source] task::JoinError),
}
