//! Sends a task's changes to the record table and signals when they are served.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portolan_file_watch::{FileMonitor, FileTaskError};
use portolan_source::RowSender;
use portolan_table::{LoadState, RecordChangeBatch, SourceRecordsUpdate};
use tokio::sync::{mpsc, watch};

/// The readiness and health signals of a running file task.
#[derive(Clone, Debug)]
pub struct FileTaskHandle {
    /// The progress, which is complete once all files exist, have been parsed and are served.
    pub state: watch::Receiver<LoadState>,
    /// The files that cannot be parsed at all. A hosts file is among them only if it does not fit into the memory.
    pub broken: watch::Receiver<BTreeSet<Arc<str>>>,
    /// The number of ignored lines in each file that is read line by line.
    pub(crate) bad_lines: watch::Receiver<BTreeMap<Arc<str>, usize>>,
}

/// The channels through which a file task sends record changes to the record table and signals its
/// readiness.
#[derive(Debug)]
pub(crate) struct FileRecordSink {
    rows: RowSender,
    /// Publishes the set of files that cannot be parsed.
    broken: watch::Sender<BTreeSet<Arc<str>>>,
    bad_lines: watch::Sender<BTreeMap<Arc<str>, usize>>,
}

impl FileRecordSink {
    /// Creates a sink and the handle that observes it.
    pub(crate) fn new(changes: mpsc::Sender<RecordChangeBatch>) -> (Self, FileTaskHandle) {
        let sink = Self {
            rows: RowSender::new(changes),
            broken: watch::Sender::default(),
            bad_lines: watch::Sender::default(),
        };
        let handle = FileTaskHandle {
            state: sink.rows.state(),
            broken: sink.broken.subscribe(),
            bad_lines: sink.bad_lines.subscribe(),
        };
        (sink, handle)
    }

    /// Records whether a file exists but cannot be parsed.
    pub(crate) fn set_broken(&self, path: &Arc<str>, is_broken: bool) {
        self.broken.send_if_modified(|broken| {
            if is_broken {
                broken.insert(Arc::clone(path))
            } else {
                broken.remove(path)
            }
        });
    }

    /// Records the number of ignored lines in a file, or with `None` that the file is gone.
    pub(crate) fn set_bad_lines(&self, path: &Arc<str>, count: Option<usize>) {
        self.bad_lines.send_modify(|files| match count {
            Some(count) => _ = files.insert(Arc::clone(path), count),
            None => _ = files.remove(path),
        });
    }

    /// Returns whether any file cannot be parsed.
    pub(crate) fn has_broken_files(&self) -> bool {
        !self.broken.borrow().is_empty()
    }

    /// Returns whether no batch of changes has been sent to the record table yet.
    pub(crate) fn is_fresh(&self) -> bool {
        self.rows.is_fresh()
    }

    /// Returns a future that ends when the first contents of the files are served.
    pub(crate) fn first_load(&self) -> impl Future<Output = ()> + use<> {
        self.rows.first_load()
    }

    /// Sends `changes`, and advances the state once they are served.
    pub(crate) async fn publish(
        &mut self,
        changes: Vec<SourceRecordsUpdate>,
        monitor: &FileMonitor,
    ) -> Result<(), FileTaskError> {
        let reached = if self.has_broken_files() || !monitor.has_read_required() {
            LoadState::Partial
        } else if monitor.has_read_all() {
            LoadState::Complete
        } else {
            LoadState::Reduced
        };
        self.rows
            .send(changes, reached)
            .await
            .map_err(|_| FileTaskError::NoReceiver)
    }
}
