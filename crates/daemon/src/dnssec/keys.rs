//! The files of keys on disk. All of this blocks.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use portolan_config::{Dnssec, Located};
use portolan_zone::dnssec::ZoneKey;
use portolan_zone::{Fault, Mistake, disk};
use tracing::{info, warn};

/// A key, and the files that it was read from.
#[derive(Clone, Debug)]
pub(crate) struct KeyFiles {
    /// The key.
    pub(crate) key: Arc<ZoneKey>,
    /// Why the files cannot be used as they are now, if `key` is from an earlier state of them.
    pub(crate) error: Option<String>,
    /// The path of its files without their endings, and where that is written.
    stem: Located<PathBuf>,
    /// How they were when they were last looked at.
    stamps: [Option<Stamp>; 2],
}

/// What changes with a file: its inode, its size, and when it or its rights were changed.
type Stamp = (u64, u64, i64, i64);

/// Why there is no key.
#[derive(Debug, thiserror::Error)]
pub(crate) enum KeyError {
    /// A file cannot be read.
    #[error("{1}")]
    Unreadable(ErrorKind, String),
    /// What it has cannot be used.
    #[error(transparent)]
    Mistake(#[from] Mistake),
}

// === impl KeyFiles ===

impl KeyFiles {
    /// Reads the keys of a directive for a server. One that was read `before` stays if the
    /// process has lost the right to read it, as it does when it stops being root.
    pub(crate) fn load(dnssec: &Dnssec, before: &[Self]) -> anyhow::Result<Vec<Self>> {
        let mut all = Vec::new();
        for stem in &dnssec.keys {
            let known = before.iter().find(|it| it.stem == *stem);
            let files = match (Self::read(stem, dnssec), known) {
                (
                    Err(error @ KeyError::Unreadable(ErrorKind::PermissionDenied, _)),
                    Some(known),
                ) => {
                    // This is no problem unless the files have changed, which `refresh` finds.
                    warn!(%error, "key not loaded, keeping the last");
                    known.clone()
                }
                (read, _) => read?,
            };
            all.push(files);
        }
        Ok(all)
    }

    /// Reads one key of a directive.
    pub(super) fn read(stem: &Located<PathBuf>, dnssec: &Dnssec) -> Result<Self, KeyError> {
        let stamps = stamps(stem);
        let [public, private] = paths(stem).map(|path| {
            disk::open(&path).map_err(|error| {
                let remedy = match error.kind() {
                    ErrorKind::PermissionDenied => "give it to the user that the server runs as",
                    _ => "name the key as dnssec-keygen printed it, with its directory",
                };
                let (place, path) = (&stem.position, path.display());
                KeyError::Unreadable(
                    error.kind(),
                    format!("{place}: cannot read {path}: {error}: {remedy}"),
                )
            })
        });
        let key = Arc::new(ZoneKey::read(public?, private?)?);
        let owner = key.owner();
        if !dnssec.covers(owner) && !dnssec.zones.iter().any(|zone| zone.is_within(owner)) {
            let message = format!(
                "this is a key of {owner}, which is not signed here: make one for the zone"
            );
            return Err(mistake_at(stem, message).into());
        }
        Ok(Self {
            key,
            error: None,
            stem: stem.clone(),
            stamps,
        })
    }

    /// Reads the key again if its files have changed. Says whether it did.
    pub(crate) fn refresh(&mut self, dnssec: &Dnssec) -> bool {
        let now = stamps(&self.stem);
        if std::mem::replace(&mut self.stamps, now) == now {
            return false;
        }
        match Self::read(&self.stem, dnssec) {
            Ok(read) => {
                info!(key = ?read.key, "key loaded");
                *self = read;
                true
            }
            Err(error) => {
                self.error = Some(error.to_string());
                false
            }
        }
    }

    /// Returns the path of its files without their endings.
    pub(crate) fn stem(&self) -> &Path {
        &self.stem
    }

    /// The private file, if all users may read it.
    pub(crate) fn exposed(&self) -> Option<PathBuf> {
        let [_, private] = paths(&self.stem);
        (fs::metadata(&private).ok()?.mode() & READ_BY_OTHERS != 0).then_some(private)
    }
}

/// A mistake in the configuration that shows only once files are read.
pub(super) fn mistake_at<T>(written: &Located<T>, message: String) -> Mistake {
    let position = &written.position;
    Mistake {
        file: Arc::clone(&position.file),
        place: Some((position.line, position.column as usize)),
        fault: Fault::BadKey(message),
    }
}

/// The public and the private file.
fn paths(stem: &Path) -> [PathBuf; 2] {
    ["key", "private"].map(|ending| stem.with_added_extension(ending))
}

/// How both files are now.
fn stamps(stem: &Path) -> [Option<Stamp>; 2] {
    paths(stem).map(|path| {
        let file = fs::metadata(path).ok()?;
        Some((file.ino(), file.size(), file.ctime(), file.ctime_nsec()))
    })
}

/// The permission bit that lets all users read.
const READ_BY_OTHERS: u32 = 0o004;
