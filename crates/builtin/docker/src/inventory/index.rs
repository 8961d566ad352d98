//! Finds the verdicts that need attention, without a search through all of them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

use super::faults;
use crate::facts::{ContainerId, ProcessState, WorkloadKind, set_membership};
use crate::verdict::Verdict;
use crate::verdict::origin::LabelOrigin;

/// The IDs of the containers and services whose verdicts have certain properties.
#[derive(Debug, Default)]
pub(super) struct VerdictIndex {
    /// The times at which verdicts must be made again.
    pub(super) deadlines: BTreeSet<(Instant, ContainerId)>,
    /// The containers that have a problem.
    pub(super) faulty: BTreeSet<ContainerId>,
    /// The containers that have exited, and whose names still point to their own addresses.
    pub(super) released: BTreeSet<ContainerId>,
    pub(super) exited_without_rows: BTreeSet<ContainerId>,
    /// The containers that have rows although their image is unknown.
    pub(super) unchecked: BTreeSet<ContainerId>,
    /// The running containers whose image is awaited, unless its inspection keeps failing.
    pub(super) awaiting_image: BTreeSet<ContainerId>,
    /// The containers that were created, and may be about to get their names.
    pub(super) expected: BTreeSet<ContainerId>,
}

impl VerdictIndex {
    /// Replaces the entries of a container's verdict `before` with those of its `next`.
    pub(super) fn replace(&mut self, before: &Verdict, next: &Verdict) {
        let id = &next.id;
        if let Some(at) = before.deadline {
            self.deadlines.remove(&(at, Arc::clone(id)));
        }
        if let Some(at) = next.deadline {
            self.deadlines.insert((at, Arc::clone(id)));
        }

        let is_faulty = !faults::of_workload(next).is_empty();
        let is_exited_without_rows = next.has_exited() && next.served.is_none();
        let is_unchecked =
            matches!(next.origin, LabelOrigin::Unchecked(_)) && next.served.is_some();
        let awaits_image = next.process() == ProcessState::Running
            && matches!(
                next.origin,
                LabelOrigin::Awaited {
                    is_failing: false,
                    ..
                }
            );
        set_membership(&mut self.awaiting_image, id, awaits_image);
        set_membership(&mut self.expected, id, next.expected_until.is_some());
        set_membership(&mut self.unchecked, id, is_unchecked);
        set_membership(&mut self.released, id, has_released_addresses(next));
        set_membership(&mut self.faulty, id, is_faulty);
        set_membership(&mut self.exited_without_rows, id, is_exited_without_rows);
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(at, _)| *at)
    }

    /// Returns the containers and services whose deadline has come.
    pub(super) fn due(&self, now: Instant) -> impl Iterator<Item = &ContainerId> {
        self.deadlines
            .iter()
            .take_while(move |(at, _)| *at <= now)
            .map(|(_, id)| id)
    }
}

/// Returns whether a container's names point to addresses that the engine may give to another one.
fn has_released_addresses(verdict: &Verdict) -> bool {
    let Some(served) = &verdict.served else {
        return false;
    };
    verdict.kind == WorkloadKind::Container
        && served.state.is_standby()
        && !served.location.own_addresses().is_empty()
}
