//! The automatic backups of the settings.
//!
//! Each is a database like `settings.redb`, named `settings-NUMBER-DIGEST.redb`. A later one has a
//! higher number, whatever the clock says, and the digest shows whether the settings have changed.

use std::fs;
use std::path::{Path, PathBuf};

use crate::RECOVERY_DIRECTORY;
use crate::database::DatabaseError;
use crate::directory::create_private;
use crate::settings_file::{SettingsDatabase, StoredSetting};

/// One of the backups.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SettingsBackup {
    number: u64,
    pub(crate) digest: u64,
    pub(crate) path: PathBuf,
}

const MAX_BACKUPS: usize = 3;

/// Returns the backups in the state directory `root`, newest first. This blocks.
pub(crate) fn list(root: &Path) -> Vec<SettingsBackup> {
    let Ok(entries) = root.join(RECOVERY_DIRECTORY).read_dir() else {
        return Vec::new();
    };
    let mut backups: Vec<_> = entries
        .flatten()
        .filter_map(|entry| SettingsBackup::at(entry.path()))
        .collect();
    backups.sort_unstable_by(|one, other| other.cmp(one));
    backups
}

/// Adds a backup, and then removes the oldest ones. This blocks.
pub(crate) fn save<'a>(
    root: &Path,
    digest: u64,
    settings: impl Iterator<Item = (&'a str, Option<StoredSetting>)>,
) -> Result<(), DatabaseError> {
    let directory = root.join(RECOVERY_DIRECTORY);
    let earlier = list(root);
    let number = earlier
        .first()
        .map_or(1, |newest| newest.number.saturating_add(1));
    create_private(&directory)?;
    let replacement = SettingsDatabase::write_new(directory.join("settings.new"), settings)?;
    replacement.commit(&directory.join(format!("settings-{number}-{digest:016x}.redb")))?;
    for backup in earlier.iter().skip(MAX_BACKUPS - 1) {
        fs::remove_file(&backup.path)?;
    }
    Ok(())
}

impl SettingsBackup {
    fn at(path: PathBuf) -> Option<Self> {
        let name = path.file_name()?.to_str()?;
        let (number, digest) = name
            .strip_prefix("settings-")?
            .strip_suffix(".redb")?
            .split_once('-')?;
        Some(Self {
            number: number.parse().ok()?,
            digest: u64::from_str_radix(digest, 16).ok()?,
            path,
        })
    }
}
