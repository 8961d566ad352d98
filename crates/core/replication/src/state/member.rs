//! The replication state that is kept for each other member.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use super::hold::RecordHold;
use super::set::RemoteRecordSet;
use crate::features::ProtocolFeatures;
use crate::member::{MemberId, MemberState};
use crate::rules::MAX_OCTETS;
use crate::wire::RecordSetVersion;

/// The time without a new heartbeat after which a member's records are not served.
const LEASE: Duration = Duration::from_secs(30);

/// The time for which our copy of a record set may stay behind without any progress before the
/// member counts as out of sync.
const SYNC_TIMEOUT: Duration = Duration::from_secs(15);

/// The time without progress after which the outdated copy is no longer served.
const OUTDATED_LEASE: Duration = Duration::from_secs(60);

/// The time for which a failed member's record set is kept in case it returns.
const FAILED_RETENTION: Duration = Duration::from_secs(60);

/// Maximum number of earlier processes that are remembered for a restarted member.
pub(super) const MAX_FORMERS: usize = 8;

/// The replication state of another member: its presence, heartbeat and record set.
#[derive(Debug)]
pub(super) struct RemoteMember {
    pub(super) address: SocketAddr,
    pub(super) features: ProtocolFeatures,
    pub(super) presence: MemberPresence,
    /// The time since which the member has been missing from the gossip layer's member list, or
    /// `None` if it is listed.
    pub(super) missing_since: Option<Instant>,
    /// The highest heartbeat seen.
    pub(super) beat: u64,
    /// The time at which `beat` last advanced.
    pub(super) last_seen: Instant,
    /// The time of the last digest or request that the member itself has sent.
    pub(super) heard_at: Option<Instant>,
    /// The number of our own heartbeats since the last digest that the member itself has sent.
    pub(super) unheard_beats: usize,
    /// The time since which a newer version of the set is known, and no change has arrived.
    pub(super) behind_since: Option<Instant>,
    pub(super) set: RemoteRecordSet,
    /// Whether the member's records are in the table.
    pub(super) served: bool,
    /// Whether the member's records are in the table as held records.
    pub(super) is_held: bool,
    /// The hold that follows the time in `presence`, if the member's host may still be up.
    pub(super) hold: Option<RecordHold>,
    /// The request for the member's record set that is scheduled because a newer version exists, if
    /// any.
    pub(super) pending_pull: Option<PendingRecordPull>,
    /// The time before which the member's record set is not requested again because it exceeded the
    /// limits, or `None` if it did not.
    pub(super) refused_until: Option<Instant>,
    /// The member's earlier processes, which it replaces once its record set is complete.
    pub(super) formers: Vec<MemberId>,
    /// The rate limit on record sets sent to this member.
    pub(super) send_budget: SendBudget,
}

/// A token bucket that limits the octets of record sets sent to a member on request. Without a
/// cluster secret, anyone can forge requests in its name, and could otherwise use them for traffic
/// amplification.
#[derive(Clone, Copy, Debug)]
pub(super) struct SendBudget {
    /// The remaining budget.
    octets: u64,
    /// The time of the last refill.
    at: Instant,
}

/// The capacity of the token bucket in octets: two record sets of the maximum size.
const MAX_BUDGET: u64 = 2 * (MAX_OCTETS as u64 + SET_COST);

/// The refill rate of the token bucket, in octets per second.
const BUDGET_PER_SECOND: u64 = 1 << 20;

/// The fixed cost in octets that each connection for sending a record set takes from the token
/// bucket.
const SET_COST: u64 = 4 << 10;

/// The membership state of another member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MemberPresence {
    /// The member has been online since this time.
    Online(Instant),
    /// The member was declared dead.
    Failed {
        /// The time of the failure.
        since: Instant,
        /// The time until which its records are still served.
        until: Instant,
    },
    /// The member has announced that it is leaving. Its records are served until this time.
    Leaving(Instant),
}

/// A scheduled request for a member's record set, of which a newer version is known to exist.
#[derive(Debug)]
pub(super) struct PendingRecordPull {
    /// The newest known version.
    pub(super) target: RecordSetVersion,
    /// The time at which the newer version became known.
    pub(super) since: Instant,
    /// The time of the next request.
    pub(super) at: Instant,
    /// The member that reported the newer version.
    pub(super) reported_by: Option<MemberId>,
    /// The number of requests so far.
    pub(super) tries: u32,
    /// Whether a response may be on its way.
    pub(super) is_in_flight: bool,
}

impl RemoteMember {
    pub(super) fn new(address: SocketAddr, features: ProtocolFeatures, now: Instant) -> Self {
        Self {
            address,
            features,
            presence: MemberPresence::Online(now),
            missing_since: None,
            beat: 0,
            last_seen: now,
            heard_at: None,
            unheard_beats: 0,
            behind_since: None,
            set: RemoteRecordSet::default(),
            served: false,
            is_held: false,
            hold: None,
            pending_pull: None,
            refused_until: None,
            formers: Vec::new(),
            send_budget: SendBudget::full(now),
        }
    }

    pub(super) fn is_online(&self) -> bool {
        matches!(self.presence, MemberPresence::Online(_))
    }

    /// Returns whether the member is online but its heartbeat has not advanced within the lease.
    pub(super) fn is_silent(&self, now: Instant) -> bool {
        self.is_online() && now.saturating_duration_since(self.last_seen) > LEASE
    }

    /// Returns whether the member's changes arrive, or it has none.
    pub(super) fn is_in_sync(&self, now: Instant) -> bool {
        !self.is_behind_for(SYNC_TIMEOUT, now)
    }

    fn is_behind_for(&self, time: Duration, now: Instant) -> bool {
        self.behind_since
            .is_some_and(|since| now.saturating_duration_since(since) > time)
    }

    /// Returns whether the member's records should be served.
    pub(super) fn should_serve(&self, now: Instant) -> bool {
        match self.presence {
            MemberPresence::Online(_) => {
                !self.is_silent(now) && !self.is_behind_for(OUTDATED_LEASE, now)
            }
            MemberPresence::Failed { until, .. } | MemberPresence::Leaving(until) => {
                now < until || self.should_hold(now)
            }
        }
    }

    /// Returns whether the member's records should be served as held records.
    pub(super) fn should_hold(&self, now: Instant) -> bool {
        match (self.presence, &self.hold) {
            (MemberPresence::Failed { until, .. } | MemberPresence::Leaving(until), Some(hold)) => {
                (until..hold.until).contains(&now)
            }
            _ => false,
        }
    }

    /// Returns whether the member's state can be dropped.
    pub(super) fn is_forgettable(&self, now: Instant) -> bool {
        match self.presence {
            _ if self.hold.is_some() => false,
            MemberPresence::Online(_) => false,
            MemberPresence::Failed { since, until } => now >= until.max(since + FAILED_RETENTION),
            MemberPresence::Leaving(until) => now >= until,
        }
    }

    /// Returns the member's next deadline: the time at which its records are held or withdrawn
    /// after it left or failed, the next probe of its host, or the next request for its record set.
    pub(super) fn due(&self) -> Option<Instant> {
        let change = match self.presence {
            MemberPresence::Failed { until, .. } | MemberPresence::Leaving(until)
                if self.served && !self.is_held =>
            {
                Some(until)
            }
            _ => None,
        };
        let pull = self.pending_pull.as_ref().map(|want| want.at);
        let hold = self.hold.as_ref().map(RecordHold::due);
        change.into_iter().chain(pull).chain(hold).min()
    }

    /// Gives up on the changes that are missing from our copy of the member's record set.
    pub(super) fn cancel_pull(&mut self) {
        self.pending_pull = None;
        self.set.drop_buffered_deltas();
    }

    /// Records a heartbeat if it is higher than the last one.
    pub(super) fn on_heartbeat(&mut self, beat: u64, now: Instant) {
        if beat > self.beat {
            self.beat = beat;
            self.last_seen = now;
        }
    }

    pub(super) fn state(&self, now: Instant) -> MemberState {
        match self.presence {
            MemberPresence::Online(_) if self.is_silent(now) => MemberState::Silent,
            MemberPresence::Online(_) => MemberState::Alive,
            MemberPresence::Failed { .. } => MemberState::Failed,
            MemberPresence::Leaving(_) => MemberState::Leaving,
        }
    }
}

impl SendBudget {
    pub(super) fn full(now: Instant) -> Self {
        Self {
            octets: MAX_BUDGET,
            at: now,
        }
    }

    /// Takes the cost of sending a record set of `octets` from the token bucket. Returns `false` if
    /// the budget is insufficient.
    pub(super) fn try_spend(&mut self, octets: usize, now: Instant) -> bool {
        let passed = now.saturating_duration_since(self.at).as_millis();
        let earned = u64::try_from(passed)
            .unwrap_or(u64::MAX)
            .saturating_mul(BUDGET_PER_SECOND)
            / 1_000;
        self.octets = self.octets.saturating_add(earned).min(MAX_BUDGET);
        self.at = self.at.max(now);
        let cost = SET_COST + octets as u64;
        let left = self.octets.checked_sub(cost);
        self.octets = left.unwrap_or(self.octets);
        left.is_some()
    }
}
