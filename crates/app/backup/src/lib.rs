//! Backups of the settings and the dynamic zones.
//!
//! `file` defines the format, `create` makes a file, and `restore` checks and applies one,
//! after `copy` has kept what it replaces.
//! The household crate checks the settings, and a feature contributes its zones through a
//! [`BackupPart`].

#![forbid(unsafe_code)]

mod copy;
mod create;
mod custom_records;
mod file;
mod part;
mod report;
mod restore;
mod settings;
mod upstreams;

pub use self::create::Backups;
pub use self::file::{
    Backup, BackupError, BackupSetting, BackupZone, MAX_FILE_BYTES, invalid_entry,
};
pub use self::part::{BackupConverter, BackupPart, BackupPlugin, ConvertedBackup, RestoreStep};
pub use self::report::{RestoreChange, RestoreReport};
pub use self::restore::{clear_stored_notices, unfinished_restore};
