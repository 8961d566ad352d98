//! Sends a task's changes to the record table and signals when they are served.

use std::collections::BTreeSet;
use std::sync::Arc;

use portolan_file_watch::FileTaskError;
use portolan_table::{RecordChangeBatch, SourceRecordsUpdate};
use tokio::sync::{mpsc, watch};

/// The readiness and health signals of a running file task.
#[derive(Clone, Debug)]
pub struct FileTaskHandle {
    /// Becomes `true` once the initial contents of the files are served. Missing files do not delay
    /// it.
    pub ready: watch::Receiver<bool>,
    /// Becomes `true` once all files exist, have been parsed and are served.
    pub complete: watch::Receiver<bool>,
    /// The files that cannot be parsed at all. A hosts file is among them only if it does not fit into the memory.
    pub broken: watch::Receiver<BTreeSet<Arc<str>>>,
}

/// The channels through which a file task sends record changes to the record table and signals its
/// readiness.
#[derive(Debug)]
pub(crate) struct FileRecordSink {
    /// The channel to the record table.
    changes: mpsc::Sender<RecordChangeBatch>,
    /// Signalled when the first batch is served. `None` once that batch has been sent.
    ready: Option<watch::Sender<bool>>,
    /// Signalled when the records of all files are served. `None` once the batch of changes that
    /// completes them has been sent.
    complete: Option<watch::Sender<bool>>,
    /// Publishes the set of files that cannot be parsed.
    broken: watch::Sender<BTreeSet<Arc<str>>>,
}

impl FileRecordSink {
    /// Creates a sink and the handle that observes it.
    pub(crate) fn new(changes: mpsc::Sender<RecordChangeBatch>) -> (Self, FileTaskHandle) {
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

    /// Records whether a file exists but cannot be parsed.
    pub(crate) fn set_broken(&self, path: &Arc<str>, is_broken: bool) {
        self.broken.send_if_modified(|broken| match is_broken {
            true => broken.insert(Arc::clone(path)),
            false => broken.remove(path),
        });
    }

    /// Returns whether any file cannot be parsed.
    pub(crate) fn has_broken_files(&self) -> bool {
        !self.broken.borrow().is_empty()
    }

    /// Returns whether no batch of changes has been sent to the record table yet.
    pub(crate) fn is_fresh(&self) -> bool {
        self.ready.is_some()
    }

    /// Sends `changes` if there are any or a signal is pending. The first batch signals `ready`
    /// once it is served. `complete` is signalled the first time that `has_all` is set and no file
    /// is broken.
    pub(crate) async fn publish(
        &mut self,
        changes: Vec<SourceRecordsUpdate>,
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
        let batch = RecordChangeBatch {
            changes,
            published,
            ..RecordChangeBatch::default()
        };
        let sent = self.changes.send(batch).await;
        sent.map_err(|_| FileTaskError::NoReceiver)
    }
}

/// Returns a callback that sets all `signals` to `true` once a batch is served.
fn announce(signals: Vec<watch::Sender<bool>>) -> Box<dyn FnOnce() + Send> {
    Box::new(move || {
        for sender in signals {
            sender.send_replace(true);
        }
    })
}
