//! The replication state that is kept for each other member.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use super::heartbeat::RemoteHeartbeat;
use super::hold::RecordHold;
use super::items::ItemRequest;
use super::set::RemoteRecordSet;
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
    pub(super) presence: MemberPresence,
    /// The time since which the member has been missing from the gossip layer's member list, or
    /// `None` if it is listed.
    pub(super) missing_since: Option<Instant>,
    pub(super) heartbeat: RemoteHeartbeat,
    pub(super) set: RemoteRecordSet,
    /// Whether the member's records are in the table.
    pub(super) served: bool,
    /// Whether the member's records are in the table as held records.
    pub(super) is_held: bool,
    /// The hold that follows the time in `presence`, if the member's host may still be up.
    pub(super) hold: Option<RecordHold>,
    pub(super) sync: SyncProgress,
    /// The member's earlier processes, which it replaces once its record set is complete.
    pub(super) formers: Vec<MemberId>,
    /// The rate limit on record sets sent to this member.
    pub(super) send_budget: SendBudget,
    /// The rate limit on the items of those sets. It is separate, so that items never delay records.
    pub(super) item_budget: SendBudget,
}

/// The progress of bringing our copy of a member's record set up to date.
#[derive(Debug, Default)]
pub(super) struct SyncProgress {
    /// The time since which a newer version of the set is known, and no change has arrived.
    pub(super) behind_since: Option<Instant>,
    /// The request for the member's record set that is scheduled because a newer version exists, if
    /// any.
    pub(super) pending_pull: Option<PendingRecordPull>,
    /// The time before which the member's record set is not requested again because it exceeded the
    /// limits, or `None` if it did not.
    pub(super) refused_until: Option<Instant>,
    pub(super) item_request: Option<ItemRequest>,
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
    pub(super) fn new(address: SocketAddr, now: Instant) -> Self {
        Self {
            address,
            presence: MemberPresence::Online(now),
            missing_since: None,
            heartbeat: RemoteHeartbeat::new(now),
            set: RemoteRecordSet::default(),
            served: false,
            is_held: false,
            hold: None,
            sync: SyncProgress::default(),
            formers: Vec::new(),
            send_budget: SendBudget::full(now),
            item_budget: SendBudget::full(now),
        }
    }

    pub(super) fn is_online(&self) -> bool {
        matches!(self.presence, MemberPresence::Online(_))
    }

    /// Returns whether the member is online but its heartbeat has not advanced within the lease.
    pub(super) fn is_silent(&self, now: Instant) -> bool {
        self.is_online() && now.saturating_duration_since(self.heartbeat.last_seen) > LEASE
    }

    /// Returns whether the member's changes arrive, or it has none.
    pub(super) fn is_in_sync(&self, now: Instant) -> bool {
        !self.sync.is_behind_for(SYNC_TIMEOUT, now)
    }

    /// Returns whether we have the member's record set and wait for no newer version.
    pub(super) fn has_newest_set(&self) -> bool {
        self.set.is_known() && self.sync.pending_pull.is_none()
    }

    /// Returns whether the member's records should be served.
    pub(super) fn should_serve(&self, now: Instant) -> bool {
        match self.presence {
            MemberPresence::Online(_) => {
                !self.is_silent(now) && !self.sync.is_behind_for(OUTDATED_LEASE, now)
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
        let pull = self.sync.pending_pull.as_ref().map(|pull| pull.at);
        let hold = self.hold.as_ref().map(RecordHold::due);
        change.into_iter().chain(pull).chain(hold).min()
    }

    /// Gives up on the changes that are missing from our copy of the member's record set.
    pub(super) fn cancel_pull(&mut self) {
        self.sync.pending_pull = None;
        self.set.drop_buffered_deltas();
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

impl SyncProgress {
    /// Returns whether the last record set that the member sent exceeded the limits.
    pub(super) fn is_refused(&self) -> bool {
        self.refused_until.is_some()
    }

    fn is_behind_for(&self, time: Duration, now: Instant) -> bool {
        self.behind_since
            .is_some_and(|since| now.saturating_duration_since(since) > time)
    }

    /// Schedules a request for the version `target` no later than `at`, unless one is under way.
    /// Returns `false` if the version was already known, or the set is still refused.
    pub(super) fn schedule_pull(
        &mut self,
        target: RecordSetVersion,
        reported_by: Option<&MemberId>,
        at: Instant,
        now: Instant,
    ) -> bool {
        if self.refused_until.is_some_and(|until| now < until) {
            return false;
        }
        self.behind_since.get_or_insert(now);

        let Some(pending) = &mut self.pending_pull else {
            self.pending_pull = Some(PendingRecordPull {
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
        let remaining = self.octets.checked_sub(cost);
        self.octets = remaining.unwrap_or(self.octets);
        remaining.is_some()
    }
}
