//! Adds the zones' own records to the list of all records.

use std::cell::LazyCell;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;

use portolan_proto::{Name, RrsetRef, Rtype, is_reverse};
use portolan_zone::{Zone, value_text};

use super::filter::RecordPageBuilder;
use super::{PluginRecords, hidden};
use crate::active::ActiveConfigSnapshot;
use crate::active::block::ActiveServerBlock;
use crate::items::kinds::ZONE;
use crate::items::{RecordItem, RecordProvenance, RecordState, UnservedRecordReason};
use crate::text::display_name;
use crate::text::search::contains_search;

/// A snapshot of the zones of all blocks. A zone that several blocks serve identically appears
/// once.
pub(crate) struct ZoneRecords<'l>(Vec<ListedZone<'l>>);

/// A loaded zone and the blocks that serve it.
struct ListedZone<'l> {
    blocks: Vec<&'l ActiveServerBlock>,
    /// The directive that provides the zone.
    plugin: &'static str,
    /// The location of the directive, which distinguishes views of the same zone.
    written: Option<String>,
    /// The zone as the directive provides it, before other sources are merged in.
    own: Arc<Zone>,
    /// The merged zone that queries are answered from.
    served: Arc<Zone>,
}

impl<'l> ZoneRecords<'l> {
    /// Takes a snapshot of the loaded zones.
    pub(crate) fn new(layout: &'l ActiveConfigSnapshot) -> Self {
        let mut listed: Vec<ListedZone<'l>> = layout
            .blocks
            .iter()
            .flat_map(|block| {
                block.zones.all().into_iter().filter_map(move |zone| {
                    Some(ListedZone {
                        blocks: vec![block],
                        plugin: zone.plugin,
                        written: block.zone_location(&zone),
                        own: zone.own?,
                        served: zone.content.ok()?,
                    })
                })
            })
            .collect();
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

    /// Returns a hash that changes whenever any record changes.
    pub(crate) fn digest(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        for zone in &self.0 {
            (zone.identity(), zone.served.soa().serial).hash(&mut hasher);
        }
        hasher.finish()
    }

    /// Passes the records of all zones that match its filter to `page`. `host` is
    /// the name of this host.
    pub(crate) fn offer(
        &self,
        page: &mut RecordPageBuilder<'_>,
        plugins: &[&dyn PluginRecords],
        host: &str,
    ) {
        for zone in &self.0 {
            zone.offer(page, plugins, host);
        }
    }
}

impl ListedZone<'_> {
    /// Returns a key that is equal for zones with the same apex and content.
    fn identity(&self) -> (Name, u64, u64) {
        (
            self.own.apex().clone(),
            self.own.digest(),
            self.served.digest(),
        )
    }

    /// Passes the zone's records that match its filter to `page`.
    fn offer(&self, page: &mut RecordPageBuilder<'_>, plugins: &[&dyn PluginRecords], host: &str) {
        let filter = page.filter;
        let owner = RecordProvenance {
            kind: ZONE.word.to_owned(),
            name: Some(display_name(self.own.apex())),
            file: self.written.clone(),
            host: host.to_owned(),
            here: true,
            ..RecordProvenance::default()
        };
        let text = filter
            .text
            .as_deref()
            .filter(|text| !contains_search(&owner.phrase().to_lowercase(), text));
        for (name, set) in self.wanted_rrsets(page) {
            let rtype = set.rtype();
            if filter.is_forward_only && is_reverse(name.as_wire())
                || filter
                    .rtype
                    .as_ref()
                    .is_some_and(|it| *it != rtype.to_string())
            {
                continue;
            }
            let is_dynamic = |block: &&ActiveServerBlock| {
                plugins
                    .iter()
                    .any(|plugin| plugin.replaces_apex_rrset(block, &name, rtype))
            };
            if name == *self.own.apex() && self.blocks.iter().any(is_dynamic) {
                continue;
            }
            let (set, is_replaced) = self.listed_rrset(&name, set);
            // Most records are not on the page, and need no state.
            let reason = LazyCell::new(|| {
                if is_replaced {
                    Some(UnservedRecordReason::EarlierStage)
                } else {
                    hidden::of_zone_record(&self.blocks, self.own.apex(), &name, rtype)
                }
            });
            let state = || RecordState::from_reason(reason.as_ref());
            if filter
                .state
                .as_ref()
                .is_some_and(|wanted| *wanted != state())
            {
                continue;
            }
            let text = text.filter(|text| !contains_search(&name.to_string(), text));
            let has_text = |rdata: &&[u8]| {
                text.is_none_or(|text| {
                    contains_search(&value_text(rtype, rdata).to_lowercase(), text)
                })
            };
            let taken = || set.rdata().filter(has_text);
            let row = |rdata| RecordItem {
                name: name.to_string(),
                rtype: rtype.to_string(),
                value: value_text(rtype, rdata),
                ttl: set.ttl(),
                stage: self.plugin.to_owned(),
                state: state(),
                reason: reason.clone(),
                owner: owner.clone(),
            };
            page.offer(name.as_wire(), taken().count(), || {
                taken().map(row).collect()
            });
        }
    }

    /// Iterates over the zone's own RRsets, or over those on the page if its names are known.
    fn wanted_rrsets<'z>(
        &'z self,
        page: &RecordPageBuilder<'_>,
    ) -> Box<dyn Iterator<Item = (Name, RrsetRef<'z>)> + 'z> {
        let Some(names) = page.names_within(self.own.apex()) else {
            return Box::new(self.own.rrsets());
        };
        let rrsets: Vec<_> = names
            .into_iter()
            .flat_map(|name| self.own.rrsets_at(name).map(|set| (name.clone(), set)))
            .collect();
        Box::new(rrsets.into_iter())
    }

    /// Returns one of the zone's own RRsets as it should be listed, and whether records from an
    /// earlier directive have replaced it.
    fn listed_rrset<'z>(&'z self, name: &Name, set: RrsetRef<'z>) -> (RrsetRef<'z>, bool) {
        match self.served.rrset(name, set.rtype()) {
            // List the SOA with the serial that is actually served.
            Some(served) if set.rtype() == Rtype::SOA => (served, false),
            Some(served) => (set, !served.rdata().eq(set.rdata())),
            None => (set, true),
        }
    }
}
