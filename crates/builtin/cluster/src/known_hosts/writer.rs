//! A file in `recovery` that follows a value without delaying the cluster's task.

use std::sync::Arc;
use std::time::Duration;

use portolan_state::{RecoveryFile, StateDirectory};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio_util::task::AbortOnDropHandle;

use crate::problems::PLUGIN;

/// A value, and the task that writes its changes to a file.
pub(super) struct BackgroundFile<T> {
    content: watch::Sender<T>,
    _writer: AbortOnDropHandle<()>,
}

/// The shortest time between two writes.
const WRITE_INTERVAL: Duration = Duration::from_millis(500);

const RETRY_INTERVAL: Duration = Duration::from_secs(10);

impl<T> BackgroundFile<T>
where
    T: Clone + Default + PartialEq + Serialize + DeserializeOwned + Send + Sync + 'static,
{
    /// Reads the file. One that is missing or damaged has the default value.
    pub(super) async fn open(directory: &StateDirectory, name: &str) -> Self {
        let file = Arc::new(RecoveryFile::<T>::new(directory, name));
        let reader = Arc::clone(&file);
        let stored = spawn_blocking(move || reader.read()).await.ok().flatten();
        let (content, changes) = watch::channel(stored.unwrap_or_default());
        let writer = Self::write_changes(directory.clone(), file, changes);
        Self {
            content,
            _writer: AbortOnDropHandle::new(tokio::runtime::Handle::current().spawn(writer)),
        }
    }

    pub(super) fn content(&self) -> T {
        self.content.borrow().clone()
    }

    /// Has the file written, if `content` is new.
    pub(super) fn save(&self, content: T) {
        self.content
            .send_if_modified(|saved| std::mem::replace(saved, content) != *saved);
    }

    async fn write_changes(
        directory: StateDirectory,
        file: Arc<RecoveryFile<T>>,
        mut changes: watch::Receiver<T>,
    ) {
        directory.wait_for_final_user().await;
        while file.path().is_some() && changes.changed().await.is_ok() {
            let file = Arc::clone(&file);
            let content = changes.borrow_and_update().clone();
            // A cluster works without the file, so a failure is not a problem.
            if let Ok(Err(error)) = spawn_blocking(move || file.write(&content)).await {
                tracing::debug!(plugin = PLUGIN, %error, "cannot store the known hosts");
                changes.mark_changed();
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
            tokio::time::sleep(WRITE_INTERVAL).await;
        }
    }
}
