//! Small files with what the server must know after a fault, such as the latest time that it has seen.
//!
//! A file is the line `portolan-recovery 1 CHECKSUM`, and a value in JSON. The checksum is the CRC-32
//! of the value, in eight hexadecimal digits.

use std::fs;
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::marker::PhantomData;
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::directory::{create_private, create_writable};
use crate::{FileReplacement, StateDirectory, set_aside};

/// A file in [`RECOVERY_DIRECTORY`] that holds one value. All methods block.
#[derive(Debug)]
pub struct RecoveryFile<T> {
    directory: StateDirectory,
    name: String,
    value: PhantomData<fn(T) -> T>,
}

/// The subdirectory of the state directory for these files, and for the backups of the settings.
pub const RECOVERY_DIRECTORY: &str = "recovery";

const HEADER: &str = "portolan-recovery 1";

const MAX_FILE_BYTES: u64 = 16 << 20;

impl<T: Serialize + DeserializeOwned> RecoveryFile<T> {
    /// Creates the handle, without accessing the file.
    pub fn new(directory: &StateDirectory, name: &str) -> Self {
        Self {
            directory: directory.clone(),
            name: name.to_owned(),
            value: PhantomData,
        }
    }

    /// Returns the path, or `None` if there is no state directory.
    pub fn path(&self) -> Option<PathBuf> {
        Some(
            self.directory
                .path()?
                .join(RECOVERY_DIRECTORY)
                .join(&self.name),
        )
    }

    /// Returns the value, unless the file is missing or damaged.
    pub fn read(&self) -> Option<T> {
        read(&self.path()?).ok()
    }

    /// Returns whether files can be created in this one's directory. Call it as the final user.
    pub fn is_writable(&self) -> bool {
        self.directory.create_system_default();
        self.path()
            .is_some_and(|path| create_writable(path.parent().unwrap_or(&path)).is_ok())
    }

    /// Stores a value durably. A damaged file is set aside.
    ///
    /// # Errors
    ///
    /// Fails if there is no state directory, or if that [is held](StateDirectory::is_held) or not writable.
    /// Also fails for a value that would be too large to read.
    pub fn write(&self, value: &T) -> io::Result<()> {
        if self.directory.is_held() {
            return Err(ErrorKind::NotFound.into());
        }
        let path = self.path().ok_or(ErrorKind::NotFound)?;
        let content = encode(&serde_json::to_vec(value)?);
        if content.len() as u64 > MAX_FILE_BYTES {
            return Err(ErrorKind::FileTooLarge.into());
        }
        self.directory.create_system_default();
        create_private(path.parent().unwrap_or(&path))?;
        if read::<T>(&path).is_err_and(|error| error.kind() == ErrorKind::InvalidData) {
            set_aside(&path)?;
        }
        let replacement = FileReplacement::create(path.with_added_extension("new"), 0o600)?;
        replacement.file().write_all(&content)?;
        replacement.commit(&path)
    }

    /// Removes the file, if there is one and that is possible.
    pub fn remove(&self) {
        drop(self.path().map(fs::remove_file));
    }
}

fn encode(json: &[u8]) -> Vec<u8> {
    [
        format!("{HEADER} {:08x}\n", crc32fast::hash(json)).as_bytes(),
        json,
    ]
    .concat()
}

fn read<T: DeserializeOwned>(path: &Path) -> io::Result<T> {
    // The server may still be root, and must not wait for a pipe that its final user has put there.
    if !path.symlink_metadata()?.is_file() {
        return Err(ErrorKind::InvalidData.into());
    }
    let mut content = Vec::new();
    fs::File::open(path)?
        .take(MAX_FILE_BYTES)
        .read_to_end(&mut content)?;
    let json = content.splitn(2, |byte| *byte == b'\n').nth(1);
    let value = json
        .filter(|json| encode(json) == content)
        .and_then(|json| serde_json::from_slice(json).ok());
    Ok(value.ok_or(ErrorKind::InvalidData)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    const VERSION_1: &[u8] = include_bytes!("../tests/latest-time-v1");

    #[test]
    fn version_1_is_written_and_read_and_a_damaged_file_is_kept() {
        let root = tempfile::tempdir().unwrap();
        let file =
            RecoveryFile::<u64>::new(&StateDirectory::new(Some(root.path().to_owned())), "time");
        let path = file.path().unwrap();
        file.write(&1_800_000_000).unwrap();
        assert_eq!(
            (&*fs::read(&path).unwrap(), file.read()),
            (VERSION_1, Some(1_800_000_000))
        );

        let truncated = &VERSION_1[..VERSION_1.len() - 1];
        fs::write(&path, truncated).unwrap();
        assert_eq!(file.read(), None);
        file.write(&7).unwrap();
        assert_eq!(
            fs::read(path.with_extension("damaged-1")).unwrap(),
            truncated
        );
    }
}
