//! The periodic work of replication: heartbeats, digests and pulls.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use bytes::Bytes;
use rand::RngExt as _;
use rand::rngs::SmallRng;

use super::set::SetRefusal;
use super::{OutgoingMessage, ReplicationActions, ReplicationNotice, ReplicationState, serve};
use crate::member::MemberId;
use crate::wire::{ClusterMessage, EncodedRecordSet, RecordSetRequest, RecordSetVersion};

/// The number of members that get a digest of record set versions with each heartbeat.
const DIGEST_TARGETS: usize = 2;

/// The time to wait before requesting a whole record set, in case the missing incremental update is
/// still on its way.
const DELTA_TIMEOUT: Duration = Duration::from_millis(150);

/// The maximum random delay in milliseconds that keeps members from reacting all at once.
const MAX_JITTER_MS: u64 = 50;

/// The time after which an unanswered request for a record set is repeated.
const PULL_TIMEOUT: Duration = Duration::from_millis(700);

/// The delay between receiving a snapshot of a record set and requesting the set again, if it has
/// changed since.
const REPULL_DELAY: Duration = Duration::from_millis(100);

/// The number of unanswered requests for a record set after which requests stop, until the next
/// digest shows a newer version.
const MAX_TRIES: u32 = 8;

/// The time for which a member's record set that exceeds the limits is not requested again.
const OVERSIZED_BACKOFF: Duration = Duration::from_secs(30);

/// The delay before a member's record set is requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RecordPullDelay {
    /// A short random delay, used when nothing but the request will deliver the missing changes.
    Short,
    /// A longer delay, because the missing incremental update may still be on its way.
    Long,
}

/// A request for a record set that is to be sent now.
struct DuePull {
    owner: MemberId,
    /// The member to ask in place of the owner, if it is that member's turn.
    reporter: Option<MemberId>,
}

impl ReplicationState {
    /// Advances the heartbeat, sends digests and expires old state.
    pub(super) fn run_heartbeat(&mut self, now: Instant, actions: &mut ReplicationActions) {
        self.heartbeat.schedule_next(now);

        self.past.expire_tombstones(now);
        self.pending_joins.expire(now);
        self.members.retain(|_, member| !member.is_forgettable(now));
        self.report_name_clashes(now, actions);

        if !self.has_left {
            self.heartbeat.advance();
            self.announce_restarts(now, actions);
            self.send_digests(DIGEST_TARGETS, actions);
            self.request_heartbeats(actions);
            self.request_missing_items(now, actions);
        }
    }

    /// Serves or withdraws each member's records according to whether it is online, leaving or
    /// failed.
    pub(super) fn reconcile_all(&mut self, now: Instant, actions: &mut ReplicationActions) {
        for (id, member) in &mut self.members {
            serve::reconcile(id, member, &self.rules, now, actions);
        }
    }

    /// Schedules a request for a member's record set because a newer version exists. Returns
    /// `false` if that was already known.
    pub(super) fn note_behind(
        &mut self,
        id: &MemberId,
        target: RecordSetVersion,
        reported_by: Option<&MemberId>,
        delay: RecordPullDelay,
        now: Instant,
    ) -> bool {
        let jitter = random_jitter(&mut self.rng);
        let at = match delay {
            RecordPullDelay::Short => now + jitter,
            RecordPullDelay::Long => now + DELTA_TIMEOUT + jitter,
        };
        // The owner is queried anyway. A third member may be reachable when the owner is not.
        let reported_by = reported_by.filter(|reported_by| *reported_by != id);
        let Some(member) = self.members.get_mut(id) else {
            return false;
        };
        if target <= member.set.stamp() {
            return false;
        }
        member.sync.schedule_pull(target, reported_by, at, now)
    }

    /// Schedules the first request for a member's record set, unless we already have it.
    pub(super) fn schedule_first_pull(&mut self, id: &MemberId, now: Instant) {
        if self
            .members
            .get(id)
            .is_some_and(|member| !member.set.is_known())
        {
            let target = RecordSetVersion {
                epoch: 1,
                version: 0,
            };
            self.note_behind(id, target, None, RecordPullDelay::Short, now);
        }
    }

    /// Sends all requests for record sets that are due.
    pub(super) fn send_due_pulls(&mut self, now: Instant, actions: &mut ReplicationActions) {
        for DuePull { owner, reporter } in self.start_due_pulls(now) {
            let to = reporter
                .filter(|reporter| self.online_member(reporter).is_some())
                .unwrap_or_else(|| owner.clone());
            if let Some(address) = self.members.get(&to).map(|member| member.address) {
                self.send_pull(&owner, to, address, actions);
            }
        }
    }

    /// Returns the requests that are due and schedules their repetition. Drops those that have gone
    /// unanswered too often.
    fn start_due_pulls(&mut self, now: Instant) -> Vec<DuePull> {
        let mut pulls = Vec::new();
        for (id, member) in &mut self.members {
            let Some(pending) = member
                .sync
                .pending_pull
                .as_mut()
                .filter(|pull| pull.at <= now)
            else {
                continue;
            };
            if pending.tries >= MAX_TRIES {
                member.sync.pending_pull = None;
                continue;
            }

            // Requests alternate between the owner and the member that reported the version.
            let reporter = if pending.tries % 2 == 1 {
                pending.reported_by.clone()
            } else {
                None
            };
            pending.tries += 1;
            pending.is_in_flight = true;
            pending.at = now + PULL_TIMEOUT + random_jitter(&mut self.rng);
            pulls.push(DuePull {
                owner: id.clone(),
                reporter,
            });
        }
        pulls
    }

    /// Schedules another request for a member's record set if a received snapshot is still not the
    /// newest version.
    pub(super) fn on_answered(&mut self, id: &MemberId, now: Instant) {
        let Some(member) = self.members.get_mut(id) else {
            return;
        };
        if let Some(pending) = &mut member.sync.pending_pull {
            pending.tries = 0;
            pending.is_in_flight = false;
            pending.at = now + REPULL_DELAY;
        }
    }

    /// Stops requesting a member's oversized record set for a while, and reports it.
    pub(super) fn on_refused(
        &mut self,
        id: MemberId,
        SetRefusal { records, why }: SetRefusal,
        now: Instant,
        actions: &mut ReplicationActions,
    ) {
        if let Some(member) = self.members.get_mut(&id) {
            member.cancel_pull();
            member.sync.behind_since = None;
            member.sync.refused_until = Some(now + OVERSIZED_BACKOFF);
        }
        actions.notices.push(ReplicationNotice::Refused {
            member: id,
            records,
            why,
        });
    }

    /// Requests the record set of `owner` from the member `to`.
    pub(super) fn send_pull(
        &self,
        owner: &MemberId,
        to: MemberId,
        address: SocketAddr,
        actions: &mut ReplicationActions,
    ) {
        if self.has_left {
            return;
        }
        let Some(member) = self.members.get(owner) else {
            return;
        };
        let message = ClusterMessage::Pull(RecordSetRequest {
            from: self.me.clone(),
            owner: owner.clone(),
            have: member.set.stamp(),
            needs_items: false,
        });
        actions.notices.push(ReplicationNotice::Pull);
        actions.sends.push(OutgoingMessage {
            to,
            address,
            reliable: true,
            octets: message.encode(),
        });
    }

    /// Handles a peer's request for a member's record set.
    pub(super) fn on_pull(
        &mut self,
        pull: RecordSetRequest,
        now: Instant,
        actions: &mut ReplicationActions,
    ) {
        if let Some(sender) = self.members.get_mut(&pull.from) {
            sender.heartbeat.heard_at = Some(now);
        }
        if pull.owner == self.me {
            self.check_own_version(pull.have, now, actions);
        }

        if let Some(sender) = self.online_member(&pull.from) {
            let address = sender.address;
            self.answer_pull(&pull, address, now, actions);
        } else if !self.past.tombstones.contains(&pull.from) {
            // The sender has learned of us before we have learned of it.
            self.pending_joins.buffer_pull(pull, now);
        }
    }

    /// Answers the record set requests that a member sent before its join event arrived.
    pub(super) fn answer_early_pulls(
        &mut self,
        from: &MemberId,
        address: SocketAddr,
        now: Instant,
        actions: &mut ReplicationActions,
    ) {
        for pull in self.pending_joins.take_pulls(from, now) {
            self.answer_pull(&pull, address, now, actions);
        }
    }

    /// Sends the requested record set if we have something that the requester lacks, and the rate
    /// limit allows it.
    fn answer_pull(
        &mut self,
        pull: &RecordSetRequest,
        address: SocketAddr,
        now: Instant,
        actions: &mut ReplicationActions,
    ) {
        if self.has_left {
            return;
        }
        let octets = self
            .requested_items(pull, now)
            .or_else(|| self.requested_records(pull, now, actions));
        let Some(octets) = octets else {
            return;
        };
        actions.sends.push(OutgoingMessage {
            to: pull.from.clone(),
            address,
            reliable: true,
            octets,
        });
    }

    /// Returns the requested record set, if our version is newer and the rate limit allows it.
    fn requested_records(
        &mut self,
        pull: &RecordSetRequest,
        now: Instant,
        actions: &mut ReplicationActions,
    ) -> Option<Bytes> {
        let set = self.snapshot_if_newer(pull)?;
        let octets = self.members.get_mut(&pull.from)?.charge_set(&set, now);
        if octets.is_none() {
            // A legitimate requester will retry.
            actions.notices.push(ReplicationNotice::PullRefused);
        }
        octets
    }

    /// Encodes the requested record set, unless our version is no newer than the requester's or its
    /// owner is not online.
    fn snapshot_if_newer(&mut self, pull: &RecordSetRequest) -> Option<EncodedRecordSet> {
        if pull.owner == self.me {
            return (self.own.stamp() > pull.have).then(|| self.own.snapshot(&self.me));
        }
        self.members
            .get_mut(&pull.owner)
            .filter(|owner| owner.is_online() && owner.set.stamp() > pull.have)
            .map(|owner| owner.set.snapshot(&pull.owner))
    }
}

fn random_jitter(rng: &mut SmallRng) -> Duration {
    Duration::from_millis(rng.random_range(0..=MAX_JITTER_MS))
}
