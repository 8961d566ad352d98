//! Handles members that join, leave, fail or restart.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use super::hold::RecordHold;
use super::member::{MAX_FORMERS, MemberPresence, RemoteMember};
use super::{
    MAX_MEMBERS, OutgoingMessage, RecordWithdrawalReason, ReplicationActions, ReplicationNotice,
    ReplicationState, serve,
};
use crate::member::MemberId;
use crate::rules::ReplicationRules;
use crate::wire::{ClusterMessage, DEFAULT_HOLD_MS, LeaveNotice, RestartNotice};

/// A member that is missing from the gossip layer's member list for this long is treated as failed.
const MISSING_TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum time for which the records of a departed member are kept.
const MAX_HOLD: Duration = Duration::from_secs(60);

/// A member that is declared dead this soon after a heartbeat may still be alive: a member that
/// returns from a partition declares all others dead, and memberlist believes it.
const FALSE_FAILURE_WINDOW: Duration = Duration::from_secs(3);

/// The time within which a live member refutes a report of its death.
const REFUTATION_TIME: Duration = Duration::from_millis(1_500);

/// The time for which a restarted member keeps announcing that it replaces its earlier process.
/// After that, others have detected the restart themselves.
const RESTART_ANNOUNCE_PERIOD: Duration = Duration::from_secs(15);

impl ReplicationState {
    /// Handles a join event from the membership layer.
    pub fn member_joined(
        &mut self,
        id: MemberId,
        address: SocketAddr,
        now: Instant,
    ) -> ReplicationActions {
        let mut actions = self.begin(now);
        self.on_joined(id, address, now, &mut actions);
        self.replace_own_formers(now, &mut actions);
        self.hand_over(now, &mut actions);
        self.repeat_leave_notices(now, &mut actions);
        actions
    }

    /// Handles a leave or failure event from the membership layer.
    pub fn member_left(&mut self, id: MemberId, now: Instant) -> ReplicationActions {
        let mut actions = self.begin(now);
        self.on_left(&id, now, &mut actions);
        actions
    }

    /// Reconciles with the full list of online members, to correct for lost events.
    pub fn reconcile_roster(
        &mut self,
        online: &[(MemberId, SocketAddr)],
        now: Instant,
    ) -> ReplicationActions {
        let mut actions = self.begin(now);
        let present: BTreeSet<&MemberId> = online.iter().map(|(id, _)| id).collect();
        for id in self.track_missing_members(&present, now) {
            self.on_left(&id, now, &mut actions);
        }
        for (id, address) in online {
            self.on_joined(id.clone(), *address, now, &mut actions);
        }
        self.replace_own_formers(now, &mut actions);
        self.repeat_leave_notices(now, &mut actions);
        actions
    }

    /// Sends the recent leave notices to the members that `actions` reports as joined. The membership
    /// layer may introduce a member that has just left as alive, and would then report it as failed.
    fn repeat_leave_notices(&self, now: Instant, actions: &mut ReplicationActions) {
        for notice in &actions.notices {
            let ReplicationNotice::Joined(id, address) = notice else {
                continue;
            };
            for octets in self.past.leaves_for(id, now) {
                actions.sends.push(OutgoingMessage {
                    to: id.clone(),
                    address: *address,
                    reliable: true,
                    octets: octets.clone(),
                });
            }
        }
    }

    /// Notes since when each online member has not been `present`, and returns those that have been
    /// missing for too long.
    fn track_missing_members(
        &mut self,
        present: &BTreeSet<&MemberId>,
        now: Instant,
    ) -> Vec<MemberId> {
        let mut lost = Vec::new();
        for (id, member) in &mut self.members {
            if !member.is_online() || present.contains(id) {
                member.missing_since = None;
            } else {
                let since = *member.missing_since.get_or_insert(now);
                if now.saturating_duration_since(since) >= MISSING_TIMEOUT {
                    lost.push(id.clone());
                }
            }
        }
        lost
    }

    /// Drops the members called `name` that have left or failed, with their held records. Publishers stop
    /// waiting for them. They can still return.
    pub fn forget(&mut self, name: &str, now: Instant) -> ReplicationActions {
        let mut actions = self.begin(now);
        let is_gone =
            |id: &MemberId, member: &mut RemoteMember| id.name() == name && !member.is_online();
        for (id, mut member) in self.members.extract_if(.., is_gone) {
            let why = serve::withdrawal_reason(&member, now);
            serve::withdraw(&id, &mut member, why, &mut actions);
        }
        actions
    }

    /// Records that a peer mentioned an unknown member, whose join event is probably on its way.
    pub(super) fn await_member(&mut self, id: &MemberId, now: Instant) {
        // A member with our name is most likely a previous instance of this one.
        let is_new = !self.members.contains_key(id)
            && !self.past.tombstones.contains(id)
            && id.name() != self.me.name();
        if is_new {
            self.pending_joins.wait_for(id, now);
        }
    }

    /// Marks a member as online, adding it if it is new.
    fn on_joined(
        &mut self,
        id: MemberId,
        address: SocketAddr,
        now: Instant,
        actions: &mut ReplicationActions,
    ) {
        if id == self.me {
            self.address = Some(address);
            return;
        }
        self.pending_joins.stop_waiting_for(&id);
        if self.past.tombstones.contains(&id) {
            return;
        }

        if let Some(member) = self.members.get_mut(&id) {
            member.address = address;
            if member.is_online() {
                return;
            }
            member.mark_returned(now);
            actions
                .notices
                .push(ReplicationNotice::Joined(id.clone(), address));
            serve::reconcile(&id, member, &self.rules, now, actions);
            if member.set.is_known() {
                // This asks for the missed changes, and is answered only if there are any.
                self.send_pull(&id, id.clone(), address, actions);
            }
        } else if self.make_room(actions) {
            let mut member = RemoteMember::new(address, now);
            serve::reconcile(&id, &mut member, &self.rules, now, actions);
            self.members.insert(id.clone(), member);
            actions
                .notices
                .push(ReplicationNotice::Joined(id.clone(), address));
        } else {
            actions.notices.push(ReplicationNotice::BadMessage(
                "the cluster has reached its member limit",
            ));
            return;
        }

        if !self.is_own_former(&id, address) {
            self.schedule_first_pull(&id, now);
        }
        self.answer_early_pulls(&id, address, now, actions);
    }

    /// Marks a member as failed, because it disappeared without a `Bye`.
    fn on_left(&mut self, id: &MemberId, now: Instant, actions: &mut ReplicationActions) {
        // If the member has really failed, `reconcile_roster` repeats this call.
        if self.indirect_members(now).any(|indirect| indirect == id) {
            return;
        }
        let Some(member) = self.members.get_mut(id).filter(|member| member.is_online()) else {
            return;
        };

        member.mark_failed(&self.rules, now);
        if member.set.is_known() {
            self.past.departed.insert(id, now);
        }
        actions.notices.push(ReplicationNotice::Failed(id.clone()));
        self.end_replaced_holds(actions);
        self.reconcile_all(now, actions);
    }

    /// Handles a member's announcement that it is leaving.
    pub(super) fn on_bye(
        &mut self,
        bye: &LeaveNotice,
        octets: &[u8],
        now: Instant,
        actions: &mut ReplicationActions,
    ) {
        let id = &bye.owner;
        // A `Bye` with our ID cannot be current, so it is ignored.
        if *id == self.me {
            return;
        }
        let is_new = self.past.tombstones.insert(id, now);
        if !is_new {
            return;
        }
        self.relay(octets, actions);
        let Some(member) = self.members.get_mut(id) else {
            return;
        };
        self.past.note_leave(id, octets, now);

        let asks_for_hold = bye.hold_ms == DEFAULT_HOLD_MS;
        actions.notices.push(ReplicationNotice::Left {
            member: id.clone(),
            asks_for_hold,
        });
        if member.set.is_known() {
            self.past.departed.insert(id, now);
        }
        if !member.served {
            self.members.remove(id);
            return;
        }

        let until = now + Duration::from_millis(bye.hold_ms).min(MAX_HOLD);
        member.mark_leaving(until, asks_for_hold, &self.rules, now);
        self.end_replaced_holds(actions);
        self.reconcile_all(now, actions);
    }

    /// Handles a member's announcement that it replaces a previous instance.
    pub(super) fn on_restarted(
        &mut self,
        restarted: RestartNotice,
        octets: &[u8],
        now: Instant,
        actions: &mut ReplicationActions,
    ) {
        let RestartNotice { owner, former } = restarted;

        // A process can replace only another one with its name and its address.
        if owner == former || owner.name() != former.name() {
            return;
        }
        let Some(former_address) = self.members.get(&former).map(|member| member.address) else {
            return;
        };
        let Some(member) = self
            .members
            .get_mut(&owner)
            .filter(|member| member.is_online() && member.address == former_address)
        else {
            return;
        };
        if member.formers.contains(&former) || member.formers.len() >= MAX_FORMERS {
            return;
        }

        member.formers.push(former);
        self.relay(octets, actions);
        self.replace_formers_of(&owner, now, actions);
    }

    /// Withdraws the records of a restarted member's earlier processes, once the new process has
    /// finished its initial sync.
    pub(super) fn replace_formers_of(
        &mut self,
        id: &MemberId,
        now: Instant,
        actions: &mut ReplicationActions,
    ) {
        let Some(member) = self.members.get_mut(id).filter(|member| member.is_online()) else {
            return;
        };
        if member.set.is_complete() {
            for former in std::mem::take(&mut member.formers) {
                self.withdraw_replaced(&former, now, actions);
            }
        }
    }

    /// Withdraws the records of this member's earlier processes and announces their replacement,
    /// once our initial sync has finished.
    pub(super) fn replace_own_formers(&mut self, now: Instant, actions: &mut ReplicationActions) {
        if !self.own.is_complete() {
            return;
        }

        let formers: Vec<_> = self
            .members
            .iter()
            .filter(|(id, member)| self.is_own_former(id, member.address))
            .map(|(id, _)| id.clone())
            .collect();
        for former in formers {
            self.withdraw_replaced(&former, now, actions);
            self.announce_restart(&former, actions);
            if self.past.own_formers.len() < MAX_FORMERS {
                self.past
                    .own_formers
                    .insert(former, now + RESTART_ANNOUNCE_PERIOD);
            }
        }
    }

    /// Repeats the announcements that this process replaces earlier processes of this member.
    pub(super) fn announce_restarts(&mut self, now: Instant, actions: &mut ReplicationActions) {
        self.past.own_formers.retain(|_, until| now < *until);
        for former in self.past.own_formers.keys() {
            self.announce_restart(former, actions);
        }
    }

    /// Reports members that have had the same name for some time. A restart at another address is
    /// over by then. Members at the same address are a restart, not a collision.
    pub(super) fn report_name_clashes(&mut self, now: Instant, actions: &mut ReplicationActions) {
        let members = self.established_members_by_name(now);
        for ((one, one_address), (other, other_address)) in
            members.iter().zip(members.iter().skip(1))
        {
            let is_clash = one.name() == other.name() && one_address != other_address;
            if !is_clash || self.clashes.len() >= MAX_CLASHES {
                continue;
            }
            if self.clashes.insert((one.clone(), other.clone())) {
                actions
                    .notices
                    .push(ReplicationNotice::NameClash(one.clone(), other.clone()));
            }
        }
    }

    /// Returns this member and those that have been online for [`CLASH_REPORT_DELAY`], with their
    /// addresses, sorted by name.
    fn established_members_by_name(&self, now: Instant) -> Vec<(MemberId, Option<SocketAddr>)> {
        let mut members = Vec::new();
        for (id, member) in &self.members {
            if let MemberPresence::Online(since) = member.presence
                && now.saturating_duration_since(since) >= CLASH_REPORT_DELAY
            {
                members.push((id.clone(), Some(member.address)));
            }
        }
        members.push((self.me.clone(), self.address));

        // Sort by name explicitly: IDs begin with the name, but other IDs may sort between two with
        // the same name.
        members.sort_by(|(a, _), (b, _)| (a.name(), a).cmp(&(b.name(), b)));
        members
    }

    /// Withdraws a member that a new process has replaced.
    fn withdraw_replaced(
        &mut self,
        former: &MemberId,
        now: Instant,
        actions: &mut ReplicationActions,
    ) {
        if let Some(mut member) = self.members.remove(former) {
            serve::withdraw(
                former,
                &mut member,
                RecordWithdrawalReason::Replaced,
                actions,
            );
            self.past.note_replaced(former, now);
        }
    }

    /// Gossips that this member replaces `former`.
    fn announce_restart(&self, former: &MemberId, actions: &mut ReplicationActions) {
        if !self.has_left {
            let message = ClusterMessage::Restarted(RestartNotice {
                owner: self.me.clone(),
                former: former.clone(),
            });
            actions.gossip.push(message.encode());
        }
    }

    /// Evicts an offline member if the limit is reached, one with held records only as a last
    /// resort. Returns `false` if there is still no room.
    fn make_room(&mut self, actions: &mut ReplicationActions) -> bool {
        if self.members.len() < MAX_MEMBERS {
            return true;
        }

        let evicted = self
            .members
            .iter()
            .find(|(_, member)| !member.is_online() && !member.served)
            .or_else(|| self.members.iter().find(|(_, member)| member.is_held))
            .map(|(id, _)| id.clone());
        let Some((id, mut member)) = evicted.and_then(|id| self.members.remove_entry(&id)) else {
            return false;
        };
        let why = serve::withdrawal_reason(&member, self.last_call);
        serve::withdraw(&id, &mut member, why, actions);
        true
    }
}

impl RemoteMember {
    /// Marks a member that was absent as online again.
    fn mark_returned(&mut self, now: Instant) {
        self.presence = MemberPresence::Online(now);
        self.hold = None;
        self.missing_since = None;
        self.heartbeat.last_seen = now;
    }

    /// Marks the member as failed. Its records stay for `dead_hold`, or are held if none is
    /// configured, and in any case stay until a live member could have refuted the report.
    fn mark_failed(&mut self, rules: &ReplicationRules, now: Instant) {
        let serve_for = if self.served {
            let may_be_alive_until = self.heartbeat.last_seen + FALSE_FAILURE_WINDOW;
            let time_to_refute = may_be_alive_until
                .saturating_duration_since(now)
                .min(REFUTATION_TIME);
            rules.dead_hold.unwrap_or_default().max(time_to_refute)
        } else {
            Duration::ZERO
        };
        let until = now.checked_add(serve_for).unwrap_or(now);
        self.presence = MemberPresence::Failed { since: now, until };
        if rules.dead_hold.is_none() && self.has_records_to_hold() {
            self.hold = Some(RecordHold::new(rules.hold_limit, now));
        }

        self.missing_since = None;
        self.sync.behind_since = None;
        self.cancel_pull();
    }

    /// Marks the member as leaving. Its records are served no longer than `until`, and are then held
    /// if it asks for that.
    fn mark_leaving(
        &mut self,
        until: Instant,
        asks_for_hold: bool,
        rules: &ReplicationRules,
        now: Instant,
    ) {
        if asks_for_hold && self.has_records_to_hold() {
            let hold = self
                .hold
                .get_or_insert_with(|| RecordHold::new(rules.hold_limit, now));
            hold.note_ended();
        }
        let is_hold_cancelled = !asks_for_hold && self.hold.is_some();
        if is_hold_cancelled {
            self.hold = None;
        }

        // If a failure was reported first, the earlier end applies, unless a hold was to keep the
        // records beyond that.
        let served_until = match self.presence {
            MemberPresence::Failed {
                until: failed_until,
                ..
            } if !is_hold_cancelled => until.min(failed_until),
            _ => until,
        };
        self.presence = MemberPresence::Leaving(served_until);
        self.cancel_pull();
    }
}

/// The time for which two members with the same name must both be online before they are reported.
const CLASH_REPORT_DELAY: Duration = Duration::from_secs(10);

/// Maximum number of reported name collisions.
const MAX_CLASHES: usize = 1_024;
