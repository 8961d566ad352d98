//! The process-wide handle to the lists, rules and pauses.

mod changes;
mod plan;

use std::sync::Arc;

use arc_swap::ArcSwap;
use portolan_clients::ClientDirectory;
use portolan_runtime::Tasks;
use portolan_runtime::clock::now;
use portolan_state::{SharedSettings, StateDirectory};
use prometheus::Registry;

pub use self::changes::BlockChangeError;
pub use self::plan::BlocklistPlan;
use crate::budget::ListBudget;
use crate::explanation::{BlockExplainQuery, BlockExplanation};
use crate::metrics::BlocklistMetrics;
use crate::overrides::OverrideStore;
use crate::read_queue::ListReadQueue;
use crate::status::{BlockingPause, ListStatus, RuntimeRule};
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
    /// The settings that hold the run-time rules and pauses.
    pub settings: SharedSettings,
    /// The directory that identifies the clients of queries.
    pub clients: ClientDirectory,
    /// The memory that the process may use, in bytes.
    pub memory_limit: u64,
    /// The tasks of the lists.
    pub tasks: Tasks,
}

#[derive(Debug)]
struct BlocklistServiceState {
    active: ArcSwap<BlocklistPlan>,
    overrides: Arc<OverrideStore>,
    clients: ClientDirectory,
    metrics: BlocklistMetrics,
    updates: ListUpdateContext,
}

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
        Ok(Self(Arc::new(BlocklistServiceState {
            active: ArcSwap::default(),
            overrides: Arc::new(OverrideStore::new(dependencies.settings)),
            clients: dependencies.clients,
            metrics: BlocklistMetrics::register(registry)?,
            updates: ListUpdateContext {
                budget: ListBudget::new(dependencies.memory_limit),
                reads: ListReadQueue::default(),
                download_turn: Arc::default(),
                state_directory: dependencies.state_directory,
                tasks: dependencies.tasks,
            },
        })))
    }

    /// Returns whether the active configuration filters any queries.
    pub fn is_configured(&self) -> bool {
        !self.0.active.load().policies.is_empty()
    }

    /// Returns the state of each list, in the order of the configuration.
    pub fn lists(&self) -> Vec<ListStatus> {
        let active = self.0.active.load();
        let lists = active.lists.iter();
        lists.map(|it| it.list().status(!it.blocks)).collect()
    }

    /// Returns the number of queries that the configured lists and all other rules have blocked.
    pub fn blocked_queries(&self) -> u64 {
        let active = self.0.active.load();
        let listed = active
            .lists
            .iter()
            .map(|it| it.list().metrics.blocked.get());
        // All policies share these counters.
        let others = active.policies.values().take(1);
        listed
            .chain(others.map(|it| it.causes.blocked_queries()))
            .sum()
    }

    /// Returns the run-time rules, ordered by name.
    pub fn rules(&self) -> Vec<RuntimeRule> {
        let overrides = self.0.overrides.current.load();
        overrides.rules.iter().map(|it| it.rule.clone()).collect()
    }

    /// Returns the pauses that have not ended.
    pub fn pauses(&self) -> Vec<BlockingPause> {
        let (overrides, now) = (self.0.overrides.current.load(), now());
        let current = overrides.pauses.iter().filter(|it| it.ends > now);
        current.map(|it| it.describe(now)).collect()
    }

    /// Starts to download or read every list again, and returns their number without waiting.
    pub fn refresh(&self) -> usize {
        let active = self.0.active.load();
        for planned in &active.lists {
            planned.list().refresh_requested.notify_one();
        }
        active.lists.len()
    }

    /// Explains the effect of the `blocklist` directives on a query, or returns `None` if no rule
    /// or pause affects it. This reads a list again to find the line, which can take a second.
    pub async fn explain(&self, query: &BlockExplainQuery) -> Option<BlockExplanation> {
        let policy = self.0.active.load().policies.get(&query.block)?.clone();
        Box::pin(policy.explain(query, &self.0.updates.reads)).await
    }
}
