//! Saves, checks and compares the settings of a backup.

use std::time::Duration;

use portolan_runtime::clock::{now, wall_time};
use portolan_state::{
    ActiveSetting, MAX_KEY_BYTES, MAX_LIFETIME, MAX_SETTINGS, MAX_VALUE_BYTES, SettingEdits,
    SettingsError, SettingsSnapshot,
};

use super::{Backup, BackupSetting, RestoreReport, SettingKind, invalid_entry};
use crate::http::error::RequestError;
use crate::password::PRIVATE_PREFIX;
use crate::text::format_timestamp;

/// The difference up to which two ends count as the same. A file has only whole seconds.
const END_TOLERANCE: Duration = Duration::from_secs(2);

/// Returns the settings that belong into a backup.
pub(super) fn save(settings: &SettingsSnapshot) -> Vec<BackupSetting> {
    let saved = public(settings).map(|setting| BackupSetting {
        key: setting.key.to_owned(),
        value: setting.value.to_owned(),
        ends: remaining(&setting).map(|it| format_timestamp(wall_time() + it)),
    });
    saved.collect()
}

/// Checks each setting of a backup, and that they fit beside the password and the logins.
pub(super) fn check(
    backup: &Backup,
    kinds: &[SettingKind],
    current: &SettingsSnapshot,
) -> Result<(), RequestError> {
    let mut previous = None;
    for setting in &backup.settings {
        if previous.replace(&setting.key) == Some(&setting.key) {
            return Err(invalid_entry(&setting.key, "the file has it twice"));
        }
        setting
            .check(backup, kinds)
            .map_err(|cause| invalid_entry(&setting.key, cause))?;
    }
    match backup.settings.len() + current.below(PRIVATE_PREFIX, now()).count() > MAX_SETTINGS {
        true => Err(SettingsError::TooMany {
            limit: MAX_SETTINGS,
        }
        .into()),
        false => Ok(()),
    }
}

/// Counts the differences between the `current` settings and a checked backup in `report`, and adds
/// the `edits` that remove them.
pub(super) fn compare(
    backup: &Backup,
    kinds: &[SettingKind],
    current: &SettingsSnapshot,
    report: &mut RestoreReport,
    mut edits: Option<&mut SettingEdits>,
) {
    let mut count = |key: &str, before, after| match kind_of(key, kinds) {
        Some((kind, name)) => report.count(kind.label, name, before, after),
        None => report.count("Other settings", key, before, after),
    };
    let has_ended = |it: &BackupSetting| it.lifetime(backup) == Ok(Some(Duration::ZERO));
    let wanted = Vec::from_iter(backup.settings.iter().filter(|it| !has_ended(it)));
    for setting in &wanted {
        let (old, lifetime) = (
            current.get(&setting.key, now()),
            setting.lifetime(backup).unwrap_or_default(),
        );
        let has_same_end = |old| match (remaining(&old), lifetime) {
            (Some(old), Some(new)) => old.abs_diff(new) < END_TOLERANCE,
            (old, new) => old == new,
        };
        if !old.is_some_and(|old| old.value == setting.value && has_same_end(old)) {
            count(&setting.key, old.is_some(), true);
            if let Some(edits) = &mut edits {
                edits.set(setting.key.clone(), &setting.value, lifetime);
            }
        }
    }
    for old in public(current) {
        if wanted.binary_search_by_key(&old.key, |it| &it.key).is_err() {
            count(old.key, true, false);
            if let Some(edits) = &mut edits {
                edits.delete(old.key.to_owned());
            }
        }
    }
}

impl BackupSetting {
    fn check(&self, backup: &Backup, kinds: &[SettingKind]) -> Result<(), String> {
        if self.key.len() > MAX_KEY_BYTES || self.value.len() > MAX_VALUE_BYTES {
            return Err(format!(
                "a key can have {MAX_KEY_BYTES} bytes, and a value {MAX_VALUE_BYTES}"
            ));
        } else if self.key.starts_with(PRIVATE_PREFIX) {
            return Err("a backup cannot contain the password or a login".to_owned());
        } else if self.lifetime(backup)? > Some(MAX_LIFETIME) {
            return Err("it ends in more than a year, by this host's clock".to_owned());
        }
        let (kind, name) = kind_of(&self.key, kinds).ok_or("this release has no such setting")?;
        (kind.check)(name, &self.value)
    }

    /// Returns the time until a temporary setting ends, which is zero if it has ended.
    fn lifetime(&self, backup: &Backup) -> Result<Option<Duration>, &'static str> {
        let end = self
            .ends
            .as_deref()
            .map(humantime::parse_rfc3339)
            .transpose();
        let end = end.map_err(|_| "its end is not a time such as 2030-01-31T18:00:00Z")?;
        Ok(end.map(|end| {
            // A clock that is behind must not lengthen a pause.
            let created = backup
                .created
                .as_deref()
                .and_then(|time| humantime::parse_rfc3339(time).ok());
            end.duration_since(created.into_iter().fold(wall_time(), Ord::max))
                .unwrap_or_default()
        }))
    }
}

fn kind_of<'a>(key: &'a str, kinds: &[SettingKind]) -> Option<(SettingKind, &'a str)> {
    kinds
        .iter()
        .find_map(|kind| Some((*kind, key.strip_prefix(kind.prefix)?)))
}

fn public(settings: &SettingsSnapshot) -> impl Iterator<Item = ActiveSetting<'_>> {
    settings
        .active(now())
        .filter(|it| !it.key.starts_with(PRIVATE_PREFIX))
}

fn remaining(setting: &ActiveSetting<'_>) -> Option<Duration> {
    setting
        .expires
        .map(|end| end.saturating_duration_since(now()))
}
