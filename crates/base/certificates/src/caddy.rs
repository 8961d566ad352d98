//! Caddy's data directory: `certificates/ISSUER/NAME/NAME.crt`, and `NAME.key` beside it.

use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::CertificateLoadError;

/// Returns the chain and key file paths of each certificate in Caddy's data directory, sorted by
/// name.
pub(crate) fn files(data: &Path) -> Result<Vec<[PathBuf; 2]>, CertificateLoadError> {
    // The volume of Caddy's image is one level above the data directory.
    let below = data.join("caddy");
    let data = if below.is_dir() { &below } else { data };
    let mut files = Vec::new();
    for issuer in directories(&data.join("certificates"))? {
        for site in directories(&issuer)? {
            let stem = site.join(site.file_name().unwrap_or_default());
            files.push(["crt", "key"].map(|extension| stem.with_added_extension(extension)));
        }
    }
    Ok(files)
}

/// Lists the subdirectories of `parent` in sorted order.
fn directories(parent: &Path) -> Result<Vec<PathBuf>, CertificateLoadError> {
    let paths: io::Result<Vec<_>> =
        fs::read_dir(parent).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut paths =
        paths.map_err(|error| CertificateLoadError::Unreadable(parent.to_owned(), error))?;
    paths.retain(|path| path.is_dir());
    paths.sort();
    Ok(paths)
}
