//! Loads DNSSEC keys from disk. All functions here block.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use portolan_corefile::position::Located;
use portolan_file_watch::FileStamp;
use portolan_proto::Name;
use portolan_zone::dnssec::ZoneKey;
use portolan_zone::{ParseError, ParseErrorKind, disk};
use tracing::{info, warn};

use super::setup::{DnssecKey, DnssecSettings};

/// A DNSSEC key and the state of the files that it was read from.
#[derive(Clone, Debug)]
pub struct LoadedDnssecKey {
    /// The key as last loaded successfully.
    pub key: Arc<ZoneKey>,
    /// The error from the last reload, if it failed and `key` still comes from an earlier version
    /// of the files.
    pub(crate) error: Option<String>,
    /// The key's entry in the configuration.
    source: Located<DnssecKey>,
    /// The metadata of the public and the private key file at the last check, with `None` for an
    /// inaccessible file.
    stamps: [Option<FileStamp>; 2],
}

/// An error from loading a DNSSEC key.
#[derive(Debug, thiserror::Error)]
pub enum DnssecKeyError {
    /// A key file cannot be read.
    #[error("{1}")]
    Unreadable(ErrorKind, String),
    /// The contents of a key file are invalid or do not fit the zone.
    #[error(transparent)]
    Invalid(#[from] ParseError),
}

impl LoadedDnssecKey {
    /// Loads the keys of a directive. A key in `before` is kept if the process may no longer read
    /// its files, as happens after dropping root privileges.
    pub(crate) fn load(dnssec: &DnssecSettings, before: &[Self]) -> anyhow::Result<Vec<Self>> {
        let mut all = Vec::new();
        for source in &dnssec.keys {
            let known = before.iter().find(|it| it.source == *source);
            let files = match (Self::read(source, dnssec), known) {
                (
                    Err(error @ DnssecKeyError::Unreadable(ErrorKind::PermissionDenied, _)),
                    Some(known),
                ) => {
                    // This only matters if the files have changed, which `refresh` detects.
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
    ///
    /// # Errors
    ///
    /// Fails if a file is unreadable or invalid, or if the key belongs to an unrelated zone.
    pub fn read(
        source: &Located<DnssecKey>,
        dnssec: &DnssecSettings,
    ) -> Result<Self, DnssecKeyError> {
        let stamps = stamps(source);
        let open = |path: PathBuf| {
            disk::open_key(&path).map_err(|error| {
                let remedy = match error.kind() {
                    ErrorKind::PermissionDenied => {
                        "make it readable for the user that the server runs as"
                    }
                    ErrorKind::FileTooLarge => "check that it is the right file",
                    _ if source.pem_algorithm.is_some() => {
                        "correct the path, or mount the file there"
                    }
                    _ => "name the key as dnssec-keygen printed it, with its directory",
                };
                let position = &source.position;
                let path = path.display();
                DnssecKeyError::Unreadable(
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

    /// Reloads the key if its files have changed, and returns whether a new key was loaded.
    pub(crate) fn refresh(&mut self, dnssec: &DnssecSettings) -> bool {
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

    /// Returns the path of the key's files without their extensions.
    pub(crate) fn stem(&self) -> &Path {
        &self.source.path
    }

    /// Returns the path of the private file if it is world-readable.
    pub(crate) fn world_readable_path(&self) -> Option<PathBuf> {
        let [_, private] = paths(&self.source);
        (fs::metadata(&private).ok()?.mode() & READ_BY_OTHERS != 0).then_some(private)
    }
}

/// Creates a key error that points to a position in the configuration.
pub(super) fn error_at<T>(written: &Located<T>, message: String) -> ParseError {
    let position = &written.position;
    ParseError {
        file: Arc::clone(&position.file),
        position: Some((position.line, position.column as usize)),
        kind: ParseErrorKind::BadKey(message),
    }
}

/// Returns the paths of the public and the private file. The file of `pem_key` serves as both.
fn paths(key: &DnssecKey) -> [PathBuf; 2] {
    ["key", "private"].map(|extension| match key.pem_algorithm {
        Some(_) => key.path.clone(),
        None => key.path.with_added_extension(extension),
    })
}

/// Returns the current metadata of the public and the private key file, with `None` for one that
/// cannot be accessed.
fn stamps(key: &DnssecKey) -> [Option<FileStamp>; 2] {
    paths(key).map(|path| fs::metadata(path).ok().map(FileStamp::from))
}

const READ_BY_OTHERS: u32 = 0o004;
