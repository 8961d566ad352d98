//! Exchanges the members' desired records for `publish`, and elects the publisher of each job.
//!
//! Each member has one [`DesiredRecordsMessage`], which only it writes and sends, always in full. A member
//! with a publisher requests the others' sets. After the first request a member sends every new
//! version unprompted, and requests continue in order to repair losses. A cluster without
//! publishers sends nothing.
//!
//! Of the live members that offer a job, the one with the lowest ID runs it, unless it cannot reach
//! the provider or lacks a source, and another one is able.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use portolan_table::{
    DesiredRecord, DesiredRecordsBySource, PeerPublishState, PublishJobLeader, PublishJobOffers,
};

use super::member::{RemoteMember, SendBudget};
use super::{OutgoingMessage, ReplicationActions, ReplicationState};
use crate::member::MemberId;
use crate::validate;
use crate::wire::{ClusterMessage, DesiredRecordsMessage, DesiredRecordsRequest, MAX_VERSION};

/// The time for which any hold keeps publishers from deleting names.
const RECENT_HOLD: Duration = Duration::from_hours(1);

/// The records that each cluster member wants published to external DNS servers (its desired set),
/// and the state of their exchange.
#[derive(Debug)]
pub(super) struct DesiredRecordsExchange {
    /// The records that this member wants published to external DNS servers.
    own: DesiredRecordsMessage,
    /// The cached encoding of `own`.
    encoded: Option<Bytes>,
    /// The records that each other member wants published to external DNS servers.
    received: BTreeMap<MemberId, DesiredRecordsMessage>,
    /// The members, including this one, whose latest set of records to publish exceeded the limits.
    oversized: BTreeSet<MemberId>,
    /// The members that have requested our set of records to publish, each with its rate limit for
    /// sending.
    requesters: BTreeMap<MemberId, SendBudget>,
    /// The time since which this member has offered to run a `publish` job, or `None` if it offers
    /// none.
    offering_since: Option<Instant>,
    /// The time at which the other members' sets of records to publish were last requested.
    requested_at: Option<Instant>,
}

/// The records that this member wants published.
#[derive(Clone, Debug, Default)]
pub struct OwnDesiredRecords {
    /// The records that are known.
    pub wanted: Arc<DesiredRecordsBySource>,
    /// Whether all sources have been read. Otherwise the member that publishes deletes nothing.
    pub is_complete: bool,
}

/// The interval between requests for the other members' sets of records to publish.
const REQUEST_INTERVAL: Duration = Duration::from_millis(900);

/// The number of members per round that are asked for their records to publish although we already
/// have a copy, to repair lost updates.
const REPAIR_FANOUT: usize = 10;

/// The maximum time that this member's first offer to run a `publish` job waits for the records and
/// offers of all other members.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(5);

impl DesiredRecordsExchange {
    pub(super) fn new(me: &MemberId) -> Self {
        Self {
            own: DesiredRecordsMessage {
                from: me.clone(),
                version: 1,
                is_complete: false,
                missing: None,
                offers: PublishJobOffers::new(),
                wanted: Arc::default(),
            },
            encoded: None,
            received: BTreeMap::new(),
            oversized: BTreeSet::new(),
            requesters: BTreeMap::new(),
            offering_since: None,
            requested_at: None,
        }
    }

    /// Marks the other members' sets of records to publish as outdated, so that they are fetched
    /// again.
    pub(super) fn mark_received_outdated(&mut self) {
        for desired_set in self.received.values_mut() {
            desired_set.version = 0;
        }
    }

    /// Gives our set of records to publish the version after `version`.
    fn renew(&mut self, version: u64) {
        self.own.version = (version + 1).min(MAX_VERSION);
        self.encoded = None;
        self.oversized.remove(&self.own.from);
    }

    /// Drops what is kept about the other members for which `is_known` is false.
    fn retain_members(&mut self, me: &MemberId, is_known: impl Fn(&MemberId) -> bool) {
        self.received.retain(|id, _| is_known(id));
        self.oversized
            .retain(|id| id == me || self.received.contains_key(id));
        self.requesters.retain(|id, _| is_known(id));
    }

    /// Replaces our set, and gives it a new version if it differs. Returns whether it does.
    fn replace_own(&mut self, own: DesiredRecordsMessage, now: Instant) -> bool {
        if own.offers.is_empty() {
            self.offering_since = None;
        } else {
            self.offering_since.get_or_insert(now);
        }

        let is_new = own != self.own;
        self.own = own;
        if is_new {
            self.renew(self.own.version);
        }
        is_new
    }

    /// Encodes our set. One that exceeds the limits is sent as incomplete, without its records.
    fn encode_own(&mut self, max_octets: usize) -> Bytes {
        let octets = self.encoded.get_or_insert_with(|| {
            let whole = ClusterMessage::DesiredSet(self.own.clone()).encode();
            // Decoding checks the other limits that the recipient applies.
            if whole.len() <= max_octets && ClusterMessage::decode(&whole).is_ok() {
                return whole;
            }
            self.oversized.insert(self.own.from.clone());
            ClusterMessage::DesiredSet(DesiredRecordsMessage {
                is_complete: false,
                wanted: Arc::default(),
                ..self.own.clone()
            })
            .encode()
        });
        octets.clone()
    }

    /// Stores another member's set. One with more than `max_records` is stored as incomplete,
    /// without its records.
    fn store_received(&mut self, mut desired_set: DesiredRecordsMessage, max_records: usize) {
        let count: usize = desired_set
            .wanted
            .values()
            .map(|records| records.len().max(1))
            .sum();
        if count > max_records {
            desired_set.wanted = Arc::default();
            desired_set.is_complete = false;
            self.oversized.insert(desired_set.from.clone());
        } else {
            self.oversized.remove(&desired_set.from);
        }
        self.received.insert(desired_set.from.clone(), desired_set);
    }

    fn is_request_due(&self, now: Instant) -> bool {
        self.requested_at
            .is_none_or(|requested_at| now >= requested_at + REQUEST_INTERVAL)
    }
}

impl ReplicationState {
    /// Updates the records that this member wants published to external DNS servers, and the
    /// `publish` jobs that it offers to run. `missing` is an absent host whose names must not be deleted. Must
    /// be called at least once per second.
    pub fn set_desired(
        &mut self,
        OwnDesiredRecords {
            wanted,
            is_complete,
        }: OwnDesiredRecords,
        offers: PublishJobOffers,
        missing: Option<MemberId>,
        now: Instant,
    ) -> ReplicationActions {
        let mut actions = self.begin(now);
        self.expire_sets_of_absent_members(now);
        let missing = missing.or_else(|| self.held_member_to_wait_for(!offers.is_empty(), now));
        self.desired_sets
            .retain_members(&self.me, |id| self.members.contains_key(id));

        let own = DesiredRecordsMessage {
            from: self.me.clone(),
            version: self.desired_sets.own.version,
            is_complete,
            missing,
            offers,
            wanted,
        };
        let is_new = self.desired_sets.replace_own(own, now);
        if is_new {
            let requesters: Vec<_> = self.desired_sets.requesters.keys().cloned().collect();
            for id in requesters {
                self.send_desired_set(&id, now, &mut actions);
            }
        }

        self.request_desired_sets(now, &mut actions);
        actions
    }

    /// Returns the cluster state that this member's `publish` directives need: the records that
    /// other members want published, and the leader of each publishing job.
    pub fn peer_publish_state(&self, now: Instant) -> PeerPublishState {
        let Some(offering_since) = self.desired_sets.offering_since else {
            return PeerPublishState::default();
        };

        let mut wanted = Vec::new();
        let mut held = Vec::new();
        for (id, member) in &self.members {
            if !member.should_serve(now) {
                continue;
            }
            let Some(desired_set) = self.desired_sets.received.get(id) else {
                continue;
            };
            if member.should_hold(now) {
                held.push(Arc::clone(&desired_set.wanted));
            } else {
                wanted.push(Arc::clone(&desired_set.wanted));
            }
        }

        PeerPublishState {
            wanted,
            held,
            leaders: self.elect_leaders(offering_since, now),
            zones: self.rules.allowed_zones.clone(),
            incomplete_reason: self.incomplete_reason(now),
        }
    }

    /// Returns the leader of each job that we offer. There are none until all live members have sent
    /// their offers, or the time for that is over.
    fn elect_leaders(
        &self,
        offering_since: Instant,
        now: Instant,
    ) -> BTreeMap<u64, PublishJobLeader> {
        let has_all_offers = self
            .live_members(now)
            .all(|id| self.desired_sets.received.contains_key(id));
        if !has_all_offers && now < offering_since + ELECTION_TIMEOUT {
            return BTreeMap::new();
        }

        self.desired_sets
            .own
            .offers
            .keys()
            .filter_map(|&job| Some((job, self.leader_of(job, now)?)))
            .collect()
    }

    /// Returns the live member with the lowest ID that offers `job`, preferring those that are able
    /// to run it.
    fn leader_of(&self, job: u64, now: Instant) -> Option<PublishJobLeader> {
        let (_, id) = self
            .live_desired_sets(now)
            .filter_map(|desired_set| {
                let is_able = *desired_set.offers.get(&job)?;
                Some((!is_able, &desired_set.from))
            })
            .min()?;
        if *id == self.me {
            Some(PublishJobLeader::ThisMember)
        } else {
            Some(PublishJobLeader::OtherMember(id.name().to_owned()))
        }
    }

    /// Returns a held member that keeps publishers from deleting names. One that has started during the hold
    /// does not know what that member wanted, and so waits for as long as it lasts.
    fn held_member_to_wait_for(&self, is_publisher: bool, now: Instant) -> Option<MemberId> {
        let (id, _) = self.members.iter().find(|(id, member)| {
            let is_recent = member.held_for(&self.rules, now) < RECENT_HOLD;
            let is_unknown = is_publisher && !self.desired_sets.received.contains_key(*id);
            member.should_hold(now) && (is_recent || is_unknown)
        })?;
        Some(id.clone())
    }

    /// Returns why names that a member wants published may be unknown here, if they may.
    fn incomplete_reason(&self, now: Instant) -> Option<String> {
        let missing = self
            .live_desired_sets(now)
            .find_map(|desired_set| desired_set.missing.as_ref());
        if let Some(id) = missing {
            let name = id.name();
            return Some(format!(
                "the member {name} is missing (for an hour, or while its names are held)"
            ));
        }

        let received = &self.desired_sets.received;
        let incomplete = self.live_members(now).find(|id| {
            received
                .get(*id)
                .is_none_or(|desired_set| !desired_set.is_complete)
        })?;
        let name = incomplete.name();
        Some(format!("the member {name} has not sent all its names"))
    }

    /// Returns the other members that are alive.
    fn live_members(&self, now: Instant) -> impl Iterator<Item = &MemberId> {
        self.members
            .iter()
            .filter(move |(_, member)| is_alive(member, now))
            .map(|(id, _)| id)
    }

    /// Returns the sets that the live members have sent, and then our own.
    fn live_desired_sets(&self, now: Instant) -> impl Iterator<Item = &DesiredRecordsMessage> {
        self.live_members(now)
            .filter_map(|id| self.desired_sets.received.get(id))
            .chain([&self.desired_sets.own])
    }

    /// Returns the members that have more names to publish to external DNS servers than one
    /// `DesiredRecordsMessage` may contain.
    pub fn oversized_desired_sets(&self) -> impl Iterator<Item = &MemberId> {
        self.desired_sets.oversized.iter()
    }

    /// Handles a member's request for the records that we want published to external DNS servers.
    pub(super) fn on_desired_set_request(
        &mut self,
        request: &DesiredRecordsRequest,
        now: Instant,
        actions: &mut ReplicationActions,
    ) {
        if request.have > self.desired_sets.own.version {
            // This machine was restored to an earlier state.
            self.desired_sets.renew(request.have);
        }
        if request.have < self.desired_sets.own.version {
            self.send_desired_set(&request.from, now, actions);
        }
    }

    /// Stores the records that a member wants published to external DNS servers, without the names
    /// that it may not claim.
    pub(super) fn on_desired_set(&mut self, mut desired_set: DesiredRecordsMessage) {
        if self.online_member(&desired_set.from).is_none()
            || self.desired_sets.offering_since.is_none()
        {
            return;
        }
        let known = self.desired_sets.received.get(&desired_set.from);
        if known.is_some_and(|known| known.version >= desired_set.version) {
            return;
        }

        let is_allowed = |record: &&DesiredRecord| {
            validate::check_name(&record.name).is_ok()
                && validate::is_in_zones(&record.name, &self.rules.allowed_zones)
        };
        for records in Arc::make_mut(&mut desired_set.wanted).values_mut() {
            *records = records.iter().filter(is_allowed).cloned().collect();
        }
        self.desired_sets
            .store_received(desired_set, self.rules.max_records);
    }

    /// Sends our set of records to publish to a member, if the rate limit for that member allows.
    /// Otherwise the member requests it again.
    fn send_desired_set(&mut self, to: &MemberId, now: Instant, actions: &mut ReplicationActions) {
        let Some(address) = self.online_member(to).map(|member| member.address) else {
            return;
        };

        let octets = self.desired_sets.encode_own(self.rules.max_octets);
        let budget = self
            .desired_sets
            .requesters
            .entry(to.clone())
            .or_insert_with(|| SendBudget::full(now));
        if budget.try_spend(octets.len(), now) {
            actions.sends.push(OutgoingMessage {
                to: to.clone(),
                address,
                reliable: true,
                octets,
            });
        }
    }

    /// Requests the sets of records to publish from the members whose set we lack, and from a few
    /// others to repair lost updates.
    fn request_desired_sets(&mut self, now: Instant, actions: &mut ReplicationActions) {
        if self.desired_sets.offering_since.is_none() {
            self.desired_sets.received.clear();
            return;
        }
        if !self.desired_sets.is_request_due(now) {
            return;
        }
        self.desired_sets.requested_at = Some(now);

        let members = self.random_members(usize::MAX);
        for (index, (to, address)) in members.into_iter().enumerate() {
            let have = self
                .desired_sets
                .received
                .get(&to)
                .map_or(0, |desired_set| desired_set.version);
            let is_missing = have == 0;
            let is_drawn_for_repair = index < REPAIR_FANOUT;
            if is_missing || is_drawn_for_repair {
                let octets = ClusterMessage::DesiredSetRequest(DesiredRecordsRequest {
                    from: self.me.clone(),
                    have,
                })
                .encode();
                actions.sends.push(OutgoingMessage {
                    to,
                    address,
                    reliable: false,
                    octets,
                });
            }
        }
    }

    /// Makes a member that returns send its set again. It may then want names that another member has
    /// published for it.
    fn expire_sets_of_absent_members(&mut self, now: Instant) {
        for (id, stale) in &mut self.desired_sets.received {
            if self
                .members
                .get(id)
                .is_some_and(|member| !is_alive(member, now))
            {
                stale.version = 0;
                stale.is_complete = false;
            }
        }
    }
}

/// Returns whether a member is online and its heartbeat is current.
fn is_alive(member: &RemoteMember, now: Instant) -> bool {
    member.is_online() && !member.is_silent(now)
}
