//! Detects derived names that are shared by services of two Compose projects.
//!
//! This is harmless if both have the same address. With different addresses, clients reach one
//! service or the other, which deserves a warning.

use std::collections::{HashMap, HashSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use portolan_problems::MAX_PER_KIND;
use portolan_proto::Rdata;

use super::container::TrackedContainer;
use super::faults::ContainerProblem;
use crate::naming::pattern::NamePatternConfig;

/// The delay between a change and the next comparison of names, so that a burst of changes is
/// compared once.
const DEBOUNCE_DELAY: Duration = Duration::from_secs(1);

/// A debounced detector of pattern-derived DNS names that two Compose projects share.
#[derive(Debug, Default)]
pub(super) struct NameClashDetector {
    /// The time of the next check for clashing names, or `None` if none is scheduled.
    due: Option<Instant>,
    /// The name clashes that the last check found.
    faults: Vec<ContainerProblem>,
}

/// A summary of the containers that share one pattern-derived DNS name.
struct SharedNameContainers<'a> {
    /// The project of the first container.
    project: &'a Arc<str>,
    /// The record data of the first container.
    data: Vec<Rdata>,
    /// The first project that differs from `project`.
    other: Option<&'a Arc<str>>,
    /// Whether any container's record data differs from `data`.
    has_different_data: bool,
}

impl NameClashDetector {
    /// Schedules a check for name clashes, because the names of containers have changed.
    pub(super) fn note_change(&mut self, now: Instant) {
        self.due.get_or_insert(now + DEBOUNCE_DELAY);
    }

    pub(super) fn faults(&self) -> &[ContainerProblem] {
        &self.faults
    }

    /// Returns the time of the next check for name clashes, if one is scheduled.
    pub(super) fn due(&self) -> Option<Instant> {
        self.due
    }

    /// Looks for clashes if a comparison is due. Each container is paired with its default target
    /// addresses.
    pub(super) fn find<'a>(
        &mut self,
        now: Instant,
        derived: &NamePatternConfig,
        containers: impl Iterator<Item = (&'a TrackedContainer, Vec<IpAddr>)>,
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
            let data = records.data(&addresses);
            for name in records.derived() {
                let holders = holders
                    .entry(name.clone())
                    .or_insert_with(|| SharedNameContainers {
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
                self.faults.push(ContainerProblem::Clash {
                    projects: [holders.project.to_string(), other.to_string()],
                    instead: derived.suggest_pattern(&name),
                    name,
                });
            }
        }
    }
}
