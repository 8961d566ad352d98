//! Prepares the lists of a new configuration, and switches to them.

use std::collections::BTreeMap;
use std::sync::Arc;

use arc_swap::ArcSwapOption;
use portolan_corefile::position::{Located, SourcePosition};
use portolan_filtering::index::HouseholdIndex;
use portolan_filtering::list::{DownloadSettings, RunningList, SharedList};
use portolan_filtering::load::ListFormat;
use portolan_filtering::policy::{BlocklistPolicy, UnlistedCauses};
use portolan_filtering::upstreams::{BlockUpstreams, ListHostLookup};
use portolan_household::service::CATALOG_URL;
use portolan_household::{ListLocation, ListUrl};
use portolan_runtime::Tasks;
use portolan_server::ForwardPolicy;
use tokio::time::{Instant, timeout_at};

use super::BlocklistService;
use crate::directive::{BlocklistSettings, block_filter};
use crate::index_store::IndexInputs;

/// The lists and policies of one configuration. A list's task runs as long as a plan contains it,
/// so dropping a plan that was never activated stops only the lists that it added.
#[derive(Clone, Debug, Default)]
pub struct BlocklistPlan {
    /// The policies by the index of their server block.
    pub(super) policies: BTreeMap<usize, BlocklistPolicy>,
    pub(super) lists: Vec<PlannedList>,
    /// How the first directive downloads, which applies to the lists of the settings.
    pub(super) download: Option<DownloadSettings>,
    /// The catalog of services of the first directive that names one.
    services: Option<ListLocation>,
    /// The index of the settings, from when it is loaded until the plan is activated.
    prepared: Arc<ArcSwapOption<HouseholdIndex>>,
}

#[derive(Clone, Debug)]
pub(super) struct PlannedList {
    running: Arc<RunningList>,
    /// The first place that names it.
    pub(super) position: SourcePosition,
    /// Whether any directive uses it as a block list.
    pub(super) blocks: bool,
    /// The settings of the first directive that names the list, with the shortest interval of all.
    settings: DownloadSettings,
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
        if plan.download.is_none() {
            plan.download = directives
                .first()
                .map(|first| download_settings(first, &upstreams));
        }
        if plan.services.is_none() {
            plan.services = directives
                .iter()
                .find_map(|directive| directive.services.clone());
        }
        let filter = block_filter(directives, |location, directive| {
            self.add_list(plan, location, directive, &upstreams)
        });
        let policy = BlocklistPolicy {
            filter: Arc::new(filter),
            index: Arc::clone(&self.0.store.current),
            clients: self.0.store.clients.clone(),
            settings: self.0.store.settings.clone(),
            upstreams,
            causes: Arc::new(UnlistedCauses::new(&self.0.store.lists.metrics)),
            counts_queries: true,
        };
        plan.policies.insert(block, policy.clone());
        Arc::new(policy)
    }

    /// Loads the settings, and waits until `deadline` for the files and stored copies of all lists.
    pub async fn wait_until_loaded(&self, plan: &BlocklistPlan, deadline: Instant) {
        let Some(inputs) = plan.inputs() else {
            return;
        };
        let index = self.0.store.prepare(inputs).await;
        if !self.is_configured() {
            plan.prepared.store(Some(Arc::clone(&index)));
        }
        let added = index.running_lists();
        let lists: Vec<_> = plan
            .lists
            .iter()
            .map(|planned| &planned.running)
            .chain(added)
            .collect();
        let loaded = async {
            for running in lists {
                running.list.local_read_done.cancelled().await;
            }
        };
        // A list that misses the deadline applies once it has loaded.
        drop(timeout_at(deadline, loaded).await);
    }

    /// Makes `plan` the active configuration until `tasks` are cancelled.
    pub fn activate(&self, plan: BlocklistPlan, tasks: &Tasks) {
        let locations: Vec<_> = plan.lists.iter().map(|it| &it.list().location).collect();
        for planned in &plan.lists {
            let list = planned.list();
            list.set_use(
                list.location.distinct_name(&locations).into(),
                !planned.blocks,
            );
            list.download_settings
                .send_replace(Some(planned.settings.clone()));
        }
        let store = &self.0.store;
        if let Some(inputs) = plan.inputs() {
            store.activate(plan.prepared.swap(None), inputs);
            tasks.spawn(Arc::clone(store).follow());
        } else {
            store.deactivate();
        }
        self.0.active.store(Arc::new(plan));
    }

    fn add_list(
        &self,
        plan: &mut BlocklistPlan,
        location: &Located<ListLocation>,
        directive: &BlocklistSettings,
        upstreams: &BlockUpstreams,
    ) -> Arc<SharedList> {
        let blocks = directive
            .filter
            .blocklists
            .iter()
            .any(|it| it.value == location.value);
        if let Some(planned) = plan
            .lists
            .iter_mut()
            .find(|it| it.list().location == location.value)
        {
            planned.blocks |= blocks;
            planned.settings.refresh = planned.settings.refresh.min(directive.refresh);
            return Arc::clone(planned.list());
        }
        let running = self
            .0
            .store
            .lists
            .run(location, ListFormat::Rules, directive.store.clone());
        let list = Arc::clone(&running.list);
        plan.lists.push(PlannedList {
            running,
            position: location.position.clone(),
            blocks,
            settings: download_settings(directive, upstreams),
        });
        list
    }
}

impl BlocklistPlan {
    /// Returns what the index needs of the configuration, unless that filters no queries.
    fn inputs(&self) -> Option<IndexInputs> {
        let default_catalog = || {
            ListUrl::parse(CATALOG_URL)
                .map(ListLocation::Url)
                .expect("it is a valid URL")
        };
        Some(IndexInputs {
            download: self.download.clone()?,
            configured: self
                .lists
                .iter()
                .map(|it| it.list().location.clone())
                .collect(),
            services: self.services.clone().unwrap_or_else(default_catalog),
        })
    }
}

impl PlannedList {
    pub(super) fn list(&self) -> &Arc<SharedList> {
        &self.running.list
    }
}

fn download_settings(
    directive: &BlocklistSettings,
    upstreams: &BlockUpstreams,
) -> DownloadSettings {
    DownloadSettings {
        refresh: directive.refresh,
        store: directive.store.clone(),
        hosts: ListHostLookup {
            bootstrap_dns: directive.bootstrap_dns,
            upstreams: upstreams.clone(),
        },
    }
}
