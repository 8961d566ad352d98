//! Facts about the served zones and how they treat a name.

use portolan_authority::active_zones::{ActiveZone, has_zones};
use portolan_proto::{Name, Rtype};
use portolan_server::{QueryTrace, TraceStepOutcome};
use portolan_zone::ZoneUnavailable;

use crate::active::ActiveConfigSnapshot;
use crate::active::block::ActiveServerBlock;
use crate::api::RecordSourceItem;
use crate::explain::facts::{BlockingZoneName, ConfigDirectiveRef, ZoneFacts, ZoneState};
use crate::explain::signing;
use crate::text::display_name;

/// Returns the facts of all zones. A zone served by several blocks is listed once for each.
pub(crate) fn all(layout: &ActiveConfigSnapshot) -> Vec<ZoneFacts> {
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

/// Returns a source list entry for each zone. This iterates over all their records.
pub(crate) fn sources(layout: &ActiveConfigSnapshot) -> Vec<RecordSourceItem> {
    let zones = layout.blocks.iter().flat_map(|block| block.zones.all());
    let items = zones.map(|zone| {
        let problem = state_at(&zone, &zone.apex).unavailable_reason();
        let mut last = None;
        let sets = zone.content.iter().flat_map(|content| content.rrsets());
        let names = sets.filter(|(name, _)| last.replace(name.clone()).as_ref() != Some(name));
        RecordSourceItem {
            kind: "zone".to_owned(),
            name: zone.apex.to_string(),
            state: if problem.is_some() { "away" } else { "read" }.to_owned(),
            names: names.count(),
            since: None,
            problem: problem.map(str::to_owned).or_else(|| zone.error.clone()),
        }
    });
    let mut items: Vec<RecordSourceItem> = items.collect();
    items.sort_unstable();
    items.dedup_by(|later, first| later.name == first.name);
    items
}

/// Returns the facts of the zone that answered the traced query, if any.
pub(crate) fn answering(block: &ActiveServerBlock, trace: &QueryTrace) -> Option<ZoneFacts> {
    let providers = || block.plugins.iter().filter(|it| it.effects.provides_zones);
    let has_zones = |plugin| has_zones(plugin) || providers().any(|it| it.name == plugin);
    let note = trace.steps.iter().find(|note| has_zones(note.plugin))?;
    let answers = matches!(
        note.outcome,
        TraceStepOutcome::Decides | TraceStepOutcome::Chases(_)
    ) || has_zones(trace.plugin);
    let zone = block
        .zones
        .enclosing(&trace.effective_name)
        .filter(|_| answers)?;
    Some(facts(block, &zone, &trace.effective_name))
}

/// Returns the state of a zone at `name`: unavailable, delegated, signed elsewhere, or answering
/// normally.
pub fn state_at(zone: &ActiveZone, name: &Name) -> ZoneState {
    let content = match &zone.content {
        Ok(content) => content,
        Err(ZoneUnavailable::NotReady) => return ZoneState::NotLoaded,
        Err(ZoneUnavailable::Expired) => return ZoneState::Expired,
    };
    let has = |name: &Name, rtype| content.rrset(name, rtype).is_some();
    let above = name.ancestors();
    let above = above.take_while(|above| above.is_within(&zone.apex));
    match above
        .filter(|it| *it != zone.apex && has(it, Rtype::NS))
        .last()
    {
        Some(cut) => ZoneState::Delegated(display_name(&cut)),
        None if has(&zone.apex, Rtype::RRSIG) => ZoneState::Signed,
        None => ZoneState::Open,
    }
}

/// Returns the name that makes `name` an empty non-terminal, or keeps a wildcard from matching it
/// (RFC 4592 §2.2). This goes through the records of the zone.
pub(crate) fn deeper_name(zone: &ActiveZone, name: &Name) -> Option<BlockingZoneName> {
    let content = zone.content.as_ref().ok()?;
    // In canonical order a name comes before those below it.
    let first_within = |top: &Name| {
        let mut owners = content.rrsets().map(|(owner, _)| owner);
        owners.find(|owner| owner.is_within(top))
    };
    let own = first_within(name);
    if own.as_ref() == Some(name) {
        return None;
    }
    let path = name.ancestors();
    let covered = path.take_while(|it| *it != zone.apex).find_map(|top| {
        let wildcard = top.parent()?.wildcard_child()?;
        let has = |rtype| content.rrset(&wildcard, rtype).is_some();
        let exists = [Rtype::A, Rtype::AAAA, Rtype::CNAME].into_iter().any(has);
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
