//! Collects the facts about the served zones, and how they treat a name.

use portolan_authority::active_zones::ActiveZone;
use portolan_proto::{Name, Rtype};
use portolan_server::{QueryTrace, TraceStepOutcome};

use super::{BlockingZoneName, ConfigDirectiveRef, ZoneFacts};
use crate::active::ActiveConfigSnapshot;
use crate::active::block::ActiveServerBlock;
use crate::explain::signing;
use crate::sources::zones::state_at;
use crate::text::display_name;

/// Returns the facts of all zones. A zone served by several blocks is listed once for each.
pub fn all(layout: &ActiveConfigSnapshot) -> Vec<ZoneFacts> {
    let mut all = Vec::new();
    for block in &layout.blocks {
        all.extend(
            block
                .zones
                .all()
                .iter()
                .map(|zone| facts(block, zone, &zone.apex)),
        );
    }
    all
}

/// Returns the facts of the zone that answered the traced query, if any.
pub(crate) fn answering(block: &ActiveServerBlock, trace: &QueryTrace) -> Option<ZoneFacts> {
    let has_zones = |plugin| {
        block.has_zones(plugin)
            || block
                .plugins
                .iter()
                .any(|directive| directive.effects.provides_zones && directive.name == plugin)
    };
    let note = trace.steps.iter().find(|note| has_zones(note.plugin))?;
    let answers = matches!(
        note.outcome,
        TraceStepOutcome::Decides | TraceStepOutcome::Chases(_)
    ) || has_zones(trace.plugin);
    if !answers {
        return None;
    }
    let zone = block.zones.enclosing(&trace.effective_name)?;
    Some(facts(block, &zone, &trace.effective_name))
}

/// Returns the name that makes `name` an empty non-terminal, or keeps a wildcard from matching it
/// (RFC 4592 §2.2). This goes through the records of the zone.
pub(crate) fn deeper_name(zone: &ActiveZone, name: &Name) -> Option<BlockingZoneName> {
    let content = zone.content.as_ref().ok()?;
    // In canonical order a name comes before those below it.
    let first_within = |top: &Name| {
        content
            .rrsets()
            .map(|(owner, _)| owner)
            .find(|owner| owner.is_within(top))
    };
    let own = first_within(name);
    if own.as_ref() == Some(name) {
        return None;
    }
    let covered = name
        .ancestors()
        .take_while(|top| *top != zone.apex)
        .find_map(|top| {
            let wildcard = top.parent()?.wildcard_child()?;
            let exists = [Rtype::A, Rtype::AAAA, Rtype::CNAME]
                .into_iter()
                .any(|rtype| content.rrset(&wildcard, rtype).is_some());
            exists.then_some((top, wildcard))
        });
    let blocker = own.or_else(|| first_within(&covered.as_ref()?.0))?;
    Some(BlockingZoneName {
        name: display_name(&blocker),
        wildcard: covered.map(|(_, wildcard)| display_name(&wildcard)),
    })
}

/// Collects the facts about a zone and a name within it.
fn facts(block: &ActiveServerBlock, zone: &ActiveZone, name: &Name) -> ZoneFacts {
    ZoneFacts {
        apex: display_name(&zone.apex),
        directive: ConfigDirectiveRef {
            name: zone.plugin.to_owned(),
            written: block.zone_location(zone),
        },
        kind: block.source_kind(zone.plugin),
        state: state_at(zone, name),
        has_doubled_name: has_doubled_name(zone, name),
        signing: signing::facts(zone),
        records: zone.content.as_ref().map_or(0, |it| it.record_count()),
        file_error: zone.error.clone(),
    }
}

/// Returns whether the zone contains `name` with the apex appended, the typical result of a missing
/// trailing dot.
fn has_doubled_name(zone: &ActiveZone, name: &Name) -> bool {
    let (Ok(content), Ok(doubled)) = (&zone.content, format!("{name}{}", zone.apex).parse()) else {
        return false;
    };
    [
        Rtype::A,
        Rtype::AAAA,
        Rtype::CNAME,
        Rtype::MX,
        Rtype::SRV,
        Rtype::TXT,
    ]
    .into_iter()
    .any(|rtype| content.rrset(&doubled, rtype).is_some())
}
