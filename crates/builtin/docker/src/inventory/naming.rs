//! Determines which names a container requests.

use std::sync::Arc;
use std::time::Instant;

use super::ContainerInventory;
use super::container::FormerContainerName;
use super::faults::LabelDiagnostics;
use super::limits::MAX_LINGER;
use crate::facts::{ContainerId, ContainerNamingInputs, ProcessState};
use crate::naming::records::ContainerRecords;
use crate::naming::screening;

impl ContainerInventory {
    /// Computes the records that a container requests, unless they are up to date. Its labels never
    /// change, but its name may.
    pub(super) fn update_records(
        &mut self,
        id: &ContainerId,
        facts: ContainerNamingInputs<'_>,
        now: Instant,
    ) {
        let Some(container) = self.containers.get_mut(id) else {
            return;
        };
        if !container.lacks_names(&self.config) {
            return;
        }
        container.is_renamed = false;
        container.is_screening_stale = false;
        let derived = self.config.derived.as_ref();
        let project = derived.and_then(|derived| derived.project_if_ambiguous(facts.labels));
        container.project = project.map(Arc::from);
        if let Some(details) = facts.details.filter(|_| self.config.needs_details()) {
            container.details = Some(Arc::clone(details));
            container.are_details_stale = false;
        }
        let facts = ContainerNamingInputs {
            details: container.details.as_ref(),
            ..facts
        };
        let request = screening::read(facts, &self.config);
        let records = ContainerRecords::new(&request);
        let count = records.names().len();
        let before = container.records.replace(records);
        if let (Some(served), Some(before)) = (&mut container.served, before)
            && container.records.as_ref() != Some(&before)
        {
            self.name_count = self.name_count + count - before.names().len();
            served.is_outdated = true;
            let has_moved = served.name != container.name;
            if has_moved && before.has_derived() && !self.config.settings.linger.is_zero() {
                let until = now + self.config.settings.linger.min(MAX_LINGER);
                self.deadlines.insert((until, Arc::clone(id)));
                served.former.push(FormerContainerName {
                    name: Arc::clone(&served.name),
                    records: before,
                    until,
                });
            }
        }
        let runs = container.process == ProcessState::Running;
        let faults = LabelDiagnostics::from_request(request);
        self.mislabeled.note(id, &container.name, faults, runs);
    }
}
