//! Decides which files to read, what to keep although it is gone, and when to
//! look again. Knows neither clock nor disk.
//!
//! ```text
//!             listed            read: Changed
//!   (none) ----------> Found ------------------> Loaded
//!                       ^ |                       |  ^
//!         read: failed, | | stamp differs, due    |  | listed again, or the
//!         Unsettled     +-+                       v  | listing is not to be had
//!                                                Gone
//!                                                 |
//!                                                 | GONE_GRACE
//!                                                 v
//!                                             withdrawn
//! ```
//!
//! Whatever happens to a file, the rows that were last read from it stay in
//! effect until it was read again or, as a member of a directory or of a
//! pattern, is known to have been removed:
//!
//! - A configured path that is missing says nothing about its files. A single
//!   file that vanished, like a directory that was unmounted, keeps its rows.
//! - A directory that can be listed and no longer holds a file has lost it. A
//!   grace covers writers that remove and create.
//! - One within it that cannot be listed says nothing about its own files.
//! - A file that became empty may be in the middle of truncate and write.
//! - A file that ends within a line, or is open for writing, may be half written.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::time::Instant;

use crate::paths::FileStamp;
use crate::paths::PathListing;
use crate::read::FileVersion;
use crate::read::ReadRequest;

/// What is known of the files of one directive.
#[derive(Debug)]
pub(crate) struct FileTracker {
    /// Configured paths, in their order.
    roots: Vec<ConfiguredPath>,
    /// Files by path.
    entries: BTreeMap<Arc<str>, TrackedFile>,
    /// Whether there was a look already: what the first one finds has no past
    /// and is taken as it is, so that the start waits for nobody.
    started: bool,
}

/// What follows from a look at the configured paths.
#[derive(Debug, Default)]
pub(crate) struct ScanPlan {
    /// Files to read.
    pub(crate) reads: Vec<ReadRequest>,
    /// Files whose rows are to be withdrawn.
    pub(crate) withdrawn: Vec<Arc<str>>,
}

/// A path that does not supply what it should.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PathError {
    /// A configured path, or a file or directory below one.
    pub(crate) path: Arc<str>,
    /// What is wrong with it.
    pub(crate) kind: PathErrorKind,
    /// Whether content that was read from the path earlier is still in effect.
    pub(crate) has_old_content: bool,
}

/// What is wrong with a path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PathErrorKind {
    /// A configured path does not exist.
    Missing,
    /// A directory or a pattern has no files, which may be intended.
    Empty,
    /// A directory or a pattern has more files than are read.
    TooMany,
    /// A file exceeds the size limit.
    TooLarge,
    /// The path cannot be read, with the kind and the text of the error.
    Unreadable(io::ErrorKind, String),
}

/// What reading a file came to.
#[derive(Debug)]
pub(crate) enum ReadOutcome {
    /// It is being written.
    Unsettled,
    /// A program has written to it and has not closed it yet.
    OpenForWriting,
    /// It was read, and is in effect from now on.
    Read(FileVersion),
    /// It cannot be read.
    Failed(PathErrorKind),
}

/// A configured path.
#[derive(Debug)]
struct ConfiguredPath {
    /// The path.
    path: Arc<str>,
    error: Option<PathErrorKind>,
}

/// One file.
#[derive(Debug, Default)]
struct TrackedFile {
    /// Index of the configured path that lists it.
    root: usize,
    /// Its stamp when last looked at.
    stamp: Option<FileStamp>,
    /// When its size was first seen to differ.
    size_changed: Option<Instant>,
    /// Since when it is empty although the content in effect is not.
    emptied: Option<Instant>,
    /// Since when it is missing from the listing.
    gone: Option<Instant>,
    /// When to read it although its stamp is the same.
    due: Option<Instant>,
    /// Content in effect.
    loaded: Option<FileVersion>,
    /// Whether the content in effect is to be read anew.
    forgotten: bool,
    /// Whether the last attempt to read it found it open for writing.
    is_open: bool,
    error: Option<PathErrorKind>,
}

// === impl Files ===

impl FileTracker {
    /// Knows the configured paths and has not looked yet.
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

    /// Knows a further path, behind the others.
    pub(crate) fn add(&mut self, path: &str) {
        self.roots.push(ConfiguredPath {
            path: path.into(),
            error: None,
        });
    }

    /// Takes what the configured paths stand for, in their order.
    pub(crate) fn observe(&mut self, listings: Vec<PathListing>, now: Instant) -> ScanPlan {
        let mut plan = ScanPlan::default();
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
                    let root_error = match truncated {
                        true => Some(PathErrorKind::TooMany),
                        false => found.is_empty().then_some(PathErrorKind::Empty),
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
                    self.set_error(index, Some(PathErrorKind::from(error)))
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

    /// Whether a path is missing, or a file cannot be read or has yet to be.
    pub(crate) fn is_incomplete(&self) -> bool {
        let is_unread =
            |it: &TrackedFile| it.error.is_some() || it.loaded.is_none() || it.forgotten;
        let has_error =
            |it: &ConfiguredPath| !matches!(it.error, None | Some(PathErrorKind::Empty));
        self.roots.iter().any(has_error) || self.entries.values().any(is_unread)
    }

    /// Returns the current faults: those of configured paths first, then those of files.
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
        let entry = self.entries.get(path);
        entry.is_some_and(|it| it.emptied.is_some() || (it.is_open && it.due.is_some()))
    }

    /// Takes what an order came to.
    pub(crate) fn complete(&mut self, request: &ReadRequest, outcome: ReadOutcome, now: Instant) {
        let Some(entry) = self.entries.get_mut(&request.path) else {
            return;
        };
        entry.is_open = matches!(outcome, ReadOutcome::OpenForWriting);
        match outcome {
            ReadOutcome::Unsettled | ReadOutcome::OpenForWriting => {
                entry.due = Some(now + RETRY_AFTER)
            }
            ReadOutcome::Read(seen) => {
                entry.due = seen.recent.then(|| now + VERIFY_AFTER);
                entry.loaded = Some(seen);
                entry.forgotten = false;
                entry.error = None;
            }
            ReadOutcome::Failed(error) => entry.error = Some(error),
        }
    }

    /// Makes the next look order every file read, and every content count as
    /// new.
    pub(crate) fn forget(&mut self) {
        for entry in self.entries.values_mut() {
            entry.forgotten = true;
        }
    }

    /// When to look again at the latest, if at all.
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

    /// The files in effect, in the order of the configured paths.
    pub(crate) fn in_order(&self) -> Vec<Arc<str>> {
        let entries = self.entries.iter();
        let mut loaded: Vec<_> = entries
            .filter(|(_, entry)| entry.loaded.is_some())
            .map(|(path, entry)| (entry.root, path))
            .collect();
        loaded.sort_unstable();
        loaded
            .into_iter()
            .map(|(_, path)| Arc::clone(path))
            .collect()
    }

    /// How many files are in effect.
    pub(crate) fn loaded_count(&self) -> usize {
        let entries = self.entries.values();
        entries.filter(|entry| entry.loaded.is_some()).count()
    }

    /// Takes a file that a configured path lists.
    fn observe_file(
        &mut self,
        root: usize,
        path: Arc<str>,
        stamp: io::Result<FileStamp>,
        now: Instant,
        plan: &mut ScanPlan,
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

    /// Withdraws the files that a listing has been without for long enough, but
    /// for those that `may_exist` all the same, by configured path and path.
    fn retire(
        &mut self,
        listed: &BTreeSet<Arc<str>>,
        may_exist: impl Fn(usize, &str) -> bool,
        now: Instant,
        plan: &mut ScanPlan,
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

// === impl Fault ===

impl From<io::Error> for PathErrorKind {
    fn from(error: io::Error) -> Self {
        Self::Unreadable(error.kind(), error.to_string())
    }
}

// === impl Entry ===

impl TrackedFile {
    /// Takes a stamp; whether the file is to be read.
    fn observe(&mut self, stamp: FileStamp, started: bool, now: Instant) -> bool {
        let known = self.stamp.replace(stamp);
        if started && known.is_none_or(|known| known.size != stamp.size) {
            self.size_changed = Some(now);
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
        let due = self.due.is_some_and(|due| due <= now);
        // Only a successful read ends a fault, and a change of permissions keeps the stamp.
        let differs = self.error.is_some() || self.loaded.is_none_or(|seen| seen.stamp != stamp);
        // A file that is waited for is left alone until then, unless it
        // changes meanwhile.
        let waited_for = self.due.is_some() && !due && known == Some(stamp);
        (differs && !waited_for) || due || self.forgotten
    }

    /// The order to read the file.
    fn read_request(&mut self, path: Arc<str>, now: Instant) -> ReadRequest {
        self.due = None;
        let settled = self
            .size_changed
            .is_none_or(|since| now.saturating_duration_since(since) >= SETTLED_AFTER);
        let had_content = self.loaded.is_some_and(|seen| seen.has_content);
        ReadRequest {
            path,
            digest: self
                .loaded
                .map(|seen| seen.digest)
                .filter(|_| !self.forgotten),
            settled,
            may_be_empty: !had_content || self.emptied.take().is_some(),
        }
    }
}

/// Whether a path is in one of some directories, at any depth.
fn is_below(path: &str, directories: &BTreeSet<Arc<str>>) -> bool {
    let mut above = Path::new(path).ancestors().skip(1);
    above.any(|above| {
        above
            .to_str()
            .is_some_and(|above| directories.contains(above))
    })
}

/// How long a member of a directory or of a pattern has to be gone before its
/// rows are withdrawn. Covers a writer that removes the file and creates it.
pub(crate) const GONE_GRACE: Duration = Duration::from_secs(2);

/// How long a file has to be empty before that counts. Covers a writer that
/// truncates the file and then takes its time.
pub(crate) const EMPTY_GRACE: Duration = Duration::from_secs(2);

/// How long a file that ends within a line has to keep its size before it
/// counts as complete.
pub(crate) const SETTLED_AFTER: Duration = Duration::from_millis(500);

/// When to read a file again that was being written.
const RETRY_AFTER: Duration = Duration::from_millis(250);

/// When to read a file again that was modified just before it was read.
const VERIFY_AFTER: Duration = Duration::from_millis(100);

#[cfg(test)]
mod tests;
