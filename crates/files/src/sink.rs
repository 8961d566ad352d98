//! Where the changes of a task go, and who hears that they are served.

use std::collections::BTreeSet;
use std::sync::Arc;

use portolan_table::ChangeBatch;
use portolan_table::SourceChange;
use tokio::sync::mpsc;
use tokio::sync::watch;

use crate::stopped::FileTaskError;

/// A running task as others see it.
#[derive(Clone, Debug)]
pub struct FileTaskHandle {
    /// Becomes true once what the files said at first is served. A file that is
    /// not there does not hold it up.
    pub ready: watch::Receiver<bool>,
    /// Becomes true once all files are there, understood and served.
    pub complete: watch::Receiver<bool>,
    /// The files that cannot be parsed at all. A hosts file is never among them.
    pub broken: watch::Receiver<BTreeSet<Arc<str>>>,
}

/// Where the changes of a task go.
#[derive(Debug)]
pub(crate) struct BatchSink {
    /// To the record table.
    changes: mpsc::Sender<ChangeBatch>,
    /// Told when the first changes are served; gone from then on.
    ready: Option<watch::Sender<bool>>,
    /// Told when all files are served; gone from then on.
    complete: Option<watch::Sender<bool>>,
    /// Told which files cannot be parsed.
    broken: watch::Sender<BTreeSet<Arc<str>>>,
}

// === impl Outlet ===

impl BatchSink {
    /// One that has sent nothing yet, and who hears of it.
    pub(crate) fn new(changes: mpsc::Sender<ChangeBatch>) -> (Self, FileTaskHandle) {
        let (ready_tx, ready) = watch::channel(false);
        let (complete_tx, complete) = watch::channel(false);
        let sink = Self {
            complete: Some(complete_tx),
            changes,
            ready: Some(ready_tx),
            broken: watch::Sender::default(),
        };
        let broken = sink.broken.subscribe();
        (
            sink,
            FileTaskHandle {
                ready,
                complete,
                broken,
            },
        )
    }

    /// Notes whether a file is there and cannot be parsed.
    pub(crate) fn set_broken(&self, path: &Arc<str>, is_broken: bool) {
        self.broken.send_if_modified(|broken| match is_broken {
            true => broken.insert(Arc::clone(path)),
            false => broken.remove(path),
        });
    }

    /// Whether it has sent nothing yet.
    pub(crate) fn is_fresh(&self) -> bool {
        self.ready.is_some()
    }

    /// Sends changes, if any; the first time in any case, and then tells who
    /// waits once they are served. The rows are whole once the task `has_all`
    /// that they are made of, and no file is broken.
    pub(crate) async fn publish(
        &mut self,
        changes: Vec<SourceChange>,
        has_all: bool,
    ) -> Result<(), FileTaskError> {
        let complete = self
            .complete
            .take_if(|_| self.broken.borrow().is_empty() && has_all);
        let signals: Vec<_> = self.ready.take().into_iter().chain(complete).collect();
        let published = (!signals.is_empty()).then(|| announce(signals));
        if changes.is_empty() && published.is_none() {
            return Ok(());
        }
        let batch = ChangeBatch { changes, published };
        let sent = self.changes.send(batch).await;
        sent.map_err(|_| FileTaskError::NoTable)
    }
}

/// Tells who waits that a batch is served.
fn announce(signals: Vec<watch::Sender<bool>>) -> Box<dyn FnOnce() + Send> {
    Box::new(move || {
        for sender in signals {
            sender.send_replace(true);
        }
    })
}
