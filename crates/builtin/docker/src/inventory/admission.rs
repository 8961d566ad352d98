//! Leaves out the new containers that do not fit into the memory. Those that are known keep their names.

use std::collections::HashSet;
use std::sync::Arc;

use portolan_memory::{GrowthBudget, NotEnoughMemory};

use super::ContainerInventory;
use crate::config::DockerConfig;
use crate::facts::event::{ContainerEvent, ContainerEventAction};
use crate::facts::{ContainerFacts, ContainerId, ContainerNamingInputs, Labels};
use crate::naming::screening;
use crate::verdict::Verdict;
use crate::verdict::hold::Hold;

/// The first container that was left out, and the reason.
#[derive(Clone, Debug)]
pub(crate) struct MemoryRefusal {
    pub(crate) name: Arc<str>,
    pub(crate) error: NotEnoughMemory,
}

/// The filter for one list of running containers or of services, which it reads piece by piece.
#[derive(Debug)]
pub(crate) struct ListAdmission {
    known: HashSet<ContainerId>,
    step: AdmissionStep,
    /// Whether the whole list has arrived.
    is_complete: bool,
}

/// The containers that one event or one list adds.
#[derive(Debug)]
struct AdmissionStep {
    config: Arc<DockerConfig>,
    budget: GrowthBudget,
    /// The memory that each takes beyond that of a container.
    extra_bytes: usize,
    /// The number of containers so far, with those of earlier steps.
    count: usize,
    refusal: Option<MemoryRefusal>,
}

/// The most memory that a container takes without its labels and names.
const CONTAINER_BYTES: usize = 3_000;

/// The additional memory of a service. All services are listed again and again, beside the known ones.
const SERVICE_BYTES: usize = 1_000;

/// The memory of a label without its text.
const LABEL_BYTES: usize = 32;

/// The most memory that a name takes, with its rows in the record table.
const NAME_BYTES: usize = 650;

/// The memory that a container takes while the names are written to the state directory, and the number
/// of usual containers that fill that file.
const STORED_BYTES: usize = 2_500;
const STORED_CONTAINERS: usize = 4_096;

/// The ratio of the estimate of a container to the memory that it takes to list it again.
const RELIST_DIVISOR: usize = 3;

/// The number of lists over which the containers may be spread after a restart.
pub(super) const MAX_RECOVERY_LISTS: u32 = 6;

impl ListAdmission {
    /// Returns whether to keep an entry of the list.
    pub(crate) fn admits(&mut self, facts: &ContainerFacts) -> bool {
        self.known.contains(&facts.id) || self.step.admits_listed(facts)
    }

    /// Ends a list that has arrived, and returns the first entry that was left out.
    pub(crate) fn into_refusal(mut self) -> Option<MemoryRefusal> {
        self.is_complete = true;
        self.step.refusal.take()
    }
}

impl Drop for ListAdmission {
    fn drop(&mut self) {
        // A list that fails adds nothing, and the next one is charged again.
        if !self.is_complete {
            std::mem::take(&mut self.step.budget).give_up();
        }
    }
}

impl AdmissionStep {
    fn admits_listed(&mut self, facts: &ContainerFacts) -> bool {
        facts
            .naming_inputs()
            .is_none_or(|inputs| self.admits(inputs))
    }

    fn admits(&mut self, inputs: ContainerNamingInputs<'_>) -> bool {
        let name_count = screening::read(inputs, &self.config).names.len();
        let of_store = if self.count < STORED_CONTAINERS {
            STORED_BYTES
        } else {
            0
        };
        let bytes = estimate(Some(inputs.labels), name_count) + of_store + self.extra_bytes;
        let Err(error) = self.budget.spend(bytes) else {
            self.count += 1;
            return true;
        };
        self.refusal.get_or_insert_with(|| MemoryRefusal {
            name: inputs.name.into(),
            error,
        });
        false
    }
}

impl ContainerInventory {
    /// Returns the filter for a list of running containers that is about to be requested.
    pub(crate) fn list_admission(&self) -> ListAdmission {
        let mut admission = self.regular_admission();
        // After a restart, stored names and other inputs take memory while the first list arrives, so the
        // containers that had fitted may need several lists. These keep less memory free than the steps
        // that admitted them did. Charging that part now also measures the memory before the list takes any.
        let mut budget = GrowthBudget::default();
        if self.is_recovering() && budget.spend(self.totals.bytes / RELIST_DIVISOR).is_ok() {
            admission.step.budget = budget;
        }
        admission
    }

    /// Returns the filter for a list of services that is about to be requested.
    pub(crate) fn service_admission(&self) -> ListAdmission {
        let mut admission = self.regular_admission();
        admission.step.config = Arc::new(self.service_config.clone());
        admission.step.extra_bytes = SERVICE_BYTES;
        admission
    }

    /// Records the first container that a list has left out, and returns the one from before.
    pub(crate) fn replace_refusal(
        &mut self,
        refusal: Option<MemoryRefusal>,
    ) -> Option<MemoryRefusal> {
        self.recovery_lists_left = match refusal {
            Some(_) => self.recovery_lists_left.saturating_sub(1),
            None => 0,
        };
        std::mem::replace(&mut self.refused_running, refusal)
    }

    /// Returns whether containers that had fitted before a restart may still be missing.
    pub(crate) fn is_recovering(&self) -> bool {
        self.recovery_lists_left > 0
    }

    /// Returns whether to apply an event. Only one that would add a container may be left out.
    pub(super) fn admits_event(&mut self, event: &ContainerEvent) -> bool {
        if self.mirror.get(&event.id).is_some() {
            return true;
        }
        match event.action {
            ContainerEventAction::Create
            | ContainerEventAction::Start
            | ContainerEventAction::Unpause => {}
            // The next start of a container that was left out must not find it known.
            ContainerEventAction::Die | ContainerEventAction::Stop => {
                return self.refused_running.is_none();
            }
            _ => return true,
        }
        let mut step = self.admission_step();
        let is_admitted = step.admits(ContainerNamingInputs {
            labels: &event.labels,
            name: event.name.as_deref().unwrap_or(&event.id),
            image: "",
            details: None,
        });
        self.refused_running = self.refused_running.take().or(step.refusal);
        is_admitted
    }

    /// Removes the containers that do not fit from a part of the list of all containers.
    pub(super) fn admit_stopped(&mut self, batch: &mut Vec<ContainerFacts>) {
        let mut step = self.admission_step();
        batch.retain(|facts| {
            if self.mirror.get(&facts.id).is_some() {
                true
            } else if !facts.has_exited() {
                // The list of running containers decides on these.
                self.refused_running.is_none()
            } else if self.config.settings.keeps_stopped {
                step.admits_listed(facts)
            } else {
                // Only a few containers without names are kept.
                true
            }
        });
        self.refused_stopped = self.refused_stopped.take().or(step.refusal);
    }

    fn regular_admission(&self) -> ListAdmission {
        ListAdmission {
            known: self.ids_where(Verdict::is_admitted).into_iter().collect(),
            step: self.admission_step(),
            is_complete: false,
        }
    }

    fn admission_step(&self) -> AdmissionStep {
        AdmissionStep {
            config: Arc::clone(&self.config),
            budget: GrowthBudget::new(self.totals.bytes),
            extra_bytes: 0,
            count: self.verdicts.len(),
            refusal: None,
        }
    }
}

impl Verdict {
    fn is_admitted(&self) -> bool {
        if self.facts.is_some() {
            return true;
        }
        // A reload has made sure of the room for the containers that it has inherited.
        self.is_inherited() && !self.hold().is_some_and(Hold::is_stored)
    }

    /// Estimates the most memory that a container takes, or returns zero if the engine knows none.
    pub(crate) fn memory(&self) -> usize {
        let name_count = self
            .records
            .as_ref()
            .map_or(0, |records| records.names().len());
        self.facts
            .as_ref()
            .map_or(0, |facts| estimate(facts.labels.as_deref(), name_count))
    }
}

fn estimate(labels: Option<&Labels>, name_count: usize) -> usize {
    let of_labels: usize = labels
        .into_iter()
        .flat_map(Labels::iter)
        // A list has the text once more.
        .map(|(key, value)| LABEL_BYTES + 2 * (key.len() + value.len()))
        .sum();
    CONTAINER_BYTES + NAME_BYTES * name_count + of_labels
}
