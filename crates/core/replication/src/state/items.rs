//! Sends items where they cannot displace records, and fetches those that are missing.
//!
//! Records come without their items from a member of release 0.3.0, and whenever the items would not fit. The
//! rank of a site depends on its item, so a member asks the owner until its copy has them all. An owner of
//! release 0.3.0 sees a request for a version that the sender already has, and does not respond.

use std::time::{Duration, Instant};

use bytes::Bytes;

use super::member::RemoteMember;
use super::{OutgoingMessage, ReplicationActions, ReplicationNotice, ReplicationState};
use crate::member::MemberId;
use crate::wire::{ClusterMessage, EncodedRecordSet, MAX_FRAGMENTED_OCTETS, RecordSetRequest};

/// The time after the first request for missing items. It doubles with each further one.
const FIRST_INTERVAL: Duration = Duration::from_secs(1);

const MAX_INTERVAL: Duration = Duration::from_secs(30);

/// The last request for the items that are missing from a copy.
#[derive(Clone, Copy, Debug)]
pub(super) struct ItemRequest {
    sent_at: Instant,
    /// The time until it is repeated.
    interval: Duration,
}

impl ReplicationState {
    /// Asks each member for the items that are missing from our copy of its set, if that is due.
    pub(super) fn request_missing_items(&mut self, now: Instant, actions: &mut ReplicationActions) {
        if self.has_left {
            return;
        }
        for (id, member) in &mut self.members {
            if member.start_item_request(now) {
                actions.notices.push(ReplicationNotice::Pull);
                actions.sends.push(item_request(&self.me, id, member));
            }
        }
    }

    /// Returns our set with its items, if the sender of `pull` lacks some and the rate limit allows it.
    pub(super) fn requested_items(
        &mut self,
        pull: &RecordSetRequest,
        now: Instant,
    ) -> Option<Bytes> {
        if !pull.needs_items || pull.owner != self.me {
            return None;
        }
        let octets = self.own.snapshot(&self.me).with_items;
        let budget = &mut self.members.get_mut(&pull.from)?.item_budget;
        budget.try_spend(octets.len(), now).then_some(octets)
    }
}

impl RemoteMember {
    /// Returns the form in which this member gets a set, or `None` if its records exceed the rate limit.
    pub(super) fn charge_set(&mut self, set: &EncodedRecordSet, now: Instant) -> Option<Bytes> {
        if !self.send_budget.try_spend(set.without_items.len(), now) {
            return None;
        }
        // A larger message does not reach a member behind a firewall.
        let fits = set.with_items.len() <= MAX_FRAGMENTED_OCTETS;
        let item_octets = set.with_items.len() - set.without_items.len();
        if fits && self.item_budget.try_spend(item_octets, now) {
            Some(set.with_items.clone())
        } else {
            Some(set.without_items.clone())
        }
    }

    /// Returns whether a request for missing items is due, and notes it as sent.
    fn start_item_request(&mut self, now: Instant) -> bool {
        if !self.is_online() || !self.set.lacks_items() {
            self.sync.item_request = None;
            return false;
        }
        let interval = match self.sync.item_request {
            None => FIRST_INTERVAL,
            Some(last) if now < last.sent_at + last.interval => return false,
            Some(last) => (2 * last.interval).min(MAX_INTERVAL),
        };
        self.sync.item_request = Some(ItemRequest {
            sent_at: now,
            interval,
        });
        true
    }
}

fn item_request(me: &MemberId, owner: &MemberId, member: &RemoteMember) -> OutgoingMessage {
    let message = ClusterMessage::Pull(RecordSetRequest {
        from: me.clone(),
        owner: owner.clone(),
        have: member.set.stamp(),
        needs_items: true,
    });
    OutgoingMessage {
        to: owner.clone(),
        address: member.address,
        reliable: true,
        octets: message.encode(),
    }
}
