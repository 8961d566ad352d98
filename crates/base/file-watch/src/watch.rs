//! Wakes a task when inotify reports a change to a set of paths.
//!
//! A notification only triggers a scan, which finds out what changed. Lost, duplicate and late
//! notifications are therefore harmless, and any number of them can be coalesced into one wakeup.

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

/// A debounced source of inotify change notifications. The set of watched paths can be changed at
/// any time.
#[derive(Debug)]
pub(crate) struct PathWatcher {
    /// Notified on every change event.
    wake: Arc<Notify>,
    /// Whether inotify is used at all.
    enabled: bool,
    watch_paths: WatchPaths,
    subscription: Option<Arc<InotifySubscription>>,
    /// Whether the last attempt to subscribe failed, so that its error has already been returned.
    reported: bool,
}

/// A handle for checking whether a program is in the middle of writing a watched file.
#[derive(Clone, Debug)]
pub(crate) struct OpenWriterDetector(Option<Arc<InotifySubscription>>);

/// The reason why change notifications are wholly or partly unavailable.
#[derive(Debug, thiserror::Error)]
pub(crate) enum WatchError {
    /// The inotify instance cannot be created.
    #[error("no change notification: {0}{remedy}", remedy = remedy(.0))]
    Unavailable(#[source] io::Error),
    /// Some paths cannot be watched.
    #[error(
        "no change notification for {failed} of {all} paths: {cause}{}",
        remedy(cause)
    )]
    Partial {
        /// The number of paths that cannot be watched.
        failed: usize,
        /// The total number of paths.
        all: usize,
        /// The error of the last path that failed.
        #[source]
        cause: io::Error,
    },
    /// The blocking job that sets up the watches was interrupted.
    #[error("no change notification: the setup was interrupted")]
    Ended,
}

impl PathWatcher {
    /// Creates a watcher without any paths. It does nothing unless `enabled` is set.
    pub(crate) fn new(enabled: bool) -> Self {
        Self {
            wake: Arc::new(Notify::new()),
            enabled,
            watch_paths: WatchPaths::default(),
            subscription: None,
            reported: false,
        }
    }

    /// Waits for a change, and then until changes have stopped for [`DEBOUNCE`] or have continued
    /// for [`MAX_DEBOUNCE`].
    ///
    /// Cancel safe as long as the caller scans the paths after dropping the future.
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

    /// Replaces the watched paths. A new subscription triggers one more scan, because changes may
    /// have been missed while it was set up. Of consecutive failures, only the first returns an
    /// error.
    ///
    /// The old subscription ends only after the new one has begun.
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

    /// Returns a handle for checking whether a program is writing one of the currently watched
    /// files.
    pub(crate) fn writers(&self) -> OpenWriterDetector {
        OpenWriterDetector(self.subscription.clone())
    }
}

impl OpenWriterDetector {
    /// Returns whether a program began to write a file less than [`WRITER_TIMEOUT`] before `now`,
    /// and has not closed it. Blocks.
    pub(crate) fn is_writing(&self, path: &Path, now: std::time::Instant) -> bool {
        let since = self.0.as_ref().and_then(|it| it.written_since(path));
        since.is_some_and(|since| now.saturating_duration_since(since) < WRITER_TIMEOUT)
    }
}

impl WatchError {
    /// Returns whether a limit of inotify is the cause. The text of the error names the limit.
    pub(crate) fn is_limit(&self) -> bool {
        match self {
            Self::Unavailable(cause) | Self::Partial { cause, .. } => !remedy(cause).is_empty(),
            Self::Ended => false,
        }
    }
}

/// Subscribes to changes of the paths, and also returns an error if some cannot be watched. Blocks
/// briefly.
fn subscribe(
    wake: &Arc<Notify>,
    watch_paths: WatchPaths,
) -> io::Result<(InotifySubscription, WatchPaths, Option<WatchError>)> {
    let (subscription, mut errors) = InotifySubscription::new(&watch_paths, wake)?;
    let failed = errors.len();
    let all = watch_paths.paths().count();
    let shortfall = errors
        .pop()
        .map(|cause| WatchError::Partial { failed, all, cause });
    Ok((subscription, watch_paths, shortfall))
}

/// Returns the remedy if `error` means that an inotify limit was reached, and otherwise an empty
/// string. Linux reports the limits on watches and instances with misleading error codes; see
/// `inotify(7)`.
fn remedy(error: &io::Error) -> &'static str {
    match Errno::from_io_error(error) {
        Some(Errno::NOSPC) => WATCH_LIMIT_REMEDY,
        Some(Errno::MFILE) => INSTANCE_LIMIT_REMEDY,
        _ => "",
    }
}

/// The time that a writer has to close a file. One that takes longer is assumed to keep the file
/// open permanently, and is not waited for again until it has closed it.
const WRITER_TIMEOUT: Duration = Duration::from_secs(10);

/// The time for which files must stay unchanged before they are scanned, because programs write in
/// several steps.
const DEBOUNCE: Duration = Duration::from_millis(50);

/// The maximum delay of a scan while changes continue.
const MAX_DEBOUNCE: Duration = Duration::from_millis(250);

const WATCH_LIMIT_REMEDY: &str =
    ": raise fs.inotify.max_user_watches, which all processes of a user id share";

const INSTANCE_LIMIT_REMEDY: &str =
    ": raise fs.inotify.max_user_instances, which all processes of a user id share";

#[cfg(test)]
mod tests {
    use std::fs;
    use std::io::Write as _;

    use tempfile::TempDir;

    use super::*;
    use crate::paths;
    use crate::paths::FileSelectionRules;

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
        let mut first = PathWatcher::new(true);
        let mut second = PathWatcher::new(true);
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
        let writers = watcher.writers();
        let now = Instant::now().into_std();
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

    /// Waits up to 400 ms for a change notification.
    async fn woken(watcher: &PathWatcher) -> Result<(), tokio::time::error::Elapsed> {
        tokio::time::timeout(Duration::from_millis(400), watcher.changed()).await
    }

    fn watch_paths(path: &Path) -> WatchPaths {
        let path = path.to_str().unwrap();
        let mut watch_paths = WatchPaths::default();
        watch_paths.add_configured(path, &paths::list(path, &FileSelectionRules::ANY));
        watch_paths
    }
}
