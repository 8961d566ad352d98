//! Determines why a record is not served, using the same routing and stages that serve queries.

use portolan_authority::active_zones::ActiveZone;
use portolan_config::DirectivePlace;
use portolan_proto::{Name, Rdata, RrsetRef, Rtype};
use portolan_server::{LayerOrigin, QueryTrace};
use portolan_table::{HiddenRecordReason, RecordServingStatus, TableLayerId, TableSnapshot};
use portolan_zone::Zone;

use crate::active::ActiveConfigSnapshot;
use crate::active::block::ActiveServerBlock;
use crate::active::directive::DirectiveKind;
use crate::items::UnservedRecordReason;
use crate::sources::zones::{ZoneState, state_at};

/// The rows of one name in the record table.
#[derive(Clone, Copy)]
pub(crate) struct TableRecordsOfName<'a> {
    pub(crate) snapshot: &'a TableSnapshot,
    pub(crate) owner: &'a Name,
    pub(crate) all: &'a [RecordServingStatus],
}

impl TableRecordsOfName<'_> {
    /// Returns the reason why no server block answers with a row, or `None` if one does.
    pub(crate) fn for_all_blocks(
        self,
        layout: &ActiveConfigSnapshot,
        row: &RecordServingStatus,
    ) -> Option<UnservedRecordReason> {
        let mut blocks = layout
            .blocks
            .iter()
            .filter(|it| it.has_layer(row.layer))
            .peekable();
        if row.hidden.is_some() || blocks.peek().is_none() {
            return in_layer(row);
        }
        combined(blocks.map(|block| {
            for_any_query(block, self.owner, row.rdata.rtype(), |qname| {
                if let Some(reason) = self.for_query(block, qname, row) {
                    return Some(reason);
                }
                self.is_covered_in_zone(block, qname, row.rdata.rtype())
                    .then_some(UnservedRecordReason::NotAsked)
            })
        }))
    }

    /// Returns whether a zone answers `qname` with a closer name than this wildcard. That is no
    /// fault of the row, so `explain` reports the closer name instead.
    fn is_covered_in_zone(self, block: &ActiveServerBlock, qname: &Name, rtype: Rtype) -> bool {
        let is_from_zone = block
            .running()
            .is_some_and(|running| running.answers_from_zone(qname, rtype));
        if !is_from_zone {
            return false;
        }
        let content = block
            .zones
            .enclosing(qname)
            .and_then(|zone| zone.content.ok());
        content.is_some_and(|zone| !is_matched_by(&zone, qname, self.owner))
    }

    /// Returns why a server block that looks up `qname` does not answer with a table record, or
    /// `None` if it does. `qname` is the record's owner name, or a name below it for a wildcard.
    pub(crate) fn for_query(
        self,
        block: &ActiveServerBlock,
        qname: &Name,
        row: &RecordServingStatus,
    ) -> Option<UnservedRecordReason> {
        let rtype = row.rdata.rtype();
        let running = block.running()?;
        if row.hidden.is_some() || !block.has_layer(row.layer) {
            return in_layer(row);
        }
        if !running.searches(row.layer, qname, rtype) {
            return Some(UnservedRecordReason::NotAsked);
        }
        if running.intercepts(qname, rtype) {
            return Some(UnservedRecordReason::EarlierStage);
        }
        let entries = self.snapshot.find(self.owner.as_wire());
        let own = block.layers.iter().find(|layer| layer.layer == row.layer);
        if row.held.is_some() && own.is_some_and(|own| own.is_superseded(&block.layers, entries)) {
            return Some(UnservedRecordReason::Held);
        }
        let is_owner = qname == self.owner;
        if let Some(zone) = block.zones.enclosing(qname)
            && (is_owner || running.answers_from_zone(qname, rtype))
        {
            return self.in_zone(block, &zone, row);
        }
        if block
            .plugins
            .at(DirectivePlace::AfterZones)
            .next()
            .is_some()
            && running.answers_from_zone(qname, rtype)
        {
            return Some(UnservedRecordReason::EarlierStage);
        }
        match running.local_answer(self.snapshot, qname, rtype) {
            // The snapshot may be a moment older or newer than the rows.
            None if is_owner => None,
            Some((layer, _)) if layer != row.layer => Some(self.outranked_by(block, layer, row)),
            Some((_, set)) if is_owner || contains(set, &row.rdata) => None,
            _ => Some(UnservedRecordReason::EarlierStage),
        }
    }

    /// Returns the reason for hiding a row that loses the name to those of `layer`.
    fn outranked_by(
        self,
        block: &ActiveServerBlock,
        layer: TableLayerId,
        loser: &RecordServingStatus,
    ) -> UnservedRecordReason {
        let mut winners = self
            .all
            .iter()
            .filter(|row| row.layer == layer && row.hidden.is_none())
            .peekable();
        // Wildcards of two depths are in two layers.
        let has_tls = |row: &RecordServingStatus| row.source.facts().is_https();
        if has_tls(loser) == Some(false) && winners.clone().any(|row| has_tls(row) == Some(true)) {
            return UnservedRecordReason::WithoutTls;
        }
        // The directive that receives the names of other members has no part in their rank.
        let is_received = block.name_origin(layer).is_some_and(LayerOrigin::is_shared)
            && winners.peek().is_some()
            && winners.all(|row| row.source.local().is_none());
        if is_received {
            return UnservedRecordReason::Outranked;
        }
        UnservedRecordReason::EarlierStage
    }

    /// Returns why a record from the record table was left out when its name was merged into a
    /// zone, or `None` if the zone contains it.
    fn in_zone(
        self,
        block: &ActiveServerBlock,
        zone: &ActiveZone,
        row: &RecordServingStatus,
    ) -> Option<UnservedRecordReason> {
        let Ok(content) = &zone.content else {
            return Some(UnservedRecordReason::ZoneMissing);
        };
        let mut earlier = block
            .layers
            .iter()
            .take_while(|local| local.layer != row.layer)
            .flat_map(|local| self.all.iter().filter(|row| row.layer == local.layer));
        let winner = earlier.find(|other| zone_contains(content, self.owner, &other.rdata));
        match state_at(zone, self.owner) {
            ZoneState::Delegated(_) => Some(UnservedRecordReason::Delegated),
            ZoneState::Signed => Some(UnservedRecordReason::SignedZone),
            _ if zone_contains(content, self.owner, &row.rdata) => None,
            _ if let Some(winner) = winner => Some(self.outranked_by(block, winner.layer, row)),
            _ => Some(UnservedRecordReason::ZoneData),
        }
    }
}

/// The place at which a traced query missed a local record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueryDetour<'a> {
    /// The query is rewritten to this name.
    Rewritten(&'a Name),
    /// No source of the server block takes the query.
    NoSource,
    /// The directive with this name answers first.
    AnsweredBy(&'static str),
}

impl<'a> QueryDetour<'a> {
    /// Finds out why a traced query for `owner` did not get a local record of that name.
    pub fn from_trace(trace: &'a QueryTrace, owner: &Name) -> Self {
        if trace.effective_name != *owner {
            return Self::Rewritten(&trace.effective_name);
        }
        if trace.plugin.is_empty() || DirectiveKind::from_name(trace.plugin).uses_upstreams() {
            return Self::NoSource;
        }
        Self::AnsweredBy(trace.plugin)
    }

    /// Returns the reason for which the record is then hidden.
    pub fn reason(self) -> UnservedRecordReason {
        match self {
            Self::Rewritten(_) | Self::NoSource => UnservedRecordReason::NotAsked,
            Self::AnsweredBy(_) => UnservedRecordReason::EarlierStage,
        }
    }
}

/// Returns why none of `blocks` answers with an RRset that their zone at `apex` contains.
pub fn of_zone_record(
    blocks: &[&ActiveServerBlock],
    apex: &Name,
    owner: &Name,
    rtype: Rtype,
) -> Option<UnservedRecordReason> {
    // A delegation belongs to the parent zone, wherever queries for the child go.
    if matches!(rtype, Rtype::NS | Rtype::DS) && owner != apex {
        return None;
    }
    combined(blocks.iter().map(|block| {
        for_any_query(block, owner, rtype, |qname| {
            if block.running()?.intercepts(qname, rtype) {
                return Some(UnservedRecordReason::EarlierStage);
            }
            let zones = block.zones.served.current();
            if zones.apex_of(qname) != Some(apex) {
                return Some(UnservedRecordReason::ZoneData);
            }
            if !is_matched_by(zones.zone(apex)?, qname, owner) {
                return Some(UnservedRecordReason::NotAsked);
            }
            None
        })
    }))
}

/// Returns why a server block answers no query at all with a record, given the reason for each
/// single query name. Returns `None` if some query gets the record.
pub fn for_any_query(
    block: &ActiveServerBlock,
    owner: &Name,
    rtype: Rtype,
    reason: impl Fn(&Name) -> Option<UnservedRecordReason>,
) -> Option<UnservedRecordReason> {
    // A zone goes to secondaries as a whole.
    let is_transferred = |qname: &Name| {
        block.directive_location("transfer").is_some() && block.zones.enclosing(qname).is_some()
    };
    combined(block.samples(owner).iter().map(|qname| {
        if block.is_looked_up(qname, rtype) || is_transferred(qname) {
            reason(qname)
        } else {
            Some(UnservedRecordReason::NotAsked)
        }
    }))
}

/// Combines the reasons why a record is hidden. Returns `None` (served) if any of them is `None`,
/// and otherwise the most specific reason.
pub fn combined(
    reasons: impl Iterator<Item = Option<UnservedRecordReason>>,
) -> Option<UnservedRecordReason> {
    let mut combined = UnservedRecordReason::NotAsked;
    for reason in reasons {
        let reason = reason?;
        if combined == UnservedRecordReason::NotAsked {
            combined = reason;
        }
    }
    Some(combined)
}

/// Returns the reason why a record is hidden within its own record table layer, or `None` if it is
/// not.
fn in_layer(row: &RecordServingStatus) -> Option<UnservedRecordReason> {
    row.hidden.map(|reason| match reason {
        HiddenRecordReason::CnameBesideOtherData => UnservedRecordReason::BesideOtherData,
        HiddenRecordReason::SeveralCnames => UnservedRecordReason::SeveralAliases,
        HiddenRecordReason::Held => UnservedRecordReason::Held,
        HiddenRecordReason::Down => UnservedRecordReason::CheckFails,
        HiddenRecordReason::NoAddress => UnservedRecordReason::NoAddress,
        HiddenRecordReason::RrsetFull => UnservedRecordReason::TooMany,
        HiddenRecordReason::WithoutTls => UnservedRecordReason::WithoutTls,
        // The remaining reason is that the row is on standby.
        _ => UnservedRecordReason::Down,
    })
}

/// Returns whether a query for `qname` gets the records of `owner`. A wildcard does not match if the
/// name or a closer ancestor exists (RFC 4592 §3.3.1).
fn is_matched_by(zone: &Zone, qname: &Name, owner: &Name) -> bool {
    qname == owner || zone.matching_owner(qname).as_ref() == Some(owner)
}

fn zone_contains(zone: &Zone, name: &Name, value: &Rdata) -> bool {
    contains(zone.rrset(name, value.rtype()), value)
}

fn contains(set: Option<RrsetRef<'_>>, value: &Rdata) -> bool {
    let mut wire = Vec::new();
    value.write_to(&mut wire);
    set.is_some_and(|set| set.rdata().any(|other| other == wire))
}
