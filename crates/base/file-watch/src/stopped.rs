//! The error that ends a task.

use tokio::task;

/// The reason why a file task has stopped.
#[derive(Debug, thiserror::Error)]
pub enum FileTaskError {
    /// The channel to the record table is closed.
    #[error("the record table has shut down")]
    NoTable,
    /// A job on the blocking pool panicked or was cancelled.
    #[error("reading the files was interrupted")]
    Interrupted(#[source] task::JoinError),
}
