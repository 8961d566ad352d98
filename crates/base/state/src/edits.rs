//! The changes of one atomic update of the settings.

use std::time::Duration;

use crate::entry::{SettingRecord, milliseconds};

/// The changes that one [update](crate::SharedSettings::update) makes together.
#[derive(Debug)]
pub struct SettingEdits {
    /// A deletion without a key, which names the author and the member.
    template: SettingRecord,
    edits: Vec<SettingEdit>,
}

/// One change. It is much smaller than its record, and a restore makes up to 140,000.
#[derive(Debug)]
struct SettingEdit {
    key: Box<str>,
    value: Option<Box<str>>,
    timing: Option<Box<EditTiming>>,
}

#[derive(Debug, Default, PartialEq, Eq)]
struct EditTiming {
    lifetime: Option<Duration>,
    is_amendment: bool,
    as_of: Option<u64>,
}

impl SettingEdits {
    pub(crate) fn new(template: SettingRecord) -> Self {
        Self {
            template,
            edits: Vec::new(),
        }
    }

    /// Returns whether any edit sets a value.
    pub(crate) fn sets_any(&self) -> bool {
        self.edits.iter().any(|edit| edit.value.is_some())
    }

    /// Sets a value, which ends after `lifetime` if there is one.
    pub fn set(&mut self, key: String, value: impl Into<String>, lifetime: Option<Duration>) {
        self.push(
            key,
            Some(value.into()),
            EditTiming {
                lifetime,
                ..EditTiming::default()
            },
        );
    }

    /// Deletes a value, if there is one.
    pub fn delete(&mut self, key: String) {
        self.push(key, None, EditTiming::default());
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
        self.push(
            key,
            value,
            EditTiming {
                lifetime,
                is_amendment: true,
                as_of,
            },
        );
    }

    /// Iterates over the records of the changes, which have no versions yet.
    pub(crate) fn into_records(self) -> impl Iterator<Item = SettingRecord> {
        self.edits.into_iter().map(move |edit| {
            let timing = edit.timing.unwrap_or_default();
            let lifetime_ms = timing.lifetime.map(milliseconds);
            SettingRecord {
                key: edit.key.into(),
                value: edit.value.map(String::from),
                lifetime_ms,
                remaining_ms: lifetime_ms,
                first_version: timing.as_of,
                // The store fills in the checksum.
                amends: timing.is_amendment.then_some(0),
                ..self.template.clone()
            }
        })
    }

    fn push(&mut self, key: String, value: Option<String>, timing: EditTiming) {
        self.edits.push(SettingEdit {
            key: key.into(),
            value: value.map(String::into_boxed_str),
            timing: (timing != EditTiming::default()).then(|| Box::new(timing)),
        });
    }
}
