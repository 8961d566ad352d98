//! Files that hold secrets: read whole, up to a bound.

use std::io;
use std::path::Path;

use portolan_text::file;

/// Why a file cannot be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SecretFileError {
    /// The system says no.
    #[error("cannot read it: {0} (it must be there and readable for this server's user)")]
    Io(#[from] io::Error),
    /// A directory, or a device or a pipe, which could block.
    #[error("not a regular file")]
    NotRegular,
    /// Longer than [`MAX_FILE_LENGTH`].
    #[error("larger than {MAX_FILE_LENGTH} bytes")]
    TooLarge,
}

/// Reads a file that is not too long.
pub(crate) fn read_file(path: &Path) -> Result<Vec<u8>, SecretFileError> {
    file::read(path, MAX_FILE_LENGTH).map_err(|error| match error.kind() {
        io::ErrorKind::FileTooLarge => SecretFileError::TooLarge,
        _ if file::is_not_regular(&error) => SecretFileError::NotRegular,
        _ => SecretFileError::Io(error),
    })
}

/// So long, in octets, may a file with secrets be.
const MAX_FILE_LENGTH: u64 = 64 * 1024;
