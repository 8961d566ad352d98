//! The running lists, which the configuration and the settings share.

use std::path::PathBuf;
use std::sync::Arc;

use portolan_filtering::list::{RunningList, SharedList};
use portolan_filtering::load::ListFormat;
use portolan_filtering::metrics::BlocklistMetrics;
use portolan_household::ListLocation;
use portolan_runtime::UsagePool;

use crate::update::refusal::forget_refusals;
use crate::update::{ListUpdateContext, keep_updated};

/// The lists that are in use, by their location.
#[derive(Debug)]
pub(crate) struct ListPool {
    running: UsagePool<(ListLocation, ListFormat), RunningList>,
    pub(crate) metrics: BlocklistMetrics,
    pub(crate) context: ListUpdateContext,
}

impl ListPool {
    pub(crate) fn new(metrics: BlocklistMetrics, context: ListUpdateContext) -> Self {
        Self {
            running: UsagePool::default(),
            metrics,
            context,
        }
    }

    /// Returns the list at a location. A new one starts to load from its file or from its copy in
    /// `store`, but is not downloaded before it has download settings.
    pub(crate) fn run(
        &self,
        location: &ListLocation,
        format: ListFormat,
        store: Option<PathBuf>,
    ) -> Arc<RunningList> {
        self.running.get_or_start((location.clone(), format), || {
            let list = Arc::new(SharedList::new(location.clone(), format, &self.metrics));
            let tasks = self.context.tasks.child();
            tasks.spawn(keep_updated(Arc::clone(&list), store, self.context.clone()));
            RunningList::new(list, self.metrics.clone(), tasks.cancel_on_drop())
        })
    }

    /// Deletes the stored copy of a list that was removed. Blocks.
    pub(crate) fn delete_copy(&self, location: &ListLocation, store: Option<PathBuf>) {
        if let (ListLocation::Url(url), Some(directory)) =
            (location, self.context.store_or_default(store))
        {
            // A copy that stays only takes up space.
            drop(std::fs::remove_file(url.copy_in(&directory)));
            forget_refusals(&self.context.state_directory, url);
        }
    }
}
