//! Files that stay readable after the process has dropped root privileges.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Seek as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use portolan_file_watch::FileStamp;

use crate::CertificateLoadError;

/// Open descriptors of certificate files. A file that only root may open can be reread through its
/// descriptor, as long as it is rewritten in place.
#[derive(Debug, Default)]
pub(crate) struct OpenCertificateFiles(BTreeMap<PathBuf, File>);

impl OpenCertificateFiles {
    /// Reads a file, falling back to its stored descriptor if it cannot be opened.
    pub(crate) fn read(&mut self, path: &Path) -> Result<Vec<u8>, CertificateLoadError> {
        let read = match portolan_text::file::open(path) {
            Ok(file) => {
                let read = read_all(&file);
                // certbot renews by repointing a symlink, which an open descriptor would hide.
                if path.is_symlink() {
                    self.0.remove(path)
                } else {
                    self.0.insert(path.to_owned(), file)
                };
                read
            }
            Err(error) => self.retained(path).ok_or(error).and_then(read_all),
        };
        read.map_err(|error| CertificateLoadError::Unreadable(path.to_owned(), error))
    }

    /// Returns the metadata used to detect changes to a file, or `None` if the file is not
    /// accessible.
    pub(crate) fn stamp(&self, path: &Path) -> Option<FileStamp> {
        let metadata = fs::metadata(path)
            .ok()
            .or_else(|| self.retained(path)?.metadata().ok())?;
        Some(metadata.into())
    }

    /// Returns the descriptor kept open from an earlier read of `path`, unless the path is known to
    /// refer to a different file by now.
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

/// Reads a file from its beginning.
fn read_all(mut file: &File) -> io::Result<Vec<u8>> {
    file.rewind()?;
    portolan_text::file::read_to_limit(file, MAX_FILE)
}

/// Maximum file size in bytes, enough for a thousand certificates in Traefik's format.
const MAX_FILE: u64 = 16 << 20;
