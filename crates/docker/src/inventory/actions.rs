//! What the inventory takes and gives.

use std::sync::Arc;

use portolan_feed::Wish;
use portolan_table::Change;
use portolan_table::Source;

use crate::model::Id;
use crate::names::Names;

/// What to do now.
#[derive(Debug, Default)]
pub(crate) struct Actions {
    /// For the table.
    pub(crate) changes: Vec<Change>,
    /// What other servers are to be told, by source; nothing withdraws it.
    pub(crate) wishes: Vec<(Source, Vec<Wish>)>,
    /// Containers to inspect.
    pub(crate) inspect: Vec<Ticket>,
    /// For people.
    pub(crate) notices: Vec<Notice>,
    /// Fetch a list, as soon as may be.
    pub(crate) relist: bool,
}

/// A request for an inspection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Ticket {
    /// The container.
    pub(crate) id: Id,
    /// Its generation at the time of the request.
    pub(super) generation: u64,
}

/// Something to tell people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Notice {
    /// Names are served from now on.
    Started {
        /// Container.
        name: Arc<str>,
        /// Its names.
        hostnames: Names,
    },
    /// Names are no longer served.
    Stopped {
        /// Container.
        name: Arc<str>,
        /// Its names.
        hostnames: Names,
    },
    /// One of the others, said of a service instead of a container.
    OfService(Box<Self>),
}
