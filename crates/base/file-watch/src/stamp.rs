//! The metadata by which a changed file is recognized.

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt as _;
use std::time::{Duration, SystemTime};

/// The `stat` fields that identify a version of a file. If none of them differs, the file is
/// assumed to be unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileStamp {
    pub(crate) device: u64,
    /// The inode number, which changes when the file is replaced by a rename.
    pub(crate) inode: u64,
    /// The size in bytes.
    pub(crate) size: u64,
    /// The modification time.
    pub modified: SystemTime,
    /// The ctime. Unlike the modification time, a program such as `cp -p` cannot keep it. It also
    /// changes with the owner and the permissions.
    pub(crate) changed: SystemTime,
}

impl From<Metadata> for FileStamp {
    fn from(metadata: Metadata) -> Self {
        let seconds = Duration::from_secs(metadata.ctime().unsigned_abs());
        let nanoseconds = Duration::from_nanos(metadata.ctime_nsec().unsigned_abs());
        Self {
            device: metadata.dev(),
            inode: metadata.ino(),
            size: metadata.len(),
            modified: metadata.modified().unwrap_or(SystemTime::UNIX_EPOCH),
            changed: SystemTime::UNIX_EPOCH + seconds + nanoseconds,
        }
    }
}

impl FileStamp {
    /// Returns the stamp of a regular file. Fails for any other kind of file.
    pub(crate) fn of_regular_file(metadata: Metadata) -> std::io::Result<Self> {
        if metadata.is_file() {
            Ok(metadata.into())
        } else {
            Err(std::io::Error::other("not a regular file"))
        }
    }
}
