//! Detects that a Unix socket has been recreated.
//!
//! A restarted engine binds a new socket. A watch on the directory detects that quickly.
//! Polling every 250 ms covers file systems that cannot be watched, such as network and overlay
//! file systems.

use std::path::{Path, PathBuf};
use std::time::Duration;

use portolan_file_watch::{FileStamp, FileWriteWatch};

/// The interval at which the file is checked, regardless of the directory watch.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A watch for the recreation of one socket file. It exists only while the engine is unreachable.
#[derive(Debug)]
pub(crate) struct SocketWatch {
    path: PathBuf,
    /// The socket file that the last connection attempt found.
    seen: Option<FileStamp>,
    watch: FileWriteWatch,
}

impl SocketWatch {
    /// Starts watching `path`. A socket that already exists counts as seen.
    pub(crate) async fn new(path: &Path) -> Self {
        Self {
            path: path.to_owned(),
            seen: identity(path),
            watch: FileWriteWatch::new(path).await,
        }
    }

    /// Marks the current socket file as seen. Call this before each connection attempt.
    pub(crate) fn mark_seen(&mut self) {
        self.seen = identity(&self.path);
    }

    pub(crate) fn exists(&self) -> bool {
        identity(&self.path).is_some()
    }

    /// Waits for a socket that has not been seen. Cancel safe.
    pub(crate) async fn appeared(&mut self) {
        loop {
            let current = identity(&self.path);
            if current.is_some() && current != self.seen {
                self.seen = current;
                return;
            }
            if current.is_none() {
                // The next file is a new one, even if it gets the same inode.
                self.seen = None;
            }
            tokio::select! {
                () = self.watch.changed() => {}
                () = tokio::time::sleep(POLL_INTERVAL) => {}
            }
        }
    }
}

/// Returns what distinguishes the file at `path` from a later one, if it exists.
fn identity(path: &Path) -> Option<FileStamp> {
    std::fs::metadata(path).ok().map(FileStamp::from)
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn a_new_socket_is_noticed_and_the_old_one_is_not() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("docker.sock");
        let first = UnixListener::bind(&path).unwrap();
        let mut watch = SocketWatch::new(&path).await;
        assert!(watch.exists());
        assert!(
            timeout(Duration::from_millis(400), watch.appeared())
                .await
                .is_err()
        );
        drop(first);
        std::fs::remove_file(&path).unwrap();
        let _second = UnixListener::bind(&path).unwrap();
        timeout(Duration::from_millis(400), watch.appeared())
            .await
            .unwrap();
    }

    #[tokio::test]
    async fn a_socket_in_a_directory_that_is_not_there_yet_is_noticed() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("later/docker.sock");
        let mut watch = SocketWatch::new(&path).await;
        assert!(!watch.exists());
        std::fs::create_dir(directory.path().join("later")).unwrap();
        let _socket = UnixListener::bind(&path).unwrap();
        timeout(Duration::from_millis(600), watch.appeared())
            .await
            .unwrap();
    }
}
