//! Writes the dynamic records of a zone as a zone file (RFC 1035 §5).

use std::fmt::Write as _;
use std::sync::Arc;

use portolan_admin::error::{RequestError, failure};
use portolan_admin::{AdminRequest, AdminResponse};
use portolan_console::Console;
use portolan_console::editor::exact_value;
use portolan_inspection::scan;
use portolan_proto::{Name, RrsetRef, Rtype};
use portolan_zone::{Zone, type_name, value_text};

use super::zones::{ListedDynamicZone, not_loaded};
use crate::records::{DynamicRrset, ZoneRecords};

/// Responds with a zone file from which the `file` property of `dynupdate` can seed a zone.
pub(super) async fn export_zone(
    console: &Console,
    request: &AdminRequest,
) -> Result<AdminResponse, RequestError> {
    let layout = Arc::clone(&console.view.active_config.load());
    let zone = ListedDynamicZone::requested(&layout, request)?;
    let apex = zone.handle.apex().clone();
    zone.ensure_loaded()?;
    let served = zone
        .blocks
        .iter()
        .find_map(|block| block.zones.enclosing(&apex)?.content.ok())
        .ok_or_else(|| not_loaded(&apex))?;
    let handle = zone.handle.clone();
    let text = scan::run(move || zone_file(&served, &handle.snapshot()))
        .await
        .map_err(|error| failure(500, format!("the export was interrupted: {error}")))?;
    Ok(AdminResponse::Text(text))
}

/// Writes the SOA and apex NS records as they are served, and then the dynamic records. The records
/// of other sources are left out, because a seed file would turn them into permanent ones.
fn zone_file(served: &Zone, dynamic: &ZoneRecords) -> String {
    let apex = served.apex();
    let mut text = String::new();
    let frame = [Rtype::SOA, Rtype::NS];
    for set in frame.iter().filter_map(|rtype| served.rrset(apex, *rtype)) {
        write_rrset(&mut text, apex, set);
    }
    for (name, sets) in dynamic.iter() {
        let is_written = |set: &&DynamicRrset| name == *apex && frame.contains(&set.rtype());
        for set in sets.iter().filter(|set| !is_written(set)) {
            write_rrset(&mut text, &name, set.rrset.borrowed());
        }
    }
    text
}

pub(super) fn write_rrset(text: &mut String, owner: &Name, set: RrsetRef<'_>) {
    // Unlike a displayed name, a value escapes every character that zone files treat specially.
    let owner = value_text(Rtype::PTR, owner.as_wire());
    let ttl = set.ttl();
    let rtype = type_name(set.rtype());
    for rdata in set.rdata() {
        let value = exact_value(set.rtype(), rdata);
        // Writing to a string does not fail.
        let _ = writeln!(text, "{owner} {ttl} IN {rtype} {value}");
    }
}
