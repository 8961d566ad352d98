//! The questions that `explain` and `status` ask a running source.

use std::any::Any;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::SystemTime;

use portolan_proto::Name;
use portolan_sites::LeftOutReason;
use portolan_table::{RecordSource, SourceDetails, SourceGroupKind, WildcardDepth};

use crate::Inventory;

/// Gives the details of a running source that the record table does not have.
pub trait SourceInspector: Any + Send + Sync {
    /// Returns the source's inventory, if it has one. By default, `groups` and `left_out_sites` read it.
    fn inventory(&self) -> Option<&Inventory> {
        None
    }

    /// Returns the state of its groups. One that is left out is listed as working if it has names.
    fn groups(&self) -> Vec<GroupStatus> {
        self.inventory()
            .map(Inventory::group_statuses)
            .unwrap_or_default()
    }

    /// Returns a search for the places that mention `name`. The table has rows for that name from `sources`.
    fn search(&self, _name: &Name, _sources: Vec<RecordSource>) -> Option<FileSearch> {
        None
    }

    /// Returns the sites that it has found, and to which a rule gives no name.
    fn left_out_sites(&self) -> Arc<[LeftOutSite]> {
        self.inventory()
            .map(Inventory::sites_without_rows)
            .unwrap_or_default()
    }
}

/// A site of a reverse proxy that gets no name, because the proxy does not serve it to the LAN.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeftOutSite {
    /// The name that the site has in the proxy.
    pub name: Name,
    /// The number of labels that the name matches, if it is a wildcard.
    pub wildcard_depth: WildcardDepth,
    /// The source that its rows would have.
    pub source: RecordSource,
    /// The rule that leaves it out.
    pub reason: LeftOutReason,
    /// The address that a record for it should have, if the host has one.
    pub address: Option<IpAddr>,
}

/// A search that may block, because it reads files.
pub type FileSearch = Box<dyn FnOnce() -> Vec<NameMention> + Send>;

/// A place that defines a name, or would if it were valid.
#[derive(Clone, Debug)]
pub struct NameMention {
    /// The source that has the place.
    pub source: RecordSource,
    /// The details of the source, with the place in it.
    pub details: SourceDetails,
    /// A clause that says why the place is ignored, if it is.
    pub error: Option<String>,
}

/// The state of a group of sources, such as an engine or a file.
#[derive(Clone, Debug)]
pub struct GroupStatus {
    /// The kind of the group.
    pub kind: &'static SourceGroupKind,
    /// Its name.
    pub name: Arc<str>,
    /// Whether it cannot be reached.
    pub is_away: bool,
    /// The time since which it cannot be reached, if that is known.
    pub away_since: Option<SystemTime>,
    /// Its problem, such as "cannot be read".
    pub problem: Option<String>,
}

impl GroupStatus {
    /// Creates the state of a group that can be reached.
    pub fn new(kind: &'static SourceGroupKind, name: Arc<str>, problem: Option<String>) -> Self {
        Self {
            kind,
            name,
            is_away: false,
            away_since: None,
            problem,
        }
    }
}

impl dyn SourceInspector {
    /// Returns the inspector if it is a `T`, for the few features that concern only one source.
    pub fn get<T: SourceInspector>(&self) -> Option<&T> {
        (self as &dyn Any).downcast_ref()
    }

    /// Returns a handle to the inspector if it is a `T`.
    pub fn handle<T: SourceInspector>(self: &Arc<Self>) -> Option<Arc<T>> {
        let any: Arc<dyn Any + Send + Sync> = Arc::<Self>::clone(self);
        any.downcast().ok()
    }
}
