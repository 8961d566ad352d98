//! The inputs and outputs of the replication state machine.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use portolan_table::{RecordRow, SourceOrigin};

use crate::RecordRejection;
use crate::member::{MemberId, MemberState};
use crate::wire::ZoneVersion;

/// The new records of one of this member's sources.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalRecordChange {
    /// The source's key, assigned by the caller and never reused within a process.
    pub key: u64,
    /// A human-readable description of the source.
    pub origin: SourceOrigin,
    /// All records of the source. An empty list withdraws the source.
    pub rows: Vec<RecordRow>,
}

/// The new records of another member's source, to be applied to the table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoteRecordChange {
    /// The member that owns the source.
    pub member: MemberId,
    /// The source's key at that member.
    pub key: u64,
    /// A human-readable description of the source.
    pub origin: SourceOrigin,
    /// All records of the source. An empty list withdraws the source.
    pub rows: Vec<RecordRow>,
}

/// A record that is served and is neither on standby nor held, with its source.
#[derive(Clone, Copy, Debug)]
pub struct ActiveRecord<'a> {
    /// The member that owns the source, which may be this one.
    pub member: &'a MemberId,
    /// The source's key at that member.
    pub key: u64,
    /// A human-readable description of the source.
    pub origin: &'a SourceOrigin,
    /// The record.
    pub row: &'a RecordRow,
}

/// The work that the caller must carry out after the replication state machine has handled an
/// input.
#[derive(Debug, Default)]
pub struct ReplicationActions {
    /// Changes to apply to the record table.
    pub changes: Vec<RemoteRecordChange>,
    /// Messages to send to single members.
    pub sends: Vec<OutgoingMessage>,
    /// Messages to gossip to all members, each at most [`MAX_GOSSIP`](super::MAX_GOSSIP) octets
    /// long.
    pub gossip: Vec<Bytes>,
    /// Members whose cluster port must be probed, each with its address. The result goes to
    /// [`ReplicationState::host_probed`](super::ReplicationState::host_probed).
    pub probes: Vec<(MemberId, SocketAddr)>,
    /// Notices to log and count.
    pub notices: Vec<ReplicationNotice>,
    /// Zone versions that other members have announced, each with the member's name.
    pub versions: Vec<(Arc<str>, ZoneVersion)>,
}

/// A message to one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutgoingMessage {
    /// The recipient.
    pub to: MemberId,
    /// The recipient's address.
    pub address: SocketAddr,
    /// Whether to use TCP rather than a single datagram that may be lost.
    pub reliable: bool,
    /// The encoded message.
    pub octets: Bytes,
}

/// A replication event to log or count in metrics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplicationNotice {
    /// A member has joined.
    Joined(MemberId, SocketAddr),
    /// A member has announced that it is leaving.
    Left {
        /// Its ID.
        member: MemberId,
        /// Whether it leaves it to the others how long its names are kept.
        asks_for_hold: bool,
    },
    /// A member was declared dead.
    Failed(MemberId),
    /// The server of a member is down on a host that is up, so its records are held.
    Held {
        /// The member that owns the records.
        member: MemberId,
        /// The number of records held.
        records: usize,
    },
    /// The records of a member are no longer served.
    Withdrawn {
        /// The member that owns the records.
        member: MemberId,
        /// The number of records withdrawn.
        records: usize,
        /// The reason for the withdrawal.
        why: RecordWithdrawalReason,
    },
    /// Two members have the same name.
    NameClash(MemberId, MemberId),
    /// Our copy of a record set has caught up with the newest known version.
    Converged {
        /// The member that owns the record set.
        member: MemberId,
        /// The time for which the copy was known to be outdated.
        lag: Duration,
    },
    /// A message was malformed or violated the protocol.
    BadMessage(&'static str),
    /// Records of a member were rejected.
    Refused {
        /// The member that owns the records.
        member: MemberId,
        /// The number of rejected records.
        records: usize,
        /// The reason for the rejection.
        why: RecordRejection,
    },
    /// The number of our own records that exceed the per-member limit has changed.
    TooMany {
        /// The number of records that are not shared.
        unshared: usize,
        /// The number of records that are shared.
        shared: usize,
        /// The limit on shared records.
        limit: usize,
        /// The description of one record source that is not replicated because of the limit, if
        /// any.
        source: Option<Arc<str>>,
    },
    /// An incremental record set update arrived out of order. It is counted in metrics but not
    /// logged.
    Gap,
    /// A request for a member's record set was sent. It is counted in metrics but not logged.
    Pull,
    /// A peer's request for a record set was dropped by the rate limit. It is counted in metrics
    /// but not logged.
    PullRefused,
    /// An anti-entropy digest of record set versions was sent. It is counted in metrics but not
    /// logged.
    Digest,
    /// Another member has a higher version of our record set than we ever wrote, so we have moved
    /// to a new epoch, which supersedes all earlier versions.
    EpochAdvanced,
}

/// The reason why a member's records are no longer served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordWithdrawalReason {
    /// The member has announced that it is leaving.
    Left,
    /// The member was declared dead.
    Failed,
    /// The member was restarted, and its new instance has taken over.
    Replaced,
    /// The member's heartbeat has not advanced for too long.
    Silent,
    /// The member's changes have not arrived for too long.
    Outdated,
}

/// A snapshot of one member's replication status, for status output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberReplicationStatus {
    /// The ID of the member's process.
    pub id: MemberId,
    /// The member's address, if it is known.
    pub address: Option<SocketAddr>,
    /// The member's state.
    pub state: MemberState,
    /// The epoch of the member's record set.
    pub epoch: u64,
    /// The version of the record set within its epoch.
    pub version: u64,
    /// The number of the member's records.
    pub records: usize,
    /// Whether the member's records are served.
    pub served: bool,
    /// Whether the member's server is down, and its last records are held.
    pub is_held: bool,
    /// The time since their hold began, on this member or on one that has handed them over.
    pub held_for: Duration,
    /// Whether the member has records and all of them are rejected.
    pub is_ignored: bool,
    /// Whether the member has finished the initial sync of its own record sources.
    pub complete: bool,
    /// Whether the member's changes arrive.
    pub in_sync: bool,
    /// The time since which the member has been online, or `None` for this member and for one that
    /// is not online.
    pub joined_at: Option<Instant>,
    /// The last time at which the member's process was certainly running.
    pub heard_at: Option<Instant>,
}

impl RecordWithdrawalReason {
    /// Returns the reason as a word for logs and metric labels.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Left => "left",
            Self::Failed => "failed",
            Self::Replaced => "replaced",
            Self::Silent => "silent",
            Self::Outdated => "outdated",
        }
    }
}
