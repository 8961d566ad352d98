//! Messages between members.
//!
//! An octet with the protocol's version, one with the kind, then fields one
//! after the other: numbers as varints (seven bits an octet, least significant
//! first, in the fewest octets that do), texts and lists behind their length,
//! names uncompressed. A message has one encoding, and what follows its end is
//! an error.
//!
//! Kinds above [`kind::RESTARTED`] have the length of their fields before them.
//! Who does not know such a kind passes over it, and reads the message that
//! follows it, if there is one. Members of the first release know none: such a
//! kind is sent only to who says that it understands it (see [`crate::features`]).
//!
//! Reading is total: no octets make it panic, and nothing is
//! allocated that the octets at hand could not fill.

use std::sync::Arc;

use portolan_feed::DesiredBySource;
use portolan_feed::JobOffers;
use portolan_proto::Rdata;
use portolan_table::RecordRow;
use portolan_target::HealthBallot;

use crate::member::MemberId;
use crate::versions::ZoneVersion;

mod error;
mod read;
mod write;

pub(crate) use error::WireError;
pub(crate) use read::skip_unknown_kinds;
pub(crate) use write::DeltaPacker;
pub(crate) use write::DigestBuilder;
pub(crate) use write::snapshot;

/// Version of the protocol. Another version is another cluster.
pub(crate) const PROTOCOL: u8 = 1;

/// Longest description of a source, in octets.
pub(crate) const MAX_ORIGIN: usize = 200;

/// Highest epoch that can be told.
pub(crate) const MAX_EPOCH: u64 = 1 << 48;

/// Highest version that can be told.
pub(crate) const MAX_VERSION: u64 = 1 << 62;

/// So many records can one message have, whatever the rules say.
pub(crate) const MAX_ROWS: usize = 1 << 18;

/// So many members can one digest speak of.
pub(crate) const MAX_ENTRIES: usize = 1_024;

/// A message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Message {
    /// What changed.
    Delta(Delta),
    /// Who has what.
    Digest(Digest),
    /// Asks for a set.
    Pull(PullRequest),
    /// A set.
    Snapshot(SetSnapshot),
    /// A member goes.
    Bye(LeaveNotice),
    /// A member took the place of one that is no more.
    Restarted(RestartNotice),
    /// Which versions of zones a member has.
    Zones(ZoneAnnouncement),
    /// Asks for a statement.
    DesiredSetRequest(DesiredSetRequest),
    /// What a member wants published.
    DesiredSet(DesiredSet),
    /// Which ballots a member has.
    Poll(BallotPoll),
    /// What a member sees of the targets of pools.
    Votes(BallotMessage),
}

/// Where a set is: the higher is the newer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SetVersion {
    /// Epoch; moves on when the versions of an epoch cannot be trusted.
    pub(crate) epoch: u64,
    /// Changes so far.
    pub(crate) version: u64,
}

/// Changes of a set, one version each. Without any it says where the set is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Delta {
    /// The member whose set it is.
    pub(crate) owner: MemberId,
    /// Epoch of the set.
    pub(crate) epoch: u64,
    /// Version that the first change makes.
    pub(crate) first: u64,
    /// The changes.
    pub(crate) ops: Vec<SetChange>,
}

/// One change of a set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SetChange {
    /// A source has these records from now on.
    Put(u64, SourceRecords),
    /// A source has no records any more.
    Remove(u64),
    /// The member's first sync is over.
    Complete,
}

/// What a source asserts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SourceRecords {
    /// What the source is, for people.
    pub(crate) origin: Arc<str>,
    /// Its records: at least one.
    pub(crate) rows: Vec<RecordRow>,
}

/// Which sets a member has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Digest {
    /// The member.
    pub(crate) from: MemberId,
    /// Whether it answers another digest, and is not to be answered itself.
    pub(crate) reply: bool,
    /// The sets, or some of them.
    pub(crate) entries: Vec<DigestEntry>,
}

/// Where a set is, and how lively its owner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DigestEntry {
    /// The member whose set it is.
    pub(crate) owner: MemberId,
    /// Where the set is.
    pub(crate) stamp: SetVersion,
    /// Highest heartbeat of the owner that was heard of.
    pub(crate) beat: u64,
}

/// Asks for a set that is newer than the one at hand.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PullRequest {
    /// Who asks.
    pub(crate) from: MemberId,
    /// The member whose set is wanted.
    pub(crate) owner: MemberId,
    /// What is at hand.
    pub(crate) have: SetVersion,
}

/// A whole set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SetSnapshot {
    /// The member whose set it is.
    pub(crate) owner: MemberId,
    /// Where the set is.
    pub(crate) stamp: SetVersion,
    /// Whether the member's first sync is over.
    pub(crate) complete: bool,
    /// The sources, by ascending number.
    pub(crate) entries: Vec<(u64, SourceRecords)>,
}

/// A member goes: nothing of it counts from now on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LeaveNotice {
    /// The member.
    pub(crate) owner: MemberId,
    /// Where its set was.
    pub(crate) stamp: SetVersion,
    /// How long its records are kept.
    pub(crate) hold_ms: u64,
}

/// A member says that it has the name and the address of another, which
/// therefore is no more.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RestartNotice {
    /// The member.
    pub(crate) owner: MemberId,
    /// The one that is no more.
    pub(crate) former: MemberId,
}

/// Which versions of zones a member has, or some of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ZoneAnnouncement {
    /// The member.
    pub(crate) from: MemberId,
    /// The versions.
    pub(crate) versions: Vec<ZoneVersion>,
}

/// Asks a member for its statement, now and whenever it changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DesiredSetRequest {
    /// Who asks.
    pub(crate) from: MemberId,
    /// The version that is at hand; 0 for none.
    pub(crate) have: u64,
}

/// All that a member has to say to publishers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DesiredSet {
    /// The member.
    pub(crate) from: MemberId,
    /// The higher is the newer.
    pub(crate) version: u64,
    /// Whether this is all that its sources want.
    pub(crate) is_complete: bool,
    /// A member that it has seen fail, which one that started later cannot know.
    pub(crate) missing: Option<MemberId>,
    /// The jobs that it could do.
    pub(crate) offers: JobOffers,
    /// What its sources want. They are read as sources of another member.
    pub(crate) wanted: Arc<DesiredBySource>,
}

/// Confirms the ballot of a member, and asks for a newer one of the receiver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BallotPoll {
    /// The member.
    pub(crate) from: MemberId,
    /// The version of its ballot.
    pub(crate) version: u64,
    /// The version that it has of the receiver's; 0 for none.
    pub(crate) have: u64,
}

/// The ballot of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BallotMessage {
    /// The member.
    pub(crate) from: MemberId,
    /// The higher is the newer.
    pub(crate) version: u64,
    /// The votes.
    pub(crate) ballot: HealthBallot,
}

// === impl Statement ===

impl DesiredSet {
    /// Returns whether any of its wishes has provider-specific properties.
    fn has_properties(&self) -> bool {
        let mut records = self.wanted.values().flat_map(|records| records.iter());
        records.any(|record| record.provider_specific.is_some())
    }
}

/// The kinds, as they stand on the wire.
mod kind {
    /// [`Delta`](super::Delta).
    pub(super) const DELTA: u8 = 1;
    /// [`Digest`](super::Digest).
    pub(super) const DIGEST: u8 = 2;
    /// [`Pull`](super::Pull).
    pub(super) const PULL: u8 = 3;
    /// [`Snapshot`](super::Snapshot).
    pub(super) const SNAPSHOT: u8 = 4;
    /// [`Bye`](super::Bye).
    pub(super) const BYE: u8 = 5;
    /// [`Restarted`](super::Restarted). The last without a length.
    pub(super) const RESTARTED: u8 = 6;
    /// [`Zones`](super::Zones). Members say whether they understand it.
    pub(super) const ZONES: u8 = 7;
    /// [`Inquiry`](super::Inquiry). The same goes for it.
    pub(super) const DESIRED_SET_REQUEST: u8 = 8;
    /// [`Statement`](super::Statement). The same goes for it.
    pub(super) const DESIRED_SET: u8 = 9;
    /// [`Poll`](super::Poll). The same goes for it.
    pub(super) const POLL: u8 = 10;
    /// [`Votes`](super::Votes). The same goes for it.
    pub(super) const VOTES: u8 = 11;
    /// A [`Statement`](super::Statement) in which each wish is followed by its provider-specific
    /// properties, and at least one has some. It is sent only to members that announce the feature.
    pub(super) const DESIRED_SET_WITH_PROPERTIES: u8 = 12;
}

/// The kinds of changes, as they stand on the wire.
mod op {
    /// [`Op::Put`](super::Op::Put).
    pub(super) const PUT: u8 = 1;
    /// [`Op::Remove`](super::Op::Remove).
    pub(super) const REMOVE: u8 = 2;
    /// [`Op::Complete`](super::Op::Complete).
    pub(super) const COMPLETE: u8 = 3;
}

// === impl Votes ===

impl BallotMessage {
    /// Octets of a vote: the digest, then 0 for down, 1 for up or 2 for unknown.
    pub(crate) const VOTE_SIZE: usize = 9;
}

// === impl Assertion ===

impl SourceRecords {
    /// Octets that it takes in a message, to within a few.
    pub(crate) fn encoded_size(&self) -> usize {
        let rdata = |rdata: &Rdata| match rdata {
            Rdata::A(_) => 4,
            Rdata::Aaaa(_) => 16,
            Rdata::Cname(name) | Rdata::Ptr(name) => name.as_wire().len(),
        };
        // With the type and the TTL.
        let row = |row: &RecordRow| row.owner.as_wire().len() + 6 + rdata(&row.rdata);
        12 + self.origin.len() + self.rows.iter().map(row).sum::<usize>()
    }
}

#[cfg(test)]
pub(crate) mod tests;
