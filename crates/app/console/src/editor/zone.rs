//! The zones in which plugins store the editor's RRsets.

use std::sync::Arc;

use portolan_admin::error::{RequestError, failure};
use portolan_inspection::text::{display_name, join_abridged};
use portolan_inspection::{ActiveConfigSnapshot, ServerView};
use portolan_members::MemberReporter;
use portolan_problems::CorefileAdvice;
use portolan_proto::{Name, Rtype};
use portolan_runtime::BoxFuture;

use super::{DynamicRrset, DynamicRrsetItem, RecordChangeReport, RecordEdit};

/// A plugin that has zones for the editor.
pub trait EditableZones: Send + Sync {
    /// Returns the names of the zones in which the editor may store records.
    fn editable_zones(&self, config: &ActiveConfigSnapshot) -> Vec<Name>;

    /// Returns the closest of those zones that contains a name. Fails if that is ambiguous.
    fn editable_zone<'c>(
        &self,
        config: &'c ActiveConfigSnapshot,
        name: &Name,
    ) -> Result<Option<Box<dyn EditableZone + 'c>>, RequestError>;
}

/// A zone whose RRsets can be changed at run time.
pub trait EditableZone: Send + Sync {
    /// Returns a stored RRset. Fails while the records are unknown.
    fn rrset(&self, name: &Name, rtype: Rtype) -> Result<Option<DynamicRrset>, RequestError>;

    /// Converts a stored RRset to its form in the API.
    fn item(&self, name: &Name, set: &DynamicRrset, is_authorized: bool) -> DynamicRrsetItem;

    /// Stores and logs an edit, and waits until queries see it.
    fn change<'a>(
        &'a self,
        view: &'a ServerView,
        edit: RecordEdit,
    ) -> BoxFuture<'a, Result<RecordChangeReport, RequestError>>;
}

/// The maximum number of zones that an error message lists.
const MAX_LISTED_ZONES: usize = 5;

/// The places in which the editor stores RRsets.
pub struct RecordStores {
    /// The running server.
    pub view: Arc<ServerView>,
    /// The reporter that confirms a change on the other members.
    pub members: Arc<MemberReporter>,
    /// The plugins that have zones.
    pub plugins: Vec<Arc<dyn EditableZones>>,
}

impl RecordStores {
    /// Returns the names of the editable zones of all plugins.
    pub(crate) fn editable_zones(&self, config: &ActiveConfigSnapshot) -> Vec<Name> {
        self.plugins
            .iter()
            .flat_map(|plugin| plugin.editable_zones(config))
            .collect()
    }

    /// Returns the editable zone that contains a name, if a plugin has one.
    pub(super) fn editable_zone<'c>(
        &self,
        config: &'c ActiveConfigSnapshot,
        name: &Name,
    ) -> Result<Option<Box<dyn EditableZone + 'c>>, RequestError> {
        self.plugins
            .iter()
            .find_map(|plugin| plugin.editable_zone(config, name).transpose())
            .transpose()
    }
}

/// Returns the failure for a name that `relation`, such as "is not in", one of the dynamic `zones`.
/// `remedy` applies if there are none.
pub fn no_zone(zones: &[Name], name: &Name, relation: &str, remedy: &str) -> RequestError {
    let zones: Vec<_> = zones.iter().map(display_name).collect();
    let advice = if zones.is_empty() {
        format!("{remedy}, or use the primary if this server is a secondary{CorefileAdvice}")
    } else {
        format!(
            "give the full name; dynupdate is configured for {}",
            join_abridged(&zones, MAX_LISTED_ZONES)
        )
    };
    let name = display_name(name);
    failure(404, format!("{name} {relation} a dynamic zone: {advice}"))
}
