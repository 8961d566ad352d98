//! Reads master files from disk. This is the only file I/O in the crate, and it blocks.

use std::io;
use std::path::{Path, PathBuf};

use crate::{InputFile, MAX_OCTETS};

const MAX_KEY_OCTETS: u64 = 1 << 20;

/// Reads a zone file. Anything but a regular file, such as a pipe, is refused because it may never
/// end.
///
/// # Errors
///
/// Fails if the path is not a regular file or cannot be read.
pub fn open(path: &Path) -> io::Result<InputFile> {
    let file = portolan_text::file::open(path)?;
    // Read one octet more than allowed, so that the parser detects an oversized file.
    let octets = portolan_text::file::read_start(file, MAX_OCTETS as u64 + 1)?;
    Ok(InputFile {
        name: path.to_string_lossy().into(),
        octets,
    })
}

/// Reads the file of a DNSSEC key.
///
/// # Errors
///
/// Fails like [`open`], or if the file is far too large for a key.
pub fn open_key(path: &Path) -> io::Result<InputFile> {
    Ok(InputFile {
        name: path.to_string_lossy().into(),
        octets: portolan_text::file::read(path, MAX_KEY_OCTETS)?,
    })
}

/// Reads the file of an `$INCLUDE` directive. `path` is relative to the including file `from`.
///
/// # Errors
///
/// Returns a message with the path and the cause if the file cannot be read.
pub fn include(from: &str, path: &str) -> Result<InputFile, String> {
    let path = include_path(from, path);
    open(&path).map_err(|error| format!("{}: {error}", path.display()))
}

/// Resolves `path` relative to the directory of the including file `from`.
pub fn include_path(from: &str, path: &str) -> PathBuf {
    let directory = Path::new(from).parent().unwrap_or_else(|| Path::new(""));
    directory.join(path)
}
