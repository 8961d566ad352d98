//! The signal for which the listeners wait before they read their sockets.

use std::sync::OnceLock;

use tokio::sync::SetOnce;

/// A latch that both threads and tasks can wait for. Until it opens, queries wait in the kernel.
#[derive(Debug, Default)]
pub(crate) struct ServingGate {
    for_threads: OnceLock<()>,
    for_tasks: SetOnce<()>,
}

impl ServingGate {
    pub(crate) fn open(&self) {
        self.for_threads.get_or_init(|| ());
        // This fails only if the gate is already open.
        self.for_tasks.set(()).unwrap_or_default();
    }

    pub(crate) fn wait_blocking(&self) {
        self.for_threads.wait();
    }

    pub(crate) async fn wait(&self) {
        self.for_tasks.wait().await;
    }
}
