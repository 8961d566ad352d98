//! The handle through which the settings are read and changed.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use portolan_runtime::clock::now;
use tokio::sync::{Mutex, watch};

use crate::directory::StateDirectory;
use crate::entry::{MAX_NAME_BYTES, SettingEntry, SettingRecord, milliseconds};
use crate::error::SettingsError;
use crate::snapshot::SettingsSnapshot;
use crate::store::SettingsStore;

/// A last-writer-wins map from keys to small values, which is stored in the state directory and
/// shared with the members of a cluster. Clones share the same state.
///
/// The map is empty and refuses changes until it is [opened](Self::open).
#[derive(Clone, Debug)]
pub struct SharedSettings(Arc<SharedSettingsInner>);

#[derive(Debug)]
struct SharedSettingsInner {
    directory: StateDirectory,
    snapshot: watch::Sender<Arc<SettingsSnapshot>>,
    /// The writer, or `None` until the settings are opened.
    store: Arc<Mutex<Option<SettingsStore>>>,
    is_open: watch::Sender<bool>,
    member_name: ArcSwap<String>,
}

/// A new value for a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SettingChange {
    /// The key, of at most [`MAX_KEY_BYTES`](crate::MAX_KEY_BYTES).
    pub key: String,
    /// The value, of at most [`MAX_VALUE_BYTES`](crate::MAX_VALUE_BYTES).
    pub value: String,
    /// The time after which the setting ends, at most [`MAX_LIFETIME`](crate::MAX_LIFETIME).
    pub lifetime: Option<Duration>,
    /// The user or token that makes the change. A long name is truncated.
    pub author: String,
}

impl SharedSettings {
    /// Creates the settings of `directory`, without opening them.
    pub fn new(directory: StateDirectory) -> Self {
        Self(Arc::new(SharedSettingsInner {
            directory,
            snapshot: watch::Sender::default(),
            store: Arc::default(),
            is_open: watch::Sender::new(false),
            member_name: ArcSwap::default(),
        }))
    }

    /// Loads the stored settings, unless that has been done. Call it while building each
    /// configuration that uses them. A failure raises a problem.
    ///
    /// While the directory [is held](StateDirectory::is_held), this returns at once, and must be
    /// called again later. Subscribers then get the stored settings as a change.
    pub async fn open(&self) {
        if self.0.directory.is_held() {
            return;
        }
        let mut store = Arc::clone(&self.0.store).lock_owned().await;
        let inner = Arc::clone(&self.0);
        let opened = tokio::task::spawn_blocking(move || {
            if store.is_none() {
                let directory = inner.directory.prepare(None);
                let published = inner.snapshot.clone();
                *store = Some(SettingsStore::open(directory.as_deref(), published));
                inner.is_open.send_replace(true);
            }
        });
        // The task fails only if the runtime is shutting down.
        drop(opened.await);
    }

    /// Closes the database and ends the sharing, because the configuration no longer uses the
    /// settings. They stay in memory for the next call of [`open`](Self::open).
    pub async fn close(&self) {
        if let Some(store) = self.0.store.lock().await.take() {
            self.0.is_open.send_replace(false);
            drop(tokio::task::spawn_blocking(move || drop(store)).await);
        }
    }

    /// Returns the current settings.
    pub fn snapshot(&self) -> Arc<SettingsSnapshot> {
        Arc::clone(&self.0.snapshot.borrow())
    }

    /// Returns a receiver that sees every new snapshot, whichever member made the change.
    pub fn subscribe(&self) -> watch::Receiver<Arc<SettingsSnapshot>> {
        self.0.snapshot.subscribe()
    }

    /// Sets a value. On success, the change is on the disk and in the current snapshot.
    ///
    /// # Errors
    ///
    /// Fails without any effect if the change exceeds a limit or cannot be stored.
    pub async fn set(&self, change: SettingChange) -> Result<(), SettingsError> {
        let lifetime_ms = change.lifetime.map(milliseconds);
        let record = SettingRecord {
            value: Some(change.value),
            lifetime_ms,
            remaining_ms: lifetime_ms,
            ..self.tombstone(&change.key, &change.author)
        };
        self.with_store(|store| store.change(record)).await??;
        Ok(())
    }

    /// Deletes a value, and returns whether there was one. On success, the change is on the disk
    /// and in the current snapshot.
    ///
    /// # Errors
    ///
    /// Fails without any effect if the change cannot be stored.
    pub async fn delete(&self, key: &str, author: &str) -> Result<bool, SettingsError> {
        let record = self.tombstone(key, author);
        self.with_store(|store| store.change(record)).await?
    }

    /// Merges entries from another member, and returns the number of keys that have changed.
    /// Entries that exceed a limit are ignored.
    ///
    /// # Errors
    ///
    /// Fails if the settings are not open.
    pub async fn merge(&self, records: Vec<SettingRecord>) -> Result<usize, SettingsError> {
        let received_at = now();
        self.with_store(move |store| {
            let valid = records.into_iter().filter(|it| it.validate().is_ok());
            let entries = valid.map(|record| SettingEntry::new(record, false, received_at));
            store.merge(entries.collect())
        })
        .await
    }

    /// Returns a receiver that is `true` while the settings are open.
    pub fn opened(&self) -> watch::Receiver<bool> {
        self.0.is_open.subscribe()
    }

    /// Sets the name of this cluster member, which breaks ties between concurrent changes.
    pub fn set_member_name(&self, name: &str) {
        self.0.member_name.store(Arc::new(truncated(name)));
    }

    /// Returns the record of a deletion by this member. The store assigns the version.
    fn tombstone(&self, key: &str, author: &str) -> SettingRecord {
        SettingRecord {
            key: key.to_owned(),
            member: String::clone(&self.0.member_name.load()),
            author: truncated(author),
            ..SettingRecord::default()
        }
    }

    /// Runs `work` on a blocking thread, after all earlier work. Once it has begun, it runs to the
    /// end even if the caller stops waiting.
    async fn with_store<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut SettingsStore) -> T + Send + 'static,
    ) -> Result<T, SettingsError> {
        let mut store = Arc::clone(&self.0.store).lock_owned().await;
        let done = tokio::task::spawn_blocking(move || store.as_mut().map(work));
        done.await.ok().flatten().ok_or(SettingsError::NotOpen)
    }
}

fn truncated(name: &str) -> String {
    let end = name.floor_char_boundary(MAX_NAME_BYTES);
    name.get(..end).unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests;
