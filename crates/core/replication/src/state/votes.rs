//! Exchanges the members' votes on the health of pool targets.
//!
//! Each member with targets has one ballot, which only it writes and sends, always in full. Every
//! second it polls the others with its own version and the version that it has of theirs, which
//! fetches missing ballots and confirms current ones. An unconfirmed ballot expires, because its
//! member may be considered alive through third members while its updates do not arrive.
//!
//! A cluster without pools sends nothing, and members without the feature are skipped.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use portolan_targets::{HealthBallot, PeerHealthVotes};

use super::member::SendBudget;
use super::{OutgoingMessage, ReplicationActions, ReplicationState};
use crate::member::MemberId;
use crate::wire::{ClusterMessage, HealthBallotMessage, HealthBallotPoll, MAX_VERSION};

/// Each cluster member's health check results for `pool` targets (its ballot), and the state of
/// their exchange.
#[derive(Debug, Default)]
pub(super) struct HealthBallotExchange {
    /// This member's health check results for `pool` targets.
    own: HealthBallot,
    /// The version of `own`.
    version: u64,
    /// The other members' health check results, each with the time at which its sender last
    /// confirmed them.
    received: BTreeMap<MemberId, (HealthBallotMessage, Instant)>,
    /// For each member, the rate limit on sending it our health check results.
    send_budgets: BTreeMap<MemberId, SendBudget>,
    /// The time at which the other members were last polled for their health check results.
    polled: Option<Instant>,
    /// Whether any member's health check results have changed since they were last tallied.
    has_changed: bool,
}

const POLL_INTERVAL: Duration = Duration::from_millis(900);

/// The time after which a member's health check results expire unless it confirms them.
const BALLOT_TTL: Duration = Duration::from_secs(15);

impl ReplicationState {
    /// Updates this member's health check results if new ones are given, and polls the other
    /// members for theirs. Must be called at least once per second.
    pub fn vote(&mut self, ballot: Option<HealthBallot>, now: Instant) -> ReplicationActions {
        let mut actions = self.begin(now);
        if let Some(ballot) = ballot.filter(|it| *it != self.ballots.own) {
            self.ballots.own = ballot;
            self.ballots.version = (self.ballots.version + 1).min(MAX_VERSION);
            self.ballots.has_changed = true;
            for id in self.ballots.received.keys().cloned().collect::<Vec<_>>() {
                self.send_ballot(&id, now, &mut actions);
            }
        }
        let all = &mut self.ballots;
        let is_online = |id: &MemberId| self.members.get(id).is_some_and(|it| it.is_online());
        let before = all.received.len();
        all.received.retain(|id, (_, confirmed)| {
            is_online(id) && now < *confirmed + BALLOT_TTL && !all.own.is_empty()
        });
        all.has_changed |= all.received.len() < before;
        all.send_budgets.retain(|id, _| is_online(id));
        if !all.own.is_empty()
            && all
                .polled
                .is_none_or(|polled| polled + POLL_INTERVAL <= now)
        {
            all.polled = Some(now);
            self.poll(&mut actions);
        }
        actions
    }

    /// Tallies the other members' health check results. Returns `None` if none has changed since
    /// the last tally.
    pub fn count_votes(&mut self) -> Option<PeerHealthVotes> {
        std::mem::take(&mut self.ballots.has_changed).then(|| {
            let others = self
                .ballots
                .received
                .values()
                .map(|(votes, _)| &votes.ballot);
            PeerHealthVotes::from_ballots(&self.ballots.own, &others.collect::<Vec<_>>())
        })
    }

    /// Handles a `HealthBallotPoll`: marks the sender's health check results as still current, and sends
    /// ours if the sender's copy is outdated.
    pub(super) fn on_poll(
        &mut self,
        poll: &HealthBallotPoll,
        now: Instant,
        actions: &mut ReplicationActions,
    ) {
        if let Some((votes, confirmed)) = self.ballots.received.get_mut(&poll.from)
            && votes.version == poll.version
        {
            *confirmed = now;
        }
        if poll.have < self.ballots.version && !self.ballots.own.is_empty() {
            self.send_ballot(&poll.from, now, actions);
        }
    }

    /// Stores a member's health check results if they are newer than our copy.
    pub(super) fn on_votes(&mut self, votes: HealthBallotMessage, now: Instant) {
        let all = &mut self.ballots;
        let is_online = self
            .members
            .get(&votes.from)
            .is_some_and(|it| it.is_online());
        let is_new = all
            .received
            .get(&votes.from)
            .is_none_or(|(known, _)| known.version < votes.version);
        if is_online && is_new && !all.own.is_empty() {
            all.received.insert(votes.from.clone(), (votes, now));
            all.has_changed = true;
        }
    }

    /// Polls each online member that supports the feature for its health check results.
    fn poll(&self, actions: &mut ReplicationActions) {
        for (id, member) in self
            .members
            .iter()
            .filter(|(_, it)| it.is_online() && it.features.checks)
        {
            let poll = HealthBallotPoll {
                from: self.me.clone(),
                version: self.ballots.version,
                have: self
                    .ballots
                    .received
                    .get(id)
                    .map_or(0, |(votes, _)| votes.version),
            };
            actions.sends.push(OutgoingMessage {
                to: id.clone(),
                address: member.address,
                reliable: false,
                octets: ClusterMessage::Poll(poll).encode(),
            });
        }
    }

    /// Sends our health check results to a member if the rate limit for it allows. Otherwise its
    /// next poll fetches them.
    fn send_ballot(&mut self, to: &MemberId, now: Instant, actions: &mut ReplicationActions) {
        let Some(member) = self
            .members
            .get(to)
            .filter(|it| it.is_online() && it.features.checks)
        else {
            return;
        };
        let all = &mut self.ballots;
        let budget = all
            .send_budgets
            .entry(to.clone())
            .or_insert_with(|| SendBudget::full(now));
        if budget.try_spend(all.own.len() * HealthBallotMessage::VOTE_SIZE, now) {
            let votes = HealthBallotMessage {
                from: self.me.clone(),
                version: all.version,
                ballot: all.own.clone(),
            };
            actions.sends.push(OutgoingMessage {
                to: to.clone(),
                address: member.address,
                reliable: true,
                octets: ClusterMessage::Votes(votes).encode(),
            });
        }
    }
}
