//! Holds the records of a member whose server is down while its host is up.
//!
//! The containers on such a host keep running, so their names should keep resolving. A host that is
//! up refuses a connection to the cluster port of a server that has ended, and a host that is down
//! does not respond. The port is probed for as long as the records are held.
//!
//! A hold ends when the member returns, when a new process on its host has sent all its records,
//! when the host stops responding, or after [`HOLD_LIMIT`](crate::HOLD_LIMIT).

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use super::member::{MemberPresence, RemoteMember};
use super::{
    RecordWithdrawalReason, ReplicationActions, ReplicationNotice, ReplicationState, serve,
};
use crate::member::MemberId;
use crate::rules::ReplicationRules;

/// The interval between two probes of a host, and the time that each waits for a response.
pub const HOST_PROBE_INTERVAL: Duration = Duration::from_millis(700);

/// The number of failed probes that ends a hold if the host has never responded.
const MAX_FIRST_MISSES: u8 = 2;

/// The number of consecutive failed probes that ends a hold once the host has responded.
const MAX_MISSES: u8 = 5;

/// The result of connecting to the cluster port of a member that has left or failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HostResponse {
    /// The host is up, and nothing listens on the port.
    Refused,
    /// A process listens on the port: a new one, or the member itself if it hangs.
    Accepted,
    /// The host does not respond, or cannot be reached.
    Silent,
}

/// The state of holding one member's records.
#[derive(Debug)]
pub(super) struct RecordHold {
    /// The time at which the hold ends at the latest.
    pub(super) until: Instant,
    /// The members to which the records were handed over.
    pub(super) recipients: BTreeSet<MemberId>,
    /// The time of the next probe.
    probe_at: Instant,
    /// The number of consecutive probes that did not show a host whose server is down.
    misses: u8,
    has_responded: bool,
    /// Whether the member's process is known to have ended, so that whatever accepts a connection
    /// is another one.
    has_ended: bool,
    is_reported: bool,
}

impl ReplicationState {
    /// Handles the result of a probe that [`ReplicationActions::probes`] has requested.
    pub fn host_probed(
        &mut self,
        id: &MemberId,
        response: HostResponse,
        now: Instant,
    ) -> ReplicationActions {
        let mut actions = self.begin(now);
        self.on_host_response(id, response, now, &mut actions);
        actions
    }

    /// Ends the hold of a member's records no later than `until`.
    pub fn shorten_hold(&mut self, id: &MemberId, until: Instant) {
        if let Some(hold) = self.hold_of(id) {
            hold.until = hold.until.min(until);
        }
    }

    pub(super) fn hold_of(&mut self, id: &MemberId) -> Option<&mut RecordHold> {
        self.members.get_mut(id)?.hold.as_mut()
    }

    /// Requests the probes that are due.
    pub(super) fn probe_hosts(&mut self, now: Instant, actions: &mut ReplicationActions) {
        let mut due = Vec::new();
        for (id, member) in &mut self.members {
            if let Some(hold) = member.hold.as_mut().filter(|hold| hold.probe_at <= now) {
                hold.probe_at = now + HOST_PROBE_INTERVAL;
                due.push((id.clone(), member.address));
            }
        }

        for (id, address) in due {
            // Another member at this address proves that the host is up and the old process has ended.
            if self.is_address_in_use(address) {
                self.on_host_response(&id, HostResponse::Refused, now, actions);
            } else {
                actions.probes.push((id, address));
            }
        }
    }

    fn is_address_in_use(&self, address: SocketAddr) -> bool {
        self.address == Some(address)
            || self
                .online_members()
                .any(|(_, member)| member.address == address)
    }

    /// Ends the holds of the members whose successor has sent all its records.
    pub(super) fn end_replaced_holds(&mut self, actions: &mut ReplicationActions) {
        let replaced: Vec<_> = self
            .members
            .iter()
            .filter(|(id, member)| {
                member.hold.is_some()
                    && self.has_successor(id, member.address, member.heartbeat.last_seen)
            })
            .map(|(id, _)| id.clone())
            .collect();
        for id in replaced {
            // No tombstone is added, because a member that was wrongly declared dead must be able
            // to return.
            if let Some(member) = self.members.get_mut(&id) {
                member.hold = None;
                if member.is_held {
                    serve::withdraw(&id, member, RecordWithdrawalReason::Replaced, actions);
                }
            }
        }
    }

    /// Returns whether a process with a complete record set has taken the place of the member `id`.
    /// It has the same address, or has the same name and joined after the member was `last_seen`.
    pub(super) fn has_successor(
        &self,
        id: &MemberId,
        address: SocketAddr,
        last_seen: Instant,
    ) -> bool {
        if self.address == Some(address) && self.own.is_complete() {
            return true;
        }
        self.members
            .iter()
            .filter(|(_, member)| member.served && member.set.is_complete())
            .any(|(other, member)| {
                let MemberPresence::Online(joined_at) = member.presence else {
                    return false;
                };
                let is_later_namesake = other.name() == id.name() && joined_at > last_seen;
                member.address == address || is_later_namesake
            })
    }

    fn on_host_response(
        &mut self,
        id: &MemberId,
        response: HostResponse,
        now: Instant,
        actions: &mut ReplicationActions,
    ) {
        let Some(member) = self.members.get_mut(id) else {
            return;
        };
        let Some(hold) = &mut member.hold else {
            return;
        };
        hold.note_response(response);
        if hold.is_over() {
            member.hold = None;
            serve::reconcile(id, member, &self.rules, now, actions);
        } else if member.is_held && hold.misses == 0 && !hold.is_reported {
            hold.is_reported = true;
            actions.notices.push(ReplicationNotice::Held {
                member: id.clone(),
                records: member.set.records(),
            });
        }
    }
}

impl RecordHold {
    /// Starts a hold that lasts for up to `limit`.
    pub(super) fn new(limit: Duration, now: Instant) -> Self {
        Self {
            until: now + limit,
            recipients: BTreeSet::new(),
            probe_at: now,
            misses: 0,
            has_responded: false,
            has_ended: false,
            is_reported: false,
        }
    }

    /// Records that the member's process has ended on a host that was up.
    pub(super) fn note_ended(&mut self) {
        self.has_ended = true;
        self.has_responded = true;
    }

    /// Returns whether the host is known to be up, and the member's process to have ended.
    pub(super) fn is_confirmed(&self) -> bool {
        self.has_ended && self.misses == 0
    }

    /// Returns the time of the next probe, or the end of the hold if that is earlier.
    pub(super) fn due(&self) -> Instant {
        self.probe_at.min(self.until)
    }

    fn note_response(&mut self, response: HostResponse) {
        self.has_responded |= response != HostResponse::Silent;
        self.has_ended |= response == HostResponse::Refused;
        self.misses = if self.has_ended && response != HostResponse::Silent {
            0
        } else {
            self.misses + 1
        };
    }

    fn is_over(&self) -> bool {
        let limit = if self.has_responded {
            MAX_MISSES
        } else {
            MAX_FIRST_MISSES
        };
        self.misses >= limit
    }
}

impl RemoteMember {
    /// Returns how much of the limit its hold has used up, which includes the time before a handover.
    pub(super) fn held_for(&self, rules: &ReplicationRules, now: Instant) -> Duration {
        self.hold.as_ref().map_or(Duration::ZERO, |hold| {
            rules
                .hold_limit
                .saturating_sub(hold.until.saturating_duration_since(now))
        })
    }

    /// Returns whether there is anything to hold. A complete set without records counts, because
    /// the member may have names that are only published.
    pub(super) fn has_records_to_hold(&self) -> bool {
        self.served && (self.set.is_complete() || self.set.records() > 0)
    }
}
