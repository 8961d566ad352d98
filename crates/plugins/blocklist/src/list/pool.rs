//! The running lists, which the configuration and the settings share.

use std::path::PathBuf;
use std::sync::Arc;

use portolan_household::ListLocation;
use portolan_runtime::UsagePool;
use tokio_util::sync::DropGuard;

use super::SharedList;
use crate::load::ListFormat;
use crate::metrics::BlocklistMetrics;
use crate::update::refusal::forget_refusals;
use crate::update::{ListUpdateContext, keep_updated};

/// The lists that are in use, by their location.
#[derive(Debug)]
pub(crate) struct ListPool {
    running: UsagePool<(ListLocation, ListFormat), RunningList>,
    pub(crate) metrics: BlocklistMetrics,
    pub(crate) context: ListUpdateContext,
}

/// A list with its task and its metrics, which end when this is dropped.
#[derive(Debug)]
pub(crate) struct RunningList {
    pub(crate) list: Arc<SharedList>,
    metrics: BlocklistMetrics,
    _task: DropGuard,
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
            RunningList {
                list,
                metrics: self.metrics.clone(),
                _task: tasks.cancel_on_drop(),
            }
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

#[cfg(test)]
impl RunningList {
    /// Returns a list that has these rules and no task.
    pub(crate) fn with_rules(
        location: &ListLocation,
        rules: crate::rule_set::RuleSet,
    ) -> Arc<Self> {
        let metrics = BlocklistMetrics::register(&prometheus::Registry::new()).unwrap();
        let list = Arc::new(SharedList::new(
            location.clone(),
            ListFormat::Rules,
            &metrics,
        ));
        list.publish(rules);
        Arc::new(Self {
            list,
            metrics,
            _task: tokio_util::sync::CancellationToken::new().drop_guard(),
        })
    }
}

impl Drop for RunningList {
    fn drop(&mut self) {
        self.metrics.remove_list(&self.list.location.to_string());
    }
}
