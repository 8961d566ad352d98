//! The record replication protocol, without clock or sockets.
//!
//! This is a pure state machine: changes to this member's records, messages, membership and time go
//! in; changes for the table and messages come out. Time is used only for timeouts. No timestamp is
//! ever sent to another member, so clock skew does not matter.
//!
//! **Replication.** Each other member's record set is stored with a
//! [`RecordSetVersion`](crate::wire::RecordSetVersion). It only moves forward, by a delta that
//! starts at the stored version or by a snapshot. Deltas that arrive early are buffered. A member
//! that learns of a newer version, from a gap, an announcement or a digest, waits briefly and pulls
//! the set, alternating between its owner and the member that reported it. A copy that came without
//! the typed descriptions of its sources is completed later: see [`items`].
//!
//! **Serving** depends on membership alone:
//!
//! ```text
//!           joined                  Bye                    hold is over
//!  unknown --------> online ----------------> leaving -----------------> gone
//!                    ^    |                                                ^
//!             joined |    | left, or not in the roster for 5 s             |
//!                    |    v                                                |
//!                    failed --> served until its hold is over              |
//!                    |    |                                                |
//!                    |    +--> forgotten 60 s after that                   |
//!                    +---------------- Bye, or replaced -------------------+
//! ```
//!
//! A member that leaves or fails on a host that is up stays in that state for longer, and its
//! records are *held*: see [`hold`]. One that is heard only through others stays online: see
//! [`indirect`].
//!
//! Messages about a member that is not online are ignored rather than stored, because its join
//! event triggers a pull. A member that is gone never returns. If an online member's heartbeat,
//! which all digests carry, does not advance for 30 s, its records are not served until it does.
//! The same holds while a newer version has been known for 60 s and no change has arrived.
//!
//! **Restarts** are announced by the new process: it sees a member with its own name at its own
//! address, which no other process can hold, and declares it replaced. Others withdraw the old
//! records once they have the new ones. The order in which members appear cannot be used for this,
//! because a member that has just joined learns of both at once.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use bytes::Bytes;
use portolan_table::SourceOrigin;
use rand::SeedableRng as _;
use rand::rngs::SmallRng;

use self::desired_sets::DesiredRecordsExchange;
use self::heartbeat::OwnHeartbeat;
use self::joins::PendingJoins;
use self::member::{MemberPresence, RemoteMember};
use self::own::LocalRecordSet;
use self::tombstones::PastMembers;
use self::unshared::UnsharedRecords;
use self::votes::HealthBallotExchange;
use crate::member::{MemberId, MemberState};
use crate::rules::ReplicationRules;
use crate::wire::{ClusterMessage, DEFAULT_HOLD_MS, LeaveNotice, MAX_ORIGIN, SourceRecords};

mod copy;
mod desired_sets;
mod faults;
mod handover;
mod heartbeat;
mod hold;
mod indirect;
mod items;
mod joins;
mod member;
mod model;
mod own;
mod presence;
mod receive;
mod rounds;
mod send;
mod serve;
mod set;
mod size;
mod tombstones;
mod unshared;
mod votes;

pub use copy::RecordSetCopy;
pub use desired_sets::OwnDesiredRecords;
pub use hold::{HOST_PROBE_INTERVAL, HostResponse};
pub use model::{
    ActiveRecord, LocalRecordChange, MemberReplicationStatus, OutgoingMessage,
    RecordWithdrawalReason, RemoteRecordChange, ReplicationActions, ReplicationNotice,
};
pub use serve::RecordRejectionCounts;

/// Maximum size of a gossip message in octets. With the overhead of memberlist and AES it fits into
/// a datagram of 1,380.
pub const MAX_GOSSIP: usize = 1_250;

/// Maximum number of tracked members.
pub const MAX_MEMBERS: usize = 256;

/// A gap between calls to the replication state machine that is longer than this means that this
/// process was suspended. Such a gap does not count toward other members' timeouts.
const SUSPEND_THRESHOLD: Duration = Duration::from_secs(5);

/// The replication state machine of one member, holding its own records and those of all others.
#[derive(Debug)]
pub struct ReplicationState {
    me: MemberId,
    /// Our advertised address, once it is known.
    address: Option<SocketAddr>,
    rules: ReplicationRules,
    /// Picks random members and delays.
    rng: SmallRng,
    own: LocalRecordSet,
    unshared: UnsharedRecords,
    /// The records that each member wants published to external DNS servers, and the state of their
    /// exchange.
    desired_sets: DesiredRecordsExchange,
    /// Each member's health check results for `pool` targets, and the state of their exchange.
    ballots: HealthBallotExchange,
    heartbeat: OwnHeartbeat,
    /// Whether we have announced that we are leaving.
    has_left: bool,
    members: BTreeMap<MemberId, RemoteMember>,
    past: PastMembers,
    /// Pairs of members with the same name that were already reported.
    clashes: BTreeSet<(MemberId, MemberId)>,
    pending_joins: PendingJoins,
    /// The time of the last call into this state machine.
    last_call: Instant,
}

impl ReplicationState {
    /// Creates the state of a member that has no records and knows no other member. `seed`
    /// determines its random choices.
    pub fn new(me: MemberId, rules: ReplicationRules, seed: u64, now: Instant) -> Self {
        let mut rng = SmallRng::seed_from_u64(seed);
        Self {
            desired_sets: DesiredRecordsExchange::new(&me),
            ballots: HealthBallotExchange::default(),
            me,
            address: None,
            own: LocalRecordSet::new(&rules),
            rules,
            unshared: UnsharedRecords::default(),
            heartbeat: OwnHeartbeat::new(&mut rng, now),
            has_left: false,
            members: BTreeMap::new(),
            past: PastMembers::default(),
            clashes: BTreeSet::new(),
            pending_joins: PendingJoins::default(),
            rng,
            last_call: now,
        }
    }

    /// Applies changes to the records of this member's sources.
    pub fn apply_local(
        &mut self,
        changes: Vec<LocalRecordChange>,
        now: Instant,
    ) -> ReplicationActions {
        let mut actions = self.begin(now);
        for LocalRecordChange { key, origin, rows } in changes {
            let mut refused = BTreeMap::new();
            let rows = serve::retain_valid(rows, &[], &mut refused);
            self.unshared.set_invalid(key, &refused);
            serve::report_refused(&self.me, refused, &mut actions);

            let origin = truncate_origin(origin);
            self.own.put(key, SourceRecords::new(origin, rows), now);
        }

        self.own.admit(now);
        self.unshared.report_excess(&self.own, &mut actions);
        self.flush(now, &mut actions);
        actions
    }

    /// Marks the initial sync of this member's own record sources as finished.
    pub fn mark_complete(&mut self, now: Instant) -> ReplicationActions {
        let mut actions = self.begin(now);
        self.own.set_complete(now);
        self.flush(now, &mut actions);
        self.replace_own_formers(now, &mut actions);
        self.end_replaced_holds(&mut actions);
        actions
    }

    /// Announces that this member is leaving because its server stops. Nothing is sent afterwards.
    pub fn leave(&mut self, now: Instant) -> ReplicationActions {
        match self.rules.leave_hold {
            Some(hold) => self.leave_for(hold, now),
            None => self.announce_leave(DEFAULT_HOLD_MS, now),
        }
    }

    /// Announces that this member is leaving and will not return, so that others do not hold its
    /// records.
    pub fn leave_permanently(&mut self, now: Instant) -> ReplicationActions {
        let default = Duration::from_millis(DEFAULT_HOLD_MS);
        self.leave_for(self.rules.leave_hold.unwrap_or(default), now)
    }

    /// Announces that this member is leaving. Others keep its records for `hold`, and no longer.
    pub fn leave_for(&mut self, hold: Duration, now: Instant) -> ReplicationActions {
        let hold_ms = u64::try_from(hold.as_millis()).unwrap_or(u64::MAX);
        // Exactly `DEFAULT_HOLD_MS` would ask for a hold, so one more millisecond is sent.
        self.announce_leave(hold_ms + u64::from(hold_ms == DEFAULT_HOLD_MS), now)
    }

    fn announce_leave(&mut self, hold_ms: u64, now: Instant) -> ReplicationActions {
        let mut actions = self.begin(now);
        if self.has_left {
            return actions;
        }
        let message = ClusterMessage::Bye(LeaveNotice {
            owner: self.me.clone(),
            stamp: self.own.stamp(),
            hold_ms,
        });
        self.send_bye(&message.encode(), &mut actions);
        self.has_left = true;
        actions
    }

    /// Rejoins under a new ID after leaving, with the same records. The state of other members is
    /// kept, since they are about to be joined again.
    pub fn return_as(&mut self, me: MemberId, now: Instant) -> ReplicationActions {
        let mut actions = self.begin(now);
        let former = std::mem::replace(&mut self.me, me);
        self.past.note_replaced(&former, now);
        self.address = None;
        self.heartbeat.beat = 0;
        self.past.own_formers.clear();
        self.has_left = false;
        self.own.reannounce(now);
        self.flush(now, &mut actions);
        actions
    }

    /// Applies new limits and revalidates the records that members have already announced.
    pub fn set_rules(&mut self, rules: ReplicationRules, now: Instant) -> ReplicationActions {
        let mut actions = self.begin(now);
        let before = std::mem::replace(&mut self.rules, rules);
        self.own.set_rules(&self.rules, now);
        self.unshared.report_excess(&self.own, &mut actions);
        self.flush(now, &mut actions);

        if before.allowed_zones != self.rules.allowed_zones {
            self.desired_sets.mark_received_outdated();
            for (id, member) in &self.members {
                serve::revalidate(id, member, &before, &self.rules, &mut actions);
            }
        }

        let bounds = |rules: &ReplicationRules| (rules.max_records, rules.max_octets);
        if bounds(&before) != bounds(&self.rules) {
            // An oversized set may fit now. The next digest triggers a pull.
            for member in self.members.values_mut() {
                member.sync.refused_until = None;
            }
            self.desired_sets.mark_received_outdated();
        }
        actions
    }

    /// Returns our side of a push/pull exchange: a digest of the versions of all known record sets.
    /// The peer sends the same, so neither needs a reply.
    pub fn exchange_digest(&self) -> Bytes {
        self.full_digest()
    }

    /// Returns the time at which [`tick`](Self::tick) must be called next.
    pub fn next_deadline(&self) -> Option<Instant> {
        let members = self.members.values().filter_map(RemoteMember::due);
        let flush = if self.has_left {
            None
        } else {
            self.own.flush_at()
        };
        members.chain(flush).chain([self.heartbeat.due_at]).min()
    }

    /// Handles all expired timers.
    pub fn tick(&mut self, now: Instant) -> ReplicationActions {
        let mut actions = self.begin(now);
        self.flush(now, &mut actions);
        self.end_replaced_holds(&mut actions);
        self.reconcile_all(now, &mut actions);
        self.probe_hosts(now, &mut actions);
        self.hand_over(now, &mut actions);
        self.send_due_pulls(now, &mut actions);
        if self.heartbeat.due_at <= now {
            self.run_heartbeat(now, &mut actions);
        }
        actions
    }

    /// Returns the status of all members, this one first.
    pub fn member_statuses(&self, now: Instant) -> Vec<MemberReplicationStatus> {
        let others = self
            .members
            .iter()
            .map(|(id, member)| self.member_status(id, member, now));
        [self.own_status()].into_iter().chain(others).collect()
    }

    fn own_status(&self) -> MemberReplicationStatus {
        let stamp = self.own.stamp();
        MemberReplicationStatus {
            id: self.me.clone(),
            address: self.address,
            state: MemberState::Local,
            epoch: stamp.epoch,
            version: stamp.version,
            records: self.own.records(),
            served: true,
            is_held: false,
            held_for: Duration::ZERO,
            is_ignored: false,
            complete: self.own.is_complete(),
            in_sync: true,
            joined_at: None,
            heard_at: None,
        }
    }

    fn member_status(
        &self,
        id: &MemberId,
        member: &RemoteMember,
        now: Instant,
    ) -> MemberReplicationStatus {
        MemberReplicationStatus {
            id: id.clone(),
            address: Some(member.address),
            state: member.state(now),
            epoch: member.set.stamp().epoch,
            version: member.set.stamp().version,
            records: member.set.records(),
            served: member.served,
            is_held: member.is_held,
            held_for: member.held_for(&self.rules, now),
            is_ignored: serve::is_ignored(member, &self.rules),
            complete: member.set.is_complete(),
            in_sync: member.is_in_sync(now),
            joined_at: match member.presence {
                MemberPresence::Online(since) => Some(since),
                _ => None,
            },
            heard_at: member.heartbeat.heard_at,
        }
    }

    /// Returns all served records of other members.
    pub fn served_remote_records(&self) -> Vec<RemoteRecordChange> {
        let mut all = Vec::new();
        for (id, member) in self.members.iter().filter(|(_, member)| member.served) {
            for (key, source) in member.set.sources() {
                let rows = serve::valid_rows(source, &self.rules.allowed_zones);
                let rows = serve::as_served(member, rows);
                if !rows.is_empty() {
                    all.push(RemoteRecordChange {
                        member: id.clone(),
                        key: *key,
                        origin: source.origin.clone(),
                        rows,
                    });
                }
            }
        }
        all
    }

    /// Returns the epoch and version of our record set.
    #[cfg(test)]
    pub(crate) fn version(&self) -> (u64, u64) {
        let stamp = self.own.stamp();
        (stamp.epoch, stamp.version)
    }

    /// Returns whether we have the record sets of all members that are online or expected to join,
    /// and know of no newer version of any.
    pub fn is_settled(&self) -> bool {
        if self.pending_joins.is_waiting() {
            return false;
        }
        self.online_members().all(|(id, member)| {
            member.has_newest_set()
                || member.sync.is_refused()
                || self.is_own_former(id, member.address)
        })
    }

    fn online_member(&self, id: &MemberId) -> Option<&RemoteMember> {
        self.members.get(id).filter(|member| member.is_online())
    }

    fn online_members(&self) -> impl Iterator<Item = (&MemberId, &RemoteMember)> {
        self.members.iter().filter(|(_, member)| member.is_online())
    }

    /// Returns whether another member is an earlier process of this one, because it has our name
    /// and our address.
    fn is_own_former(&self, id: &MemberId, address: SocketAddr) -> bool {
        id.name() == self.me.name() && self.address == Some(address)
    }

    /// Starts handling an input: records the time, and extends the other members' heartbeat
    /// timeouts by any time that this process was suspended.
    fn begin(&mut self, now: Instant) -> ReplicationActions {
        let gap = now.saturating_duration_since(self.last_call);
        self.last_call = self.last_call.max(now);
        if gap > SUSPEND_THRESHOLD {
            for member in self.members.values_mut() {
                member.heartbeat.last_seen += gap;
                member.sync.behind_since = member.sync.behind_since.map(|since| since + gap);
                member.missing_since = None;
            }
        }
        ReplicationActions::default()
    }
}

/// Shortens the title of a source to the length that other members accept.
fn truncate_origin(mut origin: SourceOrigin) -> SourceOrigin {
    if origin.title.len() > MAX_ORIGIN {
        let end = origin.title.floor_char_boundary(MAX_ORIGIN);
        origin.title = origin.title.split_at(end).0.into();
    }
    origin
}

#[cfg(test)]
mod simulation;
#[cfg(test)]
mod tests;
