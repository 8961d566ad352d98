//! A change to one RRset, as the API and the console make it.

use std::net::IpAddr;

use portolan_proto::{Name, Rtype};

use super::DynamicRrset;

/// A change to one RRset. The caller has checked the author's rights.
///
/// Unlike an RFC 2136 update, an edit fails if a part of it would be ignored.
#[derive(Clone, Debug)]
pub struct RecordEdit {
    /// The owner name.
    pub name: Name,
    /// The record type.
    pub rtype: Rtype,
    /// The change.
    pub action: EditAction,
    /// The state in which the dynamic RRset must be.
    pub condition: VersionCondition,
    /// The author, for the log and the store.
    pub author: String,
    /// The address of the client, if it used the network.
    pub client: Option<IpAddr>,
}

/// The change that an edit makes. Values are RDATA in wire form.
#[derive(Clone, Debug)]
pub enum EditAction {
    /// Replaces or creates the RRset.
    Set {
        /// The TTL in seconds.
        ttl: u32,
        /// The values, at least one.
        values: Vec<Vec<u8>>,
    },
    /// Removes some values and then adds others.
    Modify {
        /// The new TTL. Without one, an RRset keeps its TTL, and a new one gets 300 seconds.
        ttl: Option<u32>,
        /// The values to add.
        add: Vec<Vec<u8>>,
        /// The values to remove. Those that the RRset does not contain are skipped.
        remove: Vec<Vec<u8>>,
    },
    /// Removes the RRset, which must exist.
    Delete,
}

/// A condition on the dynamic RRset that an edit changes.
#[derive(Clone, Debug, Default)]
pub enum VersionCondition {
    /// No condition.
    #[default]
    None,
    /// The RRset exists.
    Exists,
    /// The RRset does not exist.
    Absent,
    /// The RRset has one of these [versions](DynamicRrset::version).
    OneOf(Vec<String>),
}

impl VersionCondition {
    /// Returns whether the condition is true of the `current` RRset.
    pub fn holds(&self, current: Option<&DynamicRrset>) -> bool {
        match self {
            Self::None => true,
            Self::Exists => current.is_some(),
            Self::Absent => current.is_none(),
            Self::OneOf(versions) => current.is_some_and(|it| versions.contains(&it.version())),
        }
    }
}
