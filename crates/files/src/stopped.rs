//! The error that ends a task.

use tokio::task;

/// Why a task cannot go on.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FileTaskError {
    /// Nobody takes the rows any more.
    #[error("the record table has shut down")]
    NoTable,
    /// The blocking pool did not finish a piece of work.
    #[error("reading the files was interrupted")]
    Interrupted(#[source] task::JoinError),
}
