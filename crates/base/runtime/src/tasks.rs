//! The handle with which components start and stop background tasks.

use std::pin::Pin;

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::JoinHandle;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

/// A group of tasks that are cancelled together. Clones refer to the same group.
///
/// The process has one group, from which configurations and components derive
/// [children](Self::child). Shutdown cancels all of them and waits for their tasks.
#[derive(Clone, Debug, Default)]
pub struct Tasks {
    tracker: TaskTracker,
    stop: CancellationToken,
}

impl Tasks {
    /// Runs `task` until it ends or the group is cancelled.
    pub fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<Option<T>> {
        let task: BoxFuture<'static, T> = Box::pin(task);
        self.spawn_to_end(self.stop.clone().run_until_cancelled_owned(task))
    }

    /// Runs a task that has something to finish when the group is cancelled. A task that would not
    /// end soon anyway must wait for [`cancelled`](Self::cancelled) itself.
    pub fn spawn_to_end<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        // Tokio's code for a task is compiled again for each type of future.
        let task: BoxFuture<'static, T> = Box::pin(task);
        self.tracker.spawn(task)
    }

    /// Returns a group that is cancelled with this one, and can also be cancelled alone.
    #[must_use]
    pub fn child(&self) -> Self {
        self.with_token(self.stop.child_token())
    }

    /// Returns a group that shutdown waits for but does not cancel, for the work that a task from
    /// [`spawn_to_end`](Self::spawn_to_end) needs until it ends.
    #[must_use]
    pub fn detached(&self) -> Self {
        self.with_token(CancellationToken::new())
    }

    fn with_token(&self, stop: CancellationToken) -> Self {
        let tracker = self.tracker.clone();
        Self { tracker, stop }
    }

    /// Cancels the group and its children.
    pub fn cancel(&self) {
        self.stop.cancel();
    }

    /// Returns a guard that cancels the group when it is dropped.
    pub fn cancel_on_drop(&self) -> DropGuard {
        self.stop.clone().drop_guard()
    }

    /// Returns whether the group has been cancelled.
    pub fn is_cancelled(&self) -> bool {
        self.stop.is_cancelled()
    }

    /// Waits until the group is cancelled. Cancel safe.
    pub async fn cancelled(&self) {
        self.stop.cancelled().await;
    }

    /// Waits until the tasks of all related groups have ended.
    pub async fn wait(&self) {
        self.tracker.close();
        self.tracker.wait().await;
    }

    /// Returns the token that cancels the group.
    pub fn token(&self) -> &CancellationToken {
        &self.stop
    }

    /// Returns the tracker of all related groups.
    pub fn tracker(&self) -> &TaskTracker {
        &self.tracker
    }
}

/// Runs work that may take long on the current thread, while another thread takes over the tasks of
/// the runtime.
pub fn run_blocking<T>(work: impl FnOnce() -> T) -> T {
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        _ => work(),
    }
}

/// A boxed future that can be sent to another thread.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn cancelling_a_group_ends_its_children_but_not_its_parent() {
        let root = Tasks::default();
        let child = root.child();
        let detached = root.detached();
        let grandchild = child.child().spawn(pending::<()>());
        drop(child.cancel_on_drop());
        assert_eq!(grandchild.await.unwrap(), None);
        assert!(!root.is_cancelled());
        root.cancel();
        assert!(!detached.is_cancelled());
        assert_eq!(root.spawn_to_end(async { 1 }).await.unwrap(), 1);
        root.wait().await;
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn blocking_work_does_not_hold_up_the_only_worker() {
        let tasks = Tasks::default();
        let blocked = tasks.clone().spawn_to_end(async move {
            let (sender, receiver) = std::sync::mpsc::channel();
            tasks.spawn(async move { sender.send(()) });
            run_blocking(|| receiver.recv_timeout(Duration::from_mins(1)))
        });
        assert_eq!(blocked.await.unwrap(), Ok(()));
    }
}
