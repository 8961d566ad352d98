//! Opens the database of the settings, and falls back to a backup if it is damaged or gone.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use portolan_problems::{Problem, ProblemKind};
use portolan_runtime::clock::{now, time_of_day};

use super::SettingsStore;
use crate::database::DatabaseError;
use crate::directory::create_writable;
use crate::error::SettingsError;
use crate::settings_file::SettingsDatabase;
use crate::{FileReplacement, StateDirectory, StoredNotice, backups, set_aside};

const SETTINGS_RECOVERED: ProblemKind = ProblemKind::warning("settings_recovered");

impl SettingsStore {
    /// Returns whether the stored settings have been read, after another attempt if not.
    pub(crate) fn load(&mut self) -> bool {
        if !self.is_loaded {
            drop(self.connect());
        }
        self.is_loaded
    }

    /// Returns whether the database is damaged, and there is no backup to take its place.
    pub(crate) fn is_lost(&mut self) -> bool {
        !self.load() && self.is_damaged
    }

    /// Sets a database that [is lost](Self::is_lost) aside, and opens a new one.
    pub(crate) fn replace_if_lost(&mut self) -> Result<(), SettingsError> {
        if let Some(path) = self.path.clone().filter(|_| self.is_lost()) {
            set_aside(&path).map_err(|error| self.fail(&error.into()))?;
        }
        self.connect()
    }

    /// Opens the database if it is not open. Whatever can be read is published, even after an error.
    pub(crate) fn connect(&mut self) -> Result<(), SettingsError> {
        self.close_if_detached();
        let (Some(path), None) = (self.path.clone(), &self.database) else {
            return Ok(());
        };
        let is_missing = matches!(path.try_exists(), Ok(false));
        if is_missing {
            // If this fails, so does opening the database, with the same cause.
            drop(path.parent().map(create_writable));
            if !self.is_loaded {
                self.fall_back(&path);
            }
        }
        let mut opened = self.open_database(&path);
        if matches!(opened, Err(DatabaseError::Io(_))) && !self.is_loaded && path.exists() {
            // The disk may be read-only.
            let copied =
                SettingsDatabase::open_copy(&path).and_then(|copy| self.publish_stored(&copy));
            opened = copied.and(opened);
        }
        self.is_damaged = matches!(opened, Err(DatabaseError::Damaged(_)));
        if self.is_damaged && self.recover(&path) {
            opened = self.open_database(&path);
        }
        opened.map_err(|error| self.fail(&error))?;
        // A new database must not stay empty, because it would look intact at the next start.
        match (is_missing || self.is_damaged) && self.needs_full_write {
            true => self.write(&self.current(), &[]),
            false => Ok(()),
        }
    }

    /// Closes a database whose file was deleted or replaced. The next write then stores everything
    /// again, together with the entries of the new file.
    pub(super) fn close_if_detached(&mut self) {
        if self
            .database
            .take_if(|database| database.is_detached())
            .is_some()
        {
            (self.is_replaced, self.needs_full_write) = (true, true);
        }
    }

    fn open_database(&mut self, path: &Path) -> Result<(), DatabaseError> {
        let database = SettingsDatabase::open(path)?;
        // Otherwise the file may contain a change that was refused because its commit failed.
        if !self.is_loaded || self.is_replaced {
            self.publish_stored(&database)?;
        }
        self.database = Some(database);
        Ok(())
    }

    /// Makes room for a new database in place of a damaged one, if the settings are known from memory
    /// or from a backup. Returns whether it has.
    fn recover(&mut self, path: &Path) -> bool {
        if self.is_loaded {
            self.needs_full_write = true;
            return set_aside(path).is_ok();
        }
        self.fall_back(path)
    }

    /// Publishes the newest backup that can be read, and returns whether it has also taken the place of
    /// the database.
    fn fall_back(&mut self, path: &Path) -> bool {
        for backup in backups::list(path.parent().unwrap_or(path)) {
            let copy = SettingsDatabase::open_copy(&backup.path);
            match copy.and_then(|copy| self.publish_stored(&copy)) {
                Ok(time) => {
                    self.shared.recovery.raise(time);
                    let is_in_place = put_in_place(&backup.path, path).is_ok();
                    self.needs_full_write |= !is_in_place;
                    return is_in_place;
                }
                Err(DatabaseError::Damaged(_)) => drop(set_aside(&backup.path)),
                Err(_) => {}
            }
        }
        false
    }

    /// Merges the settings of a file into the map, and returns the time of its last write.
    fn publish_stored(&mut self, database: &SettingsDatabase) -> Result<Duration, DatabaseError> {
        let (mut next, mut estimates, mut written_at_ms) =
            (self.current(), self.estimates.clone(), 0);
        let (time, now) = (time_of_day(), now());
        database.read(|stored| {
            written_at_ms = written_at_ms.max(stored.written_at_ms);
            next.insert(estimates.read(stored, &self.shared.policy, time, now), now);
        })?;
        next.evict();
        (self.estimates, self.is_loaded, self.is_replaced) = (estimates, true, false);
        self.shared.published.send_replace(Arc::new(next));
        Ok(Duration::from_millis(written_at_ms))
    }
}

/// Copies a backup to `path`, and sets aside the file that is there.
fn put_in_place(backup: &Path, path: &Path) -> io::Result<()> {
    let replacement = FileReplacement::create(path.with_added_extension("new"), 0o600)?;
    io::copy(&mut fs::File::open(backup)?, &mut replacement.file())?;
    if path.try_exists()? {
        set_aside(path)?;
    }
    replacement.commit(path)
}

/// Returns the notice that a backup has taken the place of the database.
pub(crate) fn recovery_notice(directory: &StateDirectory) -> StoredNotice {
    StoredNotice::new(directory, "settings-recovered", |date| {
        let title = format!(
            "The settings were damaged or deleted, so the automatic backup of {date} is in use."
        );
        Problem::new(SETTINGS_RECOVERED, "", title)
            .with_detail("Later changes are lost, unless another member has them. The disk may be failing.")
            .with_remedy("Check the settings and the password, and then dismiss this in the console or with portolan dismiss.")
    })
}
