//! The inputs and outputs of the replication state machine.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use portolan_table::RecordRow;

use crate::member::MemberId;
use crate::versions::ZoneVersion;

/// The new records of one of this member's sources.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LocalRecordChange {
    /// The source's key, assigned by the caller and never reused within a process.
    pub(crate) key: u64,
    /// A human-readable description of the source.
    pub(crate) origin: Arc<str>,
    /// All records of the source. An empty list withdraws the source.
    pub(crate) rows: Vec<RecordRow>,
}

/// The new records of another member's source, to be applied to the table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RemoteRecordChange {
    pub(crate) member: MemberId,
    /// The source's key at that member.
    pub(crate) key: u64,
    /// A human-readable description of the source.
    pub(crate) origin: Arc<str>,
    /// All records of the source. An empty list withdraws the source.
    pub(crate) rows: Vec<RecordRow>,
}

/// The work that the caller must carry out after the replication state machine has handled an
/// input.
#[derive(Debug, Default)]
pub(crate) struct ReplicationActions {
    /// Changes to apply to the record table.
    pub(crate) changes: Vec<RemoteRecordChange>,
    /// Messages to send to single members.
    pub(crate) sends: Vec<OutgoingMessage>,
    /// Messages to gossip to all members, each at most [`MAX_GOSSIP`](super::MAX_GOSSIP) octets
    /// long.
    pub(crate) gossip: Vec<Bytes>,
    /// Notices to log and count.
    pub(crate) notices: Vec<ReplicationNotice>,
    /// Zone versions that other members have announced, each with the member's name.
    pub(crate) versions: Vec<(Arc<str>, ZoneVersion)>,
}

/// A message to one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OutgoingMessage {
    pub(crate) to: MemberId,
    pub(crate) address: SocketAddr,
    /// Whether to use TCP rather than a single datagram that may be lost.
    pub(crate) reliable: bool,
    pub(crate) octets: Bytes,
}

/// A replication event to log or count in metrics.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub(crate) enum ReplicationNotice {
    /// A member has joined.
    Joined(MemberId, SocketAddr),
    /// A member has announced that it is leaving.
    Left(MemberId),
    /// A member was declared dead.
    Failed(MemberId),
    /// The records of a member are no longer served.
    Withdrawn {
        member: MemberId,
        /// The number of records withdrawn.
        records: usize,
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
        member: MemberId,
        /// The number of rejected records.
        records: usize,
        why: &'static str,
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
pub(crate) enum RecordWithdrawalReason {
    Left,
    Failed,
    /// The member was restarted, and its new instance has taken over.
    Replaced,
    /// The member's heartbeat has not advanced for too long.
    Silent,
}

/// A snapshot of one member's replication status, for status output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MemberReplicationStatus {
    pub(crate) id: MemberId,
    pub(crate) address: Option<SocketAddr>,
    /// One of `self`, `alive`, `leaving`, `failed` and `silent`.
    pub(crate) state: &'static str,
    pub(crate) epoch: u64,
    pub(crate) version: u64,
    /// The number of the member's records.
    pub(crate) records: usize,
    /// Whether the member's records are served.
    pub(crate) served: bool,
    /// Whether the member has records and all of them are rejected.
    pub(crate) is_ignored: bool,
    /// Whether the member has finished the initial sync of its own record sources.
    pub(crate) complete: bool,
}

impl RecordWithdrawalReason {
    /// Returns the reason as a word for logs and metric labels.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Left => "left",
            Self::Failed => "failed",
            Self::Replaced => "replaced",
            Self::Silent => "silent",
        }
    }
}
