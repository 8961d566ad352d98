//! The set of raised problems. It does no I/O and takes the time as an argument.

use std::collections::BTreeMap;
use std::time::{Instant, SystemTime};

use crate::problem::truncated;
use crate::{Problem, ProblemKind};

/// The maximum number of problems of one kind that one reporter can hold. Further ones are only
/// logged.
pub const MAX_PER_KIND: usize = 1024;

/// A problem that is currently raised.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ActiveProblem {
    /// The problem as it was most recently raised.
    pub problem: Problem,
    /// The time at which the problem was first raised.
    pub since: SystemTime,
}

/// The unique ID of a problem reporter.
pub(crate) type ReporterId = u64;

/// The current time on both the monotonic clock and the wall clock. Problem lifetimes use the
/// monotonic one, because a wrong wall clock is one of the problems that get reported and then
/// corrected.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClockReading {
    pub(crate) monotonic: Instant,
    pub(crate) wall: SystemTime,
}

/// The problems of all reporters, by reporter, kind and subject.
#[derive(Debug, Default)]
pub(crate) struct ProblemRegistry {
    groups: BTreeMap<(ReporterId, ProblemKind), BTreeMap<String, ProblemRegistryEntry>>,
}

#[derive(Debug)]
struct ProblemRegistryEntry {
    active: ActiveProblem,
    expires: Option<Instant>,
}

impl ProblemRegistry {
    pub(crate) const fn new() -> Self {
        Self {
            groups: BTreeMap::new(),
        }
    }

    /// Stores a problem, and returns whether it is new or has a new title or remedy.
    pub(crate) fn raise(
        &mut self,
        owner: ReporterId,
        problem: &Problem,
        now: ClockReading,
    ) -> bool {
        let group = self.groups.entry((owner, problem.kind)).or_default();
        let expires = problem.lifetime.map(|lifetime| now.monotonic + lifetime);
        let known = group.get_mut(&problem.subject);
        if let Some(entry) = known.filter(|entry| entry.is_live(now)) {
            let old = std::mem::replace(&mut entry.active.problem, problem.clone());
            entry.expires = expires;
            return old.title != problem.title || old.remedy != problem.remedy;
        }
        if group.len() >= MAX_PER_KIND {
            group.retain(|_, entry| entry.is_live(now));
        }
        if group.len() < MAX_PER_KIND {
            let active = ActiveProblem {
                problem: problem.clone(),
                since: now.wall,
            };
            group.insert(
                problem.subject.clone(),
                ProblemRegistryEntry { active, expires },
            );
        }
        true
    }

    /// Removes one problem, and returns it if it was raised.
    pub(crate) fn clear(
        &mut self,
        owner: ReporterId,
        kind: ProblemKind,
        subject: &str,
    ) -> Option<Problem> {
        let entry = self.groups.get_mut(&(owner, kind))?.remove(subject)?;
        Some(entry.active.problem)
    }

    /// Removes and returns the problems of one kind for which `keep(subject)` is `false`.
    pub(crate) fn retain(
        &mut self,
        owner: ReporterId,
        kind: ProblemKind,
        keep: impl Fn(&str) -> bool,
    ) -> Vec<Problem> {
        let group = self.groups.get_mut(&(owner, kind)).into_iter();
        group
            .flat_map(|group| group.extract_if(.., |subject, _| !keep(subject)))
            .map(|(_, entry)| entry.active.problem)
            .collect()
    }

    /// Removes all problems of a reporter.
    pub(crate) fn remove_owner(&mut self, owner: ReporterId) {
        self.groups.retain(|(other, _), _| *other != owner);
    }

    /// Returns the problems of the selected reporters, by severity and then oldest first.
    ///
    /// A problem that several reporters have raised, such as a file that two server blocks read,
    /// is listed once.
    pub(crate) fn active(
        &self,
        select: impl Fn(ReporterId) -> bool,
        now: ClockReading,
    ) -> Vec<ActiveProblem> {
        let mut all: Vec<&ActiveProblem> = self
            .groups
            .iter()
            .filter(|((owner, _), _)| select(*owner))
            .flat_map(|(_, group)| group.values())
            .filter(|entry| entry.is_live(now))
            .map(|entry| &entry.active)
            .collect();
        all.sort_by_key(|active| (active.problem.kind.severity, active.since));
        let mut seen = std::collections::BTreeSet::new();
        all.retain(|active| seen.insert((active.problem.kind, &active.problem.subject)));
        let mut all: Vec<ActiveProblem> = all.into_iter().cloned().collect();
        // The subject is the key of the entry, so only this copy of it can be shortened.
        for ActiveProblem { problem, .. } in &mut all {
            problem.subject = truncated(std::mem::take(&mut problem.subject));
        }
        all
    }
}

impl ProblemRegistryEntry {
    fn is_live(&self, now: ClockReading) -> bool {
        self.expires.is_none_or(|expires| now.monotonic < expires)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const BROKEN: ProblemKind = ProblemKind::critical("broken");
    const IGNORED: ProblemKind = ProblemKind::notice("ignored");

    fn clock() -> impl Fn(u64) -> ClockReading {
        let start = crate::reporter::now();
        move |seconds| ClockReading {
            monotonic: start.monotonic + Duration::from_secs(seconds),
            wall: start.wall + Duration::from_secs(seconds),
        }
    }

    fn subjects(registry: &ProblemRegistry, now: ClockReading) -> Vec<String> {
        let active = registry.active(|_| true, now).into_iter();
        active.map(|active| active.problem.subject).collect()
    }

    #[test]
    fn problems_are_listed_by_severity_and_then_by_age() {
        let mut registry = ProblemRegistry::new();
        let at = clock();
        registry.raise(1, &Problem::new(IGNORED, "label", "t"), at(0));
        registry.raise(2, &Problem::new(BROKEN, "z", "t"), at(1));
        registry.raise(1, &Problem::new(BROKEN, "a", "t"), at(2));
        assert_eq!(subjects(&registry, at(3)), ["z", "a", "label"]);
    }

    #[test]
    fn raising_again_updates_the_text_and_keeps_the_start() {
        let mut registry = ProblemRegistry::new();
        let at = clock();
        let problem = Problem::new(BROKEN, "a", "t");
        assert!(registry.raise(1, &problem, at(0)));
        assert!(!registry.raise(1, &problem.clone().with_detail("3 times"), at(1)));
        let problem = problem.with_remedy("another");
        assert!(registry.raise(1, &problem, at(2)));
        let since = at(0).wall;
        assert_eq!(
            registry.active(|_| true, at(3)),
            [ActiveProblem { problem, since }]
        );
    }

    #[test]
    fn a_shared_problem_is_listed_once_until_all_reporters_clear_it() {
        let mut registry = ProblemRegistry::new();
        let at = clock();
        for owner in [1, 2] {
            registry.raise(owner, &Problem::new(BROKEN, "a", "t"), at(0));
        }
        assert_eq!(subjects(&registry, at(0)), ["a"]);
        assert!(registry.clear(1, BROKEN, "a").is_some());
        assert_eq!(subjects(&registry, at(0)), ["a"]);
        registry.remove_owner(2);
        assert!(subjects(&registry, at(0)).is_empty());
    }

    #[test]
    fn a_problem_with_a_lifetime_expires_unless_it_is_raised_again() {
        let mut registry = ProblemRegistry::new();
        let at = clock();
        let problem = Problem::new(BROKEN, "a", "t").with_lifetime(Duration::from_secs(60));
        registry.raise(1, &problem, at(0));
        assert!(!registry.raise(1, &problem, at(50)));
        assert_eq!(subjects(&registry, at(109)), ["a"]);
        assert!(subjects(&registry, at(110)).is_empty());
        assert!(registry.raise(1, &problem, at(111)));
    }

    #[test]
    fn a_full_kind_does_not_displace_others_and_reuses_expired_entries() {
        let mut registry = ProblemRegistry::new();
        let at = clock();
        for number in 0..2 * MAX_PER_KIND {
            let problem = Problem::new(IGNORED, number.to_string(), "t");
            registry.raise(1, &problem.with_lifetime(Duration::from_secs(1)), at(0));
        }
        registry.raise(1, &Problem::new(BROKEN, "a", "t"), at(0));
        assert_eq!(subjects(&registry, at(0)).len(), MAX_PER_KIND + 1);
        registry.raise(1, &Problem::new(IGNORED, "late", "t"), at(1));
        assert_eq!(subjects(&registry, at(1)), ["a", "late"]);
    }
}
