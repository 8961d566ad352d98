//! Tracks containers with invalid labels. They are stored separately, because the inventory does
//! not track a container without any usable name.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::faults::{LabelDiagnostics, MislabeledWorkload};
use crate::facts::{ContainerEvent, ContainerEventAction, ContainerId, WorkloadKind};

/// The containers with invalid labels, by ID.
#[derive(Debug, Default)]
pub(super) struct MislabeledContainers(BTreeMap<ContainerId, MislabeledContainerEntry>);

#[derive(Debug)]
struct MislabeledContainerEntry {
    name: Arc<str>,
    is_running: bool,
    faults: Arc<LabelDiagnostics>,
}

const MAX_MISLABELED: usize = 4_096;

impl MislabeledContainers {
    /// Counts the running containers that have ignored labels.
    pub(super) fn count(&self) -> usize {
        let counts =
            |entry: &&MislabeledContainerEntry| entry.is_running && entry.faults.ignored.count > 0;
        self.0.values().filter(counts).count()
    }

    /// Returns whether any container requests a name that is sensitive or outside the allowed
    /// zones.
    pub(super) fn has_flagged(&self) -> bool {
        self.0.values().any(|it| !it.faults.flagged.is_empty())
    }

    /// Returns the running containers whose labels have problems.
    pub(super) fn offenders(&self) -> impl Iterator<Item = MislabeledWorkload> {
        let running = self.0.iter().filter(|(_, entry)| entry.is_running);
        running.map(|(id, entry)| MislabeledWorkload {
            kind: WorkloadKind::Container,
            id: Arc::clone(id),
            name: Arc::clone(&entry.name),
            faults: Arc::clone(&entry.faults),
        })
    }

    /// Stores the result of parsing a container's labels. `None` removes the container.
    pub(super) fn note(
        &mut self,
        id: &ContainerId,
        name: &Arc<str>,
        faults: Option<Arc<LabelDiagnostics>>,
        is_running: bool,
    ) {
        self.0.remove(id);
        if let Some(faults) = faults.filter(|_| self.0.len() < MAX_MISLABELED) {
            let name = Arc::clone(name);
            self.0.insert(
                Arc::clone(id),
                MislabeledContainerEntry {
                    name,
                    is_running,
                    faults,
                },
            );
        }
    }

    pub(super) fn handle_event(&mut self, event: &ContainerEvent) {
        let Some(entry) = self.0.get_mut(&event.id) else {
            return;
        };
        match (event.action, &event.name) {
            (ContainerEventAction::Start, _) => entry.is_running = true,
            (
                ContainerEventAction::Die
                | ContainerEventAction::Stop
                | ContainerEventAction::Destroy,
                _,
            ) => {
                entry.is_running = false;
            }
            (ContainerEventAction::Rename, Some(name)) => entry.name = name.as_str().into(),
            _ => {}
        }
    }

    pub(super) fn set_running(&mut self, id: &str, is_running: bool) {
        if let Some(entry) = self.0.get_mut(id) {
            entry.is_running = is_running;
        }
    }

    /// Prepares for a new container list, which will show which containers run, except for those
    /// that had an event meanwhile. Untracked containers are dropped, so that their labels are
    /// parsed again.
    pub(super) fn prepare_for_list(
        &mut self,
        is_touched: impl Fn(&str) -> bool,
        is_tracked: impl Fn(&str) -> bool,
    ) {
        self.0.retain(|id, entry| {
            entry.is_running &= is_touched(id);
            entry.is_running || is_tracked(id)
        });
    }
}
