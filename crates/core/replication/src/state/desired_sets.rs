//! Exchanges the members' desired records for `publish`, and elects the publisher of each job.
//!
//! Each member has one [`DesiredRecordsMessage`], which only it writes and sends, always in full. A member
//! with a publisher requests the others' sets. After the first request a member sends every new
//! version unprompted, and requests continue in order to repair losses. A cluster without
//! publishers sends nothing, and members without the feature are skipped.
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

/// The records that each cluster member wants published to external DNS servers (its desired set),
/// and the state of their exchange.
#[derive(Debug)]
pub(super) struct DesiredRecordsExchange {
    /// The records that this member wants published to external DNS servers.
    own: DesiredRecordsMessage,
    /// The cached encodings of `own`, by message kind.
    encoded: BTreeMap<u8, Bytes>,
    /// The records that each other member wants published to external DNS servers.
    received: BTreeMap<MemberId, DesiredRecordsMessage>,
    /// The members, including this one, whose latest set of records to publish exceeded the limits.
    oversized: BTreeSet<MemberId>,
    /// The members that have requested our set of records to publish, each with its rate limit for
    /// sending.
    requesters: BTreeMap<MemberId, SendBudget>,
    /// The time since which this member has offered to run a `publish` job, or `None` if it offers
    /// none.
    offering: Option<Instant>,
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
            encoded: BTreeMap::new(),
            received: BTreeMap::new(),
            oversized: BTreeSet::new(),
            requesters: BTreeMap::new(),
            offering: None,
            requested_at: None,
        }
    }

    /// Marks the other members' sets of records to publish as outdated, so that they are fetched
    /// again.
    pub(super) fn forget(&mut self) {
        for desired_set in self.received.values_mut() {
            desired_set.version = 0;
        }
    }

    /// Gives our set of records to publish the version after `version`.
    fn renew(&mut self, version: u64) {
        self.own.version = (version + 1).min(MAX_VERSION);
        self.encoded.clear();
        self.oversized.remove(&self.own.from);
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
        // A publisher that starts during a hold does not know what that member wanted.
        let missing = missing.or_else(|| {
            self.members
                .iter()
                .find(|(_, member)| member.should_hold(now))
                .map(|(id, _)| id.clone())
        });
        let all = &mut self.desired_sets;
        all.received.retain(|id, _| self.members.contains_key(id));
        all.oversized
            .retain(|id| *id == self.me || all.received.contains_key(id));
        all.requesters.retain(|id, _| self.members.contains_key(id));
        all.offering = (!offers.is_empty()).then(|| all.offering.unwrap_or(now));
        let own = DesiredRecordsMessage {
            from: self.me.clone(),
            version: all.own.version,
            is_complete,
            missing,
            offers,
            wanted,
        };
        let is_new = own != all.own;
        all.own = own;
        if is_new {
            all.renew(all.own.version);
            for id in all.requesters.keys().cloned().collect::<Vec<_>>() {
                self.send_desired_set(&id, now, &mut actions);
            }
        }
        self.request_desired_sets(now, &mut actions);
        actions
    }

    /// Returns the cluster state that this member's `publish` directives need: the records that
    /// other members want published, and the leader of each publishing job.
    pub fn others(&self, now: Instant) -> PeerPublishState {
        let DesiredRecordsExchange {
            own,
            received,
            offering,
            ..
        } = &self.desired_sets;
        let Some(offering) = offering else {
            return PeerPublishState::default();
        };
        let live = self
            .members
            .iter()
            .filter(|(_, it)| it.features.desired_sets && is_alive(it, now));
        let live_sets = || {
            live.clone()
                .filter_map(|(id, _)| received.get(id))
                .chain([own])
        };

        let is_decided = now >= *offering + ELECTION_TIMEOUT
            || live.clone().all(|(id, _)| received.contains_key(id));
        let leader = |job: &u64| {
            let (_, id) = live_sets()
                .filter_map(|it| Some((!it.offers.get(job)?, &it.from)))
                .min()?;
            Some((
                *job,
                if *id == self.me {
                    PublishJobLeader::ThisMember
                } else {
                    PublishJobLeader::OtherMember(id.name().to_owned())
                },
            ))
        };

        let missing = live_sets()
            .find_map(|it| it.missing.as_ref())
            .map(|id| format!("the member {} is missing (for up to an hour)", id.name()));
        let incomplete = live
            .clone()
            .find(|(id, _)| received.get(id).is_none_or(|it| !it.is_complete))
            .map(|(id, _)| format!("the member {} has not sent all its names", id.name()));

        let served = |is_held: bool| {
            self.members
                .iter()
                .filter(|(_, it)| it.should_serve(now) && it.should_hold(now) == is_held)
                .filter_map(|(id, _)| Some(Arc::clone(&received.get(id)?.wanted)))
                .collect()
        };
        let leaders = if is_decided {
            own.offers.keys().filter_map(leader).collect()
        } else {
            BTreeMap::new()
        };

        PeerPublishState {
            wanted: served(false),
            held: served(true),
            leaders,
            zones: self.rules.allowed_zones.clone(),
            incomplete_reason: missing.or(incomplete),
        }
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
        let known = self.desired_sets.received.get(&desired_set.from);
        let is_online = self
            .members
            .get(&desired_set.from)
            .is_some_and(RemoteMember::is_online);
        if !is_online
            || self.desired_sets.offering.is_none()
            || known.is_some_and(|it| it.version >= desired_set.version)
        {
            return;
        }
        let zones = &self.rules.allowed_zones;
        let is_allowed = |record: &&DesiredRecord| {
            validate::check_name(&record.name).is_ok()
                && (zones.is_empty() || zones.iter().any(|zone| record.name.is_within(zone)))
        };
        let wanted = Arc::make_mut(&mut desired_set.wanted);
        for records in wanted.values_mut() {
            *records = records.iter().filter(is_allowed).cloned().collect();
        }
        if wanted.values().map(|it| it.len().max(1)).sum::<usize>() > self.rules.max_records {
            wanted.clear();
            desired_set.is_complete = false;
            self.desired_sets.oversized.insert(desired_set.from.clone());
        } else {
            self.desired_sets.oversized.remove(&desired_set.from);
        }
        self.desired_sets
            .received
            .insert(desired_set.from.clone(), desired_set);
    }

    /// Sends our set of records to publish to a member, if the rate limit for that member allows.
    /// Otherwise the member requests it again.
    fn send_desired_set(&mut self, to: &MemberId, now: Instant, actions: &mut ReplicationActions) {
        let Some(member) = self
            .members
            .get(to)
            .filter(|it| it.is_online() && it.features.desired_sets)
        else {
            return;
        };
        let DesiredRecordsExchange {
            own,
            encoded,
            requesters,
            oversized,
            ..
        } = &mut self.desired_sets;
        let kind = own.kind(member.features);
        let octets = encoded.entry(kind).or_insert_with(|| {
            let whole = own.encode(kind);
            if whole.len() <= self.rules.max_octets && ClusterMessage::decode(&whole).is_ok() {
                return whole;
            }
            oversized.insert(own.from.clone());
            ClusterMessage::DesiredSet(DesiredRecordsMessage {
                is_complete: false,
                wanted: Arc::default(),
                ..own.clone()
            })
            .encode()
        });
        let budget = requesters
            .entry(to.clone())
            .or_insert_with(|| SendBudget::full(now));
        if budget.try_spend(octets.len(), now) {
            actions.sends.push(OutgoingMessage {
                to: to.clone(),
                address: member.address,
                reliable: true,
                octets: octets.clone(),
            });
        }
    }

    /// Requests the sets of records to publish from the members whose set we lack, and from a few
    /// others to repair lost updates.
    fn request_desired_sets(&mut self, now: Instant, actions: &mut ReplicationActions) {
        let all = &mut self.desired_sets;
        if all.offering.is_none() {
            all.received.clear();
            return;
        }
        if all
            .requested_at
            .is_some_and(|requested_at| now < requested_at + REQUEST_INTERVAL)
        {
            return;
        }
        all.requested_at = Some(now);
        let mut members = self.random_members(usize::MAX);
        members.retain(|(id, _)| {
            self.members
                .get(id)
                .is_some_and(|it| it.features.desired_sets)
        });
        for (index, (to, address)) in members.into_iter().enumerate() {
            let have = self
                .desired_sets
                .received
                .get(&to)
                .map_or(0, |it| it.version);
            if have == 0 || index < REPAIR_FANOUT {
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
