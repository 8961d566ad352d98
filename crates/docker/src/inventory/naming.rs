//! Reads which names a container asks for.

use std::sync::Arc;
use std::time::Instant;

use super::Inventory;
use super::bounds::MAX_LINGER;
use super::container::Former;
use super::faults::LabelFaults;
use crate::model::Facts;
use crate::model::Id;
use crate::model::Process;
use crate::records::Records;
use crate::screening;

// === impl Inventory ===

impl Inventory {
    /// Reads what a container asks for, unless that is known. Its labels never change;
    /// its name may.
    pub(super) fn learn(&mut self, id: &Id, facts: Facts<'_>, now: Instant) {
        let Some(container) = self.containers.get_mut(id) else {
            return;
        };
        if !container.lacks_names(&self.config) {
            return;
        }
        container.is_renamed = false;
        container.is_screening_doubtful = false;
        let derived = self.config.derived.as_ref();
        let project = derived.and_then(|derived| derived.unclear_project(facts.labels));
        container.project = project.map(Arc::from);
        if let Some(details) = facts.details.filter(|_| self.config.needs_details()) {
            container.details = Some(Arc::clone(details));
            container.are_details_doubtful = false;
        }
        let facts = Facts {
            details: container.details.as_ref(),
            ..facts
        };
        let request = screening::read(facts, &self.config);
        let records = Records::new(&request);
        let count = records.names().len();
        let before = container.records.replace(records);
        if let (Some(served), Some(before)) = (&mut container.served, before)
            && container.records.as_ref() != Some(&before)
        {
            self.name_count = self.name_count + count - before.names().len();
            served.is_outdated = true;
            let has_moved = served.name != container.name;
            if has_moved && before.has_derived() && !self.config.linger.is_zero() {
                let until = now + self.config.linger.min(MAX_LINGER);
                self.alarms.insert((until, Arc::clone(id)));
                served.former.push(Former {
                    name: Arc::clone(&served.name),
                    records: before,
                    until,
                });
            }
        }
        let runs = container.process == Process::Running;
        let faults = LabelFaults::of(request);
        self.mislabeled.note(id, &container.name, faults, runs);
    }
}
