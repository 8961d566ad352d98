//! The changes of one atomic update of the settings.

use std::time::Duration;

use crate::entry::{SettingRecord, milliseconds};

/// The changes that one [update](crate::SharedSettings::update) makes together.
#[derive(Debug)]
pub struct SettingEdits {
    /// A deletion without a key, which names the author and the member.
    template: SettingRecord,
    pub(crate) records: Vec<SettingRecord>,
}

impl SettingEdits {
    pub(crate) fn new(template: SettingRecord) -> Self {
        Self {
            template,
            records: Vec::new(),
        }
    }

    /// Sets a value, which ends after `lifetime` if there is one.
    pub fn set(&mut self, key: String, value: impl Into<String>, lifetime: Option<Duration>) {
        let lifetime_ms = lifetime.map(milliseconds);
        self.records.push(SettingRecord {
            key,
            value: Some(value.into()),
            lifetime_ms,
            remaining_ms: lifetime_ms,
            ..self.template.clone()
        });
    }

    /// Deletes a value, if there is one.
    pub fn delete(&mut self, key: String) {
        self.records.push(SettingRecord {
            key,
            ..self.template.clone()
        });
    }

    /// Like [`Self::set`] or [`Self::delete`], for an edit that no person has asked for. It loses against
    /// any later change on another member, because it counts as made at the [version](crate::ActiveSetting::version)
    /// `as_of`, or else together with the entry that it replaces.
    pub fn amend(
        &mut self,
        key: String,
        value: Option<String>,
        lifetime: Option<Duration>,
        as_of: Option<u64>,
    ) {
        let lifetime_ms = lifetime.map(milliseconds);
        self.records.push(SettingRecord {
            key,
            value,
            lifetime_ms,
            remaining_ms: lifetime_ms,
            first_version: as_of,
            // The store fills in the checksum.
            amends: Some(0),
            ..self.template.clone()
        });
    }
}
