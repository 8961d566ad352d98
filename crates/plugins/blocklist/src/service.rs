//! The process-wide handle to the lists and the household's settings.

mod backup;
pub(crate) mod members;
mod plan;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use arc_swap::ArcSwap;
use portolan_clients::ClientDirectory;
use portolan_corefile::position::SourcePosition;
use portolan_filtering::index::{AddedList, HouseholdIndex};
use portolan_filtering::list::SharedList;
use portolan_filtering::metrics::BlocklistMetrics;
use portolan_filtering::policy::BlocklistPolicy;
use portolan_filtering::rule_set::RuleSet;
use portolan_household::ListLocation;
use portolan_runtime::Tasks;
use portolan_state::{MemberRequests, SharedSettings, StateDirectory};
use prometheus::Registry;
use tokio::time::timeout;

pub use self::plan::BlocklistPlan;
use crate::budget::PatternBudget;
use crate::explanation::{BlockExplainQuery, BlockExplanation, explain};
use crate::index_store::IndexStore;
use crate::list_pool::ListPool;
use crate::read_queue::ListReadQueue;
use crate::status::ListStatus;
use crate::update::ListUpdateContext;

/// The block lists of the process, which outlive reloads. Clones share the same state.
///
/// The service starts no task and opens no file until a configuration has a `blocklist` directive.
#[derive(Clone, Debug)]
pub struct BlocklistService(Arc<BlocklistServiceState>);

/// The other services of the process that block lists need.
#[derive(Debug)]
pub struct BlocklistDependencies {
    /// The directory in which downloaded lists are stored by default.
    pub state_directory: StateDirectory,
    /// The settings that hold rules, pauses, lists, clients and groups.
    pub settings: SharedSettings,
    /// The requests to and from other members.
    pub member_requests: MemberRequests,
    /// The directory that identifies the clients of queries.
    pub clients: ClientDirectory,
    /// The tasks of the lists.
    pub tasks: Tasks,
}

#[derive(Debug)]
struct BlocklistServiceState {
    active: ArcSwap<BlocklistPlan>,
    store: Arc<IndexStore>,
}

/// The time for which a reply waits for the first download of a list.
pub(crate) const DOWNLOAD_WAIT: Duration = Duration::from_secs(5);

impl BlocklistService {
    /// Creates the service without any lists.
    ///
    /// # Errors
    ///
    /// Fails if `registry` already has the metrics of block lists.
    pub fn new(
        dependencies: BlocklistDependencies,
        registry: &Registry,
    ) -> prometheus::Result<Self> {
        let context = ListUpdateContext {
            budget: PatternBudget::new(),
            reads: ListReadQueue::default(),
            download_turn: Arc::default(),
            state_directory: dependencies.state_directory,
            member_requests: dependencies.member_requests.clone(),
            tasks: dependencies.tasks,
        };
        let lists = ListPool::new(BlocklistMetrics::register(registry)?, context);
        let index = IndexStore::new(dependencies.settings, dependencies.clients, lists);
        let service = Self(Arc::new(BlocklistServiceState {
            active: ArcSwap::default(),
            store: Arc::new(index),
        }));
        service.answer_members(&dependencies.member_requests);
        Ok(service)
    }

    /// Returns whether the active configuration filters any queries.
    pub(crate) fn is_configured(&self) -> bool {
        !self.0.active.load().policies.is_empty()
    }

    /// Returns whether blocking has a place on the overview. With the built-in configuration, it has none before the first setting.
    pub(crate) fn is_on_overview(&self) -> bool {
        self.is_configured() && !self.0.store.settings.is_on_standby()
    }

    /// Returns the time between two downloads of a list of the settings.
    pub(crate) fn refresh_interval(&self) -> Duration {
        let active = self.0.active.load();
        let download = active.download.as_ref();
        download
            .map(|download| download.refresh)
            .unwrap_or_default()
    }

    /// Returns the policy of the server block with this index, if it filters queries.
    pub(crate) fn policy(&self, block: usize) -> Option<BlocklistPolicy> {
        self.0.active.load().policies.get(&block).cloned()
    }

    /// Waits until queries use the current settings.
    pub(crate) async fn refresh_index(&self) {
        self.0.store.refresh().await;
    }

    /// Returns the rules and services of the catalog, which is started if nothing has used it yet.
    ///
    /// # Errors
    ///
    /// Fails with the reason if no copy has loaded after a short wait.
    pub(crate) async fn catalog(&self) -> Result<Arc<RuleSet>, String> {
        let list = self
            .0
            .store
            .start_catalog()
            .await
            .ok_or("nothing is filtered")?;
        // A stored copy is enough, and an error is reported below.
        drop(timeout(DOWNLOAD_WAIT, list.first_attempt_done.cancelled()).await);
        let rules = list.rules.load_full();
        if rules.services.all().is_empty() {
            let error = list.progress().error.clone();
            return Err(error.unwrap_or_else(|| "it is still being downloaded".to_owned()));
        }
        Ok(rules)
    }

    /// Returns the name, the location and the position of each list in the configuration.
    pub(crate) fn configured_lists(&self) -> Vec<(String, ListLocation, SourcePosition)> {
        let active = self.0.active.load();
        active
            .lists
            .iter()
            .map(|planned| (planned.list(), planned.position.clone()))
            .map(|(list, position)| (list.name().to_string(), list.location.clone(), position))
            .collect()
    }

    /// Returns the settings that queries use.
    pub(crate) fn index(&self) -> Arc<HouseholdIndex> {
        self.0.store.current.load_full()
    }

    /// Returns whether a doubt about the clock keeps a restriction in effect.
    pub(crate) fn is_restricted_by_doubt(&self) -> bool {
        self.0.store.is_restricted_by_doubt.load(Ordering::Relaxed)
    }

    /// Returns the state of each list: those of the configuration, then those of the settings.
    pub(crate) fn lists(&self) -> Vec<ListStatus> {
        let active = self.0.active.load();
        let index = self.index();
        let configured = active.lists.iter().map(|planned| ListStatus {
            position: Some(planned.position.clone()),
            is_allowlist: !planned.blocks,
            ..ListStatus::of(planned.list())
        });
        configured
            .chain(index.lists.iter().map(|added| added_status(added, &index)))
            .collect()
    }

    /// Returns the number of queries that the current lists and all other rules have blocked.
    pub(crate) fn blocked_queries(&self) -> u64 {
        let listed = self
            .running_lists()
            .into_iter()
            .map(|list| list.metrics.blocked.get());
        let active = self.0.active.load();
        // All policies share these counters.
        let others = active.policies.values().take(1);
        listed
            .chain(others.map(|it| it.causes.blocked_queries()))
            .sum()
    }

    /// Starts to download or read every list again, and returns their number without waiting.
    pub(crate) fn refresh(&self) -> usize {
        let lists = self.running_lists();
        for list in &lists {
            list.refresh_requested.notify_one();
        }
        lists.len()
    }

    /// Explains the effect of the directives and settings on a query, or returns `None` if they
    /// have none. It reads lists again, which can take a second.
    pub(crate) async fn explain(&self, query: &BlockExplainQuery) -> Option<BlockExplanation> {
        let policy = self.policy(query.block)?;
        let reads = &self.0.store.lists.context.reads;
        Box::pin(explain(&policy, query, reads)).await
    }

    /// Returns each list that is in use once.
    pub(crate) fn running_lists(&self) -> Vec<Arc<SharedList>> {
        let active = self.0.active.load();
        let index = self.index();
        let mut lists: Vec<_> = active
            .lists
            .iter()
            .map(|planned| Arc::clone(planned.list()))
            .collect();
        for added in index.running_lists() {
            if !lists.iter().any(|list| Arc::ptr_eq(list, &added.list)) {
                lists.push(Arc::clone(&added.list));
            }
        }
        lists
    }
}

fn added_status(added: &AddedList, index: &HouseholdIndex) -> ListStatus {
    let selection = &added.settings.groups;
    let groups = index.household.groups().map(|group| group.name);
    let users = groups.filter(|group| !selection.names().is_empty() && selection.includes(*group));
    let exceptions = selection
        .names()
        .iter()
        .filter(|group| !selection.includes(**group));
    ListStatus {
        name: added.settings.name.clone(),
        source: added.settings.location().to_string(),
        groups: users.map(|group| group.to_string()).collect(),
        except_groups: exceptions.map(ToString::to_string).collect(),
        is_always: added.settings.is_always(),
        is_disabled: added.settings.is_disabled,
        is_allowlist: added.settings.is_allowlist,
        ..added
            .running
            .as_ref()
            .map(|it| ListStatus::of(&it.list))
            .unwrap_or_default()
    }
}
