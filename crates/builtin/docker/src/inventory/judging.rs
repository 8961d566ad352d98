//! Replaces verdicts, and follows up their effects on other containers.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

use portolan_proto::Name;

use super::actions::ContainerInventoryActions;
use super::{ContainerInventory, holders_of};
use crate::engine::mirror::{MAX_CONTAINERS, MirrorUpdate};
use crate::facts::ports::PublishedPorts;
use crate::facts::{ContainerId, WorkloadKind};
use crate::verdict::location::Placement;
use crate::verdict::{EngineState, Reason, Verdict, VerdictContext};

impl ContainerInventory {
    /// Judges the containers that have changed in the mirror.
    pub(super) fn judge_changed(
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

    /// Makes a new verdict for a container that has one, or that the mirror knows.
    pub(super) fn judge(
        &mut self,
        id: &ContainerId,
        now: Instant,
        actions: &mut ContainerInventoryActions,
    ) {
        let last = if let Some(verdict) = self.verdicts.get(id) {
            Arc::clone(verdict)
        } else if let Some(facts) = self.mirror.get(id) {
            Arc::new(Verdict {
                kind: facts.kind(),
                id: Arc::clone(&facts.id),
                ..Verdict::default()
            })
        } else {
            return;
        };
        self.judge_after(&last, now, actions);
    }

    /// Stores the verdict that follows `last`, and adds what differs from the stored one to `actions`.
    pub(super) fn judge_after(
        &mut self,
        last: &Verdict,
        now: Instant,
        actions: &mut ContainerInventoryActions,
    ) {
        let id = &last.id;
        let Some(next) = self.next_verdict(last, now) else {
            return;
        };

        let before = self.verdicts.remove(id).unwrap_or_default();
        let have_rows_changed = actions.add_difference(&before, &next, &self.config);
        if have_rows_changed && let Some(derived) = &self.config.derived {
            self.clashes.note_change([&before, &next], derived, now);
        }
        self.reindex(&before, &next);
        self.unused_networks.note(&next, &self.config);
        self.follow_recreation(&before, &next);
        self.follow_image(&before, &next, now, actions);

        let is_overdue = next.is_overdue;
        let claim = self.names_at_second_address(&next);
        if self.needs_address_at_once(&next) {
            actions.inspect.extend(self.mirror.hurry(id, now).inspect);
        }
        if next.facts.is_some() || next.served.is_some() {
            self.verdicts.insert(Arc::clone(id), Arc::new(next));
        }
        if is_overdue {
            self.request_sign_of_life(last.kind, id, now, actions);
        }
        self.update_claim(id, claim, now, actions);
    }

    /// Returns the verdict that follows `last`, or `None` for a service if services are not followed.
    fn next_verdict(&self, last: &Verdict, now: Instant) -> Option<Verdict> {
        let config = match last.kind {
            WorkloadKind::Container => &*self.config,
            WorkloadKind::Service if self.config.settings.swarm => &self.service_config,
            WorkloadKind::Service => return None,
        };
        let facts = self.mirror.get(&last.id);
        let context = VerdictContext {
            config,
            host: &self.host,
            engine: EngineState {
                is_listed: self.has_reported(last.kind, &last.id),
                is_away: self.is_away,
                responded_at: self.mirror.responded_at.get(&last.kind).copied(),
            },
            image: facts.and_then(|facts| self.image_status(facts, last)),
            has_replacement: &|held| {
                self.index
                    .expected
                    .iter()
                    .filter_map(|id| self.verdicts.get(id))
                    .any(|other| other.id != held.id && other.replaces(held, now))
            },
            has_successor: &|held| {
                self.index
                    .awaiting_image
                    .iter()
                    .filter_map(|id| self.verdicts.get(id))
                    .filter(|other| other.id != held.id)
                    .any(|other| {
                        other.asks_for_name_of(held) || other.claims_published_name_of(held, config)
                    })
            },
            now,
        };
        let next = last.next(facts, &context);

        // The mirror's limit does not count the containers that are gone.
        if next.facts.is_none() && self.verdicts.len() > 2 * MAX_CONTAINERS {
            return Some(next.without_rows());
        }
        Some(next)
    }

    /// Returns whether names wait for the container's address, or may point to it although they belong
    /// to another container.
    fn needs_address_at_once(&self, verdict: &Verdict) -> bool {
        if verdict.reason == Reason::Pending || !self.index.released.is_empty() {
            return true;
        }
        verdict
            .served
            .as_ref()
            .is_some_and(|served| served.location.is_stale || served.location.own.is_some())
    }

    /// Asks the engine about a container or service whose hold ends as soon as the engine responds.
    fn request_sign_of_life(
        &mut self,
        kind: WorkloadKind,
        id: &ContainerId,
        now: Instant,
        actions: &mut ContainerInventoryActions,
    ) {
        match kind {
            WorkloadKind::Container => {
                let request = self.mirror.confirm(id, now);
                actions.inspect.extend(request.inspect);
                actions.relist |= request.relist;
            }
            WorkloadKind::Service => actions.relist_services = true,
        }
    }

    /// Ends the names that still point to an address that the container `id` has now. A restarted
    /// container usually gets its address back, but the engine may assign it to another one.
    fn end_reassigned(
        &mut self,
        id: &ContainerId,
        now: Instant,
        actions: &mut ContainerInventoryActions,
    ) {
        if self.index.released.is_empty() {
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
            .index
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
    fn names_at_second_address(&self, verdict: &Verdict) -> BTreeSet<Name> {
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
        let last_claim = self.host.claims.remove(id).unwrap_or_default();
        let changed_names = &last_claim ^ &claim;
        if !claim.is_empty() {
            self.host.claims.insert(Arc::clone(id), claim);
        }
        if changed_names.is_empty() {
            return;
        }

        let is_affected = |verdict: &Verdict| {
            let has_no_port = verdict
                .served
                .as_ref()
                .is_some_and(|served| served.location.ports == Some(PublishedPorts::None));
            let mut names = verdict
                .records
                .iter()
                .flat_map(|records| records.names().iter());
            has_no_port && names.any(|name| changed_names.contains(&name))
        };
        let affected: BTreeSet<_> = changed_names
            .iter()
            .flat_map(|name| holders_of(name, &self.by_name, &self.verdicts))
            .filter(|verdict| is_affected(verdict))
            .map(|verdict| Arc::clone(&verdict.id))
            .collect();
        for id in affected {
            self.judge(&id, now, actions);
        }
    }
}
