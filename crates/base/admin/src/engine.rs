//! The threads of the admin server: one for its connections, and one for the handlers of the console.

use std::io;
use std::thread::{
    JoinHandle, {self},
};

use tokio::runtime::{Builder, Handle};
use tokio::time;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::CLOSE_GRACE;

/// A thread with its own tokio runtime.
#[derive(Debug)]
pub(crate) struct AdminThread {
    /// The handle for spawning tasks on the admin server's runtime.
    pub(crate) runtime: Handle,
    pub(crate) tasks: TaskTracker,
    /// Stops the admin thread when cancelled.
    pub(crate) stop: CancellationToken,
    /// The join handle of the admin thread, or `None` once it is joined.
    thread: Option<JoinHandle<()>>,
}

impl AdminThread {
    pub(crate) fn start(name: &str) -> io::Result<Self> {
        let runtime = Builder::new_current_thread()
            .enable_io()
            .enable_time()
            .build()?;
        let handle = runtime.handle().clone();
        let tasks = TaskTracker::new();
        let stop = CancellationToken::new();
        let tracked = tasks.clone();
        let stopped = stop.clone();
        let serve = async move {
            stopped.cancelled().await;
            tracked.close();
            // Tasks that are still running after the timeout are dropped with the runtime.
            let _ = time::timeout(CLOSE_GRACE * 2, tracked.wait()).await;
        };
        let thread = thread::Builder::new()
            .name(name.to_owned())
            .spawn(move || runtime.block_on(serve))?;
        Ok(Self {
            runtime: handle,
            tasks,
            stop,
            thread: Some(thread),
        })
    }

    /// Spawns `task` on the admin server's thread.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.spawn_on(task, &self.runtime);
    }
}

impl Drop for AdminThread {
    /// Stops the admin thread, waiting at most twice [`CLOSE_GRACE`].
    fn drop(&mut self) {
        self.stop.cancel();
        if let Some(thread) = self.thread.take() {
            // A panic of the thread was reported when it happened.
            let _ = thread.join();
        }
    }
}
