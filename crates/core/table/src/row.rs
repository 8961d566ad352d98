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
    /// The TTL in seconds, 0..=2147483647. Higher values encode flags; see [`RecordRow::standby`].
    pub ttl: u32,
}

/// The reason why a record is [held](RecordRow::held). The numbers are part of the cluster protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HoldReason {
    /// The container has just stopped, or has just failed its health check.
    Stopped = 1,
    /// The replacement of a container, or of a service's task, has not started yet.
    Replacement = 2,
    /// The container's engine does not respond.
    EngineAway = 3,
    /// The server on the container's host is down.
    MemberDown = 4,
    /// The name has just disappeared from its file, which may be in the middle of being saved.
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
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WildcardDepth {
    /// Any number of labels (RFC 4592).
    #[default]
    Any,
    /// Exactly one label, as in the `hosts` plugin of CoreDNS.
    One,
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

/// A set of source changes that become visible atomically.
#[derive(Default)]
pub struct RecordChangeBatch {
    /// The changes, in the order in which they are applied.
    pub changes: Vec<SourceRecordsUpdate>,
    /// The names that a source may soon add, so that other answers for them get a short TTL.
    pub expected: Vec<(TableLayerId, Name)>,
    /// Called once the changes are visible to every query that begins
    /// afterwards.
    pub published: Option<Box<dyn FnOnce() + Send>>,
}

impl RecordRow {
    /// Marks the record as standby: it is served only while no other source in the table layer has
    /// an active record for the same name.
    #[must_use]
    pub fn standby(self) -> Self {
        let ttl = seconds(self.ttl).min(SECONDS) | STANDBY;
        Self { ttl, ..self }
    }

    /// Marks the record as failing its health check. It is then served only if its name has no
    /// active record, but is preferred over other standby records.
    #[must_use]
    pub fn down(self) -> Self {
        let reason = self.hold_reason();
        let standby = self.standby();
        let row = Self {
            ttl: standby.ttl | DOWN,
            ..standby
        };
        match reason {
            Some(reason) => row.held(reason),
            None => row,
        }
    }

    /// Marks the record as the last known one of a source that is in doubt, and limits its TTL to
    /// 5 s. It then yields to active records, but not to those that are on standby or down. A
    /// record that is on standby or down itself stays so.
    #[must_use]
    pub fn held(self, reason: HoldReason) -> Self {
        let flags = if self.is_standby() {
            self.ttl & (STANDBY | DOWN | HELD)
        } else {
            STANDBY | HELD
        };
        let ttl = seconds(self.ttl).min(HELD_TTL) | flags | (reason as u32) << REASON_SHIFT;
        Self { ttl, ..self }
    }

    /// Returns the record as it was before it was held, apart from its short TTL.
    #[must_use]
    pub fn without_hold(self) -> Self {
        let ttl = match self.ttl & (STANDBY | HELD) {
            STANDBY => self.ttl & (STANDBY | DOWN | SECONDS),
            _ => seconds(self.ttl),
        };
        Self { ttl, ..self }
    }

    /// Returns why the record is held, if it is.
    pub fn hold_reason(&self) -> Option<HoldReason> {
        hold_reason(self.ttl)
    }

    /// Creates a row that keeps a name in existence while it has no address: 0.0.0.0 on standby,
    /// which is never served. A name with nothing else gets a HINFO record, so that it also exists
    /// in zone transfers and NSEC chains.
    pub fn placeholder(owner: Name) -> Self {
        Self {
            owner,
            rdata: Rdata::A(Ipv4Addr::UNSPECIFIED),
            ttl: STANDBY | 5,
        }
    }

    /// Returns the value of a row that keeps its name public: an alias of the root, which is never served.
    /// The name then takes precedence like any other, and its answer is that of the upstreams.
    pub fn public_value() -> Rdata {
        Rdata::Cname(Name::root())
    }

    /// Returns whether the record is a standby that yields to active records. That includes records
    /// that fail their health check, held records, and placeholders.
    pub fn is_standby(&self) -> bool {
        self.ttl & STANDBY != 0
    }

    /// Returns whether the row is marked as failing its health check.
    pub fn is_down(&self) -> bool {
        self.is_standby() && self.ttl & DOWN != 0
    }

    /// Returns whether the row is a [placeholder](Self::placeholder).
    pub fn is_placeholder(&self) -> bool {
        self.is_standby() && self.rdata == Rdata::A(Ipv4Addr::UNSPECIFIED)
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

impl fmt::Debug for RecordChangeBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RecordChangeBatch")
            .field("changes", &self.changes)
            .finish_non_exhaustive()
    }
}

/// The TTL bit that marks a standby row; real TTLs use only 31 bits (RFC 2181 §8). The flag thus
/// passes through everything that carries records, including the cluster protocol. Members that do
/// not know it omit the record.
pub(crate) const STANDBY: u32 = 1 << 31;

/// The TTL bit that, together with [`STANDBY`], marks a row that fails its health check.
pub(crate) const DOWN: u32 = 1 << 30;

/// The TTL bit that, together with [`STANDBY`], marks a row that was active until it was held.
pub(crate) const HELD: u32 = 1 << 29;

/// The position of the three TTL bits that contain the [`HoldReason`] of a standby row, or zero.
const REASON_SHIFT: u32 = 26;

/// The TTL bits that a standby row has left for the time.
const SECONDS: u32 = (1 << REASON_SHIFT) - 1;

/// The maximum TTL of a held record, in seconds.
const HELD_TTL: u32 = 5;

/// Reads the reason for a hold from the flags in a TTL.
pub(crate) fn hold_reason(ttl: u32) -> Option<HoldReason> {
    match (ttl >> REASON_SHIFT) & 0b111 {
        _ if ttl & STANDBY == 0 => None,
        1 => Some(HoldReason::Stopped),
        2 => Some(HoldReason::Replacement),
        3 => Some(HoldReason::EngineAway),
        4 => Some(HoldReason::MemberDown),
        5 => Some(HoldReason::Removed),
        _ => None,
    }
}

/// Strips the standby, down and held flags from a TTL.
pub(crate) fn seconds(ttl: u32) -> u32 {
    if ttl & STANDBY == 0 {
        ttl
    } else {
        ttl & SECONDS
    }
}
