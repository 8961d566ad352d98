//! The file in the state directory that says that this host has seen a zone in etcd.
//!
//! Without it, a host that starts after etcd has lost its data would take the zone for a new one.
//! It would apply the seed file again, and send the result to the secondaries.

use std::fs::DirBuilder;
use std::io::{self, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use portolan_proto::Name;
use portolan_runtime::Tasks;
use portolan_state::{FileReplacement, StateDirectory};
use serde::{Deserialize, Serialize};

use crate::PLUGIN;
use crate::directive::EtcdStoreSettings;
use crate::store::blocking;
use crate::store::embedded::default_path;

/// The version of the file's format.
const VERSION: u32 = 1;

/// The time between attempts to write the file.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// The maximum number of characters of the store's path in the name of the file.
const MAX_PATH_CHARACTERS: usize = 40;

/// A marker that shows that this host has seen the zone below one path, at any endpoint.
pub(super) struct ZoneMarker {
    /// The file, unless there is no state directory.
    path: Option<PathBuf>,
    store: MarkedStore,
    is_set: bool,
    state_directory: StateDirectory,
    tasks: Tasks,
}

/// The content of the file, in JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct MarkedStore {
    version: u32,
    path: String,
}

impl ZoneMarker {
    pub(super) fn new(
        apex: &Name,
        settings: &EtcdStoreSettings,
        state_directory: StateDirectory,
        tasks: Tasks,
    ) -> Self {
        let letters: String = settings
            .path
            .chars()
            .filter(char::is_ascii_alphanumeric)
            .take(MAX_PATH_CHARACTERS)
            .collect();
        let path = state_directory
            .path()
            .map(|root| default_path(root, apex).with_extension(format!("{letters}.etcd")));
        Self {
            path,
            store: MarkedStore {
                version: VERSION,
                path: settings.path.clone(),
            },
            is_set: false,
            state_directory,
            tasks,
        }
    }

    pub(super) fn is_set(&self) -> bool {
        self.is_set
    }

    /// Reads the file.
    pub(super) async fn load(&mut self) {
        if let Some(path) = &self.path
            && let Ok(json) = tokio::fs::read(path).await
            && let Ok(marked) = serde_json::from_slice::<MarkedStore>(&json)
        {
            self.is_set |= marked == self.store;
        }
    }

    /// Records that the zone exists, and writes the file in the background.
    pub(super) fn set(&mut self) {
        if self.is_set {
            return;
        }
        self.is_set = true;
        let Some(path) = self.path.clone() else {
            return;
        };
        let store = self.store.clone();
        let state_directory = self.state_directory.clone();
        self.tasks.spawn(async move {
            state_directory.wait_for_final_user().await;
            let write = || {
                let store = store.clone();
                let path = path.clone();
                blocking(move || store.write(&path))
            };
            if let Ok(Err(error)) = write().await {
                tracing::warn!(
                    plugin = PLUGIN,
                    path = %path.display(),
                    %error,
                    "cannot write the zone's marker file"
                );
                while matches!(write().await, Ok(Err(_))) {
                    tokio::time::sleep(RETRY_INTERVAL).await;
                }
            }
        });
    }
}

impl MarkedStore {
    fn write(&self, path: &Path) -> io::Result<()> {
        let directory = path.parent().unwrap_or(path);
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(directory)?;
        let replacement = FileReplacement::create(path.with_added_extension("new"), 0o600)?;
        replacement.file().write_all(&serde_json::to_vec(self)?)?;
        replacement.commit(path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_of_version_1_names_the_path_of_the_store() {
        let sample = include_str!("../../../tests/marker-v1.etcd");
        let marked: MarkedStore = serde_json::from_str(sample).unwrap();
        assert_eq!((marked.version, &*marked.path), (VERSION, "/portolan"));
    }
}
