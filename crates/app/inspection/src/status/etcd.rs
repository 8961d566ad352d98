//! The field `etcd` of the status.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::text::count;

/// The state of the copy of one path in etcd.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "EtcdSource")]
pub struct EtcdSourceItem {
    /// The path and the configured endpoints.
    pub name: String,
    /// Whether the copy has been loaded and is kept current.
    pub current: bool,
    /// The URL of the member that responded last.
    pub endpoint: Option<String>,
    /// The revision of the copy; `None` before the first load.
    pub revision: Option<i64>,
    /// The number of keys, including the skipped ones.
    pub keys: usize,
    /// The number of keys with an invalid name or value.
    pub skipped_keys: usize,
    /// The time of the last response from etcd, in UTC.
    pub last_contact: Option<String>,
    /// The most recent error. It remains after the connection has recovered.
    pub last_error: Option<String>,
}

impl EtcdSourceItem {
    /// Describes the copy in a few words, for the list of sources.
    pub fn brief(&self) -> String {
        if self.current {
            count(self.keys, "key")
        } else {
            format!("unreachable, {}", count(self.keys, "key"))
        }
    }

    /// Describes the copy in a few sentences.
    pub fn summary(&self) -> String {
        let keys = count(self.keys, "key");
        let mut text = match (self.revision, self.skipped_keys) {
            (None, _) => "not read yet.".to_owned(),
            (Some(revision), 0) => format!("{keys} at revision {revision}."),
            (Some(revision), skipped) => {
                format!("{keys} at revision {revision}, {skipped} skipped.")
            }
        };
        if let (Some(endpoint), Some(time)) = (&self.endpoint, &self.last_contact) {
            text += &format!(" Last contact with {endpoint} at {time}.");
        }
        if let Some(error) = &self.last_error {
            let since = if self.current { " (resolved)" } else { "" };
            text += &format!(" Last error{since}: {error}");
        }
        text
    }
}
