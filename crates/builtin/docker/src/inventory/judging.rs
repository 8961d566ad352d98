//! Replaces verdicts, and follows up their effects on other containers.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

use portolan_proto::Name;

use super::actions::ContainerInventoryActions;
use super::{ContainerInventory, InventoryTotals, faults};
use crate::engine::mirror::{MAX_CONTAINERS, MirrorUpdate};
use crate::facts::ports::PublishedPorts;
use crate::facts::{ContainerId, WorkloadKind};
use crate::verdict::location::Placement;
use crate::verdict::{EngineState, Reason, Verdict, VerdictContext};

impl ContainerInventory {
    /// Judges the containers that have changed in the mirror.
    pub(super) fn apply(
        &mut self,
        mut update: MirrorUpdate,
        now: Instant,
    ) -> ContainerInventoryActions {
        if self.host.lan_networks != self.mirror.lan_networks {
            self.host.lan_networks.clone_from(&self.mirror.lan_networks);
            update.changed.extend(self.verdicts.keys().cloned());
        }
        let mut actions = ContainerInventoryActions {
            inspect: update.inspect,
            relist: update.relist,
            has_missed_start: update.has_missed_start,
            has_changed: !update.changed.is_empty(),
            ..ContainerInventoryActions::default()
        };
        // A container that has ended may find its replacement among the new ones.
        let (served, unserved): (Vec<_>, Vec<_>) = update.changed.iter().partition(|id| {
            self.verdicts
                .get(*id)
                .is_some_and(|verdict| verdict.served.is_some())
        });
        for id in unserved.into_iter().chain(served) {
            self.judge(id, now, &mut actions);
        }
        for id in &update.changed {
            self.end_reassigned(id, now, &mut actions);
        }
        self.forget_excess_exited();
        actions
    }

    pub(super) fn judge(
        &mut self,
        id: &ContainerId,
        now: Instant,
        actions: &mut ContainerInventoryActions,
    ) {
        let first = || {
            let facts = self.mirror.get(id)?;
            Some(Arc::new(Verdict {
                kind: facts.kind(),
                id: Arc::clone(&facts.id),
                ..Verdict::default()
            }))
        };
        if let Some(last) = self.verdicts.get(id).cloned().or_else(first) {
            self.judge_after(&last, now, actions);
        }
    }

    /// Stores the verdict that follows `last`, and adds what differs from the stored one to `actions`.
    pub(super) fn judge_after(
        &mut self,
        last: &Verdict,
        now: Instant,
        actions: &mut ContainerInventoryActions,
    ) {
        let id = &last.id;
        let kind = last.kind;
        let config = match kind {
            WorkloadKind::Container => &*self.config,
            WorkloadKind::Service if self.config.settings.swarm => &self.service_config,
            WorkloadKind::Service => return,
        };
        let context = VerdictContext {
            config,
            host: &self.host,
            engine: EngineState {
                is_listed: self.has_reported(kind, id),
                is_away: self.is_away,
                responded_at: self.mirror.responded_at.get(&kind).copied(),
            },
            has_replacement: &|held| {
                self.verdicts
                    .values()
                    .any(|other| other.id != held.id && other.replaces(held, now))
            },
            now,
        };
        let mut next = last.next(self.mirror.get(id), &context);
        // The mirror's limit does not count the containers that are gone.
        if next.facts.is_none() && self.verdicts.len() > 2 * MAX_CONTAINERS {
            next = next.without_rows();
        }
        let before = self.verdicts.remove(id).unwrap_or_default();
        if actions.add_difference(&before, &next, &self.config) && self.config.derived.is_some() {
            self.clashes.note_change(now);
        }
        self.index(&before, &next);
        let is_overdue = next.is_overdue;
        let claim = self.claim(&next);
        // Names wait for its address, or may point to it although they belong to another container.
        let is_awaited = next.reason == Reason::Pending
            || !self.released.is_empty()
            || next
                .served
                .as_ref()
                .is_some_and(|served| served.location.is_stale || served.location.own.is_some());
        if is_awaited {
            actions.inspect.extend(self.mirror.hurry(id, now).inspect);
        }
        if next.facts.is_some() || next.served.is_some() {
            self.verdicts.insert(Arc::clone(id), Arc::new(next));
        }
        match kind {
            WorkloadKind::Container if is_overdue => {
                let request = self.mirror.confirm(id, now);
                actions.inspect.extend(request.inspect);
                actions.relist |= request.relist;
            }
            WorkloadKind::Container => {}
            WorkloadKind::Service => actions.relist_services |= is_overdue,
        }
        self.update_claim(id, claim, now, actions);
    }

    /// Updates everything that saves a search through all verdicts.
    fn index(&mut self, before: &Verdict, next: &Verdict) {
        let entry = |at| (at, Arc::clone(&next.id));
        if let Some(at) = before.deadline {
            self.deadlines.remove(&entry(at));
        }
        self.deadlines.extend(next.deadline.map(entry));
        let has_released = next.kind == WorkloadKind::Container
            && next.served.as_ref().is_some_and(|served| {
                served.state.is_standby() && !served.location.own_addresses().is_empty()
            });
        let is_faulty = !faults::of_workload(next).is_empty();
        let is_exited_without_rows = next.has_exited() && next.served.is_none();
        for (set, is_member) in [
            (&mut self.released, has_released),
            (&mut self.faulty, is_faulty),
            (&mut self.exited_without_rows, is_exited_without_rows),
        ] {
            set.remove(&next.id);
            set.extend(is_member.then(|| Arc::clone(&next.id)));
        }
        self.totals
            .replace(InventoryTotals::of(before), InventoryTotals::of(next));
        self.unused_networks.note(next, &self.config);
    }

    /// Ends the names that still point to an address that the container `id` has now. A restarted
    /// container usually gets its address back, but the engine may assign it to another one.
    fn end_reassigned(
        &mut self,
        id: &ContainerId,
        now: Instant,
        actions: &mut ContainerInventoryActions,
    ) {
        if self.released.is_empty() {
            return;
        }
        let taken = self
            .mirror
            .get(id)
            .map(|facts| facts.addresses())
            .unwrap_or_default();
        if taken.is_empty() {
            return;
        }

        let lost: Vec<_> = self
            .released
            .iter()
            .filter(|other| *other != id)
            .filter_map(|other| self.verdicts.get(other))
            .filter(|verdict| {
                verdict
                    .served
                    .iter()
                    .flat_map(|served| served.location.own_addresses())
                    .any(|address| taken.contains(address))
            })
            .map(|verdict| verdict.without_rows())
            .collect();
        for verdict in lost {
            self.judge_after(&verdict, now, actions);
        }
    }

    /// Returns the names of a container that point to a second address of the host.
    fn claim(&self, verdict: &Verdict) -> BTreeSet<Name> {
        match (&verdict.records, &verdict.served) {
            (Some(records), Some(served))
                if !served.state.is_standby()
                    && matches!(self.host.placement(&served.location), Placement::At(_)) =>
            {
                records
                    .names()
                    .iter()
                    .filter(|name| !records.is_proxied(name))
                    .collect()
            }
            _ => BTreeSet::new(),
        }
    }

    /// Stores a claim. If it is new, judges the containers again that have one of its names, but no port.
    fn update_claim(
        &mut self,
        id: &ContainerId,
        claim: BTreeSet<Name>,
        now: Instant,
        actions: &mut ContainerInventoryActions,
    ) {
        let changed = &self.host.claims.remove(id).unwrap_or_default() ^ &claim;
        if !claim.is_empty() {
            self.host.claims.insert(Arc::clone(id), claim);
        }
        if changed.is_empty() {
            return;
        }
        for id in self.ids_where(|verdict| {
            verdict
                .served
                .as_ref()
                .is_some_and(|served| served.location.ports == Some(PublishedPorts::None))
                && verdict
                    .records
                    .iter()
                    .flat_map(|records| records.names().iter())
                    .any(|name| changed.contains(&name))
        }) {
            self.judge(&id, now, actions);
        }
    }
}

impl InventoryTotals {
    fn of(verdict: &Verdict) -> Self {
        let own = verdict.own_rows();
        let is_running = verdict
            .facts
            .as_ref()
            .is_some_and(|facts| facts.is_running());
        Self {
            containers: usize::from(own.is_some() && verdict.kind == WorkloadKind::Container),
            names: own.map_or(0, |(records, _)| records.names().len()),
            mislabeled: usize::from(
                is_running
                    && verdict
                        .diagnostics
                        .as_ref()
                        .is_some_and(|faults| faults.ignored.count > 0),
            ),
            host_users: usize::from(
                own.is_some_and(|(records, served)| records.uses_host(served.location.own())),
            ),
        }
    }

    fn replace(&mut self, before: Self, next: Self) {
        self.containers = self.containers + next.containers - before.containers;
        self.names = self.names + next.names - before.names;
        self.mislabeled = self.mislabeled + next.mislabeled - before.mislabeled;
        self.host_users = self.host_users + next.host_users - before.host_users;
    }
}
