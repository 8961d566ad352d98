//! The dynamic zones of the active configuration, and their rows in the list of records.

use std::cell::LazyCell;

use portolan_admin::AdminRequest;
use portolan_admin::error::{RequestError, UrlParameterError, failure};
use portolan_admin::fields::expect_none;
use portolan_console::editor::{domain_name, no_zone, path_segment, value_texts};
use portolan_inspection::active::block::format_location;
use portolan_inspection::items::kinds::AUTHOR;
use portolan_inspection::items::{RecordState, UnservedRecordReason};
use portolan_inspection::records::filter::{RecordFilter, RecordPageBuilder};
use portolan_inspection::records::hidden::of_zone_record;
use portolan_inspection::sources::zones::{ZoneState, state_at};
use portolan_inspection::text::display_name;
use portolan_inspection::text::search::contains_search;
use portolan_inspection::{ActiveConfigSnapshot, ActiveServerBlock, RecordItem, RecordProvenance};
use portolan_proto::{Name, Rtype, is_reverse};
use portolan_zone::type_name;

use crate::{DynamicRrset, DynamicZone, PLUGIN};

/// A dynamic zone and the server blocks that serve it.
pub(crate) struct ListedDynamicZone<'l> {
    pub(crate) handle: &'l DynamicZone,
    pub(super) blocks: Vec<&'l ActiveServerBlock>,
}

/// Returns the name in the path of a request for `/api/v1/zones/ZONE/...`.
pub(super) fn requested_apex(request: &AdminRequest) -> Result<Name, RequestError> {
    expect_none(&request.query)?;
    let apex = domain_name(&path_segment(request, 1, "zone")?)
        .map_err(|detail| UrlParameterError::new("zone", detail))?;
    Ok(apex)
}

impl<'l> ListedDynamicZone<'l> {
    /// Returns all dynamic zones. Blocks with the same zone and store share its records.
    pub(crate) fn all(layout: &'l ActiveConfigSnapshot) -> Vec<Self> {
        let key = |zone: &DynamicZone| (zone.apex().clone(), zone.status().location);
        let mut all: Vec<(_, Self)> = Vec::new();
        for block in &layout.blocks {
            for handle in block.states.get::<DynamicZone>() {
                let key = key(handle);
                match all.iter_mut().find(|(known, _)| *known == key) {
                    Some((_, known)) => known.blocks.push(block),
                    None => {
                        let blocks = vec![block];
                        all.push((key, Self { handle, blocks }));
                    }
                }
            }
        }
        all.into_iter().map(|(_, zone)| zone).collect()
    }

    /// Returns the names of all dynamic zones.
    pub(super) fn apexes(layout: &'l ActiveConfigSnapshot) -> Vec<Name> {
        Self::all(layout)
            .iter()
            .map(|zone| zone.handle.apex().clone())
            .collect()
    }

    /// Returns the closest dynamic zone that contains a name, if there is one. Fails if that zone
    /// has several stores, because a guess could put a private record into a public view.
    pub(super) fn enclosing(
        layout: &'l ActiveConfigSnapshot,
        name: &Name,
    ) -> Result<Option<Self>, RequestError> {
        let mut zones = Self::all(layout);
        zones.retain(|zone| name.is_within(zone.handle.apex()));
        zones.sort_by_key(|zone| zone.handle.apex().label_count());
        if let [.., first, second] = &zones[..]
            && first.handle.apex() == second.handle.apex()
        {
            let detail = format!(
                "the zone {} has separate records at {} and {}: change them with nsupdate, which \
                 reaches the same server block as a query",
                display_name(first.handle.apex()),
                format_location(first.handle.position()),
                format_location(second.handle.position()),
            );
            let status = 409;
            return Err(RequestError::Server { status, detail });
        }
        Ok(zones.pop())
    }

    /// Returns the zone that a request for `/api/v1/zones/ZONE/...` names.
    pub(super) fn requested(
        layout: &'l ActiveConfigSnapshot,
        request: &AdminRequest,
    ) -> Result<Self, RequestError> {
        let apex = requested_apex(request)?;
        Self::enclosing(layout, &apex)?
            .filter(|zone| *zone.handle.apex() == apex)
            .ok_or_else(|| {
                no_zone(
                    &Self::apexes(layout),
                    &apex,
                    "is not",
                    "add dynupdate for it if no other server has names in it",
                )
            })
    }

    /// Fails while the records are unknown, so that the zone does not appear to be empty.
    pub(super) fn ensure_loaded(&self) -> Result<(), RequestError> {
        if self.handle.status().is_loaded {
            return Ok(());
        }
        Err(not_loaded(self.handle.apex()))
    }

    /// Returns why no block answers with a dynamic RRset, or `None` if one does.
    pub(super) fn hidden_reason(&self, name: &Name, rtype: Rtype) -> Option<UnservedRecordReason> {
        let apex = self.handle.apex();
        // These replace the records of the zone's own directive.
        let always_wins = name == apex && matches!(rtype, Rtype::SOA | Rtype::NS);
        let mut first = None;
        for block in &self.blocks {
            let reason = match block
                .zones
                .other_sources
                .as_ref()
                .and_then(|it| it.rrsets(apex, name))
            {
                None => UnservedRecordReason::ZoneMissing,
                Some(_) if is_delegated(block, name, rtype) => UnservedRecordReason::Delegated,
                Some(others) if others.hides(rtype) && !always_wins => {
                    UnservedRecordReason::EarlierStage
                }
                Some(_) => of_zone_record(&[*block], apex, name, rtype)?,
            };
            first.get_or_insert(reason);
        }
        first
    }

    /// Passes the zone's dynamic records that match `filter` to `page`. `host` is the name of this
    /// host.
    pub(crate) fn offer(
        &self,
        page: &mut RecordPageBuilder<'_>,
        filter: &RecordFilter,
        host: &str,
    ) {
        let known_names = page.names_within(self.handle.apex());
        let mut offer = |name: &Name, sets: Vec<DynamicRrset>| {
            if filter.is_forward_only && is_reverse(name.as_wire()) {
                return;
            }
            for set in &sets {
                self.offer_rrset(page, filter, host, name, set);
            }
        };
        if let Some(names) = known_names {
            for name in names {
                offer(name, self.handle.rrsets(name));
            }
        } else {
            for (name, sets) in self.handle.snapshot().iter() {
                offer(&name, sets);
            }
        }
    }

    fn offer_rrset(
        &self,
        page: &mut RecordPageBuilder<'_>,
        filter: &RecordFilter,
        host: &str,
        name: &Name,
        set: &DynamicRrset,
    ) {
        // Most records are not on the page, and need no state.
        let reason = LazyCell::new(|| self.hidden_reason(name, set.rtype()));
        if let Some(rtype) = &filter.rtype
            && *rtype != set.rtype().to_string()
        {
            return;
        }
        if let Some(state) = &filter.state
            && *state != RecordState::from_reason(reason.as_ref())
        {
            return;
        }

        let rows = || self.rows(name, set, reason.as_ref(), host);
        let text = filter.text.as_deref().filter(|text| {
            let owner = self.owner(set, host).phrase().to_lowercase();
            !contains_search(&owner, text) && !contains_search(&name.to_string(), text)
        });
        let Some(text) = text else {
            return page.offer(name.as_wire(), set.rrset.len(), rows);
        };
        let has_text = |value: &str| contains_search(&value.to_lowercase(), text);
        let values = value_texts(&set.rrset);
        let count = values.iter().filter(|value| has_text(value)).count();
        page.offer(name.as_wire(), count, || {
            rows()
                .into_iter()
                .filter(|row| has_text(&row.value))
                .collect()
        });
    }

    /// Converts a dynamic RRset to rows of the API. `reason` says why it is hidden.
    pub(super) fn rows(
        &self,
        name: &Name,
        set: &DynamicRrset,
        reason: Option<&UnservedRecordReason>,
        host: &str,
    ) -> Vec<RecordItem> {
        let row = |value| RecordItem {
            name: name.to_string(),
            rtype: type_name(set.rtype()),
            value,
            ttl: set.rrset.ttl(),
            stage: PLUGIN.to_owned(),
            state: RecordState::from_reason(reason),
            reason: reason.cloned(),
            owner: self.owner(set, host),
        };
        value_texts(&set.rrset).into_iter().map(row).collect()
    }

    fn owner(&self, set: &DynamicRrset, host: &str) -> RecordProvenance {
        RecordProvenance {
            kind: AUTHOR.word.to_owned(),
            name: Some(display_name(self.handle.apex())),
            file: Some(format_location(self.handle.position())),
            author: Some(set.origin.author.clone()),
            host: host.to_owned(),
            here: true,
            ..RecordProvenance::default()
        }
    }
}

pub(super) fn not_loaded(apex: &Name) -> RequestError {
    let apex = display_name(apex);
    failure(
        503,
        format!("the zone {apex} is not loaded: run portolan status to see why"),
    )
}

/// Returns the block's dynamic zone with this name.
pub(super) fn dynamic_zone<'b>(
    block: &'b ActiveServerBlock,
    apex: &Name,
) -> Option<&'b DynamicZone> {
    block
        .states
        .get::<DynamicZone>()
        .find(|zone| zone.apex() == apex)
}

/// Returns whether a delegation hides an RRset. Its own records and its glue are sent in referrals.
fn is_delegated(block: &ActiveServerBlock, name: &Name, rtype: Rtype) -> bool {
    let is_in_referral = matches!(rtype, Rtype::NS | Rtype::DS | Rtype::A | Rtype::AAAA);
    !is_in_referral
        && block
            .zones
            .enclosing(name)
            .is_some_and(|zone| matches!(state_at(&zone, name), ZoneState::Delegated(_)))
}
