//! Follows the files that some paths stand for: looks, reads, waits.
//!
//! It waits for a report of a change, for the regular look and for what the
//! state has in mind, whichever is first, and then looks at everything: there
//! is one way from the disk to whoever follows. Disk and parsing are the
//! blocking pool's work.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use portolan_problems::ProblemReporter;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::blocking::blocking;
use crate::mounts::is_stale_mount;
use crate::paths;
use crate::paths::PathListing;
use crate::problems;
use crate::read::FileReadError;
use crate::read::FileVersion;
use crate::read::ReadRequest;
use crate::read::ReadResult;
use crate::read::read;
use crate::state::FileTracker;
use crate::state::PathError;
use crate::state::PathErrorKind;
use crate::state::ReadOutcome;
use crate::stopped::FileTaskError;
use crate::target::MonitorConfig;
use crate::watch::PathWatcher;
use crate::watch::WriterProbe;
use crate::watch_paths::WatchPaths;

/// Keeps looking at files.
#[derive(Debug)]
pub(crate) struct FileMonitor {
    /// What is followed.
    target: Arc<MonitorConfig>,
    /// What is known of the files.
    files: FileTracker,
    /// Wakes when they change.
    watcher: PathWatcher,
    /// What to watch, as of the last look.
    watch_paths: WatchPaths,
    /// Whether an optional file is missing from a directory that contains other, unread files.
    has_unread_siblings: bool,
    /// The subdirectories that the last look found.
    directories: BTreeSet<PathBuf>,
    /// The files that the last look found to be mounts of a replaced file.
    stale_mounts: Vec<Arc<str>>,
    reporter: ProblemReporter,
}

/// What a look came to.
#[derive(Debug)]
pub(crate) struct ScanResult<P> {
    /// Files that were read, in the order of their paths.
    pub(crate) loads: Vec<LoadedFile<P>>,
    /// Files that are gone for good.
    pub(crate) withdrawn: Vec<Arc<str>>,
    /// How many files have turned out not to be readable.
    pub(crate) failures: u64,
}

/// A file that was read.
#[derive(Debug)]
pub(crate) struct LoadedFile<P> {
    /// Its path.
    pub(crate) path: Arc<str>,
    /// What was read.
    pub(crate) seen: FileVersion,
    /// What it says, if that is not what it said before.
    pub(crate) parsed: Option<P>,
}

// === impl Follower ===

impl FileMonitor {
    /// Has not looked yet.
    pub(crate) fn new(target: MonitorConfig) -> Self {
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

    /// Looks at the files and reads what changed.
    pub(crate) async fn scan<P: Send + 'static>(
        &mut self,
        parse: impl Fn(&str, &[u8]) -> P + Send + 'static,
    ) -> Result<ScanResult<P>, FileTaskError> {
        let before = self.unreadable_paths();
        let listings = self.list_paths().await?;
        self.directories.clear();
        for listing in &listings {
            if let PathListing::Files { below, .. } = listing {
                self.directories.extend(below.iter().cloned());
            }
        }
        let plan = self.files.observe(listings, clock());
        let loads = self.load(plan.reads, parse).await?;
        Ok(ScanResult {
            loads,
            withdrawn: plan.withdrawn,
            failures: self.unreadable_paths().difference(&before).count() as u64,
        })
    }

    /// Returns what the last look found wrong.
    pub(crate) fn errors(&self) -> Vec<PathError> {
        self.files.errors()
    }

    /// Returns whether the last look left a file unread because a program is writing it.
    pub(crate) fn is_being_written(&self, path: &str) -> bool {
        self.files.is_being_written(path)
    }

    /// Returns whether the last look found a subdirectory at this path.
    pub(crate) fn is_directory(&self, path: &str) -> bool {
        self.directories.contains(Path::new(path))
    }

    /// Raises a problem for each fault that `is_relevant` accepts, and clears all others.
    pub(crate) fn report(&self, is_relevant: impl Fn(&PathError) -> bool) {
        let mut errors = self.errors();
        errors.retain(is_relevant);
        problems::report_paths(
            &self.reporter,
            &self.target,
            &errors,
            self.has_unread_siblings,
        );
        let stale = self.stale_mounts.iter();
        let stale = stale.map(|path| problems::stale_mount(path).with_plugin(self.target.plugin));
        self.reporter.replace(problems::STALE_MOUNT, stale);
    }

    /// Watches what the last look depended on.
    pub(crate) async fn watch(&mut self) {
        let watch_paths = std::mem::take(&mut self.watch_paths);
        if let Err(error) = self.watcher.set_paths(watch_paths).await {
            problems::raise_watch_fails(&self.reporter, &self.target, &error);
        } else if !self.watcher.is_failing() {
            self.reporter.retain(problems::FILE_WATCH_FAILS, |_| false);
        }
    }

    /// Waits until there is a reason to look.
    ///
    /// Cancel safe in so far as whoever drops it looks anyway.
    pub(crate) async fn wait_for_change(&self) {
        let Some(reload) = self.target.reload else {
            return std::future::pending().await;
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

    /// Follows a further path, unless there are too many.
    pub(crate) fn add(&mut self, path: &str) {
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

    /// Returns what is followed.
    pub(crate) fn target(&self) -> Arc<MonitorConfig> {
        Arc::clone(&self.target)
    }

    /// Makes the next look read every file anew, changed or not.
    pub(crate) fn forget(&mut self) {
        self.files.forget();
    }

    /// The files in effect, in the order of the configured paths.
    pub(crate) fn in_order(&self) -> Vec<Arc<str>> {
        self.files.in_order()
    }

    /// How many files are in effect.
    pub(crate) fn loaded_count(&self) -> usize {
        self.files.loaded_count()
    }

    /// Whether each path is there, and each file has been read.
    pub(crate) fn has_read_all(&self) -> bool {
        !self.files.is_incomplete()
    }

    /// Lists what the paths stand for, and what to watch for that.
    async fn list_paths(&mut self) -> Result<Vec<PathListing>, FileTaskError> {
        let target = Arc::clone(&self.target);
        let (listings, watch_paths, has_unread_siblings, stale) = blocking(move || {
            let mut watch_paths = WatchPaths::default();
            let listings = target.paths.iter().map(|path| {
                let listing = paths::list(path, &target.selection);
                watch_paths.add_configured(path, &listing);
                listing
            });
            let listings: Vec<_> = listings.collect();
            let stale = stale_mounts(&listings);
            (listings, watch_paths, has_unread_siblings(&target), stale)
        })
        .await?;
        (self.watch_paths, self.has_unread_siblings) = (watch_paths, has_unread_siblings);
        self.stale_mounts = stale;
        Ok(listings)
    }

    /// Reads the files ordered.
    async fn load<P: Send + 'static>(
        &mut self,
        requests: Vec<ReadRequest>,
        parse: impl Fn(&str, &[u8]) -> P + Send + 'static,
    ) -> Result<Vec<LoadedFile<P>>, FileTaskError> {
        if requests.is_empty() {
            return Ok(Vec::new());
        }
        let (max_size, accepts_partial) = (self.target.max_size, self.target.accepts_partial);
        let writers = self.watcher.writers();
        let attempts: Vec<_> = blocking(move || {
            let attempt = |request: ReadRequest| {
                let (outcome, parsed) =
                    read_and_parse(&request, max_size, accepts_partial, &writers, &parse);
                (request, outcome, parsed)
            };
            requests.into_iter().map(attempt).collect()
        })
        .await?;
        let now = clock();
        let mut loads = Vec::new();
        for (request, outcome, parsed) in attempts {
            if let ReadOutcome::Read(seen) = outcome {
                let path = Arc::clone(&request.path);
                loads.push(LoadedFile { path, seen, parsed });
            }
            self.files.complete(&request, outcome, now);
        }
        Ok(loads)
    }

    fn unreadable_paths(&self) -> BTreeSet<Arc<str>> {
        let errors = self.errors().into_iter();
        let unreadable = errors.filter(|it| {
            matches!(
                it.kind,
                PathErrorKind::TooLarge | PathErrorKind::Unreadable(..)
            )
        });
        unreadable.map(|it| it.path).collect()
    }
}

/// Returns whether an optional file is missing from an optional directory that contains files
/// which are not configured. Blocks.
fn has_unread_siblings(target: &MonitorConfig) -> bool {
    let is_optional = |path: &&str| target.optional.contains(path);
    let optional = target.paths.iter().map(String::as_str).filter(is_optional);
    let missing = optional.map(Path::new).filter(|path| !path.exists());
    let directories = missing.filter_map(|path| path.parent()?.to_str());
    directories.filter(is_optional).any(|directory| {
        let PathListing::Files { found, .. } = paths::list(directory, &target.selection) else {
            return false;
        };
        let is_configured = |path: &str| target.paths.iter().any(|it| it == path);
        !is_configured(directory) && found.iter().any(|file| !is_configured(&file.path))
    })
}

/// Returns the listed files that are mounts of a replaced file. Blocks.
fn stale_mounts(listings: &[PathListing]) -> Vec<Arc<str>> {
    let files = listings.iter().flat_map(|listing| match listing {
        PathListing::Files { found, .. } => found.as_slice(),
        PathListing::Missing | PathListing::Unreadable(_) => &[],
    });
    let stale = files.filter(|file| is_stale_mount(Path::new(&*file.path)));
    stale.map(|file| Arc::clone(&file.path)).collect()
}

/// Starts a task, which ends when it is cancelled.
pub(crate) fn spawn(
    task: impl Future<Output = ()> + Send + 'static,
    tracker: &TaskTracker,
    cancel: CancellationToken,
) {
    tracker.spawn(async move {
        // Whatever is broken off is of no use to anybody.
        cancel.run_until_cancelled(task).await;
    });
}

/// Reads a file, and parses it if its content is new. Blocks.
fn read_and_parse<P>(
    request: &ReadRequest,
    max_size: u64,
    accepts_partial: bool,
    writers: &WriterProbe,
    parse: &impl Fn(&str, &[u8]) -> P,
) -> (ReadOutcome, Option<P>) {
    let is_writing = || writers.is_writing(Path::new(&*request.path), clock());
    if is_writing() {
        return (ReadOutcome::OpenForWriting, None);
    }
    match read(request, max_size, accepts_partial) {
        Ok(_) if is_writing() => (ReadOutcome::OpenForWriting, None),
        Ok(ReadResult::Unsettled) => (ReadOutcome::Unsettled, None),
        Ok(ReadResult::Unchanged(seen)) => (ReadOutcome::Read(seen), None),
        Ok(ReadResult::Changed { seen, text }) => {
            (ReadOutcome::Read(seen), Some(parse(&request.path, &text)))
        }
        // It was there a moment ago: the next look tells what became of it.
        Err(FileReadError::Io(error)) if error.kind() == ErrorKind::NotFound => {
            (ReadOutcome::Unsettled, None)
        }
        Err(FileReadError::Io(error)) => (ReadOutcome::Failed(error.into()), None),
        Err(FileReadError::TooLarge(_)) => (ReadOutcome::Failed(PathErrorKind::TooLarge), None),
    }
}

/// The time, as tests may set it.
fn clock() -> std::time::Instant {
    Instant::now().into_std()
}

/// Most paths that are followed at a time.
const MAX_PATHS: usize = 10_000;

/// Shortest time between two looks that no report called for.
const MIN_SCAN_INTERVAL: Duration = Duration::from_millis(20);
