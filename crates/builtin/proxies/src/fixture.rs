//! Shared test fixtures: scratch directories, and a running task as the record table sees it.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use portolan_runtime::Tasks;
use portolan_table::{LoadState, RecordChangeBatch, TableLayerId};
use prometheus::Registry;
use tempfile::TempDir;
use tokio::sync::mpsc;

use crate::ProxyNames;
use crate::reader::ProxyReader;
use crate::site::Site;
use crate::task::ProxyTaskHandle;
use crate::tree::SiteSearch;

/// A scratch directory and the metrics of the tasks under test.
pub(crate) struct FilesFixture<F> {
    dir: TempDir,
    pub(crate) registry: Registry,
    pub(crate) families: F,
}

/// A running file source task, with the receiver of its batches.
pub(crate) struct RunningTask {
    pub(crate) handle: ProxyTaskHandle,
    pub(crate) batches: mpsc::Receiver<RecordChangeBatch>,
    pub(crate) tasks: Tasks,
    root: String,
}

/// The file and the owner names of each change in a batch.
#[derive(Debug)]
pub(crate) struct BatchSummary(Vec<(String, String)>);

/// The reader of a `proxy-names` directive in a scratch directory.
pub(crate) struct ProxyFixture {
    directory: TempDir,
    pub(crate) settings: ProxyNames,
}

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
        start: impl FnOnce(mpsc::Sender<RecordChangeBatch>, &Tasks) -> ProxyTaskHandle,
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

impl ProxyFixture {
    /// Writes files, each with its path and its text. A text that starts with `-> ` is the target of a link.
    /// The configured path is the directory `proxy`.
    pub(crate) fn new(files: &[(&str, &str)]) -> Self {
        let directory = TempDir::new().unwrap();
        let settings = ProxyNames {
            paths: vec![directory.path().join("proxy")],
            ..ProxyNames::default()
        };
        let fixture = Self {
            directory,
            settings,
        };
        for (path, text) in files {
            fixture.write(path, text);
        }
        fixture
    }

    /// Returns a path that is relative to the directory `proxy`.
    pub(crate) fn path(&self, tail: &str) -> PathBuf {
        match tail.strip_prefix("../") {
            Some(outside) => self.directory.path().join(outside),
            None => self.directory.path().join("proxy").join(tail),
        }
    }

    pub(crate) fn write(&self, tail: &str, text: &str) {
        let path = self.path(tail);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        let text = text.replace("SCRATCH", self.directory.path().to_str().unwrap());
        match text.strip_prefix("-> ") {
            Some(target) => std::os::unix::fs::symlink(target, path).unwrap(),
            None => fs::write(path, text).unwrap(),
        }
    }

    pub(crate) fn reader(&self) -> ProxyReader {
        ProxyReader::new(self.settings.reader_settings())
    }

    pub(crate) async fn search(&self) -> SiteSearch {
        self.reader().scan().await.unwrap().unwrap()
    }

    /// Returns the sorted names, and then each omission with its place, separated by spaces.
    pub(crate) async fn summary(&self) -> String {
        let search = self.search().await;
        let omissions = search.omissions.iter().map(|omission| {
            format!(
                "{:?}@{}",
                omission.cause,
                self.shorten(&omission.place.to_string())
            )
        });
        let all: Vec<_> = names(&search.sites).into_iter().chain(omissions).collect();
        all.join(" ")
    }

    /// Removes the configured path from a text.
    pub(crate) fn shorten(&self, text: &str) -> String {
        text.replace(self.path("").to_str().unwrap(), "")
    }

    /// Returns the code and the title of each problem of this directory.
    pub(crate) fn problems(&self) -> Vec<String> {
        let directory = self.directory.path().to_str().unwrap();
        let mut problems: Vec<_> = portolan_problems::active()
            .into_iter()
            .map(|active| format!("{}: {}", active.problem.kind.code, active.problem.title))
            .filter(|text| text.contains(directory))
            .map(|text| self.shorten(&text).replace(directory, ""))
            .collect();
        problems.sort();
        problems
    }
}

/// Returns the distinct names of sites in order, without the domain `example.org`.
pub(crate) fn names(sites: &[Site]) -> Vec<String> {
    let names: BTreeSet<_> = sites
        .iter()
        .map(|site| site.name.to_string())
        .map(|name| {
            name.trim_end_matches('.')
                .trim_end_matches(".example.org")
                .to_owned()
        })
        .collect();
    names.into_iter().collect()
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
        let changes = batch.changes.into_iter().map(|change| {
            assert_eq!(change.layer, TableLayerId(1));
            let path = &change.source.local().unwrap().name;
            let mut owners: Vec<String> = change
                .rows
                .iter()
                .map(|row| row.owner.to_string())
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
