//! Applies changes to the settings in memory and in the database. All functions here block.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use portolan_problems::{Problem, ProblemKind, ProblemReporter};
use portolan_runtime::clock::{now, unix_time};
use tokio::sync::watch;

use crate::database::DatabaseError;
use crate::directory::create_writable;
use crate::edits::SettingEdits;
use crate::entry::{SettingEntry, SettingRecord, milliseconds};
use crate::error::SettingsError;
use crate::merge::{LostChange, MergeOutcome, MergePolicy};
use crate::ownership;
use crate::settings_file::SettingsDatabase;
use crate::snapshot::{MAX_SETTINGS, SettingsSnapshot};

/// The only writer of the settings.
#[derive(Debug)]
pub(crate) struct SettingsStore {
    published: watch::Sender<Arc<SettingsSnapshot>>,
    /// The path of the database, or `None` if the settings are kept only in memory.
    path: Option<PathBuf>,
    /// The database, or `None` after a failure. The next change opens it again.
    database: Option<SettingsDatabase>,
    /// Whether the stored entries have been read.
    is_loaded: bool,
    /// Whether the file may differ from the map, so that the next write must replace everything.
    needs_full_write: bool,
    problems: ProblemReporter,
}

pub(crate) const FILE_NAME: &str = "settings.redb";

const SETTINGS_NOT_STORED: ProblemKind = ProblemKind::warning("settings_not_stored");

impl SettingsStore {
    /// Loads and publishes the settings that are stored in `directory`.
    pub(crate) fn open(
        directory: Option<&Path>,
        published: watch::Sender<Arc<SettingsSnapshot>>,
    ) -> Self {
        let has_earlier_entries = published.borrow().keys().next().is_some();
        let mut store = Self {
            published,
            path: directory.map(|directory| directory.join(FILE_NAME)),
            database: None,
            is_loaded: false,
            needs_full_write: has_earlier_entries,
            problems: ProblemReporter::new(),
        };
        // A failure has raised a problem, and queries must be answered regardless.
        drop(store.connect());
        store
    }

    /// Gives local changes the next versions, commits them together and then publishes them.
    /// Deleting a key without a value changes nothing.
    pub(crate) fn change(&mut self, records: Vec<SettingRecord>) -> Result<(), SettingsError> {
        self.connect()?;
        let (mut next, now) = (self.current(), now());
        let (mut changed, mut has_new_key) = (Vec::new(), false);
        for record in records {
            let record = next.stamp(record, wall_clock_ms());
            record.validate()?;
            let had_value = next.get(&record.key, now).is_some();
            // A value that has ended only by this host's estimate may still apply on other members.
            let is_estimated =
                |it: &SettingEntry| it.record.is_estimate && it.record.value.is_some();
            has_new_key |= !had_value && record.value.is_some();
            if had_value
                || record.value.is_some()
                || next.entry(&record.key).is_some_and(is_estimated)
            {
                changed.extend(next.insert(SettingEntry::new(record, true, now), now));
            }
        }
        changed.extend(next.evict());
        if has_new_key && next.active(now).count() > MAX_SETTINGS {
            let limit = MAX_SETTINGS;
            return Err(SettingsError::TooMany { limit });
        }
        if !changed.is_empty() {
            self.write(&next, &changed)?;
            self.published.send_replace(Arc::new(next));
        }
        Ok(())
    }

    /// Merges the entries of another member, and returns the number of keys that have changed.
    /// The `edits` that the policy adds are made afterwards.
    pub(crate) fn merge(
        &mut self,
        mut entries: Vec<SettingEntry>,
        policy: &MergePolicy,
        mut edits: SettingEdits,
    ) -> usize {
        let before = Arc::clone(&self.published.borrow());
        // Most entries of a repair are known, and are not worth a copy of the map.
        entries.retain(|entry| {
            let known = before.entry(&entry.record.key);
            known.is_none_or(|it| it.checksum != entry.checksum || it.record.is_estimate)
        });
        if entries.is_empty() {
            return 0;
        }
        let mut next = SettingsSnapshot::clone(&before);
        let conflict = |entry: &SettingEntry| {
            LostChange::candidates(before.entry(&entry.record.key)?, entry, now())
        };
        let conflicts = Vec::from_iter(entries.iter().filter_map(conflict));
        let mut changed = next.merge(entries, now());
        let lost = Vec::from_iter(conflicts.into_iter().filter_map(|[known, received]| {
            let has_won = next.entry(&received.key)?.record.value == received.value;
            Some(if has_won { known } else { received })
        }));
        lost.iter()
            .filter(|change| change.matters)
            .for_each(|change| change.log(policy));
        // An entry may have been evicted as soon as it was added.
        changed.retain(|key| before.entry(key).is_some() || next.entry(key).is_some());
        if changed.is_empty() {
            return 0;
        }
        if let Some(review) = policy.review {
            let outcome = MergeOutcome {
                before: &before,
                after: &next,
                lost,
                now: now(),
            };
            review(&outcome, &mut edits);
        }
        // Queries must not see the merge without the edits that complete it.
        for record in edits.records {
            let record = next.stamp(record, wall_clock_ms());
            changed.extend(next.insert(SettingEntry::new(record, true, now()), now()));
        }
        self.close_if_detached();
        // The cluster has accepted these changes, so they apply even if this member cannot store
        // them. A failure raises a problem, and after a restart the entries are received again.
        if self.database.is_some() {
            drop(self.write(&next, &changed));
            self.published.send_replace(Arc::new(next));
        } else {
            self.published.send_replace(Arc::new(next));
            self.needs_full_write = true;
            drop(
                self.connect()
                    .and_then(|()| self.write(&self.current(), &[])),
            );
        }
        changed.len()
    }

    /// Returns whether the entries of a database have been read, after another attempt if not.
    pub(crate) fn load(&mut self) -> bool {
        if !self.is_loaded {
            drop(self.connect());
        }
        self.is_loaded
    }

    fn current(&self) -> SettingsSnapshot {
        SettingsSnapshot::clone(&self.published.borrow())
    }

    /// Closes a database whose file was deleted or replaced. The next write then stores everything
    /// again, together with the entries of the new file.
    fn close_if_detached(&mut self) {
        if self.database.take_if(|it| it.is_detached()).is_some() {
            (self.is_loaded, self.needs_full_write) = (false, true);
        }
    }

    /// Opens the database if it is not open. The first success publishes the stored entries.
    pub(crate) fn connect(&mut self) -> Result<(), SettingsError> {
        self.close_if_detached();
        let (Some(path), None) = (&self.path, &self.database) else {
            return Ok(());
        };
        if let Some(directory) = path.parent().filter(|it| !it.exists()) {
            // If this fails, so does the next step, with the same cause.
            drop(create_writable(directory));
        }
        let opened = SettingsDatabase::open(path, wall_clock_ms());
        let (database, records) = opened.map_err(|error| self.fail(&error))?;
        self.database = Some(database);
        // Later, the file may contain a change that was refused because its commit failed.
        if !std::mem::replace(&mut self.is_loaded, true) {
            let (mut next, now) = (self.current(), now());
            let entry = |record| SettingEntry::new(record, false, now);
            next.merge(records.into_iter().map(entry), now);
            self.published.send_replace(Arc::new(next));
        }
        Ok(())
    }

    /// Writes the entries of `next` that have the `changed` keys, if there is a database.
    fn write(
        &mut self,
        next: &SettingsSnapshot,
        changed: &[Arc<str>],
    ) -> Result<(), SettingsError> {
        let Some(database) = &self.database else {
            return Ok(());
        };
        let keys: Vec<_> = match self.needs_full_write {
            true => next.keys().collect(),
            false => changed.iter().collect(),
        };
        let now = now();
        let changes = keys
            .into_iter()
            .map(|key| (&**key, next.entry(key).map(|it| it.to_record(now))));
        let committed = database.commit(changes, self.needs_full_write, wall_clock_ms());
        committed.map_err(|error| self.fail(&error))?;
        self.needs_full_write = false;
        self.problems.replace(SETTINGS_NOT_STORED, None);
        Ok(())
    }

    /// Closes the database after an error, and raises the problem.
    fn fail(&mut self, error: &DatabaseError) -> SettingsError {
        self.database = None;
        self.needs_full_write = true;
        let path = self.path.clone().unwrap_or_default();
        self.problems.raise(not_stored(&path, error));
        let cause = error.to_string();
        SettingsError::Storage { path, cause }
    }
}

fn not_stored(path: &Path, error: &DatabaseError) -> Problem {
    let remedy = match error {
        DatabaseError::Damaged(_) => {
            "Restore the file from a backup, or move it away to start with an empty one. Then \
             restart the server. A member of a cluster receives the settings of the other members."
        }
        DatabaseError::UnknownFormat { .. } => {
            "Run the release that wrote the file, or move the file away and restart the server."
        }
        DatabaseError::InUse => "Give each server its own STATE_DIRECTORY.",
        DatabaseError::Detached => "Repeat the change, which creates the file again.",
        DatabaseError::Io(_) if ownership::is_denied(path) => {
            &ownership::remedy(path.parent().unwrap_or(path))
        }
        DatabaseError::Io(_) => {
            "Free space on the disk, and check that the server's user may write to the file. The \
             problem clears when the next change has been stored."
        }
    };
    let path = path.display().to_string();
    let title = format!("Cannot store the settings in {path}: {error}.");
    Problem::new(SETTINGS_NOT_STORED, path, title)
        .with_detail("This server refuses changes to its settings. The file is kept.")
        .with_remedy(remedy)
}

fn wall_clock_ms() -> u64 {
    milliseconds(unix_time())
}
