//! What members see of the targets of pools.
//!
//! Each member with targets has one ballot, which it alone writes and sends, always whole. Each
//! second it tells the others its version, and which of theirs it has: that fetches what is
//! missing, and confirms what is there. A ballot that is not confirmed lapses, since its member
//! may be alive by the word of third ones while its changes do not arrive.
//!
//! A cluster without pools sends nothing, and nothing goes to members that do not understand it.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use portolan_target::{Ballot, Count};

use super::member::Credit;
use super::{Actions, Ledger, Send};
use crate::member::MemberId;
use crate::wire::{MAX_VERSION, Message, Poll, Votes};

/// The ballots of all members.
#[derive(Debug, Default)]
pub(super) struct Ballots {
    /// Ours.
    own: Ballot,
    /// Its version.
    version: u64,
    /// Those of the others, and when each was confirmed last.
    heard: BTreeMap<MemberId, (Votes, Instant)>,
    /// How much each member may be sent.
    credits: BTreeMap<MemberId, Credit>,
    /// When the others were polled last.
    polled: Option<Instant>,
    /// Whether a ballot has changed since they were counted.
    has_changed: bool,
}

/// How often the others are polled.
const POLL: Duration = Duration::from_millis(900);

/// How long a ballot counts without being confirmed.
const LAPSE: Duration = Duration::from_secs(15);

// === impl Ledger ===

impl Ledger {
    /// Takes the ballot of this member, if it has a new one; called once a second at least.
    pub(crate) fn vote(&mut self, ballot: Option<Ballot>, now: Instant) -> Actions {
        let mut actions = self.begin(now);
        if let Some(ballot) = ballot.filter(|it| *it != self.ballots.own) {
            self.ballots.own = ballot;
            self.ballots.version = (self.ballots.version + 1).min(MAX_VERSION);
            self.ballots.has_changed = true;
            for id in self.ballots.heard.keys().cloned().collect::<Vec<_>>() {
                self.send_ballot(&id, now, &mut actions);
            }
        }
        let all = &mut self.ballots;
        let is_online = |id: &MemberId| self.members.get(id).is_some_and(|it| it.is_online());
        let before = all.heard.len();
        all.heard.retain(|id, (_, confirmed)| {
            is_online(id) && now < *confirmed + LAPSE && !all.own.is_empty()
        });
        all.has_changed |= all.heard.len() < before;
        all.credits.retain(|id, _| is_online(id));
        if !all.own.is_empty() && all.polled.is_none_or(|polled| polled + POLL <= now) {
            all.polled = Some(now);
            self.poll(&mut actions);
        }
        actions
    }

    /// Counts the votes, if any has changed since the last time.
    pub(crate) fn count_votes(&mut self) -> Option<Count> {
        std::mem::take(&mut self.ballots.has_changed).then(|| {
            let others = self.ballots.heard.values().map(|(votes, _)| &votes.ballot);
            Count::of(&self.ballots.own, &others.collect::<Vec<_>>())
        })
    }

    /// A member tells which versions it has.
    pub(super) fn on_poll(&mut self, poll: &Poll, now: Instant, actions: &mut Actions) {
        if let Some((votes, confirmed)) = self.ballots.heard.get_mut(&poll.from)
            && votes.version == poll.version
        {
            *confirmed = now;
        }
        if poll.have < self.ballots.version && !self.ballots.own.is_empty() {
            self.send_ballot(&poll.from, now, actions);
        }
    }

    /// Takes the ballot of a member.
    pub(super) fn on_votes(&mut self, votes: Votes, now: Instant) {
        let all = &mut self.ballots;
        let is_online = self
            .members
            .get(&votes.from)
            .is_some_and(|it| it.is_online());
        let is_new = all
            .heard
            .get(&votes.from)
            .is_none_or(|(known, _)| known.version < votes.version);
        if is_online && is_new && !all.own.is_empty() {
            all.heard.insert(votes.from.clone(), (votes, now));
            all.has_changed = true;
        }
    }

    /// Tells all others which versions are here.
    fn poll(&self, actions: &mut Actions) {
        for (id, member) in self
            .members
            .iter()
            .filter(|(_, it)| it.is_online() && it.features.checks)
        {
            let poll = Poll {
                from: self.me.clone(),
                version: self.ballots.version,
                have: self
                    .ballots
                    .heard
                    .get(id)
                    .map_or(0, |(votes, _)| votes.version),
            };
            actions.sends.push(Send {
                to: id.clone(),
                address: member.address,
                reliable: false,
                octets: Message::Poll(poll).encode(),
            });
        }
    }

    /// Sends our ballot to a member. If there is no credit for that, its next poll fetches it.
    fn send_ballot(&mut self, to: &MemberId, now: Instant, actions: &mut Actions) {
        let Some(member) = self
            .members
            .get(to)
            .filter(|it| it.is_online() && it.features.checks)
        else {
            return;
        };
        let all = &mut self.ballots;
        let credit = all
            .credits
            .entry(to.clone())
            .or_insert_with(|| Credit::full(now));
        if credit.take(all.own.len() * Votes::OCTETS, now) {
            let votes = Votes {
                from: self.me.clone(),
                version: all.version,
                ballot: all.own.clone(),
            };
            actions.sends.push(Send {
                to: to.clone(),
                address: member.address,
                reliable: true,
                octets: Message::Votes(votes).encode(),
            });
        }
    }
}
