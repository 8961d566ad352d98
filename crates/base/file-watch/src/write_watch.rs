//! Watches one path for a caller that reads the file itself.

use std::path::Path;
use std::sync::Arc;

use tokio::time::Instant;

use crate::blocking::blocking;
use crate::watch::PathWatcher;
use crate::watch_paths::WatchPaths;

/// An inotify watch on one path. It reports changes, and detects whether a program is in the middle
/// of writing the file in place.
#[derive(Debug)]
pub struct FileWriteWatch {
    path: Arc<Path>,
    watcher: PathWatcher,
}

impl FileWriteWatch {
    /// Starts to watch a file. If inotify is unavailable, no writer is ever detected.
    pub async fn new(path: &Path) -> Self {
        let mut watch = Self {
            path: path.into(),
            watcher: PathWatcher::new(true),
        };
        watch.follow().await;
        watch
    }

    /// Returns the result of `read`, or `None` if a program is writing the file.
    pub async fn unless_written<T>(&mut self, read: impl Future<Output = T>) -> Option<T> {
        self.follow().await;
        if self.is_written().await {
            return None;
        }
        let result = read.await;
        (!self.is_written().await).then_some(result)
    }

    /// Waits until the file may have changed. If inotify is unavailable, this never returns, so the
    /// caller must also poll.
    pub async fn changed(&self) {
        self.watcher.changed().await;
    }

    /// Updates the watches to what the path currently resolves to.
    async fn follow(&mut self) {
        let path = Arc::clone(&self.path);
        let watch_paths = blocking(move || {
            let mut watch_paths = WatchPaths::default();
            watch_paths.add_resolved(&path);
            watch_paths
        });
        if let Ok(watch_paths) = watch_paths.await {
            // Changes are found at the usual interval with or without a watch.
            drop(self.watcher.set_paths(watch_paths).await);
        }
    }

    async fn is_written(&self) -> bool {
        let writers = self.watcher.writers();
        let path = Arc::clone(&self.path);
        let now = Instant::now().into_std();
        blocking(move || writers.is_writing(&path, now))
            .await
            .unwrap_or(false)
    }
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::io::Write as _;

    use super::*;

    #[tokio::test]
    async fn a_file_is_not_read_until_its_writer_closes_it() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("weights");
        let mut watch = FileWriteWatch::new(&path).await;
        let mut file = File::create(&path).unwrap();
        file.write_all(b"first\n").unwrap();
        assert_eq!(watch.unless_written(async {}).await, None);
        drop(file);
        assert_eq!(watch.unless_written(async {}).await, Some(()));
    }
}
