//! The files of keys on disk. All of this blocks.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use portolan_config::{Dnssec, DnssecKey, Located};
use portolan_proto::Name;
use portolan_zone::dnssec::ZoneKey;
use portolan_zone::{ParseError, ParseErrorKind, disk};
use tracing::{info, warn};

/// A key, and the files that it was read from.
#[derive(Clone, Debug)]
pub(crate) struct KeyFiles {
    /// The key.
    pub(crate) key: Arc<ZoneKey>,
    /// Why the files cannot be used as they are now, if `key` is from an earlier state of them.
    pub(crate) error: Option<String>,
    /// The key as it is configured.
    source: Located<DnssecKey>,
    /// How they were when they were last looked at.
    stamps: [Option<FileStamp>; 2],
}

/// What changes with a file: its inode, its size, and when it or its rights were changed.
type FileStamp = (u64, u64, i64, i64);

/// Why there is no key.
#[derive(Debug, thiserror::Error)]
pub(crate) enum KeyError {
    /// A file cannot be read.
    #[error("{1}")]
    Unreadable(ErrorKind, String),
    /// What it has cannot be used.
    #[error(transparent)]
    Invalid(#[from] ParseError),
}

// === impl KeyFiles ===

impl KeyFiles {
    /// Reads the keys of a directive for a server. One that was read `before` stays if the
    /// process has lost the right to read it, as it does when it stops being root.
    pub(crate) fn load(dnssec: &Dnssec, before: &[Self]) -> anyhow::Result<Vec<Self>> {
        let mut all = Vec::new();
        for source in &dnssec.keys {
            let known = before.iter().find(|it| it.source == *source);
            let files = match (Self::read(source, dnssec), known) {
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
    pub(crate) fn read(source: &Located<DnssecKey>, dnssec: &Dnssec) -> Result<Self, KeyError> {
        let stamps = stamps(source);
        let open = |path: PathBuf| {
            disk::open(&path).map_err(|error| {
                let remedy = match error.kind() {
                    ErrorKind::PermissionDenied => {
                        "make it readable for the user that the server runs as"
                    }
                    _ if source.pem_algorithm.is_some() => {
                        "correct the path, or mount the file there"
                    }
                    _ => "name the key as dnssec-keygen printed it, with its directory",
                };
                let (position, path) = (&source.position, path.display());
                KeyError::Unreadable(
                    error.kind(),
                    format!("{position}: cannot read {path}: {error}: {remedy}"),
                )
            })
        };
        let [public, private] = paths(source);
        let key = Arc::new(match source.pem_algorithm {
            Some(algorithm) => {
                let owner = dnssec.zones.first().cloned().unwrap_or_else(Name::root);
                ZoneKey::read_pem(owner, algorithm, open(private)?)?
            }
            None => ZoneKey::read(open(public)?, open(private)?)?,
        });
        let owner = key.owner();
        if !dnssec.covers(owner) && !dnssec.zones.iter().any(|zone| zone.is_within(owner)) {
            let message = format!(
                "this is a key of {owner}, which is not signed here: generate a key for this zone"
            );
            return Err(error_at(source, message).into());
        }
        Ok(Self {
            key,
            error: None,
            source: source.clone(),
            stamps,
        })
    }

    /// Reads the key again if its files have changed. Says whether it did.
    pub(crate) fn refresh(&mut self, dnssec: &Dnssec) -> bool {
        let now = stamps(&self.source);
        if std::mem::replace(&mut self.stamps, now) == now {
            return false;
        }
        match Self::read(&self.source, dnssec) {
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
        &self.source.path
    }

    /// The private file, if all users may read it.
    pub(crate) fn world_readable_path(&self) -> Option<PathBuf> {
        let [_, private] = paths(&self.source);
        (fs::metadata(&private).ok()?.mode() & READ_BY_OTHERS != 0).then_some(private)
    }
}

/// A mistake in the configuration that shows only once files are read.
pub(super) fn error_at<T>(written: &Located<T>, message: String) -> ParseError {
    let position = &written.position;
    ParseError {
        file: Arc::clone(&position.file),
        position: Some((position.line, position.column as usize)),
        kind: ParseErrorKind::BadKey(message),
    }
}

/// The public and the private file. A PEM file is both.
fn paths(key: &DnssecKey) -> [PathBuf; 2] {
    ["key", "private"].map(|extension| match key.pem_algorithm {
        Some(_) => key.path.clone(),
        None => key.path.with_added_extension(extension),
    })
}

/// How both files are now.
fn stamps(key: &DnssecKey) -> [Option<FileStamp>; 2] {
    paths(key).map(|path| {
        let file = fs::metadata(path).ok()?;
        Some((file.ino(), file.size(), file.ctime(), file.ctime_nsec()))
    })
}

/// The permission bit that lets all users read.
const READ_BY_OTHERS: u32 = 0o004;
