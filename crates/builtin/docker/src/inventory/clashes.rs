//! Detects derived names that are shared by services of two Compose projects.
//!
//! This is harmless if both have the same address. With different addresses, clients reach one
//! service or the other, which deserves a warning.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use portolan_problems::MAX_PER_KIND;
use portolan_proto::Name;

use super::faults::ContainerProblem;
use crate::naming::pattern::NamePatternConfig;
use crate::verdict::Verdict;

/// The delay between a change and the next comparison of names, so that a burst of changes is
/// compared once.
const DEBOUNCE_DELAY: Duration = Duration::from_secs(1);

/// A debounced detector of pattern-derived DNS names that two Compose projects share.
#[derive(Debug, Default)]
pub(super) struct NameClashDetector {
    /// The time of the next check for clashing names, or `None` if none is scheduled.
    due: Option<Instant>,
    /// The names whose rows have changed since the last check.
    changed: BTreeSet<Name>,
    /// The name clashes that the checks have found.
    faults: BTreeMap<Name, ContainerProblem>,
}

impl NameClashDetector {
    /// Schedules a check of the names in two verdicts of a container, whose rows differ.
    pub(super) fn note_change(
        &mut self,
        verdicts: [&Verdict; 2],
        derived: &NamePatternConfig,
        now: Instant,
    ) {
        let rows = verdicts
            .into_iter()
            .filter(|verdict| project_of(verdict, derived).is_some())
            .flat_map(Verdict::derived_rows);
        self.changed.extend(rows.map(|row| row.owner.clone()));
        if !self.changed.is_empty() {
            self.due.get_or_insert(now + DEBOUNCE_DELAY);
        }
    }

    pub(super) fn faults(&self) -> impl Iterator<Item = &ContainerProblem> {
        self.faults.values().take(MAX_PER_KIND)
    }

    /// Returns the time of the next check for name clashes, if one is scheduled.
    pub(super) fn due(&self) -> Option<Instant> {
        self.due
    }

    /// Checks the changed names if that is due. `holders` returns the verdicts that may have a name.
    pub(super) fn find<'a>(
        &mut self,
        now: Instant,
        derived: &NamePatternConfig,
        holders: impl Fn(&Name) -> Vec<&'a Verdict>,
    ) {
        if self.due.take_if(|due| *due <= now).is_none() {
            return;
        }
        for name in std::mem::take(&mut self.changed) {
            match clash_at(&name, &holders(&name), derived) {
                Some(clash) => self.faults.insert(name, clash),
                None => self.faults.remove(&name),
            };
        }
    }
}

/// Returns the problem of a name that two projects have, if its answers differ.
fn clash_at(
    name: &Name,
    holders: &[&Verdict],
    derived: &NamePatternConfig,
) -> Option<ContainerProblem> {
    let mut projects = Vec::new();
    let mut answers = BTreeSet::new();
    for verdict in holders {
        let is_active = verdict
            .served
            .as_ref()
            .is_some_and(|served| !served.state.is_standby());
        let answer: Vec<_> = verdict
            .derived_rows()
            .filter(|row| row.owner == *name)
            .map(|row| &row.rdata)
            .collect();
        if is_active
            && !answer.is_empty()
            && let Some(project) = project_of(verdict, derived)
        {
            // The warning names only two projects.
            if projects.len() < 2 && !projects.contains(&project) {
                projects.push(project);
            }
            answers.insert(answer);
        }
    }
    let projects = <[&str; 2]>::try_from(projects).ok()?;
    (answers.len() > 1).then(|| ContainerProblem::Clash {
        name: name.clone(),
        projects: projects.map(str::to_owned),
        instead: derived.suggest_pattern(name),
    })
}

/// Returns the container's project, if a pattern can give another project the same name.
fn project_of<'a>(verdict: &'a Verdict, derived: &NamePatternConfig) -> Option<&'a str> {
    derived.project_if_ambiguous(verdict.naming_inputs()?.labels)
}
