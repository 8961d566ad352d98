//! Handles replication messages from other members.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use super::rounds::RecordPullDelay;
use super::send::DigestRole;
use super::set::RecordSetUpdateOutcome;
use super::{MAX_GOSSIP, ReplicationActions, ReplicationNotice, ReplicationState, serve};
use crate::member::{MemberId, ShortMemberId};
use crate::wire::{
    AntiEntropyDigestEntry, ClusterMessage, Digest, RecordSetDelta, RecordSetSnapshot,
    RecordSetVersion, ZoneAnnouncement,
};
use crate::{validate, wire};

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
                self.on_digest(self.expand_digest(digest), now, &mut actions);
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
        if delta.owner == self.me {
            self.check_own_version(delta.last_version(), now, actions);
            return;
        }

        let is_new = self.apply_delta(delta, now, actions);
        if is_new {
            self.relay(octets, actions);
        }
    }

    /// Applies or buffers a delta of an online member, and schedules a request for the changes that
    /// are missing. Returns whether the delta has told us anything new.
    fn apply_delta(
        &mut self,
        delta: RecordSetDelta,
        now: Instant,
        actions: &mut ReplicationActions,
    ) -> bool {
        let id = delta.owner.clone();
        let target = delta.last_version();
        let Some(member) = self
            .members
            .get_mut(&id)
            .filter(|member| member.is_online())
        else {
            return false;
        };
        // An empty delta only announces a version.
        if delta.ops.is_empty() {
            return self.note_behind(&id, target, None, RecordPullDelay::Short, now);
        }

        // Missing deltas may still be on their way, but only a snapshot starts a new epoch.
        let delay = if delta.epoch > member.set.stamp().epoch {
            RecordPullDelay::Short
        } else {
            RecordPullDelay::Long
        };
        match member.set.apply_delta(delta, &self.rules) {
            RecordSetUpdateOutcome::Old => return false,
            RecordSetUpdateOutcome::Applied(changed) => self.on_applied(&id, changed, now, actions),
            RecordSetUpdateOutcome::Buffered => {
                actions.notices.push(ReplicationNotice::Gap);
                self.note_behind(&id, target, None, delay, now);
            }
            RecordSetUpdateOutcome::Dropped => {
                let is_new_target = self.note_behind(&id, target, None, delay, now);
                if !is_new_target {
                    return false;
                }
                actions.notices.push(ReplicationNotice::Gap);
            }
            RecordSetUpdateOutcome::Refused(changed, refusal) => {
                self.on_applied(&id, changed, now, actions);
                self.on_refused(id, refusal, now, actions);
            }
        }
        true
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
                member.sync.refused_until = None;
                self.on_applied(&id, changed, now, actions);
                self.on_answered(&id, now);
            }
            RecordSetUpdateOutcome::Refused(changed, refusal) => {
                self.on_applied(&id, changed, now, actions);
                self.on_refused(id, refusal, now, actions);
            }
        }
    }

    /// Handles the zone versions that a member announces.
    fn on_zones(&self, zones: ZoneAnnouncement, actions: &mut ReplicationActions) {
        if self.online_member(&zones.from).is_none() {
            return;
        }

        let name: Arc<str> = zones.from.name().into();
        let versions = zones
            .versions
            .into_iter()
            .filter(|version| validate::is_in_zones(&version.zone, &self.rules.allowed_zones))
            .map(|version| (Arc::clone(&name), version));
        actions.versions.extend(versions);
    }

    /// Replaces the hashes in a short digest with IDs, and leaves out the entries of unknown members.
    fn expand_digest(&self, digest: Digest<ShortMemberId>) -> Digest {
        let ids: BTreeMap<_, _> = self
            .members
            .keys()
            .chain([&self.me])
            .map(|id| (id.short(), id))
            .collect();
        let entries = digest.entries.into_iter().filter_map(|entry| {
            Some(AntiEntropyDigestEntry {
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

        let mut newer_here = Vec::new();
        for entry in entries {
            let our_entry = if entry.owner == self.me {
                self.compare_own_entry(&entry, now, actions)
            } else {
                self.compare_member_entry(entry, &from, now, actions)
            };
            newer_here.extend(our_entry);
        }

        if reply || self.has_left {
            return;
        }
        if let Some(requester) = self.online_member(&from) {
            self.send_entries(
                from,
                requester.address,
                DigestRole::Reply,
                &newer_here,
                actions,
            );
        }
    }

    /// Handles a digest's entry about this member. Returns our entry if the peer's is outdated.
    fn compare_own_entry(
        &mut self,
        entry: &AntiEntropyDigestEntry,
        now: Instant,
        actions: &mut ReplicationActions,
    ) -> Option<AntiEntropyDigestEntry> {
        self.check_own_version(entry.stamp, now, actions);
        self.heartbeat.catch_up(entry.beat);
        (entry.stamp < self.own.stamp()).then(|| self.own_entry())
    }

    /// Handles the entry about another member in a digest of the peer `from`: records its heartbeat,
    /// and schedules a request if our copy is outdated. Returns our entry if the peer's is outdated.
    fn compare_member_entry(
        &mut self,
        entry: AntiEntropyDigestEntry,
        from: &MemberId,
        now: Instant,
        actions: &mut ReplicationActions,
    ) -> Option<AntiEntropyDigestEntry> {
        let Some(member) = self.members.get_mut(&entry.owner) else {
            self.await_member(&entry.owner, now);
            return None;
        };
        if !member.is_online() {
            return None;
        }
        let our_stamp = member.set.stamp();

        member.heartbeat.note_beat(entry.beat, now);
        if entry.owner == *from {
            member.heartbeat.note_direct_digest(now);
            // The owner's own version overrides one that a third member has reported.
            if entry.stamp <= our_stamp {
                member.sync.behind_since = None;
            }
        }
        serve::reconcile(&entry.owner, member, &self.rules, now, actions);

        if entry.stamp < our_stamp {
            return Some(AntiEntropyDigestEntry {
                owner: entry.owner,
                stamp: our_stamp,
                beat: member.heartbeat.beat,
            });
        }
        if entry.stamp > our_stamp {
            self.note_behind(
                &entry.owner,
                entry.stamp,
                Some(from),
                RecordPullDelay::Long,
                now,
            );
        }
        None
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
        member.sync.behind_since = None;
        serve::emit_changed(id, member, changed, &self.rules, actions);
        serve::reconcile(id, member, &self.rules, now, actions);

        let stamp = member.set.stamp();
        if let Some(pull) = member
            .sync
            .pending_pull
            .take_if(|pull| pull.target <= stamp)
        {
            actions.notices.push(ReplicationNotice::Converged {
                member: id.clone(),
                lag: now.saturating_duration_since(pull.since),
            });
        }

        self.replace_formers_of(id, now, actions);
        self.end_replaced_holds(actions);
        self.request_missing_items(now, actions);
    }
}
