//! Keeps damaged files under another name, so that nothing overwrites them.

use std::path::{Path, PathBuf};
use std::{fs, io};

/// The start of the extension that such a file gets. A number follows it.
const EXTENSION: &str = "damaged-";

const MAX_DAMAGED_COPIES: u32 = 3;

/// Renames a damaged file to one that does not exist yet, such as `NAME.damaged-1`, and returns the
/// new path. This blocks.
///
/// # Errors
///
/// Fails if the file cannot be renamed.
pub fn set_aside(path: &Path) -> io::Result<PathBuf> {
    let mut number = 1_u32;
    let new_path = loop {
        let candidate = path.with_added_extension(format!("{EXTENSION}{number}"));
        if !candidate.try_exists()? {
            break candidate;
        }
        number += 1;
    };
    fs::rename(path, &new_path)?;
    tracing::warn!(file = %new_path.display(), "a damaged file was set aside");
    Ok(new_path)
}

/// Sets aside a damaged file that can be fetched again, unless a failing disk has left several such
/// files already. This blocks.
pub fn set_aside_copy(path: &Path) {
    if !path
        .with_added_extension(format!("{EXTENSION}{MAX_DAMAGED_COPIES}"))
        .exists()
    {
        // Otherwise the next copy replaces the file.
        drop(set_aside(path));
    }
}

/// Returns whether a file has a name that [`set_aside`] gives.
pub fn is_set_aside(path: &Path) -> bool {
    let number = path
        .extension()
        .and_then(|extension| extension.to_str()?.strip_prefix(EXTENSION));
    number.is_some_and(|number| number.parse::<u32>().is_ok())
}
