//! Saves, checks and compares the settings of a backup.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use portolan_admin::accounts::password::PRIVATE_PREFIX;
use portolan_admin::error::{RequestError, failure};
use portolan_household::backup::{self, RestoreError, SavedSetting};
use portolan_household::expression::Expression;
use portolan_household::{Conflict, Edit, Household, SettingKind};
use portolan_inspection::text::format_timestamp;
use portolan_memory::{MemoryBudget, NotEnoughMemory};
use portolan_runtime::clock::{now, time_of_day};
use portolan_state::{
    ActiveSetting, MAX_KEY_BYTES, MAX_LIFETIME, MAX_SETTINGS, MAX_VALUE_BYTES, SettingEdits,
    SettingsError, SettingsSnapshot,
};

use crate::file::parse_time;
use crate::{BackupSetting, ConvertedBackup, RestoreReport, invalid_entry};

/// The settings that a restore stores. They are those of the file, which is not copied, with a few
/// corrections.
pub(crate) struct RestoredSettings {
    file: Arc<ConvertedBackup>,
    /// The time at which each setting of the file ends, if it does.
    ends: Vec<Option<Instant>>,
    corrections: Corrections,
    /// The regular expressions of the file's rules.
    expressions: Vec<Expression>,
    checked_at: Instant,
}

/// The edits that make settings mean the same without their versions, by key.
struct Corrections(BTreeMap<String, Edit>);

/// The difference up to which two ends count as the same. A file has only whole seconds.
const END_TOLERANCE: Duration = Duration::from_secs(2);

/// The memory of a setting in a household and in the index of queries, without its text.
const PARSED_BYTES: usize = 250;

/// The memory of a change in the store, without its text.
const STORED_BYTES: usize = 250;

/// Returns the settings that belong into a backup. This blocks.
pub(crate) fn for_backup(
    settings: &SettingsSnapshot,
) -> Result<Vec<BackupSetting>, NotEnoughMemory> {
    let now = now();
    let mut memory = MemoryBudget::default();
    let time = time_of_day();
    // A doubt about the clock puts temporary allow rules out of effect, but must not lose them.
    let undoubted = time
        .remembered
        .map(|time| settings.assuming_time(time, now));
    let settings = undoubted.as_ref().unwrap_or(settings);
    let time = UNIX_EPOCH + time.presumed();
    let corrections = Corrections::new(Household::of(settings, now).corrections(now));
    let stored = public(settings, now).map(|setting| SavedSetting {
        key: setting.key,
        value: setting.value,
        ends: setting.expires,
    });
    let mut saved = corrections
        .apply(stored, now)
        .map(|setting| {
            memory.spend(2 * size_of::<BackupSetting>() + text_bytes(&setting))?;
            Ok(BackupSetting {
                key: setting.key.to_owned(),
                value: setting.value.to_owned(),
                ends: setting
                    .ends
                    .map(|end| format_timestamp(time + end.saturating_duration_since(now))),
            })
        })
        .collect::<Result<Vec<_>, _>>()?;
    saved.sort_unstable_by(|one, other| one.key.cmp(&other.key));
    Ok(saved)
}

/// Checks the settings of a backup, and that they fit beside the password and the logins. Returns
/// what a restore stores, and adds notes to `report`. This blocks.
pub(crate) fn check(
    file: &Arc<ConvertedBackup>,
    current: &SettingsSnapshot,
    report: &mut RestoreReport,
) -> Result<RestoredSettings, RequestError> {
    // A wrong clock must neither lengthen a pause nor end a restriction.
    let now = now();
    let time = time_of_day();
    let [presumed, latest] = [time.presumed(), time.latest()].map(|time| {
        file.backup
            .created_at()
            .into_iter()
            .fold(UNIX_EPOCH + time, Ord::max)
    });
    let mut saved: Vec<SavedSetting<'_>> = Vec::with_capacity(file.backup.settings.len());
    let mut memory = MemoryBudget::default();
    for setting in &file.backup.settings {
        let key = setting.key.as_str();
        if saved.last().is_some_and(|previous| previous.key == key) {
            return Err(invalid_entry(key, "the file has it twice"));
        }
        let time = if setting.ends.is_some() && setting.stays_in_doubt(now) {
            presumed
        } else {
            latest
        };
        let lifetime = setting
            .check(time)
            .map_err(|cause| invalid_entry(key, cause))?;
        let setting = SavedSetting {
            key,
            value: &setting.value,
            ends: lifetime.map(|lifetime| now + lifetime),
        };
        memory.spend(PARSED_BYTES + text_bytes(&setting))?;
        saved.push(setting);
    }
    let checked = backup::check(&saved, now).map_err(|error| match error {
        RestoreError::Invalid { key, cause } => invalid_entry(&key, cause),
        RestoreError::TooMany { .. } => failure(400, error),
    })?;
    report.notes.extend(checked.notes);
    if Household::of(current, now)
        .conflicts()
        .iter()
        .any(Conflict::is_between_keys)
    {
        let note = "A restore also removes the settings that have lost a conflict, which are not listed elsewhere.";
        report.notes.push(note.to_owned());
    }
    let restored = RestoredSettings {
        file: Arc::clone(file),
        ends: saved.iter().map(|setting| setting.ends).collect(),
        corrections: Corrections::new(checked.corrections),
        expressions: checked.expressions,
        checked_at: now,
    };
    if restored.iter().count() + current.below(PRIVATE_PREFIX, now).count() > MAX_SETTINGS {
        Err(SettingsError::TooMany {
            limit: MAX_SETTINGS,
        }
        .into())
    } else {
        Ok(restored)
    }
}

impl RestoredSettings {
    /// Counts the differences to the `current` settings in `report`, and returns the memory that the
    /// edits take.
    pub(crate) fn compare(&self, current: &SettingsSnapshot, report: &mut RestoreReport) -> usize {
        let now = now();
        let mut bytes = 0;
        for (key, setting) in self.differences(current, now) {
            let before = current.get(key, now).is_some();
            let after = setting.is_some();
            match SettingKind::of(key) {
                Some((kind, name)) => report.count(kind.label(), name, before, after),
                None => report.count("Other settings", key, before, after),
            }
            bytes += STORED_BYTES
                + setting.map_or(key.len(), |setting| PARSED_BYTES + 2 * text_bytes(&setting));
        }
        bytes
    }

    /// Checks that the regular expressions which the `current` settings lack fit into the memory.
    pub(crate) fn ensure_room_for_expressions(
        &self,
        current: &SettingsSnapshot,
    ) -> Result<(), NotEnoughMemory> {
        Household::of(current, now()).ensure_room_for_expressions(&self.expressions)
    }

    /// Adds the edits that turn the `current` settings into these.
    pub(crate) fn add_edits(&self, current: &SettingsSnapshot, edits: &mut SettingEdits) {
        let now = now();
        for (key, setting) in self.differences(current, now) {
            match setting {
                Some(setting) => {
                    edits.set(key.to_owned(), setting.value, remaining(setting.ends, now));
                }
                None => edits.delete(key.to_owned()),
            }
        }
    }

    /// Iterates over the keys that a restore changes, each with its new setting.
    fn differences<'a>(
        &'a self,
        current: &'a SettingsSnapshot,
        now: Instant,
    ) -> impl Iterator<Item = (&'a str, Option<SavedSetting<'a>>)> {
        let is_changed = move |new: &SavedSetting<'_>| {
            current.get(new.key, now).is_none_or(|old| {
                let has_same_end = match (remaining(old.expires, now), remaining(new.ends, now)) {
                    (Some(old), Some(new)) => old.abs_diff(new) < END_TOLERANCE,
                    (old, new) => old == new,
                };
                old.value != new.value || !has_same_end
            })
        };
        let changed = self
            .iter()
            .filter(is_changed)
            .map(|new| (new.key, Some(new)));
        let removed = public(current, now).filter(|old| !self.contains(old.key));
        changed.chain(removed.map(|old| (old.key, None)))
    }

    fn iter(&self) -> impl Iterator<Item = SavedSetting<'_>> {
        let settings = self
            .file
            .backup
            .settings
            .iter()
            .zip(&self.ends)
            .map(|(setting, &ends)| SavedSetting {
                key: &setting.key,
                value: &setting.value,
                ends,
            })
            .filter(|setting| self.is_running(setting.ends));
        self.corrections.apply(settings, self.checked_at)
    }

    fn contains(&self, key: &str) -> bool {
        if let Some(correction) = self.corrections.0.get(key) {
            return correction.value.is_some();
        }
        let index = self
            .file
            .backup
            .settings
            .binary_search_by_key(&key, |setting| &setting.key);
        index.is_ok_and(|index| self.is_running(self.ends[index]))
    }

    fn is_running(&self, ends: Option<Instant>) -> bool {
        ends.is_none_or(|end| self.checked_at < end)
    }
}

impl Corrections {
    fn new(edits: Vec<Edit>) -> Self {
        Self(
            edits
                .into_iter()
                .map(|edit| (edit.key.clone(), edit))
                .collect(),
        )
    }

    /// Iterates over `settings` with these corrections, which were made at `now`.
    fn apply<'a>(
        &'a self,
        settings: impl Iterator<Item = SavedSetting<'a>>,
        now: Instant,
    ) -> impl Iterator<Item = SavedSetting<'a>> {
        let corrected = self.0.values().filter_map(move |edit| {
            Some(SavedSetting {
                key: &edit.key,
                value: edit.value.as_deref()?,
                ends: edit.lifetime.map(|lifetime| now + lifetime),
            })
        });
        settings
            .filter(|setting| !self.0.contains_key(setting.key))
            .chain(corrected)
    }
}

impl BackupSetting {
    fn stays_in_doubt(&self, now: Instant) -> bool {
        portolan_household::stays_in_doubt(&ActiveSetting {
            key: &self.key,
            value: &self.value,
            author: "",
            member: "",
            expires: Some(now),
            version: 0,
        })
    }

    /// Checks the limits of the store. Returns the time from `now` until the setting ends, which is zero
    /// if it has ended.
    fn check(&self, now: SystemTime) -> Result<Option<Duration>, String> {
        if self.key.len() > MAX_KEY_BYTES || self.value.len() > MAX_VALUE_BYTES {
            return Err(format!(
                "a key can have {MAX_KEY_BYTES} bytes, and a value {MAX_VALUE_BYTES}"
            ));
        } else if self.key.starts_with(PRIVATE_PREFIX) {
            return Err("a backup cannot contain the password, a login or a token".to_owned());
        }
        let Some(end) = &self.ends else {
            return Ok(None);
        };
        let end = parse_time(end).ok_or("its end is not a time such as 2030-01-31T18:00:00Z")?;
        match end.duration_since(now).unwrap_or_default() {
            lifetime if lifetime > MAX_LIFETIME => {
                Err("it ends in more than a year, by this host's clock".to_owned())
            }
            lifetime => Ok(Some(lifetime)),
        }
    }
}

fn remaining(ends: Option<Instant>, now: Instant) -> Option<Duration> {
    ends.map(|end| end.saturating_duration_since(now))
}

fn text_bytes(setting: &SavedSetting<'_>) -> usize {
    setting.key.len() + setting.value.len()
}

fn public(settings: &SettingsSnapshot, now: Instant) -> impl Iterator<Item = ActiveSetting<'_>> {
    settings
        .active(now)
        .filter(|setting| !setting.key.starts_with(PRIVATE_PREFIX))
}
