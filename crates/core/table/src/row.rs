//! The input to the table: rows and batches of changes.

use std::fmt;
use std::net::Ipv4Addr;

use portolan_proto::{Name, Rdata};

use crate::RecordSource;

/// One DNS record that a source contributes to the table.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RecordRow {
    /// The owner name. A first label `*` makes it a wildcard.
    pub owner: Name,
    /// The record's type and value.
    pub rdata: Rdata,
    /// The TTL in seconds, 0..=2147483647.
    pub ttl: u32,
    /// The state that decides its rank among the records of other sources for the name.
    pub state: RowState,
}

/// The state of a row, from which its [priority](crate::RecordPriority) follows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct RowState {
    /// Whether its address worked when its source last knew.
    pub standing: RowStanding,
    /// The reason why the row is held, if it is.
    pub hold: Option<HoldReason>,
}

/// Whether the address of a row is expected to work.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum RowStanding {
    /// It is expected to work.
    #[default]
    Active,
    /// It is a fallback, such as the address of a container that does not run.
    Standby,
    /// It fails its health check.
    Down,
}

/// The reason why a record is [held](RecordRow::held). The numbers are part of the cluster protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HoldReason {
    /// The container has just stopped, or has just failed its health check.
    Stopped = 1,
    /// The replacement of a container, or of a service's task, has not started yet.
    Replacement = 2,
    /// The server that has the item, such as a container engine, does not respond.
    SourceAway = 3,
    /// The member that has the item is down.
    MemberDown = 4,
    /// The item has just disappeared, for example from a file that is being saved.
    Removed = 5,
}

/// The ID of a record table layer. A layer holds the records of one directive, such as `hosts`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TableLayerId(pub u16);

/// The lookup options of one layer of the record table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TableLayerOptions {
    /// The number of labels that a wildcard matches.
    pub wildcard_depth: WildcardDepth,
}

/// The number of labels that a wildcard matches below its parent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum WildcardDepth {
    /// Any number of labels (RFC 4592).
    #[default]
    Any,
    /// Exactly one label, as in the `hosts` plugin of CoreDNS.
    One,
}

/// The way in which the members of a cluster combine the names of a layer. It also gives their rank: on every
/// member, the names of a variant take precedence over those of the later ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Sharing {
    /// A member that has a name itself answers with only its own addresses, as Joyride does.
    OwnFirst,
    /// A name that several members have gets the addresses of all.
    Joined,
    /// The same, but its names also yield to those that the patterns of containers generate. A machine often has
    /// the name of the service that it runs.
    Machine,
    /// The same, but its names yield to all others.
    Last,
}

impl Sharing {
    /// All variants, in their order.
    pub const ALL: [Self; 4] = [Self::OwnFirst, Self::Joined, Self::Machine, Self::Last];
}

/// The complete new set of rows of one source, which replaces all its previous rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceRecordsUpdate {
    /// The record table layer that the source belongs to.
    pub layer: TableLayerId,
    /// The source whose rows are replaced.
    pub source: RecordSource,
    /// All rows of the source. An empty list withdraws the source.
    pub rows: Vec<RecordRow>,
}

/// Like a [`SourceRecordsUpdate`], for a source with so many rows that they should not all exist at once.
pub struct LargeSourceUpdate {
    /// The record table layer that the source belongs to.
    pub layer: TableLayerId,
    /// The source whose rows are replaced.
    pub source: RecordSource,
    /// Makes the rows, and frees what they were made from. Without any, the source is withdrawn.
    pub rows: Box<dyn Iterator<Item = RecordRow> + Send>,
}

/// A set of source changes that become visible atomically.
#[derive(Default)]
pub struct RecordChangeBatch {
    /// The changes, in the order in which they are applied.
    pub changes: Vec<SourceRecordsUpdate>,
    /// Further changes, which are applied after those.
    pub large_changes: Vec<LargeSourceUpdate>,
    /// The names that a source may soon add, so that other answers for them get a short TTL.
    pub expected: Vec<(TableLayerId, Name)>,
    /// Called once the changes are visible to every query that begins
    /// afterwards.
    pub published: Option<Box<dyn FnOnce() + Send>>,
}

impl RecordRow {
    /// Creates an active row.
    pub fn new(owner: Name, rdata: Rdata, ttl: u32) -> Self {
        Self {
            owner,
            rdata,
            ttl,
            state: RowState::default(),
        }
    }

    /// Marks the record as standby: it is served only while no other source in the table layer has
    /// an active record for the same name.
    #[must_use]
    pub fn standby(mut self) -> Self {
        self.state.standing = RowStanding::Standby;
        self
    }

    /// Marks the record as failing its health check. It is then served only if its name has no
    /// active record, but is preferred over other standby records.
    #[must_use]
    pub fn down(mut self) -> Self {
        self.state.standing = RowStanding::Down;
        self
    }

    /// Marks the record as the last known one of a source that is in doubt, and limits its TTL to
    /// 5 s. It then yields to active records, but not to those that are on standby or down. A
    /// record that is on standby or down itself stays so.
    #[must_use]
    pub fn held(mut self, reason: HoldReason) -> Self {
        self.ttl = self.ttl.min(HELD_TTL);
        self.state.hold = Some(reason);
        self
    }

    /// Creates a row that keeps a name in existence while it has no address: 0.0.0.0 on standby,
    /// which is never served. A name with nothing else gets a HINFO record, so that it also exists
    /// in zone transfers and NSEC chains.
    pub fn placeholder(owner: Name) -> Self {
        Self::new(owner, Rdata::A(Ipv4Addr::UNSPECIFIED), HELD_TTL).standby()
    }

    /// Returns the value of a row that keeps its name public: an alias of the root, which is never served.
    /// The name then takes precedence like any other, and its answer is that of the upstreams.
    pub fn public_value() -> Rdata {
        Rdata::Cname(Name::root())
    }

    /// Returns whether the record is neither on standby, down, held, nor a placeholder.
    pub fn is_active(&self) -> bool {
        self.state == RowState::default()
    }

    /// Returns whether the row is a [placeholder](Self::placeholder).
    pub fn is_placeholder(&self) -> bool {
        !self.is_active() && self.rdata == Rdata::A(Ipv4Addr::UNSPECIFIED)
    }
}

impl HoldReason {
    /// Returns the reason with this number.
    pub fn from_number(number: u8) -> Option<Self> {
        Some(match number {
            1 => Self::Stopped,
            2 => Self::Replacement,
            3 => Self::SourceAway,
            4 => Self::MemberDown,
            5 => Self::Removed,
            _ => return None,
        })
    }
}

impl SourceRecordsUpdate {
    /// Marks all rows as [held](RecordRow::held).
    pub fn hold(&mut self, reason: HoldReason) {
        self.rows = std::mem::take(&mut self.rows)
            .into_iter()
            .map(|row| row.held(reason))
            .collect();
    }
}

impl From<LargeSourceUpdate> for SourceRecordsUpdate {
    fn from(update: LargeSourceUpdate) -> Self {
        Self {
            layer: update.layer,
            source: update.source,
            rows: update.rows.collect(),
        }
    }
}

impl fmt::Debug for LargeSourceUpdate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LargeSourceUpdate")
            .field("layer", &self.layer)
            .field("source", &self.source)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for RecordChangeBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RecordChangeBatch")
            .field("changes", &self.changes)
            .field("large_changes", &self.large_changes)
            .finish_non_exhaustive()
    }
}

/// The maximum TTL of a held record, in seconds.
const HELD_TTL: u32 = 5;
