//! The records that plugins keep outside the record table.

use portolan_proto::{Name, Rtype};

use super::filter::RecordPageBuilder;
use crate::{ActiveConfigSnapshot, ActiveServerBlock};

/// The records of one plugin, for the list of records and for its editor.
pub trait PluginRecords: Send + Sync {
    /// Offers the records to a page of the list. `host` is the name of this host.
    fn list(&self, config: &ActiveConfigSnapshot, page: &mut RecordPageBuilder<'_>, host: &str);

    /// Returns a hash that changes whenever the records do.
    fn digest(&self, config: &ActiveConfigSnapshot) -> u64;

    /// Returns whether the plugin has replaced an RRset at the apex of a zone, so that the zone's
    /// own one is not listed.
    fn replaces_apex_rrset(&self, _: &ActiveServerBlock, _apex: &Name, _rtype: Rtype) -> bool {
        false
    }
}
