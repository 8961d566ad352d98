//! Files that stay readable after the process has ceased to be root.

use std::collections::BTreeMap;
use std::fs;
use std::fs::File;
use std::fs::Metadata;
use std::io;
use std::io::Seek as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::path::PathBuf;

use crate::CertificateLoadError;

/// Files that were read, and are kept open. One that only root may open is read again by its
/// descriptor, for as long as it is written in place.
#[derive(Debug, Default)]
pub(crate) struct OpenFiles(BTreeMap<PathBuf, File>);

/// What differs once a file has been written, replaced, or given to somebody else.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FileStamp {
    /// Which file it is.
    inode: u64,
    /// Its length.
    size: u64,
    /// When it changed last: seconds and nanoseconds.
    changed: (i64, i64),
}

// === impl OpenFiles ===

impl OpenFiles {
    /// What is in a file.
    pub(crate) fn read(&mut self, path: &Path) -> Result<Vec<u8>, CertificateLoadError> {
        let read = match portolan_text::file::open(path) {
            Ok(file) => {
                let read = read_all(&file);
                // certbot renews by turning a link, which an open file would hide.
                match path.is_symlink() {
                    true => self.0.remove(path),
                    false => self.0.insert(path.to_owned(), file),
                };
                read
            }
            Err(error) => self.retained(path).ok_or(error).and_then(read_all),
        };
        read.map_err(|error| CertificateLoadError::Unreadable(path.to_owned(), error))
    }

    /// The stamp of a file; `None` if it is out of reach.
    pub(crate) fn stamp(&self, path: &Path) -> Option<FileStamp> {
        let metadata = fs::metadata(path).ok();
        let metadata = metadata.or_else(|| self.retained(path)?.metadata().ok())?;
        Some(FileStamp::from_metadata(&metadata))
    }

    /// The open file, unless the path is known to lead elsewhere by now.
    fn retained(&self, path: &Path) -> Option<&File> {
        let file = self.0.get(path)?;
        let own = file.metadata().ok()?;
        let is_same = match fs::metadata(path) {
            Ok(named) => named.ino() == own.ino(),
            Err(error) => error.kind() == io::ErrorKind::PermissionDenied && own.nlink() > 0,
        };
        is_same.then_some(file)
    }
}

// === impl Stamp ===

impl FileStamp {
    /// That of a file.
    fn from_metadata(metadata: &Metadata) -> Self {
        Self {
            inode: metadata.ino(),
            size: metadata.len(),
            changed: (metadata.ctime(), metadata.ctime_nsec()),
        }
    }
}

/// Reads a file from its beginning.
fn read_all(mut file: &File) -> io::Result<Vec<u8>> {
    file.rewind()?;
    portolan_text::file::read_to_limit(file, MAX_FILE)
}

/// Most octets of a file: room for a thousand certificates of Traefik's.
const MAX_FILE: u64 = 16 << 20;
