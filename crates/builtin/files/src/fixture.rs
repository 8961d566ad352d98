//! Shared test fixtures: a scratch directory, and a running task as the record table sees it.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use portolan_runtime::Tasks;
use portolan_table::{LoadState, RecordChangeBatch, TableLayerId};
use prometheus::Registry;
use tempfile::TempDir;
use tokio::sync::mpsc;

use crate::sink::FileTaskHandle;

/// A scratch directory and the metrics of the tasks under test.
pub(crate) struct FilesFixture<F> {
    dir: TempDir,
    pub(crate) registry: Registry,
    pub(crate) families: F,
}

/// A running file source task, with the receiver of its batches.
pub(crate) struct RunningTask {
    pub(crate) handle: FileTaskHandle,
    pub(crate) batches: mpsc::Receiver<RecordChangeBatch>,
    pub(crate) tasks: Tasks,
    root: String,
}

/// The file and the owner names of each change in a batch, excluding reverse names.
#[derive(Debug)]
pub(crate) struct BatchSummary(Vec<(String, String)>);

/// The time within which a change must be detected.
pub(crate) const BATCH_TIMEOUT: Duration = Duration::from_secs(1);

impl<F> FilesFixture<F> {
    pub(crate) fn with(register: impl FnOnce(&Registry) -> prometheus::Result<F>) -> Self {
        let registry = Registry::new();
        Self {
            dir: TempDir::new().unwrap(),
            families: register(&registry).unwrap(),
            registry,
        }
    }

    pub(crate) fn path(&self, tail: &str) -> PathBuf {
        self.dir.path().join(tail)
    }

    pub(crate) fn text(&self, tail: &str) -> String {
        self.path(tail).to_str().unwrap().to_owned()
    }

    #[expect(clippy::needless_pass_by_ref_mut, reason = "it changes the world")]
    pub(crate) fn write(&mut self, tail: &str, text: &str) {
        let path = self.path(tail);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    /// Starts a task whose files are summarized by their paths relative to the directory `below`.
    pub(crate) fn spawn(
        &self,
        below: &str,
        start: impl FnOnce(mpsc::Sender<RecordChangeBatch>, &Tasks) -> FileTaskHandle,
    ) -> RunningTask {
        let (changes, batches) = mpsc::channel(4);
        let tasks = Tasks::default();
        RunningTask {
            handle: start(changes, &tasks),
            batches,
            tasks,
            root: self.text(below),
        }
    }
}

impl RunningTask {
    pub(crate) async fn batch(&mut self) -> Option<RecordChangeBatch> {
        self.batch_within(BATCH_TIMEOUT).await
    }

    pub(crate) async fn batch_within(&mut self, limit: Duration) -> Option<RecordChangeBatch> {
        tokio::time::timeout(limit, self.batches.recv())
            .await
            .ok()
            .flatten()
    }

    /// Receives the first batch and waits until the task is idle.
    pub(crate) async fn first(&mut self) -> BatchSummary {
        let mut batch = self.batch().await.expect("the first batch");
        batch.published.take().expect("wants to know")();
        // The subscription to changes begins after the first batch.
        tokio::time::sleep(Duration::from_millis(300)).await;
        self.summarize(batch)
    }

    /// Receives the next batch, or panics after a timeout.
    pub(crate) async fn next(&mut self) -> BatchSummary {
        let mut batch = self.batch().await.expect("a batch in time");
        // Only the batch that completes the initial load has a callback.
        if let Some(published) = batch.published.take() {
            assert!(*self.handle.state.borrow() < LoadState::Complete);
            published();
            assert!(*self.handle.state.borrow() >= LoadState::Complete);
        }
        self.summarize(batch)
    }

    /// Asserts that no batch arrives within `span`.
    pub(crate) async fn assert_no_batch(&mut self, span: Duration) {
        if let Ok(batch) = tokio::time::timeout(span, self.batches.recv()).await {
            panic!("{batch:?}");
        }
    }

    fn summarize(&self, batch: RecordChangeBatch) -> BatchSummary {
        let changes = batch.large_changes.into_iter().map(|change| {
            assert_eq!(change.layer, TableLayerId(1));
            let path = &change.source.local().unwrap().name;
            if path.is_empty() {
                return (String::new(), String::new());
            }
            let mut owners: Vec<String> = change
                .rows
                .map(|row| row.owner.to_string())
                .filter(|owner| !owner.ends_with(".arpa."))
                .collect();
            owners.dedup();
            let tail = path.strip_prefix(&self.root).unwrap();
            (tail.trim_start_matches('/').to_owned(), owners.join(" "))
        });
        BatchSummary(changes.collect())
    }
}

impl Drop for RunningTask {
    fn drop(&mut self) {
        self.tasks.cancel();
    }
}

impl<const N: usize> PartialEq<[(&str, &str); N]> for BatchSummary {
    fn eq(&self, other: &[(&str, &str); N]) -> bool {
        let entries = self
            .0
            .iter()
            .map(|(path, owners)| (path.as_str(), owners.as_str()));
        entries.eq(other.iter().copied())
    }
}
