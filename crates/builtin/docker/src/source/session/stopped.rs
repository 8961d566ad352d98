//! Requests the lists of stopped containers, and handles their results.

use portolan_runtime::clock::now;

use crate::engine::error::EngineError;
use crate::engine::requests::stopped_lists::{
    ListProgress, ListScope, StoppedListScheduler, StoppedListState,
};
use crate::inventory::actions::ContainerInventoryActions;
use crate::reports::problems::{
    INSPECTION_FAILS, {self},
};
use crate::source::watcher::EngineWatcher;

impl EngineWatcher {
    /// Starts a list of stopped containers, if one is needed.
    pub(super) fn list_stopped(&mut self, lists: &mut StoppedListScheduler) {
        if let Some(scope) = lists.next_scope(self.inventory.containers_to_confirm()) {
            if matches!(scope, ListScope::All) {
                self.inventory.refused_stopped = None;
            }
            lists.begin(&scope);
            self.inventory.mirror.begin_stopped_list(scope, now());
        }
    }

    /// Returns whether to read the next part of a list. If the names of stopped containers need
    /// inspections, only one batch at a time waits for them.
    pub(super) fn is_ready_for_stopped(&self, lists: &StoppedListScheduler) -> bool {
        if !lists.is_pending() {
            return false;
        }
        if self.config.settings.keeps_stopped && self.inventory.images.is_inspecting() {
            return false;
        }
        !(self.config.mirror_needs().stopped_details && self.inventory.mirror.is_inspecting())
    }

    /// Applies one step of a list, and returns the remaining actions.
    pub(super) fn on_stopped(&mut self, progress: ListProgress) -> ContainerInventoryActions {
        match progress {
            ListProgress::Batch(batch) => self.inventory.handle_stopped_batch(batch, now()),
            ListProgress::Ended => {
                self.reporters
                    .stopped_list
                    .retain(INSPECTION_FAILS, |_| false);
                self.inventory.handle_stopped_list_end(now())
            }
            ListProgress::Overdue => {
                self.report_stopped_failure(&EngineError::Timeout);
                self.inventory
                    .handle_stopped_list_failure(StoppedListState::Overdue)
            }
            ListProgress::Failed(error) => {
                self.inventory.mirror.cancel_stopped_list();
                self.report_stopped_failure(&error);
                self.inventory
                    .handle_stopped_list_failure(StoppedListState::Failed)
            }
        }
    }

    fn report_stopped_failure(&self, error: &EngineError) {
        let lacks_names = self.inventory.lacks_stopped_names();
        let problem = problems::stopped_list_fails(&self.config.endpoint, error, lacks_names);
        self.reporters.stopped_list.raise(problem);
        self.sink.count_error();
    }
}
