//! The state of the copies that `etcd` directives serve.

use portolan_etcd::EtcdStatus;
use serde::{Deserialize, Serialize};

use crate::active::ActiveConfigSnapshot;
use crate::api::RecordSourceItem;
use crate::text::{count, format_timestamp};

/// The state of the copy of one path in etcd.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
    pub(crate) fn brief(&self) -> String {
        match self.current {
            true => count(self.keys, "key"),
            false => format!("unreachable, {}", count(self.keys, "key")),
        }
    }

    /// Describes the copy in a few sentences.
    pub(crate) fn summary(&self) -> String {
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

/// Returns the state of each copy, for the server's status.
pub(crate) fn items(layout: &ActiveConfigSnapshot) -> Vec<EtcdSourceItem> {
    let items = statuses(layout).into_iter().map(|status| EtcdSourceItem {
        current: status.is_current(),
        name: status.name,
        endpoint: status.endpoint,
        revision: status.revision,
        keys: status.keys,
        skipped_keys: status.skipped_keys,
        last_contact: status.last_contact.map(format_timestamp),
        last_error: status.last_error,
    });
    items.collect()
}

/// Returns a source list entry for each copy. Each valid key counts as a name.
pub(crate) fn sources(layout: &ActiveConfigSnapshot) -> Vec<RecordSourceItem> {
    let items = statuses(layout).into_iter().map(|status| RecordSourceItem {
        kind: "etcd".to_owned(),
        state: if status.is_current() {
            "connected"
        } else {
            "away"
        }
        .to_owned(),
        names: status.keys - status.skipped_keys,
        since: status.failing_since.map(format_timestamp),
        problem: status.failing_since.and(status.last_error),
        name: status.name,
    });
    items.collect()
}

/// Returns the states of all copies. One that several directives share appears once.
pub(crate) fn statuses(layout: &ActiveConfigSnapshot) -> Vec<EtcdStatus> {
    let directives = layout.blocks.iter().flat_map(|block| &block.etcd);
    let mut statuses: Vec<EtcdStatus> = directives.map(|etcd| etcd.status()).collect();
    statuses.sort_by(|a, b| (&a.name, a.is_current()).cmp(&(&b.name, b.is_current())));
    statuses.dedup_by(|later, first| later.name == first.name);
    statuses
}
