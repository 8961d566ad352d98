//! Leaves out the new containers that do not fit into the memory. Those that are known keep their names.

use std::collections::HashSet;
use std::sync::Arc;

use portolan_memory::{GrowthBudget, NotEnoughMemory};

use super::ContainerInventory;
use crate::config::DockerConfig;
use crate::facts::event::{ContainerEvent, ContainerEventAction};
use crate::facts::{ContainerFacts, ContainerId, Labels};

/// The first container that was left out, and the reason.
#[derive(Clone, Debug)]
pub(crate) struct MemoryRefusal {
    pub(crate) name: Arc<str>,
    pub(crate) error: NotEnoughMemory,
}

/// The filter for one list of running containers, which it reads piece by piece.
#[derive(Debug, Default)]
pub(crate) struct ListAdmission {
    known: HashSet<ContainerId>,
    step: AdmissionStep,
}

/// The containers that one event or one list adds.
#[derive(Debug, Default)]
struct AdmissionStep {
    budget: GrowthBudget,
    pattern_count: usize,
    /// The number of containers so far, with those of earlier steps.
    count: usize,
    refusal: Option<MemoryRefusal>,
}

/// The most memory that a container takes without its labels and names.
const CONTAINER_BYTES: usize = 2_800;

/// The memory of a label without its text.
const LABEL_BYTES: usize = 128;

/// The most memory that a name takes, with its rows in the record table.
const NAME_BYTES: usize = 500;

/// The memory that a container takes while the names are written to the state directory, and the number
/// of usual containers that fill that file.
const STORED_BYTES: usize = 2_500;
const STORED_CONTAINERS: usize = 4_096;

impl ListAdmission {
    /// Returns whether to keep an entry of the list.
    pub(crate) fn admits(&mut self, facts: &ContainerFacts) -> bool {
        self.known.contains(&facts.id) || self.step.admits(&facts.name, facts.labels.as_deref())
    }

    pub(crate) fn into_refusal(self) -> Option<MemoryRefusal> {
        self.step.refusal
    }
}

impl AdmissionStep {
    fn admits(&mut self, name: &str, labels: Option<&Labels>) -> bool {
        let of_store = if self.count < STORED_CONTAINERS {
            STORED_BYTES
        } else {
            0
        };
        let Err(error) = self
            .budget
            .spend(estimate(labels, self.pattern_count) + of_store)
        else {
            self.count += 1;
            return true;
        };
        self.refusal.get_or_insert_with(|| MemoryRefusal {
            name: name.into(),
            error,
        });
        false
    }
}

impl ContainerInventory {
    /// Returns the filter for a list of running containers that is about to be requested.
    pub(crate) fn list_admission(&self) -> ListAdmission {
        ListAdmission {
            known: self
                .verdicts
                .values()
                .filter(|verdict| verdict.facts.is_some())
                .map(|verdict| Arc::clone(&verdict.id))
                .collect(),
            step: self.admission_step(),
        }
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
        let name = event.name.as_deref().unwrap_or(&event.id);
        let is_admitted = step.admits(name, Some(&event.labels));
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
                step.admits(&facts.name, facts.labels.as_deref())
            } else {
                // Only a few containers without names are kept.
                true
            }
        });
        self.refused_stopped = self.refused_stopped.take().or(step.refusal);
    }

    fn admission_step(&self) -> AdmissionStep {
        AdmissionStep {
            budget: GrowthBudget::new(self.totals.bytes),
            pattern_count: pattern_count(&self.config),
            count: self.verdicts.len(),
            refusal: None,
        }
    }
}

/// Estimates the memory of a container that has these labels, and a name from each pattern.
pub(super) fn estimate(labels: Option<&Labels>, pattern_count: usize) -> usize {
    let of_labels: usize = labels
        .into_iter()
        .flatten()
        .map(|(key, value)| {
            LABEL_BYTES + key.len() + value.len() + NAME_BYTES * count_names(key, value)
        })
        .sum();
    CONTAINER_BYTES + NAME_BYTES * pattern_count + of_labels
}

pub(super) fn pattern_count(config: &DockerConfig) -> usize {
    config
        .derived
        .as_ref()
        .map_or(0, |derived| derived.patterns.len())
}

/// Counts the words of a label that may be names. Compose and the builders of images set many labels that have none.
fn count_names(key: &str, value: &str) -> usize {
    if key.starts_with("com.docker.") || key.starts_with("org.") {
        return 0;
    }
    value
        .split([',', ' ', '\n', '|'])
        .filter(|word| word.contains('.'))
        .count()
}
