//! Prepares the lists of a new configuration, and switches to them.

use std::collections::BTreeMap;
use std::sync::Arc;

use portolan_corefile::position::Located;
use portolan_runtime::Tasks;
use portolan_server::ForwardPolicy;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::DropGuard;

use super::BlocklistService;
use crate::directive::BlocklistSettings;
use crate::filter::BlockFilter;
use crate::list::{DownloadSettings, SharedList};
use crate::location::ListLocation;
use crate::metrics::BlocklistMetrics;
use crate::policy::{BlocklistPolicy, UnlistedCauses};
use crate::update::keep_updated;
use crate::upstreams::{BlockUpstreams, ListHostLookup};

/// The lists and policies of one configuration. A list's task runs as long as a plan contains it,
/// so dropping a plan that was never activated stops only the lists that it added.
#[derive(Clone, Debug, Default)]
pub struct BlocklistPlan {
    /// The policies by the index of their server block.
    pub(super) policies: BTreeMap<usize, BlocklistPolicy>,
    pub(super) lists: Vec<PlannedList>,
}

#[derive(Clone, Debug)]
pub(super) struct PlannedList {
    running: Arc<RunningList>,
    /// Whether any directive uses it as a block list.
    pub(super) blocks: bool,
    /// The settings of the first directive that names the list, with the shortest interval of all.
    settings: DownloadSettings,
}

/// A list with its task and its metrics, which end when this is dropped.
#[derive(Debug)]
struct RunningList {
    list: Arc<SharedList>,
    metrics: BlocklistMetrics,
    _task: DropGuard,
}

impl BlocklistService {
    /// Adds the `blocklist` directives of a server block to `plan`, and returns the block's policy.
    /// `block` is the block's index in the configuration.
    ///
    /// A list that the active configuration uses is shared. Any other starts to load from its file
    /// or its stored copy, but is not downloaded before [`Self::activate`].
    pub fn add_block(
        &self,
        plan: &mut BlocklistPlan,
        block: usize,
        directives: &[Located<BlocklistSettings>],
        upstreams: BlockUpstreams,
    ) -> Arc<dyn ForwardPolicy> {
        let filter = BlockFilter::new(directives, |location, directive| {
            self.add_list(plan, location, directive, &upstreams)
        });
        let policy = BlocklistPolicy {
            filter: Arc::new(filter),
            overrides: Arc::clone(&self.0.overrides),
            clients: self.0.clients.clone(),
            upstreams,
            causes: Arc::new(UnlistedCauses::new(&self.0.metrics)),
            counts_queries: true,
        };
        plan.policies.insert(block, policy.clone());
        Arc::new(policy)
    }

    /// Loads the run-time rules, and waits until `deadline` for the files and stored copies of
    /// `plan`.
    pub async fn wait_until_loaded(&self, plan: &BlocklistPlan, deadline: Instant) {
        if plan.policies.is_empty() {
            return;
        }
        self.0.overrides.settings.open().await;
        self.0.overrides.reload();
        let loaded = async {
            for planned in &plan.lists {
                planned.list().local_read_done.cancelled().await;
            }
        };
        // A list that misses the deadline applies once it has loaded.
        drop(timeout_at(deadline, loaded).await);
    }

    /// Makes `plan` the active configuration until `tasks` are cancelled.
    pub fn activate(&self, plan: BlocklistPlan, tasks: &Tasks) {
        for planned in &plan.lists {
            let settings = Some(planned.settings.clone());
            planned.list().download_settings.send_replace(settings);
        }
        if !plan.policies.is_empty() {
            let overrides = Arc::clone(&self.0.overrides);
            let follow = async move { overrides.follow().await };
            tasks.spawn(follow);
        }
        self.0.active.store(Arc::new(plan));
    }

    fn add_list(
        &self,
        plan: &mut BlocklistPlan,
        location: &ListLocation,
        directive: &BlocklistSettings,
        upstreams: &BlockUpstreams,
    ) -> Arc<SharedList> {
        let blocks = directive.blocklists.iter().any(|it| it.value == *location);
        let is_same = |planned: &PlannedList| planned.list().location == *location;
        if let Some(planned) = plan.lists.iter_mut().find(|it| is_same(it)) {
            planned.blocks |= blocks;
            planned.settings.refresh = planned.settings.refresh.min(directive.refresh);
            return Arc::clone(planned.list());
        }
        let running = match self.0.active.load().lists.iter().find(|it| is_same(it)) {
            Some(active) => Arc::clone(&active.running),
            None => Arc::new(self.start_list(location, directive)),
        };
        let list = Arc::clone(&running.list);
        plan.lists.push(PlannedList {
            running,
            blocks,
            settings: DownloadSettings {
                refresh: directive.refresh,
                store: directive.store.clone(),
                hosts: ListHostLookup {
                    bootstrap_dns: directive.bootstrap_dns,
                    upstreams: upstreams.clone(),
                },
            },
        });
        list
    }

    fn start_list(&self, location: &ListLocation, directive: &BlocklistSettings) -> RunningList {
        let list = Arc::new(SharedList::new(location.clone(), &self.0.metrics));
        let (store, context) = (directive.store.clone(), self.0.updates.clone());
        RunningList {
            _task: self.spawn(keep_updated(Arc::clone(&list), store, context)),
            metrics: self.0.metrics.clone(),
            list,
        }
    }

    /// Runs `task` until the returned guard is dropped or the server stops.
    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> DropGuard {
        let tasks = self.0.updates.tasks.child();
        tasks.spawn(task);
        tasks.cancel_on_drop()
    }
}

impl PlannedList {
    pub(super) fn list(&self) -> &Arc<SharedList> {
        &self.running.list
    }
}

impl Drop for RunningList {
    fn drop(&mut self) {
        self.metrics.remove_list(&self.list.location.to_string());
    }
}
