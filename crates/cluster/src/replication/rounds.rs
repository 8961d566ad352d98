//! What is done in time: heartbeats, digests, pulls.

use std::time::Duration;
use std::time::Instant;

use rand::RngExt as _;
use rand::rngs::SmallRng;

use super::OutgoingMessage;
use super::ReplicationActions;
use super::ReplicationNotice;
use super::ReplicationState;
use super::member::PendingPull;
use super::serve;
use crate::member::MemberId;
use crate::wire::MAX_VERSION;
use crate::wire::Message;
use crate::wire::PullRequest;
use crate::wire::SetVersion;

/// The reason for refusing a set that exceeds the limits.
pub(crate) const TOO_MANY_RECORDS: &str = "more records than a member may have";

/// Between two heartbeats, each with a digest.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);

/// So many members get a digest with each heartbeat.
const DIGEST_TARGETS: usize = 2;

/// A delta may fill a gap, or overtake a digest, within this.
const DELTA_TIMEOUT: Duration = Duration::from_millis(150);

/// Spreads what many members do for one reason, in milliseconds.
const MAX_JITTER_MS: u64 = 50;

/// An answer to a pull takes no longer than this.
const PULL_TIMEOUT: Duration = Duration::from_millis(700);

/// Between an answer and the next pull of a set that has moved on since.
const REPULL_DELAY: Duration = Duration::from_millis(100);

/// After so many pulls without an answer the next digest has to say again that
/// there is something.
const MAX_TRIES: u32 = 8;

/// A set beyond the rules is left alone for so long.
const OVERSIZED_BACKOFF: Duration = Duration::from_secs(30);

/// For so long a member that was spoken of may turn out to be there.
const AWAIT_JOIN_TIMEOUT: Duration = Duration::from_secs(2);

/// So many pulls of members that are not known yet are kept,
const MAX_EARLY_PULLS: usize = 64;

/// for so long.
const EARLY_PULL_TTL: Duration = Duration::from_secs(3);

/// How long to wait with a pull.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PullDelay {
    /// Nothing else will bring what is missing.
    Short,
    /// It may be under way.
    Long,
}

// === impl Ledger ===

impl ReplicationState {
    /// The heart beats.
    pub(super) fn beat_now(&mut self, now: Instant, actions: &mut ReplicationActions) {
        self.beat_at = (self.beat_at + HEARTBEAT_INTERVAL).max(now + HEARTBEAT_INTERVAL / 2);
        self.tombstones.expire(now);
        self.awaited
            .retain(|_, since| now < *since + AWAIT_JOIN_TIMEOUT);
        self.members.retain(|_, member| !member.is_forgettable(now));
        let is_late = |(since, _): &(Instant, PullRequest)| *since + EARLY_PULL_TTL < now;
        while self
            .early_pulls
            .pop_front_if(|early| is_late(early))
            .is_some()
        {}
        self.report_name_clashes(now, actions);
        if !self.has_left {
            self.beat = (self.beat + 1).min(MAX_VERSION);
            self.announce_restarts(now, actions);
            self.send_digests(DIGEST_TARGETS, actions);
        }
    }

    /// Somebody heard a later heartbeat of ours than we remember.
    pub(super) fn catch_up_beat(&mut self, seen: u64) {
        self.beat = (seen + 1).min(MAX_VERSION);
    }

    /// Brings the table in line with what should be served now.
    pub(super) fn settle_all(&mut self, now: Instant, actions: &mut ReplicationActions) {
        for (id, member) in &mut self.members {
            serve::reconcile(id, member, &self.rules, now, actions);
        }
    }

    /// Notes that a set is newer elsewhere; false if that is nothing new.
    pub(super) fn note_behind(
        &mut self,
        id: &MemberId,
        target: SetVersion,
        reported_by: Option<&MemberId>,
        delay: PullDelay,
        now: Instant,
    ) -> bool {
        let jitter = jitter(&mut self.rng);
        let at = match delay {
            PullDelay::Short => now + jitter,
            PullDelay::Long => now + DELTA_TIMEOUT + jitter,
        };
        // The owner is asked anyway: a third may be reached when it is not.
        let reported_by = reported_by.filter(|reported_by| *reported_by != id);
        let Some(member) = self.members.get_mut(id) else {
            return false;
        };
        if target <= member.set.stamp() || member.refused_until.is_some_and(|until| now < until) {
            return false;
        }
        let Some(pending) = &mut member.pending_pull else {
            member.pending_pull = Some(PendingPull {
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

    /// Asks for the set of a member of which nothing is known.
    pub(super) fn schedule_first_pull(&mut self, id: &MemberId, now: Instant) {
        let is_known = |member: &super::member::RemoteMember| member.set.is_known();
        if !self.members.get(id).is_none_or(is_known) {
            let target = SetVersion {
                epoch: 1,
                version: 0,
            };
            self.note_behind(id, target, None, PullDelay::Short, now);
        }
    }

    /// Asks for the sets that are known to be newer elsewhere.
    pub(super) fn pull_due(&mut self, now: Instant, actions: &mut ReplicationActions) {
        let is_due = |pending: &&mut PendingPull| pending.at <= now;
        let mut pulls = Vec::new();
        for (id, member) in &mut self.members {
            let Some(pending) = member.pending_pull.as_mut().filter(is_due) else {
                continue;
            };
            if pending.tries >= MAX_TRIES {
                member.pending_pull = None;
                continue;
            }
            let reported_by = pending
                .reported_by
                .clone()
                .filter(|_| pending.tries % 2 == 1);
            pending.tries += 1;
            pending.is_in_flight = true;
            pending.at = now + PULL_TIMEOUT + jitter(&mut self.rng);
            pulls.push((id.clone(), reported_by));
        }
        for (owner, reported_by) in pulls {
            let features = self.members.get(&owner).map(|member| member.features);
            // Who understands less than the owner was told less of the set.
            let has_all = |member: &super::member::RemoteMember| {
                member.is_online() && features.is_some_and(|all| member.features.contains(all))
            };
            let is_apt = |id: &MemberId| self.members.get(id).is_some_and(has_all);
            let to = reported_by.filter(is_apt).unwrap_or_else(|| owner.clone());
            if let Some(address) = self.members.get(&to).map(|member| member.address) {
                self.send_pull(&owner, to, address, actions);
            }
        }
    }

    /// A snapshot was taken. If there is still something newer, asks for it.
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

    /// A set goes beyond the rules: it is left alone for some time.
    pub(super) fn on_refused(
        &mut self,
        id: MemberId,
        records: usize,
        now: Instant,
        actions: &mut ReplicationActions,
    ) {
        if let Some(member) = self.members.get_mut(&id) {
            member.pending_pull = None;
            member.set.drop_held();
            member.refused_until = Some(now + OVERSIZED_BACKOFF);
        }
        actions.notices.push(ReplicationNotice::Refused {
            member: id,
            records,
            why: TOO_MANY_RECORDS,
        });
    }

    /// Asks `to` for the set of `owner`.
    pub(super) fn send_pull(
        &self,
        owner: &MemberId,
        to: MemberId,
        address: std::net::SocketAddr,
        actions: &mut ReplicationActions,
    ) {
        let Some(member) = self.members.get(owner).filter(|_| !self.has_left) else {
            return;
        };
        let message = Message::Pull(PullRequest {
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

    /// A member asks for a set.
    pub(super) fn on_pull(
        &mut self,
        pull: PullRequest,
        now: Instant,
        actions: &mut ReplicationActions,
    ) {
        if pull.owner == self.me {
            self.check_own_version(pull.have, now, actions);
        }
        match self.members.get(&pull.from) {
            Some(member) if member.is_online() => {
                let address = member.address;
                self.answer(&pull, address, now, actions);
            }
            // It knows of us before we know of it.
            _ if !self.tombstones.contains(&pull.from) => {
                if self.early_pulls.len() >= MAX_EARLY_PULLS {
                    self.early_pulls.pop_front();
                }
                self.early_pulls.push_back((now, pull));
            }
            _ => {}
        }
    }

    /// Answers a member that asked before we heard that it joined.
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

    /// Sends a set to who asked for it, if we have it newer and it was not sent
    /// too much.
    fn answer(
        &mut self,
        pull: &PullRequest,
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
            let member = self.members.get_mut(&pull.owner);
            let member = member.filter(|member| member.is_online());
            let newer = member.filter(|member| member.set.stamp() > pull.have);
            newer.map(|member| member.set.snapshot(&pull.owner, features))
        };
        let (Some(octets), Some(requester)) = (octets, self.members.get_mut(&pull.from)) else {
            return;
        };
        if !requester.send_budget.try_spend(octets.len(), now) {
            // Whoever asked in earnest asks again.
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

/// When the heart beats for the first time.
pub(super) fn first_beat(rng: &mut SmallRng) -> Duration {
    HEARTBEAT_INTERVAL.mul_f64(rng.random())
}

/// A little time.
fn jitter(rng: &mut SmallRng) -> Duration {
    Duration::from_millis(rng.random_range(0..=MAX_JITTER_MS))
}
