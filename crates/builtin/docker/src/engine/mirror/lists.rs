//! Applies the lists of containers and services to the mirror.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::container::MirroredContainer;
use super::{EngineMirror, MirrorUpdate};
use crate::facts::{ContainerFacts, ProcessState, WorkloadKind};

/// The time that an engine may take to clean up after the event that a container has exited. Until
/// then, its list may still show the container as running.
const CLEANUP_WINDOW: Duration = Duration::from_secs(10);

const MAX_SERVICES: usize = 16_384;

impl EngineMirror {
    /// Records that the list of containers is being requested.
    pub(crate) fn begin_list(&mut self, now: Instant) {
        self.pending_list = Some((self.generation, now));
    }

    /// Applies the list of all containers.
    pub(crate) fn handle_list(&mut self, list: Vec<ContainerFacts>, now: Instant) -> MirrorUpdate {
        let mut update = MirrorUpdate::default();
        let (generation, requested) = self.pending_list.take().unwrap_or((self.generation, now));
        let is_current = |container: &MirroredContainer| {
            container.generation <= generation
                && container
                    .exited_at
                    .is_none_or(|at| at + CLEANUP_WINDOW <= requested)
        };
        self.responded_at.insert(WorkloadKind::Container, now);
        self.first_ignored.remove(&WorkloadKind::Container);
        let listed = BTreeSet::from_iter(list.iter().map(|facts| &facts.id));
        self.containers.retain(|id, container| {
            let is_gone = is_current(container) && !listed.contains(id);
            if is_gone {
                self.sharing.remove(id);
                update.changed.insert(Arc::clone(id));
            }
            !is_gone
        });
        let mut has_missed_start = false;
        for listed in list {
            self.edit(
                &Arc::clone(&listed.id),
                now,
                &mut update,
                |container, facts| {
                    let was_running = facts.is_running();
                    facts.merge(listed, is_current(container));
                    if is_current(container) {
                        has_missed_start |= facts.is_running() && !was_running;
                        // The engine's clock may have been set back.
                        container.last_event = 0;
                        container.hurry(now);
                        container.is_stale &= facts.is_running();
                        // Neither a list nor an inspection shows its networks.
                        if container.inspection.has_failed() {
                            facts.networks.get_or_insert_default();
                        }
                    }
                },
            );
        }
        self.share_networks(now, &mut update);
        MirrorUpdate {
            has_missed_start,
            ..update
        }
    }

    /// Applies the list of all Swarm services, which have no events with their facts.
    pub(crate) fn handle_services(
        &mut self,
        list: Vec<ContainerFacts>,
        now: Instant,
    ) -> MirrorUpdate {
        let (mut update, mut before) =
            (MirrorUpdate::default(), std::mem::take(&mut self.services));
        self.responded_at.insert(WorkloadKind::Service, now);
        self.first_ignored.remove(&WorkloadKind::Service);
        let ignored = list.get(MAX_SERVICES);
        self.first_ignored
            .extend(ignored.map(|facts| (WorkloadKind::Service, Arc::clone(&facts.name))));
        for mut facts in list.into_iter().take(MAX_SERVICES) {
            let known = before.remove(&facts.id);
            // Only tasks reveal that a service uses the network of their nodes.
            if let (Some(service), Some(known)) = (&mut facts.service, &known)
                && facts.process != ProcessState::Running
            {
                service.is_bound_to_nodes |= known
                    .service
                    .as_ref()
                    .is_some_and(|known| known.is_bound_to_nodes);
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
