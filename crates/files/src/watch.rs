//! Wakes a task when the operating system reports a change to a set of places.
//!
//! A report only says that it is worth looking; what changed is for the look
//! to find out. That makes lost, doubled and late reports harmless, and lets
//! one permit stand for any number of them.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rustix::io::Errno;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::blocking::blocking;
use crate::inotify::InotifySubscription;
use crate::watch_paths::WatchPaths;

/// Follows a changing set of places.
#[derive(Debug)]
pub(crate) struct PathWatcher {
    /// Stored whenever a change is reported.
    wake: Arc<Notify>,
    /// Whether to ask for reports at all.
    enabled: bool,
    /// Places that are watched.
    watch_paths: WatchPaths,
    /// The subscription to their changes.
    subscription: Option<Arc<InotifySubscription>>,
    /// Whether the operator was told of the present trouble.
    reported: bool,
}

/// Tells whether a program is in the middle of writing a watched file.
#[derive(Clone, Debug)]
pub(crate) struct WriterProbe(Option<Arc<InotifySubscription>>);

/// Why a change may go unreported.
#[derive(Debug, thiserror::Error)]
pub(crate) enum WatchError {
    /// There is no subscription at all.
    #[error("no change notification: {0}{remedy}", remedy = remedy(.0))]
    Unavailable(#[source] io::Error),
    /// Some places are not covered.
    #[error(
        "no change notification for {failed} of {all} paths: {cause}{}",
        remedy(cause)
    )]
    Partial {
        /// Places that are not covered.
        failed: usize,
        /// Places in all.
        all: usize,
        /// Why the last of them is not.
        #[source]
        cause: io::Error,
    },
    /// The thread that does it was ended.
    #[error("no change notification: the setup was interrupted")]
    Ended,
}

// === impl Watcher ===

impl PathWatcher {
    /// Watches nothing yet, and never will unless enabled.
    pub(crate) fn new(enabled: bool) -> Self {
        Self {
            wake: Arc::new(Notify::new()),
            enabled,
            watch_paths: WatchPaths::default(),
            subscription: None,
            reported: false,
        }
    }

    /// Waits until changes were reported and have ceased for [`QUIET`], or go
    /// on for [`QUIET_LIMIT`].
    ///
    /// Cancel safe in so far as whoever drops it looks at the places anyway.
    pub(crate) async fn changed(&self) {
        self.wake.notified().await;
        let limit = Instant::now() + MAX_DEBOUNCE;
        loop {
            tokio::select! {
                () = tokio::time::sleep_until(limit.min(Instant::now() + DEBOUNCE)) => return,
                () = self.wake.notified() => {}
            }
        }
    }

    /// Watches these places instead of those so far. A new subscription calls
    /// for one more look, since nobody watched while it was made. An error is
    /// returned once until the trouble ends.
    ///
    /// The old subscription ends after the new one has begun.
    pub(crate) async fn set_paths(&mut self, watch_paths: WatchPaths) -> Result<(), WatchError> {
        if !self.enabled || (self.subscription.is_some() && watch_paths == self.watch_paths) {
            return Ok(());
        }
        let wake = Arc::clone(&self.wake);
        let attempt = blocking(move || subscribe(&wake, watch_paths)).await;
        let outcome = match attempt {
            Ok(Ok((subscription, watch_paths, shortfall))) => {
                self.subscription = Some(Arc::new(subscription));
                self.watch_paths = watch_paths;
                self.wake.notify_one();
                shortfall.map_or(Ok(()), Err)
            }
            Ok(Err(error)) => Err(WatchError::Unavailable(error)),
            Err(_) => Err(WatchError::Ended),
        };
        let was_reported = std::mem::replace(&mut self.reported, outcome.is_err());
        if was_reported { Ok(()) } else { outcome }
    }

    /// Returns whether the last attempt to subscribe failed, wholly or in part.
    pub(crate) fn is_failing(&self) -> bool {
        self.reported
    }

    /// Returns a view of the writers of the places that are watched now.
    pub(crate) fn writers(&self) -> WriterProbe {
        WriterProbe(self.subscription.clone())
    }
}

// === impl Writers ===

impl WriterProbe {
    /// Returns whether a program has begun to write a file less than [`WRITER_PATIENCE`] before
    /// `now`, and has not closed it. Blocks.
    pub(crate) fn is_writing(&self, path: &Path, now: std::time::Instant) -> bool {
        let since = self.0.as_ref().and_then(|it| it.written_since(path));
        since.is_some_and(|since| now.saturating_duration_since(since) < WRITER_TIMEOUT)
    }
}

// === impl WatchError ===

impl WatchError {
    /// Returns whether a limit of inotify is the cause. The text of the error names the limit.
    pub(crate) fn is_limit(&self) -> bool {
        match self {
            Self::Unavailable(cause) | Self::Partial { cause, .. } => !remedy(cause).is_empty(),
            Self::Ended => false,
        }
    }
}

/// Subscribes to the changes of places. Blocks for a moment.
fn subscribe(
    wake: &Arc<Notify>,
    watch_paths: WatchPaths,
) -> io::Result<(InotifySubscription, WatchPaths, Option<WatchError>)> {
    let (subscription, mut errors) = InotifySubscription::new(&watch_paths, wake)?;
    let (failed, all) = (errors.len(), watch_paths.paths().count());
    let last = errors.pop();
    let shortfall = last.map(|cause| WatchError::Partial { failed, all, cause });
    Ok((subscription, watch_paths, shortfall))
}

/// What to do about a refusal for lack of room. Linux has a limit for
/// subscriptions and one for places, and says either with the words of another
/// trouble (inotify(7)).
fn remedy(error: &io::Error) -> &'static str {
    match Errno::from_io_error(error) {
        Some(Errno::NOSPC) => WATCH_LIMIT_REMEDY,
        Some(Errno::MFILE) => INSTANCE_LIMIT_REMEDY,
        _ => "",
    }
}

/// How long a writer has to close a file. One that takes longer is assumed to keep the file open
/// permanently, and is not waited for again until it has closed it.
const WRITER_TIMEOUT: Duration = Duration::from_secs(10);

/// How long changes have to cease before a look: a writer writes in several
/// steps.
const DEBOUNCE: Duration = Duration::from_millis(50);

/// When to look even though changes go on.
const MAX_DEBOUNCE: Duration = Duration::from_millis(250);

/// Remedy where no more places can be watched.
const WATCH_LIMIT_REMEDY: &str =
    ": raise fs.inotify.max_user_watches, which all processes of a user id share";

/// Remedy where no more subscriptions can be made.
const INSTANCE_LIMIT_REMEDY: &str =
    ": raise fs.inotify.max_user_instances, which all processes of a user id share";

#[cfg(test)]
mod tests {
    use std::fs;
    use std::io::Write as _;

    use tempfile::TempDir;

    use super::*;
    use crate::paths;
    use crate::paths::FileSelection;

    #[tokio::test]
    async fn a_change_wakes_and_reading_does_not() {
        let dir = TempDir::new().unwrap();
        let file = dir.path().join("hosts");
        fs::write(&file, "").unwrap();
        let mut watcher = PathWatcher::new(true);
        watcher.set_paths(watch_paths(&file)).await.unwrap();
        woken(&watcher).await.expect("the new subscription wakes");
        fs::read(&file).unwrap();
        woken(&watcher).await.expect_err("reading is no change");
        fs::write(&file, "x").unwrap();
        woken(&watcher).await.expect("a change wakes");
    }

    #[tokio::test]
    async fn the_same_paths_are_not_subscribed_to_twice() {
        let dir = TempDir::new().unwrap();
        let file = dir.path().join("hosts");
        fs::write(&file, "").unwrap();
        let mut watcher = PathWatcher::new(true);
        watcher.set_paths(watch_paths(&file)).await.unwrap();
        woken(&watcher).await.unwrap();
        watcher.set_paths(watch_paths(&file)).await.unwrap();
        woken(&watcher).await.expect_err("nothing is new");
    }

    #[tokio::test]
    async fn watchers_of_one_directory_are_independent() {
        let dir = TempDir::new().unwrap();
        let [one, other] = ["one", "other"].map(|name| dir.path().join(name));
        let (mut first, mut second) = (PathWatcher::new(true), PathWatcher::new(true));
        first.set_paths(watch_paths(&one)).await.unwrap();
        second.set_paths(watch_paths(&other)).await.unwrap();
        woken(&first).await.unwrap();
        woken(&second).await.unwrap();
        fs::write(&one, "x").unwrap();
        woken(&first).await.expect("its file has appeared");
        woken(&second).await.expect_err("that is another file");
        drop(first);
        fs::write(&other, "x").unwrap();
        woken(&second).await.expect("the directory stays watched");
    }

    #[tokio::test]
    async fn a_writer_is_waited_for_until_it_closes_the_file_or_takes_too_long() {
        let dir = TempDir::new().unwrap();
        let path = dir.path().join("hosts");
        let mut watcher = PathWatcher::new(true);
        watcher.set_paths(watch_paths(&path)).await.unwrap();
        let (writers, now) = (watcher.writers(), Instant::now().into_std());
        let mut file = fs::File::create(&path).unwrap();
        file.write_all(b"first\n").unwrap();
        assert!(writers.is_writing(&path, now));
        assert!(!writers.is_writing(&path, now + 2 * WRITER_TIMEOUT));
        drop(file);
        assert!(!writers.is_writing(&path, now));
    }

    #[test]
    fn each_limit_of_the_system_is_named() {
        let of_system = io::Error::from_raw_os_error;
        for (error, remedy) in [
            (of_system(24), "fs.inotify.max_user_instances"),
            (of_system(28), "fs.inotify.max_user_watches"),
        ] {
            let error = WatchError::Unavailable(error).to_string();
            assert!(error.contains(remedy), "{error}");
        }
        let other = WatchError::Unavailable(of_system(13)).to_string();
        assert!(!other.contains("fs.inotify"), "{other}");
    }

    #[tokio::test]
    async fn a_disabled_watcher_never_wakes() {
        let dir = TempDir::new().unwrap();
        let mut watcher = PathWatcher::new(false);
        watcher.set_paths(watch_paths(dir.path())).await.unwrap();
        fs::write(dir.path().join("hosts"), "x").unwrap();
        woken(&watcher).await.expect_err("nobody watches");
    }

    /// Waits for a while for a report.
    async fn woken(watcher: &PathWatcher) -> Result<(), tokio::time::error::Elapsed> {
        tokio::time::timeout(Duration::from_millis(400), watcher.changed()).await
    }

    fn watch_paths(path: &Path) -> WatchPaths {
        let path = path.to_str().unwrap();
        let mut watch_paths = WatchPaths::default();
        watch_paths.add_configured(path, &paths::list(path, &FileSelection::ANY));
        watch_paths
    }
}
