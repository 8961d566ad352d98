//! Reads files that contain secrets, with a size limit.

use std::io;
use std::path::Path;

use portolan_text::file;

/// An error from reading a file that contains a secret.
#[derive(Debug, thiserror::Error)]
pub enum SecretFileError {
    /// The file cannot be read.
    #[error("cannot read it: {0} (it must be there and readable for this server's user)")]
    Io(#[from] io::Error),
    /// The path is a directory, or a device or pipe, which could block.
    #[error("not a regular file")]
    NotRegular,
    /// The file is larger than [`MAX_FILE_LENGTH`].
    #[error("larger than {MAX_FILE_LENGTH} bytes")]
    TooLarge,
}

/// Reads a file that contains a secret, up to the size limit of such files.
pub fn read_file(path: &Path) -> Result<Vec<u8>, SecretFileError> {
    file::read(path, MAX_FILE_LENGTH).map_err(|error| match error.kind() {
        io::ErrorKind::FileTooLarge => SecretFileError::TooLarge,
        _ if file::is_not_regular(&error) => SecretFileError::NotRegular,
        _ => SecretFileError::Io(error),
    })
}

/// The maximum size of a secret file in bytes.
const MAX_FILE_LENGTH: u64 = 64 * 1024;
