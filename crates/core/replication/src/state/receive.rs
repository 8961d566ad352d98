//! Handles replication messages from other members.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use super::member::RemoteMember;
use super::rounds::RecordPullDelay;
use super::set::RecordSetUpdateOutcome;
use super::{MAX_GOSSIP, ReplicationActions, ReplicationNotice, ReplicationState, serve};
use crate::member::{MemberId, ShortMemberId};
use crate::wire;
use crate::wire::{
    ClusterMessage, Digest, RecordSetDelta, RecordSetSnapshot, RecordSetVersion, ZoneAnnouncement,
};

impl ReplicationState {
    /// Handles a message from any transport.
    pub fn receive(&mut self, octets: &[u8], now: Instant) -> ReplicationActions {
        let mut actions = self.begin(now);
        let Some(octets) = wire::skip_unknown_kinds(octets) else {
            return actions;
        };
        match ClusterMessage::decode(octets) {
            Ok(ClusterMessage::Delta(delta)) => self.on_delta(delta, octets, now, &mut actions),
            Ok(ClusterMessage::Digest(digest)) => self.on_digest(digest, now, &mut actions),
            Ok(ClusterMessage::ShortDigest(digest)) => {
                self.on_digest(self.expand(digest), now, &mut actions);
            }
            Ok(ClusterMessage::Pull(pull)) => self.on_pull(pull, now, &mut actions),
            Ok(ClusterMessage::Snapshot(snapshot)) => self.on_snapshot(snapshot, now, &mut actions),
            Ok(ClusterMessage::Bye(bye)) => self.on_bye(&bye, octets, now, &mut actions),
            Ok(ClusterMessage::Restarted(restarted)) => {
                self.on_restarted(restarted, octets, now, &mut actions);
            }
            Ok(ClusterMessage::Poll(poll)) => self.on_poll(&poll, now, &mut actions),
            Ok(ClusterMessage::Votes(votes)) => self.on_votes(votes, now),
            Ok(ClusterMessage::HeldSet(held)) => self.on_held_set(held, now, &mut actions),
            Ok(ClusterMessage::Zones(zones)) => self.on_zones(zones, &mut actions),
            Ok(ClusterMessage::DesiredSetRequest(request)) => {
                self.on_desired_set_request(&request, now, &mut actions);
            }
            Ok(ClusterMessage::DesiredSet(desired_set)) => self.on_desired_set(desired_set),
            Err(error) => actions
                .notices
                .push(ReplicationNotice::BadMessage(error.text())),
        }
        actions
    }

    /// Applies an incremental update of a member's record set, or buffers it if it is out of order,
    /// and gossips it if it is new.
    fn on_delta(
        &mut self,
        delta: RecordSetDelta,
        octets: &[u8],
        now: Instant,
        actions: &mut ReplicationActions,
    ) {
        if octets.len() > MAX_GOSSIP {
            // Early deltas are buffered, so reject any that is larger than a real member would
            // send.
            let problem = "a delta exceeds the size limit";
            actions.notices.push(ReplicationNotice::BadMessage(problem));
            return;
        }
        let id = delta.owner.clone();
        let count = u64::try_from(delta.ops.len()).unwrap_or(u64::MAX);
        let target = RecordSetVersion {
            epoch: delta.epoch,
            version: delta.first.saturating_add(count) - 1,
        };
        if id == self.me {
            self.check_own_version(target, now, actions);
            return;
        }
        let Some(member) = self
            .members
            .get_mut(&id)
            .filter(|member| member.is_online())
        else {
            return;
        };
        if delta.ops.is_empty() {
            if self.note_behind(&id, target, None, RecordPullDelay::Short, now) {
                self.relay(octets, actions);
            }
            return;
        }
        let delay = if delta.epoch > member.set.stamp().epoch {
            RecordPullDelay::Short
        } else {
            RecordPullDelay::Long
        };
        match member.set.apply_delta(delta, &self.rules) {
            RecordSetUpdateOutcome::Old => return,
            RecordSetUpdateOutcome::Applied(changed) => self.on_applied(&id, changed, now, actions),
            RecordSetUpdateOutcome::Buffered => {
                actions.notices.push(ReplicationNotice::Gap);
                self.note_behind(&id, target, None, delay, now);
            }
            RecordSetUpdateOutcome::Dropped => {
                if !self.note_behind(&id, target, None, delay, now) {
                    return;
                }
                actions.notices.push(ReplicationNotice::Gap);
            }
            RecordSetUpdateOutcome::Refused(changed, records) => {
                self.on_applied(&id, changed, now, actions);
                self.on_refused(id, records, now, actions);
            }
        }
        self.relay(octets, actions);
    }

    /// Applies a snapshot of a member's whole record set.
    pub(super) fn on_snapshot(
        &mut self,
        snapshot: RecordSetSnapshot,
        now: Instant,
        actions: &mut ReplicationActions,
    ) {
        let id = snapshot.owner.clone();
        if id == self.me {
            self.check_own_version(snapshot.stamp, now, actions);
            return;
        }
        let Some(member) = self
            .members
            .get_mut(&id)
            .filter(|member| member.is_online())
        else {
            return;
        };
        match member.set.apply_snapshot(snapshot, &self.rules) {
            RecordSetUpdateOutcome::Old
            | RecordSetUpdateOutcome::Buffered
            | RecordSetUpdateOutcome::Dropped => {}
            RecordSetUpdateOutcome::Applied(changed) => {
                member.refused_until = None;
                self.on_applied(&id, changed, now, actions);
                self.on_answered(&id, now);
            }
            RecordSetUpdateOutcome::Refused(changed, records) => {
                self.on_applied(&id, changed, now, actions);
                self.on_refused(id, records, now, actions);
            }
        }
    }

    /// Handles the zone versions that a member announces.
    fn on_zones(&self, zones: ZoneAnnouncement, actions: &mut ReplicationActions) {
        let allowed = &self.rules.allowed_zones;
        if self
            .members
            .get(&zones.from)
            .is_some_and(RemoteMember::is_online)
        {
            let name: Arc<str> = zones.from.name().into();
            let versions = zones
                .versions
                .into_iter()
                .filter(|version| {
                    allowed.is_empty() || allowed.iter().any(|zone| version.zone.is_within(zone))
                })
                .map(|version| (Arc::clone(&name), version));
            actions.versions.extend(versions);
        }
    }

    /// Replaces the hashes in a short digest with IDs, and leaves out the entries of unknown members.
    fn expand(&self, digest: Digest<ShortMemberId>) -> Digest {
        let ids: BTreeMap<_, _> = self
            .members
            .keys()
            .chain([&self.me])
            .map(|id| (id.short(), id))
            .collect();
        let entries = digest.entries.into_iter().filter_map(|entry| {
            Some(wire::AntiEntropyDigestEntry {
                owner: (*ids.get(&entry.owner)?).clone(),
                stamp: entry.stamp,
                beat: entry.beat,
            })
        });
        Digest {
            from: digest.from,
            reply: digest.reply,
            entries: entries.collect(),
        }
    }

    /// Compares a peer's digest of record set versions with our copies, schedules requests for
    /// outdated ones, and replies with the versions that are newer here.
    fn on_digest(&mut self, digest: Digest, now: Instant, actions: &mut ReplicationActions) {
        let Digest {
            from,
            reply,
            entries,
        } = digest;
        if from == self.me {
            return;
        }
        self.await_member(&from, now);
        let mut newer = Vec::new();
        for entry in entries {
            if entry.owner == self.me {
                self.check_own_version(entry.stamp, now, actions);
                if entry.beat > self.beat {
                    self.catch_up_beat(entry.beat);
                }
                if entry.stamp < self.own.stamp() {
                    newer.push(self.own_entry());
                }
                continue;
            }
            let Some(member) = self.members.get_mut(&entry.owner) else {
                self.await_member(&entry.owner, now);
                continue;
            };
            if !member.is_online() {
                continue;
            }
            member.on_heartbeat(entry.beat, now);
            if entry.owner == from {
                member.heard_at = Some(now);
                member.unheard_beats = 0;
                // The owner's own version overrides one that a third member has reported.
                member
                    .behind_since
                    .take_if(|_| entry.stamp <= member.set.stamp());
            }
            serve::reconcile(&entry.owner, member, &self.rules, now, actions);
            let at = member.set.stamp();
            if entry.stamp < at {
                newer.push(wire::AntiEntropyDigestEntry {
                    owner: entry.owner,
                    stamp: at,
                    beat: member.beat,
                });
            } else if entry.stamp > at {
                self.note_behind(
                    &entry.owner,
                    entry.stamp,
                    Some(&from),
                    RecordPullDelay::Long,
                    now,
                );
            }
        }

        if reply || self.has_left {
            return;
        }
        if let Some(requester) = self.members.get(&from)
            && requester.is_online()
        {
            let address = requester.address;
            self.send_entries(from, address, true, &newer, actions);
        }
    }

    /// Checks a version of our own record set that a peer reports. One that we never wrote means
    /// that this machine was restored to an earlier state, so a new epoch must replace all copies.
    pub(super) fn check_own_version(
        &mut self,
        seen: RecordSetVersion,
        now: Instant,
        actions: &mut ReplicationActions,
    ) {
        if seen <= self.own.stamp() || self.has_left {
            return;
        }
        if self.own.advance_epoch(seen, now) {
            actions.notices.push(ReplicationNotice::EpochAdvanced);
            self.flush(now, actions);
        } else {
            actions.notices.push(ReplicationNotice::BadMessage(
                "an epoch exceeds the maximum",
            ));
        }
    }

    /// Updates the record table and the scheduled request for a member's record set, after changes
    /// to our copy of that set were applied.
    fn on_applied(
        &mut self,
        id: &MemberId,
        changed: BTreeSet<u64>,
        now: Instant,
        actions: &mut ReplicationActions,
    ) {
        let Some(member) = self.members.get_mut(id) else {
            return;
        };
        member.behind_since = None;
        serve::emit_changed(id, member, changed, &self.rules, actions);
        serve::reconcile(id, member, &self.rules, now, actions);
        let stamp = member.set.stamp();
        if let Some(want) = member.pending_pull.take_if(|want| want.target <= stamp) {
            actions.notices.push(ReplicationNotice::Converged {
                member: id.clone(),
                lag: now.saturating_duration_since(want.since),
            });
        }
        self.replace_by(id, now, actions);
        self.end_replaced_holds(actions);
    }
}
