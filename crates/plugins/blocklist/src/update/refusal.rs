//! Remembers across restarts why the new version of a list is refused.

use std::path::Path;
use std::sync::Arc;

use portolan_household::ListUrl;
use portolan_state::{RecoveryFile, StateDirectory};
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;

/// The refusals of one list, with the file that keeps them.
pub(super) struct RefusalStore {
    pub(super) current: Refusals,
    file: Arc<RecoveryFile<Refusals>>,
}

/// The reasons why new versions of a list were refused. An accepted version clears them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Refusals {
    /// The Unix time at which the list was first found to have shrunk.
    pub(super) shrunk_since: Option<u64>,
    pub(super) excessive: Option<ExcessiveVersion>,
}

/// A version that would have blocked `blocked` of the `asked` domains that clients used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ExcessiveVersion {
    /// The number of its rules. Unlike a checksum, that survives a new date in its header.
    pub(super) rules: usize,
    pub(super) blocked: usize,
    pub(super) asked: usize,
}

impl RefusalStore {
    /// Creates the store, without reading its file.
    pub(super) fn new(directory: &StateDirectory, url: &ListUrl) -> Self {
        Self {
            current: Refusals::default(),
            file: Arc::new(file_of(directory, url)),
        }
    }

    pub(super) async fn load(&mut self) {
        let file = Arc::clone(&self.file);
        let stored = spawn_blocking(move || file.read()).await;
        self.current = stored.ok().flatten().unwrap_or_default();
    }

    pub(super) async fn set(&mut self, refusals: Refusals) {
        if std::mem::replace(&mut self.current, refusals) == refusals {
            return;
        }
        let file = Arc::clone(&self.file);
        // The other stores report a disk that cannot be written.
        let store = move || {
            if refusals == Refusals::default() {
                file.remove();
            } else {
                drop(file.write(&refusals));
            }
        };
        drop(spawn_blocking(store).await);
    }
}

/// Deletes the refusals of a list that has been removed. This blocks.
pub(crate) fn forget_refusals(directory: &StateDirectory, url: &ListUrl) {
    file_of(directory, url).remove();
}

fn file_of(directory: &StateDirectory, url: &ListUrl) -> RecoveryFile<Refusals> {
    let digest = url.copy_in(Path::new("")).with_extension("");
    RecoveryFile::new(directory, &format!("refused-{}", digest.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_of_version_1_is_read() {
        let samples =
            StateDirectory::new(Some(Path::new(env!("CARGO_MANIFEST_DIR")).join("samples")));
        let excessive = ExcessiveVersion {
            rules: 501,
            blocked: 50,
            asked: 51,
        };
        let expected = Refusals {
            shrunk_since: Some(1_798_761_600),
            excessive: Some(excessive),
        };
        assert_eq!(
            RecoveryFile::new(&samples, "refused-sample").read(),
            Some(expected)
        );
    }
}
