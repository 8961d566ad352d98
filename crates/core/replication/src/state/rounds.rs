//! The periodic work of replication: heartbeats, digests and pulls.

use std::time::{Duration, Instant};

use rand::RngExt as _;
use rand::rngs::SmallRng;

use super::member::{PendingRecordPull, RemoteMember};
use super::{OutgoingMessage, ReplicationActions, ReplicationNotice, ReplicationState, serve};
use crate::member::MemberId;
use crate::wire::{ClusterMessage, MAX_VERSION, RecordSetRequest, RecordSetVersion};

/// The reason given for refusing a member's record set that exceeds the limits.
pub const TOO_MANY_RECORDS: &str = "more records than a member may have";

/// The interval between heartbeats, each of which is sent with a digest of record set versions.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);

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

/// The time to wait for the join event of a member that a peer has mentioned.
const AWAIT_JOIN_TIMEOUT: Duration = Duration::from_secs(2);

/// Maximum number of buffered record set requests from members that are not known yet.
const MAX_EARLY_PULLS: usize = 64;

/// The time for which a record set request from an unknown member is buffered.
const EARLY_PULL_TTL: Duration = Duration::from_secs(3);

/// The delay before a member's record set is requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RecordPullDelay {
    /// A short random delay, used when nothing but the request will deliver the missing changes.
    Short,
    /// A longer delay, because the missing incremental update may still be on its way.
    Long,
}

impl ReplicationState {
    /// Advances the heartbeat, sends digests and expires old state.
    pub(super) fn beat_now(&mut self, now: Instant, actions: &mut ReplicationActions) {
        self.beat_at = (self.beat_at + HEARTBEAT_INTERVAL).max(now + HEARTBEAT_INTERVAL / 2);
        self.tombstones.expire(now);
        self.departed.expire(now);
        self.awaited
            .retain(|_, since| now < *since + AWAIT_JOIN_TIMEOUT);
        self.members.retain(|_, member| !member.is_forgettable(now));
        let is_late = |(since, _): &mut (Instant, RecordSetRequest)| *since + EARLY_PULL_TTL < now;
        while self.early_pulls.pop_front_if(is_late).is_some() {}
        self.report_name_clashes(now, actions);
        if !self.has_left {
            self.beat = (self.beat + 1).min(MAX_VERSION);
            self.announce_restarts(now, actions);
            self.send_digests(DIGEST_TARGETS, actions);
            self.request_heartbeats(actions);
        }
    }

    /// Advances our heartbeat counter beyond `seen`, a value of it that a peer has reported.
    pub(super) fn catch_up_beat(&mut self, seen: u64) {
        self.beat = (seen + 1).min(MAX_VERSION);
    }

    /// Serves or withdraws each member's records according to whether it is online, leaving or
    /// failed.
    pub(super) fn settle_all(&mut self, now: Instant, actions: &mut ReplicationActions) {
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
        let jitter = jitter(&mut self.rng);
        let at = match delay {
            RecordPullDelay::Short => now + jitter,
            RecordPullDelay::Long => now + DELTA_TIMEOUT + jitter,
        };
        // The owner is queried anyway. A third member may be reachable when the owner is not.
        let reported_by = reported_by.filter(|reported_by| *reported_by != id);
        let Some(member) = self.members.get_mut(id) else {
            return false;
        };
        if target <= member.set.stamp() || member.refused_until.is_some_and(|until| now < until) {
            return false;
        }
        member.behind_since.get_or_insert(now);
        let Some(pending) = &mut member.pending_pull else {
            member.pending_pull = Some(PendingRecordPull {
                target,
                since: now,
                at,
                reported_by: reported_by.cloned(),
                tries: 0,
                is_in_flight: false,
            });
            return true;
        };
        if reported_by.is_some() && target >= pending.target {
            pending.reported_by = reported_by.cloned();
        }
        if !pending.is_in_flight {
            pending.at = pending.at.min(at);
        }
        let is_newer = target > pending.target;
        pending.target = pending.target.max(target);
        is_newer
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
    pub(super) fn pull_due(&mut self, now: Instant, actions: &mut ReplicationActions) {
        let is_due = |pending: &&mut PendingRecordPull| pending.at <= now;
        let mut pulls = Vec::new();
        for (id, member) in &mut self.members {
            let Some(pending) = member.pending_pull.as_mut().filter(is_due) else {
                continue;
            };
            if pending.tries >= MAX_TRIES {
                member.pending_pull = None;
                continue;
            }
            let reported_by = if pending.tries % 2 == 1 {
                pending.reported_by.clone()
            } else {
                None
            };
            pending.tries += 1;
            pending.is_in_flight = true;
            pending.at = now + PULL_TIMEOUT + jitter(&mut self.rng);
            pulls.push((id.clone(), reported_by));
        }
        for (owner, reported_by) in pulls {
            let features = self.members.get(&owner).map(|member| member.features);
            // A member with fewer features than the owner has an incomplete copy of the set.
            let has_all = |member: &RemoteMember| {
                member.is_online() && features.is_some_and(|all| member.features.contains(all))
            };
            let to = reported_by
                .filter(|id| self.members.get(id).is_some_and(has_all))
                .unwrap_or_else(|| owner.clone());
            if let Some(address) = self.members.get(&to).map(|member| member.address) {
                self.send_pull(&owner, to, address, actions);
            }
        }
    }

    /// Schedules another request for a member's record set if a received snapshot is still not the
    /// newest version.
    pub(super) fn on_answered(&mut self, id: &MemberId, now: Instant) {
        let Some(member) = self.members.get_mut(id) else {
            return;
        };
        if let Some(pending) = &mut member.pending_pull {
            pending.tries = 0;
            pending.is_in_flight = false;
            pending.at = now + REPULL_DELAY;
        }
    }

    /// Stops requesting a member's oversized record set for a while, and reports it.
    pub(super) fn on_refused(
        &mut self,
        id: MemberId,
        records: usize,
        now: Instant,
        actions: &mut ReplicationActions,
    ) {
        if let Some(member) = self.members.get_mut(&id) {
            member.pending_pull = None;
            member.behind_since = None;
            member.set.drop_buffered_deltas();
            member.refused_until = Some(now + OVERSIZED_BACKOFF);
        }
        actions.notices.push(ReplicationNotice::Refused {
            member: id,
            records,
            why: TOO_MANY_RECORDS,
        });
    }

    /// Requests the record set of `owner` from the member `to`.
    pub(super) fn send_pull(
        &self,
        owner: &MemberId,
        to: MemberId,
        address: std::net::SocketAddr,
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
            sender.heard_at = Some(now);
        }
        if pull.owner == self.me {
            self.check_own_version(pull.have, now, actions);
        }
        match self.members.get(&pull.from) {
            Some(member) if member.is_online() => {
                let address = member.address;
                self.answer(&pull, address, now, actions);
            }
            // The sender has learned of us before we have learned of it.
            _ if !self.tombstones.contains(&pull.from) => {
                if self.early_pulls.len() >= MAX_EARLY_PULLS {
                    self.early_pulls.pop_front();
                }
                self.early_pulls.push_back((now, pull));
            }
            _ => {}
        }
    }

    /// Answers the record set requests that a member sent before its join event arrived.
    pub(super) fn answer_early_pulls(
        &mut self,
        from: &MemberId,
        address: std::net::SocketAddr,
        now: Instant,
        actions: &mut ReplicationActions,
    ) {
        let early = std::mem::take(&mut self.early_pulls);
        for (since, pull) in early {
            if pull.from != *from {
                self.early_pulls.push_back((since, pull));
            } else if now.saturating_duration_since(since) <= EARLY_PULL_TTL {
                self.answer(&pull, address, now, actions);
            }
        }
    }

    /// Sends the requested record set if our version is newer and the rate limit for the requester
    /// allows it.
    fn answer(
        &mut self,
        pull: &RecordSetRequest,
        address: std::net::SocketAddr,
        now: Instant,
        actions: &mut ReplicationActions,
    ) {
        if self.has_left {
            return;
        }
        let Some(features) = self
            .members
            .get(&pull.from)
            .map(|requester| requester.features)
        else {
            return;
        };
        let octets = if pull.owner == self.me {
            (self.own.stamp() > pull.have).then(|| self.own.snapshot(&self.me, features))
        } else {
            self.members
                .get_mut(&pull.owner)
                .filter(|member| member.is_online() && member.set.stamp() > pull.have)
                .map(|member| member.set.snapshot(&pull.owner, features))
        };
        let (Some(octets), Some(requester)) = (octets, self.members.get_mut(&pull.from)) else {
            return;
        };
        if !requester.send_budget.try_spend(octets.len(), now) {
            // A legitimate requester will retry.
            actions.notices.push(ReplicationNotice::PullRefused);
            return;
        }
        actions.sends.push(OutgoingMessage {
            to: pull.from.clone(),
            address,
            reliable: true,
            octets,
        });
    }
}

/// Returns a random delay before the first heartbeat.
pub(super) fn first_beat(rng: &mut SmallRng) -> Duration {
    HEARTBEAT_INTERVAL.mul_f64(rng.random())
}

fn jitter(rng: &mut SmallRng) -> Duration {
    Duration::from_millis(rng.random_range(0..=MAX_JITTER_MS))
}
