//! Takes in the lists of stopped containers, and limits those that are kept only to describe them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

use super::ContainerInventory;
use super::actions::ContainerInventoryActions;
use crate::engine::requests::stopped_lists::StoppedListState;
use crate::facts::{ContainerFacts, ContainerId, WorkloadKind};
use crate::verdict::Verdict;

/// Maximum number of exited containers without rows that are kept for `explain` and the list of
/// containers.
pub(super) const MAX_DESCRIBED: usize = 1_000;

impl ContainerInventory {
    /// Returns the stopped containers that the next list must confirm, because an event may have
    /// been missed.
    pub(crate) fn containers_to_confirm(&self) -> BTreeSet<ContainerId> {
        self.verdicts
            .values()
            .filter(|verdict| verdict.has_exited() && verdict.served.is_some())
            .map(|verdict| &verdict.id)
            .chain(self.mirror.doubtful_containers())
            .cloned()
            .collect()
    }

    pub(crate) fn handle_stopped_batch(
        &mut self,
        mut batch: Vec<ContainerFacts>,
        now: Instant,
    ) -> ContainerInventoryActions {
        self.admit_stopped(&mut batch);
        let update = self.mirror.handle_stopped_batch(batch, now);
        self.judge_changed(update, now)
    }

    /// Ends a list of stopped containers, and with it the wait of their inherited rows.
    pub(crate) fn handle_stopped_list_end(&mut self, now: Instant) -> ContainerInventoryActions {
        let mut update = self.mirror.end_stopped_list(now);
        update.changed.extend(self.ids_where(Verdict::is_inherited));
        self.best_stopped_list = StoppedListState::Listed;
        ContainerInventoryActions {
            has_changed: true,
            ..self.judge_changed(update, now)
        }
    }

    /// Records that a list of stopped containers has failed or is overdue. All rows stay as they are.
    pub(crate) fn handle_stopped_list_failure(
        &mut self,
        outcome: StoppedListState,
    ) -> ContainerInventoryActions {
        self.best_stopped_list = self.best_stopped_list.max(outcome);
        ContainerInventoryActions {
            has_changed: true,
            ..ContainerInventoryActions::default()
        }
    }

    /// Returns whether stopped containers have names, and the engine has not listed them yet.
    pub(crate) fn lacks_stopped_names(&self) -> bool {
        self.config.settings.keeps_stopped && self.best_stopped_list != StoppedListState::Listed
    }

    /// Returns whether the engine has reported all that the names of one container or service depend on.
    pub(super) fn has_reported(&self, kind: WorkloadKind, id: &str) -> bool {
        if kind == WorkloadKind::Container && self.lacks_stopped_names() {
            return self.listed.contains(&kind) && self.mirror.has_reported(id);
        }
        self.listed.contains(&kind)
    }

    /// Forgets the exited containers without rows that exceed the limit.
    pub(super) fn forget_excess_exited(&mut self) {
        let excess = self
            .index
            .exited_without_rows
            .len()
            .saturating_sub(MAX_DESCRIBED);
        if excess == 0 {
            return;
        }
        let mut ranked: Vec<_> = self
            .index
            .exited_without_rows
            .iter()
            .map(|id| (self.mirror.retention_rank(id), Arc::clone(id)))
            .collect();
        ranked.select_nth_unstable(excess);
        for (_, id) in ranked.into_iter().take(excess) {
            if self.mirror.try_forget(&id)
                && let Some(verdict) = self.verdicts.remove(&id)
            {
                self.release_image(&verdict);
                self.reindex(
                    &verdict,
                    &Verdict {
                        id,
                        ..Verdict::default()
                    },
                );
            }
        }
    }
}
