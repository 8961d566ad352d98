//! The outputs of the inventory.

use std::sync::Arc;

use portolan_table::{DesiredRecord, RecordSource, SourceRecordsUpdate};

use crate::facts::ContainerId;
use crate::naming::names::PackedNames;

/// The work that the caller must carry out after the container inventory has handled an event, a
/// response or a timeout.
#[derive(Debug, Default)]
pub(crate) struct ContainerInventoryActions {
    /// Changes to apply to the record table.
    pub(crate) changes: Vec<SourceRecordsUpdate>,
    /// The records to publish to external DNS servers, by source. An empty list withdraws a
    /// source's records.
    pub(crate) desired: Vec<(RecordSource, Vec<DesiredRecord>)>,
    /// Containers to inspect.
    pub(crate) inspect: Vec<ContainerInspectRequest>,
    /// Notices to log about names that are newly or no longer served.
    pub(crate) notices: Vec<NameChangeNotice>,
    /// Whether to fetch the container list as soon as possible.
    pub(crate) relist: bool,
}

/// A request to inspect one container through the Docker API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ContainerInspectRequest {
    pub(crate) id: ContainerId,
    /// The container's change counter at the time of the request, used to recognize an outdated
    /// result.
    pub(super) generation: u64,
}

/// A log-worthy change in the names that a container or service serves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NameChangeNotice {
    /// Names are served from now on.
    Started {
        name: Arc<str>,
        hostnames: PackedNames,
    },
    /// Names are no longer served.
    Stopped {
        name: Arc<str>,
        hostnames: PackedNames,
    },
    /// A notice about a Swarm service instead of a container.
    Service(Box<Self>),
}
