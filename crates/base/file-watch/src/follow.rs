//! Monitors the files that a directive's paths refer to: scans them, reads the changed ones, and
//! waits.
//!
//! The monitor waits for a change notification, the polling interval or a deadline of the state
//! machine, whichever comes first, and then scans everything. All changes therefore take the same
//! code path. Disk access and parsing run on the blocking pool.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use portolan_memory::NotEnoughMemory;
use portolan_problems::ProblemReporter;
use portolan_runtime::clock;
use tokio::time::Instant;

use crate::blocking::blocking;
use crate::mounts::is_stale_mount;
use crate::paths::PathListing;
use crate::read::{FileReadError, FileReadRequest, FileReadResult, FileVersion, read};
use crate::state::{FileReadStatus, FileTracker, PathError, PathErrorKind};
use crate::stopped::FileTaskError;
use crate::target::FileMonitorConfig;
use crate::watch::{OpenWriterDetector, PathWatcher};
use crate::watch_paths::WatchPaths;
use crate::{paths, problems};

/// A monitor that detects and reads the changed files of one directive.
#[derive(Debug)]
pub struct FileMonitor {
    target: Arc<FileMonitorConfig>,
    files: FileTracker,
    watcher: PathWatcher,
    /// The paths to watch, as determined by the last scan.
    watch_paths: WatchPaths,
    /// Whether an optional file is missing from a directory that contains other, unread files.
    has_unread_siblings: bool,
    /// The subdirectories that the last scan found.
    directories: BTreeSet<PathBuf>,
    /// The bind-mounted files whose source had been replaced on the host at the last scan.
    stale_mounts: Vec<Arc<str>>,
    reporter: ProblemReporter,
}

/// The result of one scan of a directive's files. `P` is the parsed content of a file.
#[derive(Debug)]
pub struct FileScanResult<P> {
    /// The files that were read, sorted by path.
    pub loads: Vec<LoadedFile<P>>,
    /// The files that were removed and whose records should be withdrawn.
    pub withdrawn: Vec<Arc<str>>,
    /// The number of files that have become unreadable in this scan.
    pub failures: u64,
}

/// A file that was read during a scan, with its parsed content if that has changed.
#[derive(Debug)]
pub struct LoadedFile<P> {
    /// The path as configured, or joined to the configured directory.
    pub path: Arc<str>,
    /// The metadata and content digest of the version that was read.
    pub seen: FileVersion,
    /// The parsed content, or `None` if the content is unchanged.
    pub parsed: Option<P>,
}

impl FileMonitor {
    /// Creates a monitor that has not scanned anything yet.
    pub fn new(target: FileMonitorConfig) -> Self {
        Self {
            files: FileTracker::new(&target.paths),
            watcher: PathWatcher::new(target.notify && target.reload.is_some()),
            watch_paths: WatchPaths::default(),
            target: Arc::new(target),
            has_unread_siblings: false,
            directories: BTreeSet::new(),
            stale_mounts: Vec::new(),
            reporter: ProblemReporter::new(),
        }
    }

    /// Scans the paths, and reads and parses the files that have changed. A file that `parse` refuses
    /// has an error, and is tried again as [`MemoryRetry`](crate::MemoryRetry) says.
    pub async fn scan<P: Send + 'static>(
        &mut self,
        parse: impl FnMut(&str, &[u8]) -> Result<P, NotEnoughMemory> + Send + 'static,
    ) -> Result<FileScanResult<P>, FileTaskError> {
        let target = self.target();
        let list_all = move || {
            let list = |path: &String| paths::list(path, &target.selection);
            target.paths.iter().map(list).collect()
        };
        self.scan_with(list_all, parse).await
    }

    /// Scans like [`scan`](Self::scan), but `list` returns the listing of each path, and may block. This
    /// suits formats whose files name each other.
    pub async fn scan_with<P: Send + 'static>(
        &mut self,
        list: impl FnOnce() -> Vec<PathListing> + Send + 'static,
        parse: impl FnMut(&str, &[u8]) -> Result<P, NotEnoughMemory> + Send + 'static,
    ) -> Result<FileScanResult<P>, FileTaskError> {
        let before = self.unreadable_paths();
        let listings = self.list_paths(list).await?;
        self.directories.clear();
        for listing in &listings {
            if let PathListing::Files { below, .. } = listing {
                self.directories.extend(below.iter().cloned());
            }
        }
        let plan = self.files.observe(listings, clock::now());
        let loads = self.load(plan.reads, parse).await?;
        Ok(FileScanResult {
            loads,
            withdrawn: plan.withdrawn,
            failures: self.unreadable_paths().difference(&before).count() as u64,
        })
    }

    /// Makes a later scan return a file again, because its content has turned out not to fit into the memory.
    /// `cost` is the time that the attempt took. This is for content that is parsed after the scan.
    pub fn retry_later(&mut self, path: &str, cost: Duration) {
        self.files.retry_later(path, cost, clock::now());
    }

    /// Returns the errors that the last scan found.
    pub fn errors(&self) -> Vec<PathError> {
        self.files.errors()
    }

    /// Returns whether the last scan skipped a file because a program is writing it.
    pub fn is_being_written(&self, path: &str) -> bool {
        self.files.is_being_written(path)
    }

    /// Returns whether the last scan found a subdirectory at this path.
    pub fn is_directory(&self, path: &str) -> bool {
        self.directories.contains(Path::new(path))
    }

    /// Raises a problem for each error that `is_relevant` accepts, and clears all others.
    pub fn report(&self, is_relevant: impl Fn(&PathError) -> bool) {
        let mut errors = self.errors();
        errors.retain(is_relevant);
        problems::report_paths(
            &self.reporter,
            &self.target,
            &errors,
            self.has_unread_siblings,
        );
        let stale = self
            .stale_mounts
            .iter()
            .map(|path| problems::stale_mount(path).with_plugin(self.target.plugin));
        self.reporter.replace(problems::STALE_MOUNT, stale);
    }

    /// Updates the inotify watches to the paths that the last scan depended on.
    pub async fn watch(&mut self) {
        let watch_paths = std::mem::take(&mut self.watch_paths);
        if let Err(error) = self.watcher.set_paths(watch_paths).await {
            problems::raise_watch_fails(&self.reporter, &self.target, &error);
        } else if !self.watcher.is_failing() {
            self.reporter.retain(problems::FILE_WATCH_FAILS, |_| false);
        }
    }

    /// Waits for a change notification, the polling interval or a pending deadline.
    ///
    /// Cancel safe as long as the caller scans after dropping the future.
    pub async fn wait_for_change(&self) {
        let Some(reload) = self.target.reload else {
            // A file that did not fit into the memory is tried again even if reloading is off.
            return clock::sleep_until(self.files.retry_deadline()).await;
        };
        let now = Instant::now();
        let regular = now + reload.max(MIN_SCAN_INTERVAL);
        let next = self
            .files
            .deadline()
            .map_or(regular, |deadline| regular.min(deadline.into()));
        tokio::select! {
            () = self.watcher.changed() => {}
            () = tokio::time::sleep_until(next.max(now + MIN_SCAN_INTERVAL)) => {}
        }
    }

    /// Adds a path to monitor, or raises a problem if there are already too many.
    pub fn add(&mut self, path: &str) {
        if self.target.paths.iter().any(|known| known == path) {
            return;
        }
        if self.target.paths.len() >= MAX_PATHS {
            let problem = problems::too_many_includes(&self.target, path, MAX_PATHS);
            return self.reporter.raise(problem);
        }
        Arc::make_mut(&mut self.target).paths.push(path.to_owned());
        self.files.add(path);
    }

    /// Returns the settings, including the paths that were added.
    pub fn target(&self) -> Arc<FileMonitorConfig> {
        Arc::clone(&self.target)
    }

    /// Makes the next scan read every file again, even if it is unchanged.
    pub fn forget(&mut self) {
        self.files.forget();
    }

    /// Makes the next scan accept new files at once, as the first one does. That is for the files that
    /// those of the first scan include.
    pub fn skip_settling(&mut self) {
        self.files.skip_settling();
    }

    /// Returns the loaded files, in the order of the configured paths.
    pub fn in_order(&self) -> Vec<Arc<str>> {
        self.files.in_order()
    }

    /// Returns the number of loaded files.
    pub fn loaded_count(&self) -> usize {
        self.files.loaded_count()
    }

    /// Returns whether every path exists and every file has been read.
    pub fn has_read_all(&self) -> bool {
        !self.files.is_incomplete(&[])
    }

    /// Returns whether everything has been read, apart from optional paths that do not exist.
    pub fn has_read_required(&self) -> bool {
        !self.files.is_incomplete(self.target.optional)
    }

    /// Lists the files of each path, and determines the paths to watch.
    async fn list_paths(
        &mut self,
        list: impl FnOnce() -> Vec<PathListing> + Send + 'static,
    ) -> Result<Vec<PathListing>, FileTaskError> {
        let target = Arc::clone(&self.target);
        let (listings, watch_paths, has_unread_siblings, stale) = blocking(move || {
            let listings = list();
            let mut watch_paths = WatchPaths::default();
            for (path, listing) in target.paths.iter().zip(&listings) {
                watch_paths.add_configured(path, listing);
            }
            let stale = stale_mounts(&listings);
            (listings, watch_paths, has_unread_siblings(&target), stale)
        })
        .await?;
        self.watch_paths = watch_paths;
        self.has_unread_siblings = has_unread_siblings;
        self.stale_mounts = stale;
        Ok(listings)
    }

    /// Reads and parses the requested files, and records the outcomes.
    async fn load<P: Send + 'static>(
        &mut self,
        requests: Vec<FileReadRequest>,
        mut parse: impl FnMut(&str, &[u8]) -> Result<P, NotEnoughMemory> + Send + 'static,
    ) -> Result<Vec<LoadedFile<P>>, FileTaskError> {
        if requests.is_empty() {
            return Ok(Vec::new());
        }
        let max_size = self.target.max_size;
        let accepts_partial = self.target.accepts_partial;
        let writers = self.watcher.writers();
        let attempts: Vec<_> = blocking(move || {
            let attempt = |request: FileReadRequest| {
                let (outcome, parsed) =
                    read_and_parse(&request, max_size, accepts_partial, &writers, &mut parse);
                (request, outcome, parsed)
            };
            requests.into_iter().map(attempt).collect()
        })
        .await?;
        let now = clock::now();
        let mut loads = Vec::new();
        for (request, outcome, parsed) in attempts {
            if let FileReadStatus::Read(seen) = outcome {
                let path = Arc::clone(&request.path);
                loads.push(LoadedFile { path, seen, parsed });
            }
            self.files.complete(&request, outcome, now);
        }
        Ok(loads)
    }

    fn unreadable_paths(&self) -> BTreeSet<Arc<str>> {
        self.errors()
            .into_iter()
            .filter(|error| {
                matches!(
                    error.kind,
                    PathErrorKind::TooLarge
                        | PathErrorKind::NoMemory(_)
                        | PathErrorKind::Unreadable(..)
                )
            })
            .map(|error| error.path)
            .collect()
    }
}

/// Returns whether an optional file is missing from an optional directory that contains files
/// which are not configured. Blocks.
fn has_unread_siblings(target: &FileMonitorConfig) -> bool {
    let is_optional = |path: &&str| target.optional.contains(path);
    let missing_files = target
        .paths
        .iter()
        .map(String::as_str)
        .filter(is_optional)
        .map(Path::new)
        .filter(|path| !path.exists());
    missing_files
        .filter_map(|path| path.parent()?.to_str())
        .filter(is_optional)
        .any(|directory| {
            let PathListing::Files { found, .. } = paths::list(directory, &target.selection) else {
                return false;
            };
            let is_configured = |path: &str| target.paths.iter().any(|it| it == path);
            !is_configured(directory) && found.iter().any(|file| !is_configured(&file.path))
        })
}

/// Returns the listed files that are bind mounts whose source has been replaced. Blocks the thread.
fn stale_mounts(listings: &[PathListing]) -> Vec<Arc<str>> {
    listings
        .iter()
        .flat_map(|listing| match listing {
            PathListing::Files { found, .. } => found.as_slice(),
            PathListing::Missing | PathListing::Unreadable(_) => &[],
        })
        .filter(|file| is_stale_mount(Path::new(&*file.path)))
        .map(|file| Arc::clone(&file.path))
        .collect()
}

/// Reads a file, and parses it if its content has changed. Blocks.
fn read_and_parse<P>(
    request: &FileReadRequest,
    max_size: u64,
    accepts_partial: bool,
    writers: &OpenWriterDetector,
    parse: &mut impl FnMut(&str, &[u8]) -> Result<P, NotEnoughMemory>,
) -> (FileReadStatus, Option<P>) {
    let is_writing = || writers.is_writing(Path::new(&*request.path), clock::now());
    if is_writing() {
        return (FileReadStatus::OpenForWriting, None);
    }
    let start = clock::now();
    let failure = |error| match error {
        PathErrorKind::NoMemory(error) => {
            FileReadStatus::Refused(error, clock::now().saturating_duration_since(start))
        }
        error => FileReadStatus::Failed(error),
    };
    match read(request, max_size, accepts_partial) {
        Ok(_) if is_writing() => (FileReadStatus::OpenForWriting, None),
        Ok(FileReadResult::Unsettled) => (FileReadStatus::Unsettled, None),
        Ok(FileReadResult::Unchanged(seen)) => (FileReadStatus::Read(seen), None),
        Ok(FileReadResult::Changed { seen, text }) => match parse(&request.path, &text) {
            Ok(parsed) => (FileReadStatus::Read(seen), Some(parsed)),
            Err(error) => (failure(PathErrorKind::NoMemory(error)), None),
        },
        // The file existed a moment ago. The next scan determines what happened to it.
        Err(FileReadError::Io(error)) if error.kind() == ErrorKind::NotFound => {
            (FileReadStatus::Unsettled, None)
        }
        Err(FileReadError::Io(error)) => (failure(error.into()), None),
        Err(FileReadError::TooLarge(_)) => (FileReadStatus::Failed(PathErrorKind::TooLarge), None),
    }
}

/// The maximum number of paths that one directive monitors.
const MAX_PATHS: usize = 10_000;

/// The minimum time between two scans that are not triggered by a notification.
const MIN_SCAN_INTERVAL: Duration = Duration::from_millis(20);
