//! Applies the list of running and created containers, and that of services, to the mirror.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::container::MirroredContainer;
use super::proxies::InspectionObstacle;
use super::{EngineMirror, MirrorUpdate};
use crate::facts::{ContainerFacts, ContainerId, ProcessState, WorkloadKind};

/// The time that an engine may take to clean up after the event that a container has exited. Until
/// then, its list may still show the container as running.
const CLEANUP_WINDOW: Duration = Duration::from_secs(10);

const MAX_SERVICES: usize = 16_384;

/// The moment at which a list was requested.
#[derive(Clone, Copy, Debug)]
pub(super) struct ListRequest {
    generation: u64,
    at: Instant,
}

impl EngineMirror {
    /// Records that the list of running and created containers is being requested.
    pub(crate) fn begin_list(&mut self, now: Instant) {
        self.pending_list = Some(self.list_request(now));
    }

    /// Applies the list of running and created containers.
    pub(crate) fn handle_list(&mut self, list: Vec<ContainerFacts>, now: Instant) -> MirrorUpdate {
        let mut update = MirrorUpdate::default();
        let request = self
            .pending_list
            .take()
            .unwrap_or_else(|| self.list_request(now));
        self.responded_at.insert(WorkloadKind::Container, now);
        self.first_ignored.remove(&WorkloadKind::Container);
        self.proxies.is_over_limit = false;
        self.forget_removed(request);
        self.mark_unlisted(&list, request, now, &mut update);

        let mut has_missed_start = false;
        for listed in list {
            let id = Arc::clone(&listed.id);
            self.edit(&id, now, &mut update, |container, facts| {
                let was_running = facts.is_running();
                container.merge_listed(facts, listed, request, now);
                has_missed_start |= facts.is_running() && !was_running;
            });
        }
        self.share_networks(now, &mut update);
        MirrorUpdate {
            has_missed_start,
            ..update
        }
    }

    pub(super) fn list_request(&self, now: Instant) -> ListRequest {
        ListRequest {
            generation: self.generation,
            at: now,
        }
    }

    /// Forgets the removed containers that no pending list can bring back.
    fn forget_removed(&mut self, request: ListRequest) {
        let stopped = self.pending_stopped_list.as_ref();
        self.containers.retain(|id, container| {
            let is_settled = request.is_current_for(container)
                && stopped.is_none_or(|stopped| stopped.request.is_current_for(container));
            let is_forgotten = container.facts.process == ProcessState::Removed && is_settled;
            if is_forgotten {
                self.index.remove(id);
            }
            !is_forgotten
        });
    }

    /// Marks the containers that `list` should have and lacks. They no longer run, but only the list of
    /// stopped containers can tell whether they still exist.
    fn mark_unlisted(
        &mut self,
        list: &[ContainerFacts],
        request: ListRequest,
        now: Instant,
        update: &mut MirrorUpdate,
    ) {
        let listed: BTreeSet<&ContainerId> = list.iter().map(|facts| &facts.id).collect();
        let unlisted: Vec<ContainerId> = self
            .containers
            .iter()
            .filter(|(id, container)| {
                let has_stopped = matches!(
                    container.facts.process,
                    ProcessState::Stopped | ProcessState::Removed
                );
                !has_stopped && !listed.contains(id) && request.is_current_for(container)
            })
            .map(|(id, _)| Arc::clone(id))
            .collect();
        for id in unlisted {
            // This counts as the missed event, so that an older list does not undo it.
            self.generation += 1;
            let generation = self.generation;
            self.edit(&id, now, update, |container, facts| {
                container.generation = generation;
                container.is_unlisted = true;
                // The engine may have failed to list the created containers.
                if facts.process != ProcessState::Created {
                    facts.process = ProcessState::Stopped;
                }
            });
        }
    }

    /// Applies the list of all Swarm services, which have no events with their facts.
    pub(crate) fn handle_services(
        &mut self,
        list: Vec<ContainerFacts>,
        now: Instant,
    ) -> MirrorUpdate {
        let mut update = MirrorUpdate::default();
        let mut before = std::mem::take(&mut self.services);
        self.responded_at.insert(WorkloadKind::Service, now);
        self.first_ignored.remove(&WorkloadKind::Service);
        if let Some(ignored) = list.get(MAX_SERVICES) {
            self.first_ignored
                .insert(WorkloadKind::Service, Arc::clone(&ignored.name));
        }

        for mut facts in list.into_iter().take(MAX_SERVICES) {
            let known = before.remove(&facts.id);
            if let Some(known) = &known {
                keep_binding_to_nodes(&mut facts, known);
            }
            let unchanged = known.filter(|known| **known == facts);
            if unchanged.is_none() {
                update.changed.insert(Arc::clone(&facts.id));
            }
            self.services.insert(
                Arc::clone(&facts.id),
                unchanged.unwrap_or_else(|| Arc::new(facts)),
            );
        }
        update.changed.extend(before.into_keys());
        update
    }
}

impl ListRequest {
    /// Returns whether the list knows at least as much about a container as its events have told.
    pub(super) fn is_current_for(self, container: &MirroredContainer) -> bool {
        container.generation <= self.generation
            && container
                .exited_at
                .is_none_or(|at| at + CLEANUP_WINDOW <= self.at)
    }
}

impl MirroredContainer {
    /// Takes over the container's entry in the response to `request`.
    pub(super) fn merge_listed(
        &mut self,
        facts: &mut ContainerFacts,
        listed: ContainerFacts,
        request: ListRequest,
        now: Instant,
    ) {
        let is_current = request.is_current_for(self);
        facts.merge(listed, is_current);
        if !is_current {
            return;
        }
        // The engine's clock may have been set back.
        self.last_event = 0;
        self.is_unlisted = false;
        self.is_stale &= facts.is_running();
        self.obstacle
            .take_if(|obstacle| *obstacle == InspectionObstacle::Failed);
        self.hurry(now);
        // Neither a list nor an inspection shows its networks.
        if self.inspection.has_failed() {
            facts.networks.get_or_insert_default();
        }
    }
}

/// Remembers that a service without tasks uses the network of their nodes, which only tasks reveal.
fn keep_binding_to_nodes(facts: &mut ContainerFacts, known: &ContainerFacts) {
    if facts.process == ProcessState::Running {
        return;
    }
    if let (Some(service), Some(known)) = (&mut facts.service, &known.service) {
        service.is_bound_to_nodes |= known.is_bound_to_nodes;
    }
}
