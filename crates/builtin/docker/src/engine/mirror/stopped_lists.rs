//! Applies the lists of stopped containers to the mirror, batch by batch.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

use super::lists::ListRequest;
use super::{EngineMirror, MirrorUpdate};
use crate::engine::requests::stopped_lists::ListScope;
use crate::facts::{ContainerFacts, ContainerId, ProcessState};

/// A list of stopped containers that has not ended.
#[derive(Debug)]
pub(super) struct PendingStoppedList {
    pub(super) request: ListRequest,
    /// The containers that the list should contain, and has not shown yet.
    unseen: BTreeSet<ContainerId>,
}

impl EngineMirror {
    /// Returns the containers that do not run, and of which only a list can tell what they are or
    /// whether they still exist.
    pub(crate) fn doubtful_containers(&self) -> impl Iterator<Item = &ContainerId> {
        self.containers
            .iter()
            .filter(|(_, container)| container.is_in_doubt())
            .map(|(id, _)| id)
    }

    /// Records that a list of stopped containers is being requested.
    pub(crate) fn begin_stopped_list(&mut self, scope: ListScope, now: Instant) {
        let unseen = match scope {
            ListScope::All => self.containers.keys().cloned().collect(),
            ListScope::Only(ids) => ids,
        };
        self.pending_stopped_list = Some(PendingStoppedList {
            request: self.list_request(now),
            unseen,
        });
    }

    /// Applies a part of the pending list. Containers that are known to run are left to events and to
    /// the other list, which are newer.
    pub(crate) fn handle_stopped_batch(
        &mut self,
        batch: Vec<ContainerFacts>,
        now: Instant,
    ) -> MirrorUpdate {
        let mut update = MirrorUpdate::default();
        let Some(mut pending) = self.pending_stopped_list.take() else {
            return update;
        };
        // Docker takes the name from a container when it begins to remove it.
        for listed in batch.into_iter().filter(|listed| !listed.name.is_empty()) {
            let id = Arc::clone(&listed.id);
            pending.unseen.remove(&id);
            if self.get(&id).is_some_and(|facts| facts.is_alive()) {
                continue;
            }
            let is_new = !self.containers.contains_key(&id);
            self.edit(&id, now, &mut update, |container, facts| {
                container.skips_bindings |= is_new && listed.has_exited();
                container.merge_listed(facts, listed, pending.request, now);
            });
        }
        self.pending_stopped_list = Some(pending);
        self.share_networks(now, &mut update);
        update
    }

    /// Ends the pending list, and removes the stopped containers that it lacks.
    pub(crate) fn end_stopped_list(&mut self, now: Instant) -> MirrorUpdate {
        let mut update = MirrorUpdate::default();
        let Some(pending) = self.pending_stopped_list.take() else {
            return update;
        };
        for id in pending.unseen {
            if let Some(container) = self.containers.get(&id)
                && pending.request.is_current_for(container)
                && !container.facts.is_alive()
            {
                self.edit(&id, now, &mut update, |_, facts| {
                    facts.process = ProcessState::Removed;
                });
            }
        }
        update
    }

    /// Forgets the pending list, which has failed and so shows nothing to be missing.
    pub(crate) fn cancel_stopped_list(&mut self) {
        self.pending_stopped_list = None;
    }

    /// Forgets an exited container, unless a pending request still concerns it. Returns whether it did.
    /// Its next event or a list makes it known again.
    pub(crate) fn try_forget(&mut self, id: &str) -> bool {
        let Some(container) = self.containers.get(id) else {
            return true;
        };
        // An inspection may still show that it has a name.
        if container.inspection.is_urgent() {
            return false;
        }
        // An older list may still show it as running.
        if let Some(pending) = &self.pending_stopped_list
            && !pending.request.is_current_for(container)
        {
            return false;
        }
        self.containers.remove(id);
        self.index.remove(id);
        true
    }
}
