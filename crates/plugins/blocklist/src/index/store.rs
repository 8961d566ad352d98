//! Keeps the index current for queries, and runs the lists that the settings name.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use portolan_clients::{ClientDirectory, ClientNameRule};
use portolan_console::this_moment;
use portolan_household::{Household, ListLocation};
use portolan_runtime::clock::now;
use portolan_state::SharedSettings;
use tokio::runtime::Handle;
use tokio::time::timeout_at;

use super::HouseholdIndex;
use crate::list::{DownloadSettings, ListPool};

/// The shared settings, and the [`HouseholdIndex`] that queries read.
#[derive(Debug)]
pub(crate) struct IndexStore {
    pub(crate) settings: SharedSettings,
    pub(crate) current: ArcSwap<HouseholdIndex>,
    pub(crate) clients: ClientDirectory,
    pub(crate) lists: ListPool,
    /// The runtime on which the tasks of lists run, whichever thread changes the settings.
    runtime: Handle,
    /// `None` while no server block filters queries. The lock is held while `current` is replaced, so
    /// that an older state cannot replace a newer one.
    active: Mutex<Option<ActiveInputs>>,
}

/// What the index needs of the active configuration.
#[derive(Debug)]
struct ActiveInputs {
    /// How the first `blocklist` directive downloads and stores lists.
    download: DownloadSettings,
    /// The lists that the configuration names itself, whose names and settings it decides.
    configured: Vec<ListLocation>,
}

/// The interval at which the time of day is compared with the monotonic clock.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The difference between the two clocks at which the schedules are computed again.
const MAX_CLOCK_DRIFT: Duration = Duration::from_secs(1);

/// The time after which the schedules are computed again in any case.
const MAX_AGE: Duration = Duration::from_hours(24);

impl IndexStore {
    pub(crate) fn new(settings: SharedSettings, clients: ClientDirectory, lists: ListPool) -> Self {
        Self {
            settings,
            current: ArcSwap::default(),
            clients,
            lists,
            runtime: Handle::current(),
            active: Mutex::default(),
        }
    }

    /// Opens the settings and returns their index, whose lists load their stored copies from
    /// `directory`. Unless the settings are in use already, nothing sees it before [`Self::activate`].
    pub(crate) async fn prepare(
        self: &Arc<Self>,
        directory: Option<PathBuf>,
    ) -> Arc<HouseholdIndex> {
        self.settings.open().await;
        let store = Arc::clone(self);
        let prepared = self.runtime.spawn_blocking(move || match store.rebuild() {
            true => store.current.load_full(),
            false => store.build(directory.as_ref()),
        });
        // The task fails only if the runtime is shutting down.
        prepared.await.unwrap_or_default()
    }

    /// Puts the settings into use, and lets their lists be downloaded, except for the `configured` ones.
    pub(crate) fn activate(
        &self,
        prepared: Option<Arc<HouseholdIndex>>,
        download: DownloadSettings,
        configured: Vec<ListLocation>,
    ) {
        let mut active = self.active.lock();
        if let Some(index) = prepared.filter(|_| active.is_none()) {
            self.publish(index);
        }
        active
            .insert(ActiveInputs {
                download,
                configured,
            })
            .set_up_lists(&self.current.load(), true);
    }

    /// Forgets the household, because no server block filters queries any more.
    pub(crate) fn deactivate(&self) {
        let mut active = self.active.lock();
        *active = None;
        self.publish(Arc::default());
    }

    /// Makes queries use the current settings.
    pub(crate) async fn refresh(self: &Arc<Self>) {
        let store = Arc::clone(self);
        // The task fails only if the runtime is shutting down.
        drop(self.runtime.spawn_blocking(move || store.rebuild()).await);
    }

    /// Follows the changes of other members and of the clock, and the ends of settings. Never returns.
    pub(crate) async fn follow(self: Arc<Self>) {
        let mut changes = self.settings.subscribe();
        loop {
            self.refresh().await;
            let deadline = {
                let index = self.current.load();
                let clock_check = index.is_timed.then(|| now() + CLOCK_CHECK_INTERVAL);
                clock_check
                    .into_iter()
                    .chain(index.household.next_end())
                    .min()
            };
            match deadline {
                Some(deadline) => drop(timeout_at(deadline.into(), changes.changed()).await),
                None => drop(changes.changed().await),
            }
        }
    }

    /// Replaces the index if it is out of date, and returns whether the settings are in use. Blocks.
    fn rebuild(&self) -> bool {
        let active = self.active.lock();
        let Some(inputs) = &*active else {
            return false;
        };
        let (previous, directory) = (self.current.load_full(), inputs.download.store.as_ref());
        let index = self.build(directory);
        if Arc::ptr_eq(&index, &previous) {
            return true;
        }
        inputs.set_up_lists(&index, false);
        self.publish(Arc::clone(&index));
        for list in previous.lists.iter().map(|list| &list.settings) {
            let is_kept = index.lists.iter().any(|kept| kept.settings.url == list.url);
            if !is_kept && !inputs.configured.contains(&list.location()) {
                self.lists.delete_copy(&list.location(), directory.cloned());
            }
        }
        true
    }

    /// Returns the index of the current settings, which may be the one in use. Blocks.
    fn build(&self, directory: Option<&PathBuf>) -> Arc<HouseholdIndex> {
        let (now, previous) = (this_moment(), self.current.load_full());
        let household = Household::of(&self.settings.snapshot(), now.instant);
        let age = now
            .instant
            .saturating_duration_since(previous.built.instant);
        let is_current = Arc::ptr_eq(&household, &previous.household)
            && age < MAX_AGE
            && (previous.built.time.clock + age).abs_diff(now.time.clock) < MAX_CLOCK_DRIFT
            && previous.built.time.remembered.is_some() == now.time.remembered.is_some();
        if is_current {
            return previous;
        }
        let run = |location: &ListLocation| self.lists.run(location, directory.cloned());
        Arc::new(HouseholdIndex::new(household, now, Some(&previous), run))
    }

    fn publish(&self, index: Arc<HouseholdIndex>) {
        let named = index
            .household
            .clients()
            .iter()
            .filter(|client| !client.ids.is_empty());
        let names = named.map(|client| ClientNameRule {
            name: client.name,
            ids: client.ids.clone(),
        });
        self.clients.set_shared_names(names.collect());
        self.current.store(index);
    }
}

impl ActiveInputs {
    /// Gives the lists their names and download settings. Sending the settings again makes a list
    /// retry a failed download, which only a new configuration justifies.
    fn set_up_lists(&self, index: &HouseholdIndex, is_new_configuration: bool) {
        for added in &index.lists {
            let list = added.running.as_ref().map(|running| &running.list);
            if let Some(list) = list.filter(|list| !self.configured.contains(&list.location)) {
                list.set_use(
                    added.settings.name.as_str().into(),
                    added.settings.is_allowlist,
                );
                if is_new_configuration || list.download_settings.borrow().is_none() {
                    list.download_settings
                        .send_replace(Some(self.download.clone()));
                }
            }
        }
    }
}
