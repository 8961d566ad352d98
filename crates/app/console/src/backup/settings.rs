//! Saves, checks and compares the settings of a backup.

use std::collections::BTreeMap;
use std::time::{Duration, Instant, SystemTime};

use portolan_household::backup::{self, RestoreError, SavedSetting};
use portolan_household::{Conflict, Edit, Household, SettingKind};
use portolan_runtime::clock::{now, wall_time};
use portolan_state::{
    ActiveSetting, MAX_KEY_BYTES, MAX_LIFETIME, MAX_SETTINGS, MAX_VALUE_BYTES, SettingsError,
    SettingsSnapshot,
};

use super::{Backup, BackupSetting, RestoreReport, failure, invalid_entry};
use crate::http::error::RequestError;
use crate::password::PRIVATE_PREFIX;
use crate::text::format_timestamp;

/// The value of each key, with the time at which it ends.
#[derive(Default)]
pub(super) struct SettingValues(BTreeMap<String, (String, Option<Instant>)>);

/// The difference up to which two ends count as the same. A file has only whole seconds.
const END_TOLERANCE: Duration = Duration::from_secs(2);

/// Returns the settings that belong into a backup. This blocks.
pub(super) fn for_backup(settings: &SettingsSnapshot) -> Vec<BackupSetting> {
    let (now, time) = (now(), wall_time());
    let values = public(settings, now).map(|setting| (setting.key, setting.value, setting.expires));
    let values = SettingValues::new(values, Household::of(settings, now).corrections(now), now);
    let saved = values
        .0
        .into_iter()
        .map(|(key, (value, ends))| BackupSetting {
            key,
            value,
            ends: ends.map(|end| format_timestamp(time + end.saturating_duration_since(now))),
        });
    saved.collect()
}

/// Checks the settings of a backup, and that they fit beside the password and the logins. Returns
/// what a restore stores, and adds notes to `report`. This blocks.
pub(super) fn check(
    file: &Backup,
    current: &SettingsSnapshot,
    report: &mut RestoreReport,
) -> Result<SettingValues, RequestError> {
    // A clock that is behind must not lengthen a pause.
    let created = file.created.as_deref().and_then(parse_time);
    let (now, time) = (now(), created.into_iter().fold(wall_time(), Ord::max));
    let mut saved: Vec<SavedSetting<'_>> = Vec::new();
    for setting in &file.settings {
        let key = setting.key.as_str();
        if saved.last().is_some_and(|previous| previous.key == key) {
            return Err(invalid_entry(key, "the file has it twice"));
        }
        let lifetime = setting
            .check(time)
            .map_err(|cause| invalid_entry(key, cause))?;
        let ends = lifetime.map(|lifetime| now + lifetime);
        saved.push(SavedSetting {
            key,
            value: &setting.value,
            ends,
        });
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
    let saved = saved
        .iter()
        .map(|setting| (setting.key, setting.value, setting.ends));
    let values = SettingValues::new(saved, checked.corrections, now);
    match values.0.len() + current.below(PRIVATE_PREFIX, now).count() > MAX_SETTINGS {
        true => Err(SettingsError::TooMany {
            limit: MAX_SETTINGS,
        }
        .into()),
        false => Ok(values),
    }
}

impl SettingValues {
    fn new<'a>(
        settings: impl Iterator<Item = (&'a str, &'a str, Option<Instant>)>,
        corrections: Vec<Edit>,
        now: Instant,
    ) -> Self {
        let settings = settings.filter(|(.., ends)| ends.is_none_or(|end| now < end));
        let mut values = BTreeMap::from_iter(
            settings.map(|(key, value, ends)| (key.to_owned(), (value.to_owned(), ends))),
        );
        for Edit {
            key,
            value,
            lifetime,
            ..
        } in corrections
        {
            match value {
                Some(value) => values.insert(key, (value, lifetime.map(|lifetime| now + lifetime))),
                None => values.remove(&key),
            };
        }
        Self(values)
    }

    /// Returns the edits that turn the `current` settings into these, and counts them in `report`.
    pub(super) fn differences(
        &self,
        current: &SettingsSnapshot,
        report: &mut RestoreReport,
    ) -> Vec<Edit> {
        let (now, mut edits) = (now(), Vec::new());
        let mut count = |key: &str, before, after| match SettingKind::of(key) {
            Some((kind, name)) => report.count(kind.label(), name, before, after),
            None => report.count("Other settings", key, before, after),
        };
        let remaining = |ends: Option<Instant>| ends.map(|end| end.saturating_duration_since(now));
        for (key, (value, ends)) in &self.0 {
            let (old, lifetime) = (current.get(key, now), remaining(*ends));
            let has_same_end = |old: ActiveSetting<'_>| match (remaining(old.expires), lifetime) {
                (Some(old), Some(new)) => old.abs_diff(new) < END_TOLERANCE,
                (old, new) => old == new,
            };
            if !old.is_some_and(|old| old.value == value && has_same_end(old)) {
                count(key, old.is_some(), true);
                edits.push(Edit {
                    key: key.clone(),
                    value: Some(value.clone()),
                    lifetime,
                    is_amendment: false,
                });
            }
        }
        for old in public(current, now).filter(|old| !self.0.contains_key(old.key)) {
            count(old.key, true, false);
            edits.push(Edit::delete(old.key.to_owned()));
        }
        edits
    }
}

impl BackupSetting {
    /// Checks the limits of the store. Returns the time from `now` until the setting ends, which is zero
    /// if it has ended.
    fn check(&self, now: SystemTime) -> Result<Option<Duration>, String> {
        if self.key.len() > MAX_KEY_BYTES || self.value.len() > MAX_VALUE_BYTES {
            return Err(format!(
                "a key can have {MAX_KEY_BYTES} bytes, and a value {MAX_VALUE_BYTES}"
            ));
        } else if self.key.starts_with(PRIVATE_PREFIX) {
            return Err("a backup cannot contain the password or a login".to_owned());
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

/// Parses a time in the format of RFC 3339, with any offset from UTC.
fn parse_time(text: &str) -> Option<SystemTime> {
    text.parse::<jiff::Timestamp>().ok().map(SystemTime::from)
}

fn public(settings: &SettingsSnapshot, now: Instant) -> impl Iterator<Item = ActiveSetting<'_>> {
    settings
        .active(now)
        .filter(|setting| !setting.key.starts_with(PRIVATE_PREFIX))
}
