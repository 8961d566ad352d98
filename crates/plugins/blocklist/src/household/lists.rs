//! The lists that people add at run time. The key `block/list/NAME` has [`ListSettings`] in JSON.

use std::sync::Arc;
use std::time::Instant;

use portolan_state::{SettingEdits, SettingsSnapshot};
use serde::{Deserialize, Serialize};

use crate::list::RunningList;
use crate::location::{ListLocation, ListUrl};

/// A list in the settings.
#[derive(Debug)]
pub(crate) struct AddedList {
    pub(crate) name: Arc<str>,
    pub(crate) settings: ListSettings,
    /// The location, which is never a local file.
    pub(crate) location: ListLocation,
    /// The list with its task, or `None` while it is disabled.
    pub(crate) running: Option<Arc<RunningList>>,
}

/// The stored form of a list.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ListSettings {
    pub url: String,
    pub is_allowlist: bool,
    /// The groups to which the list applies; empty for all that filter.
    pub groups: Vec<String>,
    pub is_disabled: bool,
}

pub const MAX_LISTS: usize = 200;

const PREFIX: &str = "block/list/";

impl AddedList {
    /// Reads the lists, and starts those that are enabled.
    pub(super) fn start_all(
        settings: &SettingsSnapshot,
        now: Instant,
        mut run: impl FnMut(&ListLocation) -> Arc<RunningList>,
    ) -> Vec<Self> {
        let start = |(name, settings): (&str, ListSettings)| {
            let location = settings.location()?;
            Some(Self {
                name: name.into(),
                running: (!settings.is_disabled).then(|| run(&location)),
                settings,
                location,
            })
        };
        ListSettings::all(settings, now).filter_map(start).collect()
    }
}

impl ListSettings {
    /// Iterates over the stored lists with their names.
    pub(crate) fn all(
        settings: &SettingsSnapshot,
        now: Instant,
    ) -> impl Iterator<Item = (&str, Self)> {
        let lists = settings.below(PREFIX, now);
        lists.filter_map(|(name, it)| Some((name, serde_json::from_str(it.value).ok()?)))
    }

    pub(crate) fn applies_to(&self, group: &str) -> bool {
        !self.is_disabled
            && (self.groups.is_empty() || self.groups.iter().any(|name| name == group))
    }

    pub(crate) fn location(&self) -> Option<ListLocation> {
        ListUrl::parse(&self.url).ok().map(ListLocation::Url)
    }

    pub(crate) fn store(&self, name: &str, edits: &mut SettingEdits) {
        edits.set_json(format!("{PREFIX}{name}"), self);
    }

    pub(crate) fn delete(name: &str, edits: &mut SettingEdits) {
        edits.delete(format!("{PREFIX}{name}"));
    }
}
