//! The things that a source knows.

use std::net::IpAddr;

use portolan_proto::Name;
use portolan_table::{LocalSource, RecordRow, TableLayerId};

use crate::LeftOutSite;

/// One thing that has or could have names, such as a site or a Kubernetes object.
#[derive(Clone, Debug)]
pub struct Item {
    /// Its kind, group, ID and name, which identify it, and its place, link and state.
    pub source: LocalSource,
    /// The layer of its rows. A thing with rows in two layers is two items.
    pub layer: TableLayerId,
    /// Its rows. Those of one name follow each other.
    pub rows: Vec<RecordRow>,
    /// The reason why it has no rows, if users should be told.
    pub reason: Option<Box<NoRowsReason>>,
    /// Whether its source cannot tell its rows at present. The inventory then keeps the item that has rows under
    /// the same ID, and uses this one only if there is none.
    pub is_in_doubt: bool,
}

/// The reason why an item has no rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NoRowsReason {
    /// One of the rules for sites leaves it out.
    Site(LeftOutSite),
    /// Its source has its own reason.
    Other {
        /// The name that it would have.
        name: Name,
        /// A clause such as "it is stopped".
        why: String,
        /// The sentence that says how it gets the name.
        remedy: String,
    },
}

impl Item {
    /// Creates an item with rows.
    pub fn new(source: LocalSource, layer: TableLayerId, rows: Vec<RecordRow>) -> Self {
        Self {
            source,
            layer,
            rows,
            reason: None,
            is_in_doubt: false,
        }
    }

    /// Creates an item that has no rows for a reason.
    pub fn without_rows(source: LocalSource, layer: TableLayerId, reason: NoRowsReason) -> Self {
        Self {
            reason: Some(Box::new(reason)),
            ..Self::new(source, layer, Vec::new())
        }
    }

    /// Returns the addresses of its first name.
    pub fn addresses(&self) -> Vec<IpAddr> {
        let mut names = self.rows.chunk_by(|one, next| one.owner == next.owner);
        let rows = names.next().unwrap_or_default();
        rows.iter().filter_map(|row| row.rdata.address()).collect()
    }
}
