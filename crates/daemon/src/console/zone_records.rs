//! The records that zones have of their own, for the list of all records.

use std::cell::LazyCell;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;

use portolan_console::{RecordFilter, RecordItem, RecordOwner, RecordPageBuilder};
use portolan_proto::{Name, RrsetRef, Rtype};
use portolan_table::is_reverse;
use portolan_zone::{Zone, value_text};

use super::hidden::{self, EARLIER_STAGE};
use crate::active_config::{ActiveBlock, ConfigLayout};

/// The zones of all blocks at one time. One that several blocks serve alike is there once.
pub(super) struct ZoneRecords<'l>(Vec<ListedZone<'l>>);

/// A zone that is there.
struct ListedZone<'l> {
    /// The blocks that serve it.
    blocks: Vec<&'l ActiveBlock>,
    /// The directive that it is of.
    plugin: &'static str,
    /// Where that is written, which tells views apart.
    written: Option<String>,
    /// What that directive has.
    own: Arc<Zone>,
    /// What queries see.
    served: Arc<Zone>,
}

// === impl ZoneRecords ===

impl<'l> ZoneRecords<'l> {
    /// The zones as they are now.
    pub(super) fn new(layout: &'l ConfigLayout) -> Self {
        let listed = layout.blocks.iter().flat_map(|block| {
            block.zones.all().into_iter().filter_map(move |zone| {
                Some(ListedZone {
                    blocks: vec![block],
                    plugin: zone.plugin,
                    written: block.zone_location(&zone),
                    own: zone.own?,
                    served: zone.content.ok()?,
                })
            })
        });
        let mut listed: Vec<ListedZone<'l>> = listed.collect();
        listed.sort_by_cached_key(ListedZone::identity);
        listed.dedup_by(|later, first| {
            let is_same = later.identity() == first.identity();
            if is_same {
                first.blocks.append(&mut later.blocks);
            }
            is_same
        });
        Self(listed)
    }

    /// A number that changes with any of the records.
    pub(super) fn digest(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        for zone in &self.0 {
            (zone.identity(), zone.served.soa().serial).hash(&mut hasher);
        }
        hasher.finish()
    }

    /// Shows a page the records that a filter takes, on a host of that name.
    pub(super) fn offer(
        &self,
        page: &mut RecordPageBuilder<'_>,
        filter: &RecordFilter,
        host: &str,
    ) {
        let is_other = |wanted: &String| !wanted.eq_ignore_ascii_case(host);
        if filter.host.as_ref().is_some_and(is_other) {
            return;
        }
        for zone in &self.0 {
            zone.offer(page, filter, host);
        }
    }
}

// === impl Listed ===

impl ListedZone<'_> {
    /// What is equal for equal zones.
    fn identity(&self) -> (Name, u64, u64) {
        (
            self.own.apex().clone(),
            self.own.digest(),
            self.served.digest(),
        )
    }

    /// Shows a page the records that a filter takes.
    fn offer(&self, page: &mut RecordPageBuilder<'_>, filter: &RecordFilter, host: &str) {
        let owner = RecordOwner {
            kind: "zone".to_owned(),
            name: Some(super::display_name(self.own.apex())),
            file: self.written.clone(),
            host: host.to_owned(),
            here: true,
            ..RecordOwner::default()
        };
        let text = filter.text.as_deref();
        let text = text.filter(|text| !owner.phrase().to_lowercase().contains(text));
        for (name, set) in self.own.rrsets() {
            let rtype = set.rtype();
            if filter.is_forward_only && is_reverse(name.as_wire())
                || filter
                    .rtype
                    .as_ref()
                    .is_some_and(|it| *it != rtype.to_string())
            {
                continue;
            }
            let (set, is_replaced) = self.listed_rrset(&name, set);
            // Most records are not on the page, and need no state.
            let reason = LazyCell::new(|| match is_replaced {
                true => Some(EARLIER_STAGE),
                false => hidden::of_zone_record(&self.blocks, self.own.apex(), &name, rtype),
            });
            let state = || if reason.is_some() { "hidden" } else { "served" };
            if filter
                .state
                .as_ref()
                .is_some_and(|wanted| wanted != state())
            {
                continue;
            }
            let text = text.filter(|text| !name.to_string().contains(text));
            let has_text = |rdata: &&[u8]| {
                text.is_none_or(|text| value_text(rtype, rdata).to_lowercase().contains(text))
            };
            let taken = || set.rdata().filter(has_text);
            let row = |rdata| RecordItem {
                name: name.to_string(),
                rtype: rtype.to_string(),
                value: value_text(rtype, rdata),
                ttl: set.ttl(),
                stage: self.plugin.to_owned(),
                state: state().to_owned(),
                reason: reason.map(str::to_owned),
                owner: owner.clone(),
            };
            page.offer(name.as_wire(), taken().count(), || {
                taken().map(row).collect()
            });
        }
    }

    /// One of its own RRsets as it is listed, and whether an earlier stage has taken its place.
    fn listed_rrset<'z>(&'z self, name: &Name, set: RrsetRef<'z>) -> (RrsetRef<'z>, bool) {
        match self.served.rrset(name, set.rtype()) {
            // The serial is that of the version.
            Some(served) if set.rtype() == Rtype::SOA => (served, false),
            Some(served) => (set, !served.rdata().eq(set.rdata())),
            None => (set, true),
        }
    }
}
