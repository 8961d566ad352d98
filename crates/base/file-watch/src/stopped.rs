//! The error that ends a task.

use tokio::task;

/// The reason why a file task has stopped.
#[derive(Debug, thiserror::Error)]
pub enum FileTaskError {
    /// The channel for the contents of the files is closed.
    #[error("the receiver of the files has shut down")]
    NoReceiver,
    /// A job on the blocking pool panicked or was cancelled.
    #[error("reading the files was interrupted")]
    Interrupted(#[source] task::JoinError),
}
