//! The file of a database, which is no longer used once another program has changed it.
//!
//! `cp` restores a backup into the same inode. Any later write would damage it, including the one
//! with which redb closes a file.

use std::fs::File;
use std::io;
use std::ops::Bound;
use std::sync::Arc;
use std::time::SystemTime;

use parking_lot::Mutex;
use redb::backends::FileBackend;
use redb::{BackendError, StorageBackend};

/// A backend that refuses to use a file that was overwritten.
#[derive(Debug)]
pub(super) struct GuardedBackend {
    inner: FileBackend,
    pub(super) stamp: Arc<FileStamp>,
}

/// The size and the time of modification with which this process has left a file.
#[derive(Debug)]
pub(super) struct FileStamp {
    file: File,
    own: Mutex<(u64, SystemTime)>,
}

impl GuardedBackend {
    pub(super) fn new(file: File) -> io::Result<Self> {
        let stamp = FileStamp {
            own: Mutex::new(size_and_time(&file)?),
            file: file.try_clone()?,
        };
        Ok(Self {
            inner: FileBackend::new(file),
            stamp: Arc::new(stamp),
        })
    }

    fn modify(
        &self,
        change: impl FnOnce() -> Result<(), BackendError>,
    ) -> Result<(), BackendError> {
        let mut own = self.stamp.own.lock();
        if size_and_time(&self.stamp.file)? != *own {
            return Err(changed_elsewhere());
        }
        let result = change();
        *own = size_and_time(&self.stamp.file)?;
        result
    }
}

impl FileStamp {
    /// Returns whether another program has changed the file.
    pub(super) fn is_outdated(&self) -> bool {
        let own = self.own.lock();
        size_and_time(&self.file).is_ok_and(|current| current != *own)
    }
}

fn changed_elsewhere() -> BackendError {
    io::Error::other("another program has changed the file").into()
}

fn size_and_time(file: &File) -> io::Result<(u64, SystemTime)> {
    let metadata = file.metadata()?;
    Ok((metadata.len(), metadata.modified()?))
}

impl StorageBackend for GuardedBackend {
    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.modify(|| self.inner.set_len(len))
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.modify(|| self.inner.write(offset, data))
    }

    fn len(&self) -> Result<u64, BackendError> {
        self.inner.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        // redb trusts the pages of an open file, and would panic on foreign ones.
        if self.stamp.is_outdated() {
            return Err(changed_elsewhere());
        }
        self.inner.read(offset, out)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.inner.sync_data()
    }

    fn close(&self) -> Result<(), BackendError> {
        self.inner.close()
    }

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.inner.try_lock_range(start, end)
    }

    fn try_lock_shared_range(
        &self,
        start: Bound<u64>,
        end: Bound<u64>,
    ) -> Result<bool, BackendError> {
        self.inner.try_lock_shared_range(start, end)
    }

    fn lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.inner.lock_range(start, end)
    }

    fn lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.inner.lock_shared_range(start, end)
    }

    fn unlock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.inner.unlock_range(start, end)
    }

    fn query_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.inner.query_lock_range(start, end)
    }
}
