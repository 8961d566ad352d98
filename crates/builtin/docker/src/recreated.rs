//! Remembers the labels and variables that recreated containers have from earlier images.
//!
//! Portainer's Recreate renames a container from `NAME` to `NAME-old`, and creates `NAME` with its whole
//! configuration. The engine then reports what the old image has brought as the new container's own.
//!
//! No other replacement counts as a copy. Compose and `docker run` pass only what the user has set, which
//! may be a label that has just been moved out of a Dockerfile.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::timeout;

use crate::facts::ContainerId;
use crate::facts::image::ImageDefaults;

/// The recreated containers of one engine. Clones share them, so they outlive a reload.
#[derive(Clone, Debug, Default)]
pub struct RecreatedContainers(watch::Sender<RecreationState>);

#[derive(Debug, Default)]
struct RecreationState {
    /// Whether the state directory has yet to be read.
    awaits_store: bool,
    /// The labels and variables that each recreated container may have from earlier images.
    copied: BTreeMap<ContainerId, ImageDefaults>,
    /// The inherited labels and variables of each container that was renamed to `NAME-old`, by `NAME`.
    /// They are not stored, so a change to them wakes no subscriber.
    vacated: BTreeMap<Arc<str>, ImageDefaults>,
}

/// The end of the name that Portainer gives a container which it is about to replace.
const OLD_SUFFIX: &str = "-old";

/// Maximum number of recreated containers, and of those that are being replaced.
const MAX_RECREATED: usize = 4_096;

/// The longest time that the first connection to the engine waits for the state directory.
const STORE_WAIT: Duration = Duration::from_secs(5);

impl RecreatedContainers {
    /// Creates the state for an engine that is not contacted until a [`NameStore`](crate::NameStore) has
    /// filled it. A label would otherwise count for a moment after each start, and might be published.
    pub fn awaiting_store() -> Self {
        Self(watch::Sender::new(RecreationState {
            awaits_store: true,
            ..RecreationState::default()
        }))
    }

    /// Adds the stored containers, unless that has happened before a reload.
    pub(crate) fn restore<'a>(&self, stored: impl Iterator<Item = (&'a str, &'a ImageDefaults)>) {
        self.0.send_modify(|state| {
            if std::mem::take(&mut state.awaits_store) {
                for (id, copied) in stored {
                    insert_within_limit(&mut state.copied, id.into(), copied.clone());
                }
            }
        });
    }

    pub(crate) async fn wait_until_restored(&self) {
        let mut state = self.0.subscribe();
        drop(timeout(STORE_WAIT, state.wait_for(|state| !state.awaits_store)).await);
    }

    /// Returns a future that completes when [`Self::all`] has changed after this call.
    pub(crate) fn next_change(&self) -> impl Future<Output = ()> {
        let mut state = self.0.subscribe();
        async move {
            // The sender lives as long as `self`.
            let _ = state.changed().await;
        }
    }

    /// Returns all recreated containers, each with what it may have from earlier images.
    pub(crate) fn all(&self) -> BTreeMap<ContainerId, ImageDefaults> {
        self.0.borrow().copied.clone()
    }

    /// Returns what a container may have from earlier images, if it was recreated.
    pub(crate) fn copied_to(&self, id: &str) -> Option<ImageDefaults> {
        self.0.borrow().copied.get(id).cloned()
    }

    /// Returns what the next new container that is called `name` may have from earlier images.
    pub(crate) fn waiting_for(&self, name: &str) -> Option<ImageDefaults> {
        self.0.borrow().vacated.get(name).cloned()
    }

    /// Records a new container, which succeeds the one that has made room for it.
    pub(crate) fn note_creation(&self, id: &ContainerId, name: &str) {
        self.0.send_if_modified(|state| {
            let Some(copied) = state.vacated.remove(name) else {
                return false;
            };
            insert_within_limit(&mut state.copied, Arc::clone(id), copied);
            true
        });
    }

    /// Records a rename. `inherited` returns what the container has from images.
    pub(crate) fn note_rename(
        &self,
        before: &Arc<str>,
        after: &str,
        inherited: impl FnOnce() -> ImageDefaults,
    ) {
        // Portainer restores the name if the replacement fails.
        self.end_vacancy(before);
        if after.strip_suffix(OLD_SUFFIX) != Some(before) {
            return;
        }
        let inherited = inherited();
        if inherited.count() > 0 {
            self.0.send_if_modified(|state| {
                insert_within_limit(&mut state.vacated, Arc::clone(before), inherited);
                false
            });
        }
    }

    /// Forgets a container that no longer exists.
    pub(crate) fn note_removal(&self, id: &str, name: &str) {
        self.end_vacancy(name);
        self.0
            .send_if_modified(|state| state.copied.remove(id).is_some());
    }

    /// Stops waiting for the successor of the container that was called `name`.
    fn end_vacancy(&self, name: &str) {
        if let Some(original) = name.strip_suffix(OLD_SUFFIX) {
            self.0.send_if_modified(|state| {
                state.vacated.remove(original);
                false
            });
        }
    }
}

fn insert_within_limit(
    map: &mut BTreeMap<Arc<str>, ImageDefaults>,
    key: Arc<str>,
    defaults: ImageDefaults,
) {
    if map.len() >= MAX_RECREATED {
        map.pop_first();
    }
    map.insert(key, defaults);
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_engine_waits_for_the_store_but_not_for_ever() {
        let recreated = RecreatedContainers::awaiting_store();
        assert!(recreated.wait_until_restored().now_or_never().is_none());
        recreated.wait_until_restored().await;

        recreated.restore(std::iter::empty());
        assert!(recreated.wait_until_restored().now_or_never().is_some());
    }

    #[test]
    fn the_number_of_containers_is_limited() {
        let ids: Vec<_> = (0..=MAX_RECREATED).map(|id| id.to_string()).collect();
        let defaults = ImageDefaults::default();
        let recreated = RecreatedContainers::awaiting_store();
        recreated.restore(ids.iter().map(|id| (id.as_str(), &defaults)));
        assert_eq!(recreated.all().len(), MAX_RECREATED);
    }
}
