//! Sends a task's changes to the record table and signals when they are served.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portolan_file_watch::{FileMonitor, FileTaskError};
use portolan_source::RowSender;
use portolan_table::{LargeSourceUpdate, LoadState, RecordChangeBatch};
use tokio::sync::{mpsc, watch};

/// The readiness and health signals of a running file task.
#[derive(Clone, Debug)]
pub struct FileTaskHandle {
    /// The progress, which is complete once all files exist, have been parsed and are served.
    pub state: watch::Receiver<LoadState>,
    /// The files that do not fit into the memory.
    pub oversized: watch::Receiver<BTreeSet<Arc<str>>>,
    /// The number of ignored lines in each file that is read line by line.
    pub(crate) bad_lines: watch::Receiver<BTreeMap<Arc<str>, usize>>,
}

/// The channels through which a file task sends record changes to the record table and signals its
/// readiness.
#[derive(Debug)]
pub(crate) struct FileRecordSink {
    rows: RowSender,
    oversized: watch::Sender<BTreeSet<Arc<str>>>,
    bad_lines: watch::Sender<BTreeMap<Arc<str>, usize>>,
}

impl FileRecordSink {
    /// Creates a sink and the handle that observes it.
    pub(crate) fn new(changes: mpsc::Sender<RecordChangeBatch>) -> (Self, FileTaskHandle) {
        let sink = Self {
            rows: RowSender::new(changes),
            oversized: watch::Sender::default(),
            bad_lines: watch::Sender::default(),
        };
        let handle = FileTaskHandle {
            state: sink.rows.state(),
            oversized: sink.oversized.subscribe(),
            bad_lines: sink.bad_lines.subscribe(),
        };
        (sink, handle)
    }

    /// Records the files that do not fit into the memory.
    pub(crate) fn set_oversized(&self, paths: BTreeSet<Arc<str>>) {
        self.oversized.send_replace(paths);
    }

    /// Records the number of ignored lines in a file, or with `None` that the file is gone.
    pub(crate) fn set_bad_lines(&self, path: &Arc<str>, count: Option<usize>) {
        self.bad_lines.send_modify(|files| match count {
            Some(count) => _ = files.insert(Arc::clone(path), count),
            None => _ = files.remove(path),
        });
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
        changes: Vec<LargeSourceUpdate>,
        monitor: &FileMonitor,
    ) -> Result<(), FileTaskError> {
        let reached = if !monitor.has_read_required() {
            LoadState::Partial
        } else if monitor.has_read_all() {
            LoadState::Complete
        } else {
            LoadState::Reduced
        };
        self.rows
            .send_large(changes, reached)
            .await
            .map_err(|_| FileTaskError::NoReceiver)
    }
}
