//! What the inventory takes and gives.

use std::sync::Arc;

use portolan_feed::DesiredRecord;
use portolan_table::RecordSource;
use portolan_table::SourceChange;

use crate::model::ContainerId;
use crate::names::PackedNames;

/// What to do now.
#[derive(Debug, Default)]
pub(crate) struct InventoryActions {
    /// For the table.
    pub(crate) changes: Vec<SourceChange>,
    /// What other servers are to be told, by source; nothing withdraws it.
    pub(crate) desired: Vec<(RecordSource, Vec<DesiredRecord>)>,
    /// Containers to inspect.
    pub(crate) inspect: Vec<InspectionRequest>,
    /// For people.
    pub(crate) notices: Vec<ServingNotice>,
    /// Fetch a list, as soon as may be.
    pub(crate) relist: bool,
}

/// A request for an inspection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct InspectionRequest {
    /// The container.
    pub(crate) id: ContainerId,
    /// Its generation at the time of the request.
    pub(super) generation: u64,
}

/// Something to tell people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ServingNotice {
    /// Names are served from now on.
    Started {
        /// Container.
        name: Arc<str>,
        /// Its names.
        hostnames: PackedNames,
    },
    /// Names are no longer served.
    Stopped {
        /// Container.
        name: Arc<str>,
        /// Its names.
        hostnames: PackedNames,
    },
    /// One of the others, said of a service instead of a container.
    Service(Box<Self>),
}
