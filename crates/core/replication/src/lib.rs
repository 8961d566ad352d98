//! The protocol with which the members of a cluster share their records.
//!
//! **Only a member itself writes its records, and others serve what it last announced for as long
//! as it is online.** There is nothing to merge, no clock to compare and no per-record tombstone:
//!
//! - Each process is a separate member with its own [`MemberId`]: the node's name
//!   and a random number drawn at start. Its records form one *set*, versioned by
//!   `(epoch, version)`; each change increments the version. The *owner's* highest version wins,
//!   and a record that is not in the set does not exist.
//! - Changes travel as deltas, directly to a few members and from there by gossip. Digests list the
//!   versions that each member has, and a member that is behind pulls the set.
//! - Membership decides what is served: when a member leaves or is declared dead, its set is
//!   withdrawn, regardless of what other members believe. While its host still responds, the set
//!   is first *held* for up to [`HOLD_LIMIT`].
//!
//! [`ReplicationState`] is a pure state machine, without its own clock, sockets or randomness, and
//! [`wire`] defines its messages. The tests run whole clusters of it in a simulation.

#![forbid(unsafe_code)]

mod member;
mod rules;
mod state;
mod validate;
pub mod wire;

pub use member::{MAX_NAME, MemberId, MemberState, MemberStatus};
pub use rules::{HOLD_LIMIT, ReplicationRules};
pub use state::{
    ActiveRecord, HOST_PROBE_INTERVAL, HostResponse, LocalRecordChange, MAX_GOSSIP, MAX_MEMBERS,
    MemberReplicationStatus, OutgoingMessage, OwnDesiredRecords, RecordRejectionCounts,
    RecordSetCopy, RecordWithdrawalReason, RemoteRecordChange, ReplicationActions,
    ReplicationNotice, ReplicationState,
};
pub use validate::RecordRejection;
pub use wire::{DERIVED_KEY_BIT, ZoneVersion, is_derived, shared_key_bits, shared_layer_of};
