//! The state machine that decides which files to read, which vanished files to keep, and when to
//! scan again. It uses neither a clock nor the disk.
//!
//! ```text
//!             listed            read: Changed
//!   (none) ----------> Found ------------------> Loaded
//!                       ^ |                       |  ^
//!         read: failed, | | stamp differs, due    |  | listed again, or the
//!         Unsettled     +-+                       v  | listing is unavailable
//!                                                Gone
//!                                                 |
//!                                                 | GONE_GRACE
//!                                                 v
//!                                             withdrawn
//! ```
//!
//! The rows last read from a file are served until it is read again or, if it belongs to a
//! directory or a pattern, is known to have been removed:
//!
//! - A missing configured path proves nothing about its files. A single file that vanished keeps
//!   its rows, as does a directory that was unmounted.
//! - A file is removed if its directory can be listed and does not contain it. A grace period
//!   covers writers that delete and recreate files.
//! - A subdirectory that cannot be listed proves nothing about its own files.
//! - A file that became empty may be between truncation and rewriting.
//! - A file that ends within a line, or is open for writing, may be half written.
//! - A file that does not fit into the memory may fit later.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use portolan_memory::NotEnoughMemory;

use crate::FileStamp;
use crate::paths::PathListing;
use crate::read::{FileReadRequest, FileVersion};
use crate::retry::MemoryRetry;

/// The tracked state of all files of one directive.
#[derive(Debug)]
pub(crate) struct FileTracker {
    /// The configured paths, in order.
    roots: Vec<ConfiguredPath>,
    entries: BTreeMap<Arc<str>, TrackedFile>,
    /// Whether the first scan is done. Files found by the first scan are accepted without waiting
    /// for them to settle, so that startup is not delayed.
    started: bool,
}

/// The files to read, and those whose records to withdraw, after a scan of the configured paths.
#[derive(Debug, Default)]
pub(crate) struct FileReloadPlan {
    pub(crate) reads: Vec<FileReadRequest>,
    pub(crate) withdrawn: Vec<Arc<str>>,
}

/// An error of a configured path, or of a file or directory below one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PathError {
    /// The path that has the error.
    pub path: Arc<str>,
    /// The reason why the path cannot be loaded.
    pub kind: PathErrorKind,
    /// Whether content that was read from the path earlier is still served.
    pub has_old_content: bool,
}

/// The reason why a path cannot be loaded completely.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PathErrorKind {
    /// A configured path does not exist.
    Missing,
    /// A directory or a pattern has no files, which may be intended.
    Empty,
    /// A directory or a glob pattern has more files than the limit allows.
    TooMany,
    /// A file exceeds the size limit.
    TooLarge,
    /// A file or its content did not fit into the memory, and is tried again.
    NoMemory(NotEnoughMemory),
    /// The path cannot be read, with the kind and the text of the error.
    Unreadable(io::ErrorKind, String),
}

/// The outcome of a request to read a file, as reported to the `FileTracker`.
#[derive(Debug)]
pub(crate) enum FileReadStatus {
    /// The content seems to be half written.
    Unsettled,
    /// A program has written to the file and has not closed it yet.
    OpenForWriting,
    /// The file was read, and this version is now the loaded one.
    Read(FileVersion),
    /// The file cannot be read.
    Failed(PathErrorKind),
    /// The file does not fit into the memory. The duration is the time that the attempt took.
    Refused(NotEnoughMemory, Duration),
}

/// A path from the configuration, with its current error.
#[derive(Debug)]
struct ConfiguredPath {
    path: Arc<str>,
    error: Option<PathErrorKind>,
}

/// The tracked state of one file.
#[derive(Debug, Default)]
struct TrackedFile {
    /// The index of the configured path that lists the file.
    root: usize,
    /// The file's `stat` fields from the last scan.
    stamp: Option<FileStamp>,
    /// The time at which the last change of size was detected.
    size_changed: Option<Instant>,
    /// The time since which the file has been empty although the loaded content is not.
    emptied: Option<Instant>,
    /// The time since which the file has been missing from the listing.
    gone: Option<Instant>,
    /// The time at which to read the file even if its `stat` fields are unchanged.
    due: Option<Instant>,
    /// The currently loaded version.
    loaded: Option<FileVersion>,
    /// Whether the file must be read and parsed again even if it is unchanged.
    forgotten: bool,
    /// Whether the last attempt to read the file found it open for writing.
    is_open: bool,
    /// Whether the file did not fit into the memory, and has not been read since.
    is_refused: bool,
    retry: MemoryRetry,
    error: Option<PathErrorKind>,
}

impl FileTracker {
    pub(crate) fn new(paths: &[String]) -> Self {
        let roots = paths.iter().map(|path| ConfiguredPath {
            path: path.as_str().into(),
            error: None,
        });
        Self {
            roots: roots.collect(),
            entries: BTreeMap::new(),
            started: false,
        }
    }

    /// Appends another configured path.
    pub(crate) fn add(&mut self, path: &str) {
        self.roots.push(ConfiguredPath {
            path: path.into(),
            error: None,
        });
    }

    /// Processes one listing per configured path, in order, and returns the files to read and to
    /// withdraw.
    pub(crate) fn observe(&mut self, listings: Vec<PathListing>, now: Instant) -> FileReloadPlan {
        let mut plan = FileReloadPlan::default();
        let mut listed = BTreeSet::new();
        let mut unreadable = BTreeSet::new();
        let mut lossless = vec![false; self.roots.len()];
        for (index, listing) in listings.into_iter().enumerate() {
            match listing {
                PathListing::Files {
                    found,
                    below: _,
                    complete,
                    truncated,
                } => {
                    let root_error = if truncated {
                        Some(PathErrorKind::TooMany)
                    } else {
                        found.is_empty().then_some(PathErrorKind::Empty)
                    };
                    self.set_error(index, root_error);
                    if let Some(lossless) = lossless.get_mut(index) {
                        *lossless = complete;
                    }
                    for file in found {
                        if file.stamp.is_err() {
                            unreadable.insert(Arc::clone(&file.path));
                        }
                        if listed.insert(Arc::clone(&file.path)) {
                            self.observe_file(index, file.path, file.stamp, now, &mut plan);
                        }
                    }
                }
                PathListing::Missing => self.set_error(index, Some(PathErrorKind::Missing)),
                PathListing::Unreadable(error) => {
                    self.set_error(index, Some(PathErrorKind::from(error)));
                }
            }
        }
        let may_exist = |root: usize, path: &str| {
            let is_lossless = lossless.get(root).copied().unwrap_or(false);
            !is_lossless || is_below(path, &unreadable)
        };
        self.retire(&listed, may_exist, now, &mut plan);
        self.started = true;
        plan
    }

    /// Returns whether a path is missing that is not `optional`, or a file is unreadable or has not been read yet.
    pub(crate) fn is_incomplete(&self, optional: &[&str]) -> bool {
        let is_unread =
            |it: &TrackedFile| it.error.is_some() || it.loaded.is_none() || it.forgotten;
        let has_error = |root: &ConfiguredPath| match root.error {
            None | Some(PathErrorKind::Empty) => false,
            Some(PathErrorKind::Missing) => !optional.contains(&&*root.path),
            Some(_) => true,
        };
        self.roots.iter().any(has_error) || self.entries.values().any(is_unread)
    }

    /// Returns the current errors: those of configured paths first, then those of files.
    pub(crate) fn errors(&self) -> Vec<PathError> {
        let roots = self.roots.iter().enumerate().filter_map(|(index, root)| {
            let mut entries = self.entries.values();
            Some(PathError {
                kind: root.error.clone()?,
                path: Arc::clone(&root.path),
                has_old_content: entries.any(|it| it.root == index && it.loaded.is_some()),
            })
        });
        let files = self.entries.iter().filter_map(|(path, entry)| {
            Some(PathError {
                kind: entry.error.clone()?,
                path: Arc::clone(path),
                has_old_content: entry.loaded.is_some(),
            })
        });
        roots.chain(files).collect()
    }

    /// Returns whether a file is left unread for now because a program is writing it.
    pub(crate) fn is_being_written(&self, path: &str) -> bool {
        self.entries
            .get(path)
            .is_some_and(|entry| entry.emptied.is_some() || (entry.is_open && entry.due.is_some()))
    }

    /// Records the outcome of a read request.
    pub(crate) fn complete(
        &mut self,
        request: &FileReadRequest,
        outcome: FileReadStatus,
        now: Instant,
    ) {
        let Some(entry) = self.entries.get_mut(&request.path) else {
            return;
        };
        entry.is_open = matches!(outcome, FileReadStatus::OpenForWriting);
        match outcome {
            FileReadStatus::Unsettled | FileReadStatus::OpenForWriting => {
                entry.due = Some(now + RETRY_AFTER);
            }
            FileReadStatus::Read(seen) => {
                entry.due = seen.recent.then(|| now + VERIFY_AFTER);
                entry.loaded = Some(seen);
                entry.forgotten = false;
                entry.is_refused = false;
                entry.error = None;
            }
            FileReadStatus::Failed(error) => entry.error = Some(error),
            FileReadStatus::Refused(error, cost) => {
                entry.error = Some(PathErrorKind::NoMemory(error));
                entry.schedule_retry(cost, now);
            }
        }
    }

    /// Schedules another read of a file whose content has turned out not to fit into the memory.
    pub(crate) fn retry_later(&mut self, path: &str, cost: Duration, now: Instant) {
        if let Some(entry) = self.entries.get_mut(path) {
            entry.forgotten = true;
            entry.schedule_retry(cost, now);
        }
    }

    /// Makes the next scan read every file and treat its content as new. That cancels scheduled retries.
    pub(crate) fn forget(&mut self) {
        for entry in self.entries.values_mut() {
            entry.forgotten = true;
            entry.due = None;
        }
    }

    /// Makes the next scan accept new files without waiting for them to settle.
    pub(crate) fn skip_settling(&mut self) {
        self.started = false;
    }

    /// Returns the earliest time at which a timer requires another scan, if any.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.entries
            .values()
            .flat_map(|entry| {
                [
                    entry.due,
                    entry.emptied.map(|since| since + EMPTY_GRACE),
                    entry.gone.map(|since| since + GONE_GRACE),
                ]
            })
            .flatten()
            .min()
    }

    /// Returns the earliest time at which a file that did not fit into the memory is read again, if any.
    pub(crate) fn retry_deadline(&self) -> Option<Instant> {
        self.entries
            .values()
            .filter(|entry| entry.is_refused)
            .filter_map(|entry| entry.due)
            .min()
    }

    /// Returns the loaded files, in the order of the configured paths.
    pub(crate) fn in_order(&self) -> Vec<Arc<str>> {
        let mut loaded: Vec<_> = self
            .entries
            .iter()
            .filter(|(_, entry)| entry.loaded.is_some())
            .map(|(path, entry)| (entry.root, path))
            .collect();
        loaded.sort_unstable();
        loaded
            .into_iter()
            .map(|(_, path)| Arc::clone(path))
            .collect()
    }

    /// Returns the number of loaded files.
    pub(crate) fn loaded_count(&self) -> usize {
        self.entries
            .values()
            .filter(|entry| entry.loaded.is_some())
            .count()
    }

    /// Updates the state of one listed file, and adds a read request to `plan` if needed.
    fn observe_file(
        &mut self,
        root: usize,
        path: Arc<str>,
        stamp: io::Result<FileStamp>,
        now: Instant,
        plan: &mut FileReloadPlan,
    ) {
        let started = self.started;
        let entry = self.entries.entry(Arc::clone(&path)).or_default();
        entry.root = root;
        entry.gone = None;
        match stamp {
            Ok(stamp) => {
                if entry.observe(stamp, started, now) {
                    plan.reads.push(entry.read_request(path, now));
                }
            }
            Err(error) => {
                entry.due = None;
                entry.emptied = None;
                entry.error = Some(PathErrorKind::from(error));
            }
        }
    }

    fn set_error(&mut self, index: usize, error: Option<PathErrorKind>) {
        if let Some(root) = self.roots.get_mut(index) {
            root.error = error;
        }
    }

    /// Withdraws the files that have been missing from the listings for the grace period. Files for
    /// which `may_exist(root, path)` is true are kept.
    fn retire(
        &mut self,
        listed: &BTreeSet<Arc<str>>,
        may_exist: impl Fn(usize, &str) -> bool,
        now: Instant,
        plan: &mut FileReloadPlan,
    ) {
        self.entries.retain(|path, entry| {
            if listed.contains(path) {
                return true;
            }
            entry.due = None;
            entry.emptied = None;
            entry.error = None;
            if may_exist(entry.root, path) {
                entry.gone = None;
                return true;
            }
            let since = *entry.gone.get_or_insert(now);
            if now.saturating_duration_since(since) < GONE_GRACE {
                return true;
            }
            if entry.loaded.is_some() {
                plan.withdrawn.push(Arc::clone(path));
            }
            false
        });
    }
}

impl From<io::Error> for PathErrorKind {
    fn from(error: io::Error) -> Self {
        match error.downcast() {
            Ok(refusal) => Self::NoMemory(refusal),
            Err(error) => Self::Unreadable(error.kind(), error.to_string()),
        }
    }
}

impl TrackedFile {
    /// Records the file's latest `stat` fields, and returns whether the file should be read.
    fn observe(&mut self, stamp: FileStamp, started: bool, now: Instant) -> bool {
        let known = self.stamp.replace(stamp);
        if started && known.is_none_or(|known| known.size != stamp.size) {
            self.size_changed = Some(now);
        }
        if known != Some(stamp) {
            self.retry = MemoryRetry::default();
        }
        let had_content = self.loaded.is_some_and(|seen| seen.has_content);
        if stamp.size == 0 && had_content {
            let since = *self.emptied.get_or_insert(now);
            if now.saturating_duration_since(since) < EMPTY_GRACE {
                self.due = None;
                return false;
            }
        } else {
            self.emptied = None;
        }
        if self.due.is_some_and(|due| due <= now) {
            return true;
        }
        // Only a successful read clears an error, and a change of permissions does not change the
        // stamp.
        let differs = self.forgotten
            || self.error.is_some()
            || self.loaded.is_none_or(|seen| seen.stamp != stamp);
        // A file with a scheduled retry is not read before then, unless it changes.
        let waited_for = self.due.is_some() && known == Some(stamp);
        differs && !waited_for
    }

    fn schedule_retry(&mut self, cost: Duration, now: Instant) {
        self.is_refused = true;
        self.due = Some(now + self.retry.next_delay(cost));
    }

    /// Builds the request to read the file, and clears its timers.
    fn read_request(&mut self, path: Arc<str>, now: Instant) -> FileReadRequest {
        self.due = None;
        let settled = self
            .size_changed
            .is_none_or(|since| now.saturating_duration_since(since) >= SETTLED_AFTER);
        let had_content = self.loaded.is_some_and(|seen| seen.has_content);
        let digest = match self.loaded {
            Some(seen) if !self.forgotten => Some(seen.digest),
            _ => None,
        };
        FileReadRequest {
            path,
            digest,
            settled,
            may_be_empty: !had_content || self.emptied.take().is_some(),
        }
    }
}

/// Returns whether `path` is below one of `directories`, at any depth.
fn is_below(path: &str, directories: &BTreeSet<Arc<str>>) -> bool {
    let mut above = Path::new(path).ancestors().skip(1);
    above.any(|above| {
        above
            .to_str()
            .is_some_and(|above| directories.contains(above))
    })
}

/// The time for which a file of a directory or pattern must be missing before its rows are
/// withdrawn. It covers writers that delete and recreate the file.
pub(crate) const GONE_GRACE: Duration = Duration::from_secs(2);

/// The time for which a file must stay empty before it is loaded as empty. It covers writers that
/// truncate the file and write it later.
pub(crate) const EMPTY_GRACE: Duration = Duration::from_secs(2);

/// The time for which a file that ends within a line must keep its size before it is considered
/// complete.
pub(crate) const SETTLED_AFTER: Duration = Duration::from_millis(500);

/// The delay before a half-written file is read again.
const RETRY_AFTER: Duration = Duration::from_millis(250);

/// The delay before re-reading a file that was modified just before it was read.
const VERIFY_AFTER: Duration = Duration::from_millis(100);

#[cfg(test)]
mod tests;
