//! Master files on disk: the one place of the crate that reads them. It blocks.

use std::io;
use std::io::Read as _;
use std::path::Path;
use std::path::PathBuf;

use crate::InputFile;
use crate::MAX_OCTETS;

/// Reads a file. What is no ordinary file, such as a pipe, is refused, for it may never
/// end.
///
/// # Errors
///
/// Why it cannot be read.
pub fn open(path: &Path) -> io::Result<InputFile> {
    let file = portolan_text::file::open(path)?;
    // One octet more than allowed, so that the reader sees that it is too large.
    let mut octets = Vec::new();
    file.take(MAX_OCTETS as u64 + 1).read_to_end(&mut octets)?;
    Ok(InputFile {
        name: path.to_string_lossy().into(),
        octets,
    })
}

/// Gives a file that another one includes. Its path is relative to that one.
///
/// # Errors
///
/// Path and reason, if it cannot be read.
pub fn include(from: &str, path: &str) -> Result<InputFile, String> {
    let path = include_path(from, path);
    open(&path).map_err(|error| format!("{}: {error}", path.display()))
}

/// The path of a file that another one includes.
pub fn include_path(from: &str, path: &str) -> PathBuf {
    let directory = Path::new(from).parent().unwrap_or_else(|| Path::new(""));
    directory.join(path)
}
