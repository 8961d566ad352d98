//! The clients that people name at run time. The key `client/NAME` has a [`StoredClient`] in JSON.

use std::time::Instant;

use portolan_clients::{ClientId, ClientName, ClientNameRule};
use portolan_state::{SettingEdits, SettingsSnapshot};
use serde::{Deserialize, Serialize};

/// A client with a name and a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedClient {
    pub name: ClientName,
    /// The IDs, which are empty if the configuration or a container gives the name.
    pub ids: Vec<ClientId>,
    pub group: ClientName,
}

#[derive(Serialize, Deserialize)]
struct StoredClient {
    ids: Vec<String>,
    group: String,
}

pub const MAX_CLIENTS: usize = 2_000;

/// The maximum number of IDs of a client, all of which must fit into one setting.
pub const MAX_IDS: usize = 16;

const PREFIX: &str = "client/";

impl NamedClient {
    pub fn all(settings: &SettingsSnapshot, now: Instant) -> impl Iterator<Item = Self> {
        settings.below(PREFIX, now).filter_map(|(name, setting)| {
            let stored: StoredClient = serde_json::from_str(setting.value).ok()?;
            Some(Self {
                name: ClientName::parse(name)?,
                ids: stored
                    .ids
                    .iter()
                    .filter_map(|id| ClientId::parse(id))
                    .collect(),
                group: ClientName::parse(&stored.group)?,
            })
        })
    }

    pub fn store(&self, edits: &mut SettingEdits) {
        let stored = StoredClient {
            ids: self.ids.iter().map(ToString::to_string).collect(),
            group: self.group.to_string(),
        };
        edits.set_json(format!("{PREFIX}{}", self.name), &stored);
    }

    pub fn delete(name: ClientName, edits: &mut SettingEdits) {
        edits.delete(format!("{PREFIX}{name}"));
    }

    /// Returns the client's entry for the directory of clients, if it has IDs.
    pub fn name_rule(&self) -> Option<ClientNameRule> {
        (!self.ids.is_empty()).then(|| ClientNameRule {
            name: self.name,
            ids: self.ids.clone(),
        })
    }
}
