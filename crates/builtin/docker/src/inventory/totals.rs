//! Sums up the verdicts for the gauges and the log.

use crate::facts::WorkloadKind;
use crate::verdict::Verdict;

/// The sums over all verdicts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct InventoryTotals {
    /// The containers that are served.
    pub(crate) containers: usize,
    /// The names of served containers and services.
    pub(crate) names: usize,
    /// The running containers and services with invalid labels.
    pub(crate) mislabeled: usize,
    /// The containers and services that are served with the addresses of this host.
    pub(crate) host_users: usize,
    /// The estimated memory of all containers and services.
    pub(crate) bytes: usize,
}

impl InventoryTotals {
    /// Takes the share of the verdict `before` out of the sums, and adds that of the `next`.
    pub(super) fn replace(&mut self, before: &Verdict, next: &Verdict) {
        let before = Self::of(before);
        let next = Self::of(next);
        self.containers = self.containers + next.containers - before.containers;
        self.names = self.names + next.names - before.names;
        self.mislabeled = self.mislabeled + next.mislabeled - before.mislabeled;
        self.host_users = self.host_users + next.host_users - before.host_users;
        self.bytes = self.bytes + next.bytes - before.bytes;
    }

    /// Returns the share of one verdict in the sums.
    fn of(verdict: &Verdict) -> Self {
        let is_running = verdict
            .facts
            .as_ref()
            .is_some_and(|facts| facts.is_running());
        let has_invalid_labels = verdict
            .diagnostics
            .as_ref()
            .is_some_and(|diagnostics| diagnostics.ignored.count > 0);
        let mut share = Self {
            mislabeled: usize::from(is_running && has_invalid_labels),
            bytes: verdict.memory(),
            ..Self::default()
        };

        if let Some((records, served)) = verdict.own_rows() {
            share.containers = usize::from(verdict.kind == WorkloadKind::Container);
            share.names = records.names().len();
            share.host_users = usize::from(records.uses_host(served.location.own()));
        }
        share
    }
}
