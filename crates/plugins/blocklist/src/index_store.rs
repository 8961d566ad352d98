//! Keeps the index current for queries, and runs the lists that the settings name.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use portolan_admin::accounts::password::PRIVATE_PREFIX;
use portolan_clients::{ClientDirectory, ClientName, ClientNameRule, ClientPattern};
use portolan_filtering::index::HouseholdIndex;
use portolan_filtering::list::{DownloadSettings, SharedList};
use portolan_filtering::load::ListFormat;
use portolan_household::group::default_name;
use portolan_household::rule::RuleAction;
use portolan_household::{Household, ListLocation, Moment};
use portolan_problems::ProblemReporter;
use portolan_runtime::clock::{corrections, now, sleep_until, tick};
use portolan_state::SharedSettings;
use tokio::runtime::Handle;

use crate::list_pool::ListPool;
use crate::problems::{
    CLOCK_RESTRICTS, RULES_TOO_LARGE, SERVICE_UNKNOWN, clock_restricts, rules_too_large,
    unknown_services,
};

/// The shared settings, and the [`HouseholdIndex`] that queries read.
#[derive(Debug)]
pub(crate) struct IndexStore {
    pub(crate) settings: SharedSettings,
    pub(crate) current: Arc<ArcSwap<HouseholdIndex>>,
    pub(crate) clients: ClientDirectory,
    pub(crate) lists: ListPool,
    /// The runtime on which the tasks of lists run, whichever thread changes the settings.
    runtime: Handle,
    /// `None` while no server block filters queries. The lock is held while `current` is replaced, so
    /// that an older state cannot replace a newer one.
    active: Mutex<Option<IndexInputs>>,
    /// Whether someone has asked for the catalog of services, so that it runs even without a rule.
    is_catalog_wanted: AtomicBool,
    /// Whether a doubt about the clock keeps a restriction in effect.
    pub(crate) is_restricted_by_doubt: AtomicBool,
}

/// The parts of a configuration that the index needs.
#[derive(Debug)]
pub(crate) struct IndexInputs {
    /// How the first `blocklist` directive downloads and stores lists.
    pub(crate) download: DownloadSettings,
    /// The lists that the configuration names itself, whose names and settings it decides.
    pub(crate) configured: Vec<ListLocation>,
    /// The place of the catalog of services.
    pub(crate) services: ListLocation,
}

/// The name under which the members compare their catalogs of services.
pub(crate) const CATALOG_NAME: &str = "services.json";

/// The interval at which the problems are checked, which also depend on the time and on the catalog.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The time after which regular expressions that did not fit into the memory are tried again.
const REFUSAL_RETRY_DELAY: Duration = Duration::from_secs(10);

/// The difference between the two clocks at which the schedules are computed again.
const MAX_CLOCK_DRIFT: Duration = Duration::from_secs(1);

/// The time after which the schedules are computed again in any case.
const MAX_AGE: Duration = Duration::from_hours(24);

impl IndexStore {
    pub(crate) fn new(settings: SharedSettings, clients: ClientDirectory, lists: ListPool) -> Self {
        Self {
            settings,
            current: Arc::default(),
            clients,
            lists,
            runtime: Handle::current(),
            active: Mutex::default(),
            is_catalog_wanted: AtomicBool::new(false),
            is_restricted_by_doubt: AtomicBool::new(false),
        }
    }

    /// Opens the settings and returns their index, whose lists load their stored copies. Unless the
    /// settings are in use already, nothing sees it before [`Self::activate`].
    pub(crate) async fn prepare(self: &Arc<Self>, inputs: IndexInputs) -> Arc<HouseholdIndex> {
        self.settings.open_unless_on_standby().await;
        let store = Arc::clone(self);
        let prepared = self.runtime.spawn_blocking(move || {
            if store.rebuild() {
                store.current.load_full()
            } else {
                store.build(&inputs)
            }
        });
        // The task fails only if the runtime is shutting down.
        prepared.await.unwrap_or_default()
    }

    /// Puts the settings into use, and lets their lists be downloaded.
    pub(crate) fn activate(&self, prepared: Option<Arc<HouseholdIndex>>, inputs: IndexInputs) {
        let mut active = self.active.lock();
        if active.is_none()
            && let Some(index) = prepared
        {
            self.publish(index);
        }
        active
            .insert(inputs)
            .set_up_lists(&self.current.load(), true);
    }

    /// Forgets the household, because no server block filters queries any more.
    pub(crate) fn deactivate(&self) {
        let mut active = self.active.lock();
        *active = None;
        self.is_restricted_by_doubt.store(false, Ordering::Relaxed);
        self.publish(Arc::default());
    }

    /// Makes queries use the current settings.
    pub(crate) async fn refresh(self: &Arc<Self>) {
        let store = Arc::clone(self);
        // The task fails only if the runtime is shutting down.
        drop(self.runtime.spawn_blocking(move || store.rebuild()).await);
    }

    /// Starts the catalog of services unless it is running, and returns it.
    pub(crate) async fn start_catalog(self: &Arc<Self>) -> Option<Arc<SharedList>> {
        self.is_catalog_wanted.store(true, Ordering::Relaxed);
        self.refresh().await;
        Some(Arc::clone(&self.current.load().catalog.as_ref()?.list))
    }

    /// Follows the changes of other members and of the clock, and the ends of settings. Never returns.
    pub(crate) async fn follow(self: Arc<Self>) {
        let mut changes = self.settings.subscribe();
        let problems = ProblemReporter::new();
        let mut corrections = corrections();
        let mut is_outdated = true;
        loop {
            if is_outdated {
                self.refresh().await;
            }
            let is_restricted = self.is_restricted_by_doubt.load(Ordering::Relaxed);
            problems.replace(CLOCK_RESTRICTS, is_restricted.then(clock_restricts));
            let (deadline, needs_checks) = {
                let index = self.current.load();
                problems.replace(SERVICE_UNKNOWN, unknown_services(&index.unknown_services()));
                problems.replace(RULES_TOO_LARGE, index.rules.refused.map(rules_too_large));
                let ends = [index.household.next_end(), index.rules_change];
                let is_old = index.is_timed && index.built.instant + MAX_AGE <= now();
                let is_in_doubt = index.built.time.remembered.is_some();
                (
                    ends.into_iter().flatten().min(),
                    is_old || is_in_doubt || is_retry_due(&index),
                )
            };
            is_outdated = tokio::select! {
                Ok(()) = changes.changed() => true,
                Ok(()) = corrections.changed() => true,
                () = sleep_until(deadline) => true,
                () = tick(CHECK_INTERVAL) => needs_checks,
            };
        }
    }

    /// Returns whether other restrictions would be in effect if the clock were believed. Blocks.
    fn depends_on_doubt(&self, household: &Household) -> bool {
        let doubted = Moment::now();
        if doubted.time.remembered.is_none() {
            return false;
        }
        let clock = doubted.time.clock;
        let instant = doubted.instant;
        let believed = Moment {
            instant,
            time: clock.into(),
        };
        let restrictions = |moment| {
            let offline: Vec<_> = household
                .groups()
                .map(|group| household.offline_periods(group, moment))
                .map(|periods| periods.state(instant).is_offline)
                .collect();
            (offline, household.rules_in_effect(moment).rules)
        };
        let settings = self.settings.snapshot();
        settings
            .keys_in_doubt(clock, instant)
            .any(|key| !key.starts_with(PRIVATE_PREFIX))
            || restrictions(doubted) != restrictions(believed)
    }

    /// Replaces the index if it is out of date, and returns whether the settings are in use. Blocks.
    fn rebuild(&self) -> bool {
        let active = self.active.lock();
        let Some(inputs) = &*active else {
            return false;
        };
        let previous = self.current.load_full();
        let directory = inputs.download.store.as_ref();
        let index = self.build(inputs);
        self.is_restricted_by_doubt
            .store(self.depends_on_doubt(&index.household), Ordering::Relaxed);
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
    fn build(&self, inputs: &IndexInputs) -> Arc<HouseholdIndex> {
        let now = Moment::now();
        let previous = self.current.load_full();
        let household = Household::of(&self.settings.snapshot(), now.instant);
        let age = now
            .instant
            .saturating_duration_since(previous.built.instant);
        let is_same = Arc::ptr_eq(&household, &previous.household);
        let uses_services = if is_same {
            !previous.services.is_empty()
        } else {
            household
                .rules()
                .iter()
                .any(|rule| rule.names.service().is_some())
        };
        let catalog = (uses_services || self.is_catalog_wanted.load(Ordering::Relaxed))
            .then_some(&inputs.services);
        let is_current = is_same
            && catalog
                == previous
                    .catalog
                    .as_ref()
                    .map(|running| &running.list.location)
            && previous
                .rules_change
                .is_none_or(|change| now.instant < change)
            && age < MAX_AGE
            && !is_retry_due(&previous)
            && (previous.built.time.clock + age).abs_diff(now.time.clock) < MAX_CLOCK_DRIFT
            && previous.built.time.remembered.is_some() == now.time.remembered.is_some();
        if is_current {
            return previous;
        }
        let run = |location: &ListLocation, format| {
            self.lists
                .run(location, format, inputs.download.store.clone())
        };
        let mut index = HouseholdIndex::new(household, now, Some(&previous), |location| {
            run(location, ListFormat::Rules)
        });
        index.catalog = catalog.map(|location| run(location, ListFormat::Services));
        if let (Some(new), Some(old)) = (&index.catalog, &previous.catalog) {
            // A catalog from another place must not unblock every service until it has loaded.
            // Each list has its own copy, because it waits for the readers of the rules that it replaces.
            let former = Arc::new(Arc::unwrap_or_clone(old.list.rules.load_full()));
            new.list
                .rules
                .rcu(|own| Arc::clone(if own.is_empty() { &former } else { own }));
        }
        Arc::new(index)
    }

    fn publish(&self, index: Arc<HouseholdIndex>) {
        let names = index
            .household
            .clients()
            .iter()
            .filter(|client| !client.ids.is_empty())
            .map(|client| ClientNameRule {
                name: client.name,
                ids: client.ids.clone(),
            })
            .collect();
        self.clients.set_shared_names(names);
        self.clients
            .set_restricted(restricted_clients(&index.household));
        self.current.store(index);
    }
}

/// Returns whether it is time to try the refused expressions again. The previous index may have left room.
fn is_retry_due(index: &HouseholdIndex) -> bool {
    index.rules.refused.is_some() && index.built.instant + REFUSAL_RETRY_DELAY <= now()
}

impl IndexInputs {
    /// Gives the lists their names and download settings. Sending the settings again makes a list
    /// retry a failed download, which only a new configuration justifies.
    fn set_up_lists(&self, index: &HouseholdIndex, is_new_configuration: bool) {
        let added = index.lists.iter().filter_map(|added| {
            Some((
                added.running.as_ref()?,
                added.settings.name.as_str(),
                added.settings.is_allowlist,
            ))
        });
        let catalog = index
            .catalog
            .as_ref()
            .map(|running| (running, CATALOG_NAME, false));
        let added = added.filter(|(running, ..)| !self.configured.contains(&running.list.location));
        for (running, name, is_allowlist) in added.chain(catalog) {
            let list = &running.list;
            list.set_use(name.into(), is_allowlist);
            if is_new_configuration || list.download_settings.borrow().is_none() {
                list.download_settings
                    .send_replace(Some(self.download.clone()));
            }
        }
    }
}

/// Returns the names of the clients that are not in the default group, or are restricted by name.
fn restricted_clients(household: &Household) -> Vec<ClientName> {
    let denied = household
        .rules()
        .iter()
        .filter(|rule| rule.action == RuleAction::Deny);
    let offline = household
        .exceptions()
        .iter()
        .filter(|exception| exception.is_offline());
    let named = denied
        .filter_map(|rule| rule.audience.pattern())
        .chain(offline.filter_map(|exception| exception.pattern()))
        .filter_map(|pattern| match pattern {
            ClientPattern::Name(name) => ClientName::parse(name),
            ClientPattern::Id(_) => None,
        });
    let default = default_name();
    let grouped = household
        .clients()
        .iter()
        .filter(|client| client.group != default)
        .map(|client| client.name);
    let distinct: BTreeSet<_> = named.chain(grouped).collect();
    distinct.into_iter().collect()
}
