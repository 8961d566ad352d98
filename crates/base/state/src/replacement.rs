//! Replaces files atomically.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

/// A file that is written under a temporary name, so that a crash or a full disk cannot leave half
/// of it in place. It is removed if it is dropped before [`commit`](Self::commit). All methods
/// block.
#[derive(Debug)]
pub struct FileReplacement {
    file: File,
    temporary: PathBuf,
}

impl FileReplacement {
    /// Creates an empty file at `temporary` with the permission bits `mode`.
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be created.
    pub fn create(temporary: PathBuf, mode: u32) -> io::Result<Self> {
        // A crash may have left the file behind. A new one cannot be a link to somewhere else.
        drop(fs::remove_file(&temporary));
        let mut options = OpenOptions::new();
        let file = options
            .write(true)
            .create_new(true)
            .mode(mode)
            .open(&temporary)?;
        Ok(Self { file, temporary })
    }

    /// Returns the file to write to.
    pub fn file(&self) -> &File {
        &self.file
    }

    /// Moves the file to `path`, and returns once it would survive a power failure.
    ///
    /// # Errors
    ///
    /// Fails if the data cannot be stored or the file cannot be moved.
    pub fn commit(self, path: &Path) -> io::Result<()> {
        self.file.sync_all()?;
        fs::rename(&self.temporary, path)?;
        let directory = path.parent().filter(|parent| !parent.is_empty());
        File::open(directory.unwrap_or_else(|| Path::new(".")))?.sync_all()
    }
}

/// Replaces a file atomically with one that only its owner can read. A link is followed, and a
/// device or a pipe is written to.
///
/// # Errors
///
/// Fails if the file cannot be written.
pub fn write_private_file(path: &Path, text: &str) -> io::Result<()> {
    if path.metadata().is_ok_and(|metadata| !metadata.is_file()) {
        return fs::write(path, text);
    }
    let path = path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let temporary = path.with_added_extension(format!("{}.new", std::process::id()));
    let replacement = FileReplacement::create(temporary, 0o600)?;
    replacement.file().write_all(text.as_bytes())?;
    replacement.commit(&path)
}

impl Drop for FileReplacement {
    fn drop(&mut self) {
        // After a commit there is no such file.
        drop(fs::remove_file(&self.temporary));
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn only_a_commit_replaces_the_file_and_no_temporary_file_remains() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a");
        let temporary = directory.path().join("a.new");
        fs::write(&path, "old").unwrap();
        for (is_committed, expected) in [(false, "old"), (true, "new")] {
            std::os::unix::fs::symlink(&path, &temporary).unwrap();
            let replacement = FileReplacement::create(temporary.clone(), 0o600).unwrap();
            replacement.file().write_all(b"new").unwrap();
            if is_committed {
                replacement.commit(&path).unwrap();
            } else {
                drop(replacement);
            }
            assert_eq!(fs::read_to_string(&path).unwrap(), expected);
            assert!(!temporary.is_symlink() && !temporary.exists());
        }
    }
}
