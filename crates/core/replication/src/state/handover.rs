//! Passes held records on to members that have joined too late to get them from their owner.
//!
//! Otherwise a member that starts during a hold would deny names that the others answer, and its
//! zones would differ from theirs. That includes the owner's next process, until it has listed its
//! containers. The recipient probes the host itself, and keeps the sender's time limit.

use std::time::{Duration, Instant};

use super::hold::RecordHold;
use super::member::{MemberPresence, RemoteMember};
use super::set::RecordSetUpdateOutcome;
use super::{MAX_MEMBERS, OutgoingMessage, ReplicationActions, ReplicationState, serve};
use crate::member::MemberId;
use crate::rules::ReplicationRules;
use crate::wire::{HeldRecordSet, RecordSetSnapshot};

/// A member that was online for this long before another's last heartbeat has that member's records.
const SYNC_TIME: Duration = Duration::from_secs(5);

impl ReplicationState {
    /// Sends each held record set, once, to each member that may lack it.
    pub(super) fn hand_over(&mut self, now: Instant, actions: &mut ReplicationActions) {
        if self.has_left {
            return;
        }

        let held: Vec<_> = self
            .members
            .iter()
            .filter(|(_, member)| member.is_held)
            .map(|(id, _)| id.clone())
            .collect();
        for id in held {
            self.send_held_set(&id, now, actions);
        }
    }

    /// Sends the held record set of `id` to the members that may lack it and have not been sent it.
    fn send_held_set(&mut self, id: &MemberId, now: Instant, actions: &mut ReplicationActions) {
        let recipients = self.take_recipients(id);
        if recipients.is_empty() {
            return;
        }
        let owner = self.members.get(id);
        let Some(message) = owner.and_then(|owner| held_set_message(id, owner, now)) else {
            return;
        };

        let set = message.encode();
        for to in recipients {
            if let Some(recipient) = self.members.get_mut(&to)
                && let Some(octets) = recipient.charge_set(&set, now)
            {
                actions.sends.push(OutgoingMessage {
                    to,
                    address: recipient.address,
                    reliable: true,
                    octets,
                });
            } else if let Some(hold) = self.hold_of(id) {
                // The set is sent once the budget allows it.
                hold.recipients.remove(&to);
            }
        }
    }

    /// Starts holding a record set that another member has handed over, unless we had it before or
    /// its owner has a successor.
    pub(super) fn on_held_set(
        &mut self,
        held: HeldRecordSet,
        now: Instant,
        actions: &mut ReplicationActions,
    ) {
        let id = held.set.owner.clone();
        if let Some(member) = self.members.get_mut(&id).filter(|member| member.is_held) {
            // The first copy may have come without items, and the owner cannot be asked.
            let changed = member.set.add_items(held.set);
            return serve::emit_changed(&id, member, changed, &self.rules, actions);
        }
        if id == self.me || self.past.departed.contains(&id) {
            return;
        }
        if self.online_member(&id).is_some() {
            // The hold starts when we too learn that the member is gone.
            return self.on_snapshot(held.set, now, actions);
        }
        if !self.accepts_held_set(&held, now) {
            return;
        }
        let has_left = held.has_left;
        let Some(mut member) = member_from_held_set(held, &self.rules, now) else {
            return;
        };

        if has_left {
            self.past.tombstones.insert(&id, now);
        }
        self.past.departed.insert(&id, now);
        self.pending_joins.stop_waiting_for(&id);
        serve::reconcile(&id, &mut member, &self.rules, now, actions);
        self.members.insert(id, member);
    }

    /// Returns whether we may start to hold a record set whose owner is not online.
    fn accepts_held_set(&self, held: &HeldRecordSet, now: Instant) -> bool {
        let id = &held.set.owner;
        // With `dead_hold`, the records of a failed member are never held.
        if !held.has_left && self.rules.dead_hold.is_some() {
            return false;
        }
        if held.remaining_ms == 0 || held.address.ip().is_unspecified() {
            return false;
        }
        let has_room = self.members.len() < MAX_MEMBERS || self.members.contains_key(id);
        has_room && !self.has_successor(id, held.address, now)
    }

    /// Returns the members that may lack the held records of `id` and have not been sent them, and
    /// notes that they have.
    fn take_recipients(&mut self, id: &MemberId) -> Vec<MemberId> {
        let Some(last_seen) = self.members.get(id).map(|owner| owner.heartbeat.last_seen) else {
            return Vec::new();
        };
        // A member that joined shortly before the owner was last seen, or after, may lack its records.
        let is_late = |member: &RemoteMember| match member.presence {
            MemberPresence::Online(since) => since + SYNC_TIME > last_seen,
            _ => false,
        };
        let mut late: Vec<_> = self
            .members
            .iter()
            .filter(|(_, member)| is_late(member))
            .map(|(id, _)| id.clone())
            .collect();

        let Some(hold) = self.hold_of(id).filter(|hold| hold.is_confirmed()) else {
            return Vec::new();
        };
        let already_sent = std::mem::replace(&mut hold.recipients, late.iter().cloned().collect());
        late.retain(|id| !already_sent.contains(id));
        late
    }
}

/// Builds the state of the member that owns a held record set, or returns `None` if the set has no
/// version or exceeds the limits.
fn member_from_held_set(
    held: HeldRecordSet,
    rules: &ReplicationRules,
    now: Instant,
) -> Option<RemoteMember> {
    let mut member = RemoteMember::new(held.address, now);
    let outcome = member.set.apply_snapshot(held.set, rules);
    if !matches!(outcome, RecordSetUpdateOutcome::Applied(_)) || !member.set.is_known() {
        return None;
    }

    let remaining = Duration::from_millis(held.remaining_ms).min(rules.hold_limit);
    let mut hold = RecordHold::new(remaining, now);
    hold.note_ended();
    member.hold = Some(hold);
    member.presence = if held.has_left {
        MemberPresence::Leaving(now)
    } else {
        MemberPresence::Failed {
            since: now,
            until: now,
        }
    };
    Some(member)
}

fn held_set_message(id: &MemberId, owner: &RemoteMember, now: Instant) -> Option<HeldRecordSet> {
    let remaining = owner.hold.as_ref()?.until.saturating_duration_since(now);
    Some(HeldRecordSet {
        address: owner.address,
        has_left: matches!(owner.presence, MemberPresence::Leaving(_)),
        remaining_ms: u64::try_from(remaining.as_millis()).ok()?,
        set: RecordSetSnapshot {
            owner: id.clone(),
            stamp: owner.set.stamp(),
            complete: owner.set.is_complete(),
            entries: owner.set.sources().clone().into_iter().collect(),
        },
    })
}
