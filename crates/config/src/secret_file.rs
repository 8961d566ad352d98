//! Files that hold secrets: read whole, up to a bound.

use std::fs;
use std::fs::File;
use std::io;
use std::io::Read as _;
use std::path::Path;

/// Why a file cannot be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReadError {
    /// The system says no.
    #[error("cannot read it: {0} (it must be there and readable for this server's user)")]
    Io(#[from] io::Error),
    /// A directory, or a device or a pipe, which could block.
    #[error("not a regular file")]
    NotRegular,
    /// Longer than [`MAX_FILE_LENGTH`].
    #[error("larger than {MAX_FILE_LENGTH} octets")]
    TooLarge,
}

/// Reads a file that is not too long.
pub(crate) fn read_file(path: &Path) -> Result<Vec<u8>, ReadError> {
    if !fs::metadata(path)?.is_file() {
        return Err(ReadError::NotRegular);
    }
    let mut octets = Vec::new();
    File::open(path)?
        .take(MAX_FILE_LENGTH + 1)
        .read_to_end(&mut octets)?;
    if octets.len() as u64 > MAX_FILE_LENGTH {
        return Err(ReadError::TooLarge);
    }
    Ok(octets)
}

/// So long, in octets, may a file with secrets be.
const MAX_FILE_LENGTH: u64 = 64 * 1024;
