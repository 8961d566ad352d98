//! Carries the results of background work to the cluster task.

use tokio::sync::mpsc;

/// Both ends of a bounded channel for one kind of result.
pub(super) struct ResultQueue<T> {
    receiver: mpsc::Receiver<T>,
    sender: mpsc::Sender<T>,
}

impl<T> ResultQueue<T> {
    pub(super) fn new(capacity: usize) -> Self {
        let (sender, receiver) = mpsc::channel(capacity);
        Self { receiver, sender }
    }

    pub(super) fn sender(&self) -> mpsc::Sender<T> {
        self.sender.clone()
    }

    /// Reserves the place of a result, unless the queue is full. Doing so before the work starts limits how
    /// much of it runs at once.
    pub(super) fn try_reserve(&self) -> Option<mpsc::OwnedPermit<T>> {
        self.sender().try_reserve_owned().ok()
    }

    /// Waits for the next result. Cancel safe.
    pub(super) async fn recv(&mut self) -> Option<T> {
        self.receiver.recv().await
    }
}
