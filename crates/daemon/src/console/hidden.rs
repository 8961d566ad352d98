//! Why a row of the table is not answered.

use portolan_console::ZoneState;
use portolan_proto::{Name, Rdata, Rtype};
use portolan_server::LocalLayer;
use portolan_table::{Explanation, Reason};
use portolan_zone::Zone;

use super::zones::state_at;
use crate::at_work::{BlockAtWork, Layout};

/// Why no server block answers with a row. `all` are the rows of its name.
pub(super) fn everywhere(
    layout: &Layout,
    name: &Name,
    row: &Explanation,
    all: &[Explanation],
) -> Option<&'static str> {
    let mut reason = in_layer(row);
    for block in layout.blocks.iter().filter(|block| block.has(row.layer)) {
        // A rewritten query stays in its block, and a zone goes to secondaries as a whole.
        let is_asked = layout.is_asked(block, name)
            || block.place("rewrite").is_some()
            || block.zones.around(name).is_some();
        reason = match is_asked {
            true => Some(in_block(block, name, row, all)?),
            false => reason.or(Some("not_asked")),
        };
    }
    reason
}

/// Why a server block that has the layer of a row does not answer with it.
pub(super) fn in_block(
    block: &BlockAtWork,
    name: &Name,
    row: &Explanation,
    all: &[Explanation],
) -> Option<&'static str> {
    if row.hidden.is_some() {
        return in_layer(row);
    }
    let is_asked = |layer: &LocalLayer| {
        layer.zones.iter().any(|zone| name.is_within(zone))
            || layer.is_hosts && row.rdata.rtype() == Rtype::PTR
    };
    let layers = block.layers.iter().take_while(|it| it.layer != row.layer);
    let mut earlier = layers
        .filter(|layer| is_asked(layer))
        .flat_map(|layer| all.iter().filter(|other| other.layer == layer.layer));
    let Some(zone) = block.zones.around(name) else {
        return earlier.next().map(|_| "earlier_stage");
    };
    let Ok(content) = &zone.content else {
        return Some("zone_missing");
    };
    match state_at(&zone, name) {
        ZoneState::Delegated(_) => Some("delegated"),
        ZoneState::Signed => Some("signed_zone"),
        _ if has(content, name, &row.rdata) => None,
        _ if earlier.any(|other| has(content, name, &other.rdata)) => Some("earlier_stage"),
        _ => Some("zone_data"),
    }
}

/// Why a row is hidden by others of its own layer.
fn in_layer(row: &Explanation) -> Option<&'static str> {
    row.hidden.map(|reason| match reason {
        Reason::CnameBesideOtherData => "beside_other_data",
        Reason::SeveralCnames => "several_aliases",
        Reason::Down => "check_fails",
        Reason::NoAddress => "no_address",
        Reason::RrsetFull => "too_many",
        // What else there may be is about containers that do not run.
        _ => "down",
    })
}

/// Whether a zone has a record.
fn has(zone: &Zone, name: &Name, value: &Rdata) -> bool {
    let mut wire = Vec::new();
    value.write_to(&mut wire);
    let set = zone.rrset(name, value.rtype());
    set.is_some_and(|set| set.rdata().any(|other| other == wire))
}
