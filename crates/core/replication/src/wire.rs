//! The wire format of messages between members.
//!
//! A message is one octet for the protocol version, one for the kind, and then its fields in order.
//! Numbers are varints (seven bits per octet, least significant first, shortest form only), strings
//! and lists are prefixed with their length, and names are uncompressed. Kinds above
//! [`kind::RESTARTED`] are prefixed with the length of their fields.
//!
//! A receiver skips what a later release may add:
//!
//! - A message of an unknown kind. The next message is read, if there is one.
//! - The octets after the last field that it knows.
//! - A record of an unknown type, whose data is prefixed with its length. It stays in the record set,
//!   which other members may fetch from here.
//!
//! Decoding never panics on any input, and never allocates more than the remaining octets could
//! fill.

use std::net::SocketAddr;
use std::sync::Arc;

use portolan_proto::{Name, Rdata};
use portolan_table::{
    DesiredRecordsBySource, PublishJobOffers, RecordRow, Sharing, SourceOrigin, TableLayerId,
    WildcardDepth,
};
use portolan_targets::HealthBallot;

use crate::member::{MemberId, ShortMemberId};

mod error;
mod item;
mod read;
mod ttl_field;
mod write;

pub(crate) use error::WireError;
pub use read::{direct_message_fields, exchange_sender, fragment_fields, skip_unknown_kinds};
pub(crate) use write::{
    AntiEntropyDigestBuilder, EncodedRecordSet, RecordSetDeltaPacker, snapshot,
};
pub use write::{direct_message, fragment};

/// The protocol version. Members with different versions cannot form a cluster.
pub(crate) const PROTOCOL: u8 = 1;

/// The maximum size of a message that can be sent in fragments, in octets.
pub const MAX_FRAGMENTED_OCTETS: usize = 1 << 20;

/// Maximum length of a source's title, in octets.
pub(crate) const MAX_ORIGIN: usize = 200;

/// The highest epoch that a message may carry.
pub(crate) const MAX_EPOCH: u64 = 1 << 48;

/// The highest version that a message may carry.
pub(crate) const MAX_VERSION: u64 = 1 << 62;

/// Hard limit on the records in one message, regardless of the configured limits.
pub(crate) const MAX_ROWS: usize = 1 << 18;

/// Maximum number of members that one digest can list.
pub(crate) const MAX_ENTRIES: usize = 1_024;

/// The bit in a source key that marks a source of derived names. Members number their sources from
/// one, so it is otherwise unused.
pub const DERIVED_KEY_BIT: u64 = 1 << 40;

/// Returns whether a record source's key marks it as supplying names derived from name patterns.
pub fn is_derived(key: u64) -> bool {
    key & (DERIVED_KEY_BIT | SHARED_KEY_BIT) == DERIVED_KEY_BIT
}

/// The bit in a source key that marks a source of another directive than that of the cluster. Such a key has
/// [`DERIVED_KEY_BIT`] too.
const SHARED_KEY_BIT: u64 = 1 << 41;

/// The bit in such a key that marks a source whose wildcards match only one label.
const ONE_LABEL_KEY_BIT: u64 = 1 << 42;

/// The position of the bits in such a key that keep the sources of a member's layers apart.
const LAYER_KEY_SHIFT: u32 = 43;

/// The position of the two bits in such a key that have its [`Sharing`].
const SHARING_KEY_SHIFT: u32 = 59;

/// Returns the bits that are set in the keys of the sources of a shared layer.
pub fn shared_key_bits(layer: TableLayerId, sharing: Sharing, depth: WildcardDepth) -> u64 {
    let number: u64 = match sharing {
        Sharing::Joined => 0,
        Sharing::OwnFirst => 1,
        Sharing::Machine => 2,
        Sharing::Last => 3,
    };
    let sharing = number << SHARING_KEY_SHIFT;
    let depth = match depth {
        WildcardDepth::Any => 0,
        WildcardDepth::One => ONE_LABEL_KEY_BIT,
    };
    DERIVED_KEY_BIT | SHARED_KEY_BIT | sharing | depth | u64::from(layer.0) << LAYER_KEY_SHIFT
}

/// Returns how a source in a shared layer is shared, and the depth of its wildcards. Returns `None` for the key
/// of another source.
pub fn shared_layer_of(key: u64) -> Option<(Sharing, WildcardDepth)> {
    if key & SHARED_KEY_BIT == 0 {
        return None;
    }
    let sharing = match (key >> SHARING_KEY_SHIFT) & 0b11 {
        0 => Sharing::Joined,
        1 => Sharing::OwnFirst,
        2 => Sharing::Machine,
        _ => Sharing::Last,
    };
    let depth = match key & ONE_LABEL_KEY_BIT {
        0 => WildcardDepth::Any,
        _ => WildcardDepth::One,
    };
    Some((sharing, depth))
}

/// A message of the cluster protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ClusterMessage {
    /// Incremental changes to a member's record set.
    Delta(RecordSetDelta),
    /// The versions of the record sets that the sender holds.
    Digest(Digest),
    /// A digest with the hashes of the members' IDs, which take a third of the room.
    ShortDigest(Digest<ShortMemberId>),
    /// A request for a member's record set.
    Pull(RecordSetRequest),
    /// A member's complete record set.
    Snapshot(RecordSetSnapshot),
    /// A notice that a member is leaving.
    Bye(LeaveNotice),
    /// A notice that a member has replaced an earlier instance of itself.
    Restarted(RestartNotice),
    /// The zone versions that a member serves.
    Zones(ZoneAnnouncement),
    /// A request for the records that a member wants published to external DNS servers.
    DesiredSetRequest(DesiredRecordsRequest),
    /// The records that a member wants published.
    DesiredSet(DesiredRecordsMessage),
    /// A message that confirms the sender's health check results and requests the receiver's if
    /// they have changed.
    Poll(HealthBallotPoll),
    /// A member's health check results for the targets of `pool` directives.
    Votes(HealthBallotMessage),
    /// The held records of a member whose server is down.
    HeldSet(HeldRecordSet),
}

/// The version of a member's record set. A higher value is newer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RecordSetVersion {
    /// Incremented when the versions of the current epoch can no longer be trusted.
    pub(crate) epoch: u64,
    /// The number of changes to the record set so far.
    pub(crate) version: u64,
}

/// A message with consecutive changes to a record set, one version per change. With no changes it
/// only announces the current version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RecordSetDelta {
    /// The member that owns the record set.
    pub(crate) owner: MemberId,
    pub(crate) epoch: u64,
    /// The version that the first change produces.
    pub(crate) first: u64,
    pub(crate) ops: Vec<RecordSetChange>,
}

impl RecordSetDelta {
    /// Returns the version of the record set after the last change.
    pub(crate) fn last_version(&self) -> RecordSetVersion {
        let count = u64::try_from(self.ops.len()).unwrap_or(u64::MAX);
        RecordSetVersion {
            epoch: self.epoch,
            version: self.first.saturating_add(count) - 1,
        }
    }
}

/// One change to a member's record set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RecordSetChange {
    /// Replaces the records of the source with this key.
    Put(u64, SourceRecords),
    /// Removes the source with this key.
    Remove(u64),
    /// Marks the member's initial sync as finished.
    Complete,
}

impl RecordSetChange {
    fn source(&self) -> Option<&SourceRecords> {
        match self {
            Self::Put(_, source) => Some(source),
            Self::Remove(_) | Self::Complete => None,
        }
    }

    fn source_mut(&mut self) -> Option<&mut SourceRecords> {
        match self {
            Self::Put(_, source) => Some(source),
            Self::Remove(_) | Self::Complete => None,
        }
    }
}

/// The records of one source, with a description of that source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SourceRecords {
    /// The description of the source.
    pub(crate) origin: SourceOrigin,
    /// The item as its owner has encoded it, which is passed on unchanged. It is empty if the records came
    /// without one, and `origin` may then have the item of an earlier version.
    pub(crate) encoded_item: Box<[u8]>,
    /// The source's records of the known types.
    pub(crate) rows: Vec<RecordRow>,
    /// The encoded records of other types, which are passed on but not served.
    pub(crate) unknown_rows: Vec<Box<[u8]>>,
}

/// An anti-entropy message that lists the versions of the record sets that the sender holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Digest<Owner = MemberId> {
    pub(crate) from: MemberId,
    /// Whether this digest replies to another one, in which case it gets no reply itself.
    pub(crate) reply: bool,
    /// One entry per record set; the list may be partial.
    pub(crate) entries: Vec<AntiEntropyDigestEntry<Owner>>,
}

/// The version of one record set and its owner's heartbeat, as listed in a digest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AntiEntropyDigestEntry<Owner = MemberId> {
    /// The member that owns the record set.
    pub(crate) owner: Owner,
    pub(crate) stamp: RecordSetVersion,
    /// The highest heartbeat of the owner that the sender has seen.
    pub(crate) beat: u64,
}

/// A request for a newer version of a record set than the sender holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RecordSetRequest {
    pub(crate) from: MemberId,
    /// The member whose record set is requested.
    pub(crate) owner: MemberId,
    /// The version that the sender already holds.
    pub(crate) have: RecordSetVersion,
    /// Whether items are missing from the sender's copy, so that it wants the same version too.
    pub(crate) needs_items: bool,
}

/// A message with the complete record set of one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RecordSetSnapshot {
    /// The member that owns the record set.
    pub(crate) owner: MemberId,
    pub(crate) stamp: RecordSetVersion,
    /// Whether the member's initial sync has finished.
    pub(crate) complete: bool,
    /// The sources, in ascending order of their keys.
    pub(crate) entries: Vec<(u64, SourceRecords)>,
}

/// A notice that a member is leaving. Later messages from that member are ignored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LeaveNotice {
    pub(crate) owner: MemberId,
    /// The last version of the member's record set.
    pub(crate) stamp: RecordSetVersion,
    /// The time for which the member's records are still served, in milliseconds. See also
    /// [`DEFAULT_HOLD_MS`].
    pub(crate) hold_ms: u64,
}

/// The `hold_ms` with which a member leaves unless a time is configured. It also asks others to
/// hold the records afterwards, so a configured time is never sent as this value.
pub(crate) const DEFAULT_HOLD_MS: u64 = 400;

/// A message that passes the held records of a member on to one that has joined too late to get
/// them from their owner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HeldRecordSet {
    /// The address at which the owner was a member.
    pub(crate) address: SocketAddr,
    /// Whether the owner has left, rather than failed.
    pub(crate) has_left: bool,
    /// The time until the hold reaches its limit, in milliseconds.
    pub(crate) remaining_ms: u64,
    pub(crate) set: RecordSetSnapshot,
}

/// A notice that a member has taken over the name and address of an earlier one, which is therefore
/// dead.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RestartNotice {
    pub(crate) owner: MemberId,
    /// The member that was replaced.
    pub(crate) former: MemberId,
}

/// A message with some or all of the zone versions that a member serves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ZoneAnnouncement {
    pub(crate) from: MemberId,
    pub(crate) versions: Vec<ZoneVersion>,
}

/// The serial and content digest of a zone, as announced to other members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ZoneVersion {
    /// The name of the zone apex.
    pub zone: Name,
    /// The SOA serial.
    pub serial: u32,
    /// A digest of the zone's content.
    pub content: u64,
}

/// A request that a member send the records that it wants published to external DNS servers, now
/// and after every change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DesiredRecordsRequest {
    pub(crate) from: MemberId,
    /// The version that the sender already holds, or 0 for none.
    pub(crate) have: u64,
}

/// A message with everything that `publish` directives need from one member: the records that it
/// wants written to external DNS servers, and the publishing jobs that it offers to run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DesiredRecordsMessage {
    pub(crate) from: MemberId,
    /// The version of this member's records to publish and job offers. A higher value is newer.
    pub(crate) version: u64,
    /// Whether `wanted` covers all of the member's sources.
    pub(crate) is_complete: bool,
    /// A member that the sender has seen fail, which a member that started later could not know
    /// about.
    pub(crate) missing: Option<MemberId>,
    /// The publishing jobs that the sender can run.
    pub(crate) offers: PublishJobOffers,
    /// The records that the sender's sources want published to external DNS servers. The receiver
    /// decodes the sources as remote ones.
    pub(crate) wanted: Arc<DesiredRecordsBySource>,
}

/// A message that confirms that the sender's health check results are still current, and requests
/// the receiver's if they have changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HealthBallotPoll {
    pub(crate) from: MemberId,
    /// The version of the sender's health check results.
    pub(crate) version: u64,
    /// The version of the receiver's health check results that the sender holds, or 0 for none.
    pub(crate) have: u64,
}

/// A message with a member's health check results (up, down or unknown) for the targets of `pool`
/// directives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HealthBallotMessage {
    pub(crate) from: MemberId,
    /// The version of these health check results. A higher value is newer.
    pub(crate) version: u64,
    pub(crate) ballot: HealthBallot,
}

/// The wire codes of the message kinds.
mod kind {
    pub(super) const DELTA: u8 = 1;
    pub(super) const DIGEST: u8 = 2;
    pub(super) const PULL: u8 = 3;
    pub(super) const SNAPSHOT: u8 = 4;
    pub(super) const BYE: u8 = 5;
    /// The code of a restart notice. It is the highest message kind whose fields have no length
    /// prefix.
    pub(super) const RESTARTED: u8 = 6;
    pub(super) const ZONES: u8 = 7;
    pub(super) const DESIRED_SET_REQUEST: u8 = 8;
    /// As `DESIRED_SET`, without properties and priorities. Only release 0.3.0 sends it.
    pub(super) const PLAIN_DESIRED_SET: u8 = 9;
    pub(super) const POLL: u8 = 10;
    pub(super) const VOTES: u8 = 11;
    /// As `DESIRED_SET`, without priorities. Only release 0.3.0 sends it.
    pub(super) const DESIRED_SET_WITHOUT_PRIORITIES: u8 = 12;
    /// A direct message between two members. The `messaging` module defines its fields, and
    /// replication never sees it.
    pub(super) const DIRECT: u8 = 13;
    /// A part of a message that could not be sent over TCP.
    pub(super) const FRAGMENT: u8 = 14;
    pub(super) const HELD_SET: u8 = 15;
    pub(super) const DESIRED_SET: u8 = 16;
    pub(super) const SHORT_DIGEST: u8 = 17;
}

/// The wire codes of the `RecordSetChange` variants.
mod op {
    pub(super) const PUT: u8 = 1;
    pub(super) const REMOVE: u8 = 2;
    pub(super) const COMPLETE: u8 = 3;
}

impl HealthBallotMessage {
    /// The encoded size in octets of one health check result: the target's digest, then 0 for down,
    /// 1 for up or 2 for unknown.
    pub(crate) const VOTE_SIZE: usize = 9;
}

impl SourceRecords {
    pub(crate) fn new(origin: SourceOrigin, rows: Vec<RecordRow>) -> Self {
        Self {
            encoded_item: origin.item.as_deref().map(item::encode).unwrap_or_default(),
            origin,
            rows,
            unknown_rows: Vec::new(),
        }
    }

    /// Returns whether the records came without their item.
    pub(crate) fn lacks_item(&self) -> bool {
        self.encoded_item.is_empty()
    }

    pub(crate) fn drop_item(&mut self) {
        self.origin.item = None;
        self.encoded_item = Box::default();
    }

    /// Returns the number of records of all types.
    pub(crate) fn row_count(&self) -> usize {
        self.rows.len() + self.unknown_rows.len()
    }

    /// Estimates the encoded size of the source without its item, in octets. The estimate may be a few
    /// octets too high.
    pub(crate) fn encoded_size(&self) -> usize {
        let rdata_size = |rdata: &Rdata| match rdata {
            Rdata::A(_) => 4,
            Rdata::Aaaa(_) => 16,
            Rdata::Cname(name) | Rdata::Ptr(name) => name.as_wire().len(),
        };
        // Includes the type and the TTL.
        let rows_size: usize = self
            .rows
            .iter()
            .map(|row| row.owner.as_wire().len() + 6 + rdata_size(&row.rdata))
            .sum();
        let unknown_size: usize = self.unknown_rows.iter().map(|row| row.len()).sum();
        12 + self.origin.title.len() + rows_size + unknown_size
    }
}

#[cfg(test)]
pub(crate) mod tests;
