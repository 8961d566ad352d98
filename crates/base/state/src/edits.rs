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
}
