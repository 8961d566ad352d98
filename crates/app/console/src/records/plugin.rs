//! The records that plugins keep outside the record table.

use portolan_admin::error::RequestError;
use portolan_proto::{Name, Rtype};

use super::filter::RecordPageBuilder;
use crate::editor::zone::EditableZone;
use crate::{ActiveConfigSnapshot, ActiveServerBlock, Console};

/// The records of one plugin, for the list of records and for its editor.
pub trait PluginRecords {
    /// Offers the records to a page of the list. `host` is the name of this host.
    fn list(&self, config: &ActiveConfigSnapshot, page: &mut RecordPageBuilder<'_>, host: &str);

    /// Returns a hash that changes whenever the records do.
    fn digest(&self, config: &ActiveConfigSnapshot) -> u64;

    /// Returns whether the plugin has replaced an RRset at the apex of a zone, so that the zone's
    /// own one is not listed.
    fn replaces_apex_rrset(&self, _: &ActiveServerBlock, _apex: &Name, _rtype: Rtype) -> bool {
        false
    }

    /// Returns the names of the zones in which the editor may store records.
    fn editable_zones(&self, _config: &ActiveConfigSnapshot) -> Vec<Name> {
        Vec::new()
    }

    /// Returns the closest of those zones that contains a name. Fails if that is ambiguous.
    fn editable_zone<'c>(
        &self,
        _config: &'c ActiveConfigSnapshot,
        _name: &Name,
    ) -> Result<Option<Box<dyn EditableZone + 'c>>, RequestError> {
        Ok(None)
    }
}

impl Console {
    pub(crate) fn plugin_records(&self) -> impl Iterator<Item = &dyn PluginRecords> {
        self.0.plugins.iter().filter_map(|plugin| plugin.records())
    }
}
