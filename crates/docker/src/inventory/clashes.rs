//! Names that patterns give to services of two projects.
//!
//! With one address that is as good as one service. With an address each, clients reach
//! one or the other, and somebody should know.

use std::collections::HashMap;
use std::collections::HashSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use std::time::Instant;

use portolan_problems::MAX_PER_KIND;
use portolan_proto::Rdata;

use super::container::TrackedContainer;
use super::faults::InventoryProblem;
use crate::pattern::DerivedNames;

/// How long after a change names are compared: of many changes, once.
const DEBOUNCE_DELAY: Duration = Duration::from_secs(1);

/// What is known of such names.
#[derive(Debug, Default)]
pub(super) struct NameClashDetector {
    /// When to compare names.
    due: Option<Instant>,
    /// The outcome of the last comparison.
    faults: Vec<InventoryProblem>,
}

/// The containers that have a name.
struct NameOwners<'a> {
    /// The project of the first one.
    project: &'a Arc<str>,
    /// Where the name points there.
    data: Vec<Rdata>,
    /// Another project.
    other: Option<&'a Arc<str>>,
    /// Whether the name points elsewhere, too.
    has_different_data: bool,
}

// === impl Clashes ===

impl NameClashDetector {
    /// Notes that names have changed.
    pub(super) fn note_change(&mut self, now: Instant) {
        self.due.get_or_insert(now + DEBOUNCE_DELAY);
    }

    pub(super) fn faults(&self) -> &[InventoryProblem] {
        &self.faults
    }

    /// When to compare names.
    pub(super) fn due(&self) -> Option<Instant> {
        self.due
    }

    /// Compares names if that is due. Each container comes with the addresses that its
    /// names point to unless it says otherwise.
    pub(super) fn find<'a>(
        &mut self,
        now: Instant,
        derived: &DerivedNames,
        containers: impl Iterator<Item = (&'a TrackedContainer, &'a [IpAddr])>,
    ) {
        if self.due.is_none_or(|due| due > now) {
            return;
        }
        self.due = None;
        self.faults.clear();
        let mut found = HashSet::new();
        let mut holders = HashMap::new();
        for (container, addresses) in containers {
            let is_active = container.served.as_ref().is_some_and(|it| !it.is_standby);
            let (Some(project), Some(records), true) =
                (&container.project, &container.records, is_active)
            else {
                continue;
            };
            let data = records.data(addresses);
            for name in records.derived() {
                let holders = holders.entry(name.clone()).or_insert_with(|| NameOwners {
                    project,
                    data: data.clone(),
                    other: None,
                    has_different_data: false,
                });
                if holders.project != project {
                    holders.other.get_or_insert(project);
                }
                holders.has_different_data |= holders.data != data;
                let Some(other) = holders.other.filter(|_| holders.has_different_data) else {
                    continue;
                };
                if found.len() >= MAX_PER_KIND || !found.insert(name.clone()) {
                    continue;
                }
                self.faults.push(InventoryProblem::Clash {
                    projects: [holders.project.to_string(), other.to_string()],
                    instead: derived.suggest_pattern(&name),
                    name,
                });
            }
        }
    }
}
