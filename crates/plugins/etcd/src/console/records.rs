//! Adds the records of `etcd` directives to the list of all records.

use std::cell::LazyCell;

use portolan_corefile::source::LocalDataKind;
use portolan_inspection::items::kinds::ETCD_KEY;
use portolan_inspection::items::{RecordState, UnservedRecordReason};
use portolan_inspection::records::filter::{RecordFilter, RecordPageBuilder};
use portolan_inspection::records::hidden::{combined, for_any_query};
use portolan_inspection::text::search::contains_search;
use portolan_inspection::{ActiveConfigSnapshot, ActiveServerBlock, RecordItem, RecordProvenance};
use portolan_proto::{Name, is_reverse};
use portolan_zone::value_text;

use crate::directive::PLUGIN;
use crate::{EtcdRecord, RunningEtcd};

/// Passes the records that match its filter to `page`. `host` is the name of this host.
pub(super) fn offer(layout: &ActiveConfigSnapshot, page: &mut RecordPageBuilder<'_>, host: &str) {
    let filter = page.filter;
    let names = page.names_within(&Name::root());
    for (etcd, blocks) in distinct_directives(layout) {
        etcd.for_each_record(names.as_deref(), |record| {
            if !matches(filter, &record) {
                return;
            }
            // Most records are not on the page, and need no state.
            let reason = LazyCell::new(|| hidden_reason(&blocks, etcd, &record));
            let state = || RecordState::from_reason(reason.as_ref());
            let is_wanted = filter
                .state
                .as_ref()
                .is_none_or(|wanted| *wanted == state());
            page.offer(record.name.as_wire(), is_wanted.into(), || {
                vec![RecordItem {
                    name: record.name.to_string(),
                    rtype: record.rtype.to_string(),
                    value: value_text(record.rtype, record.rdata),
                    ttl: record.ttl,
                    stage: PLUGIN.to_owned(),
                    state: state(),
                    reason: reason.clone(),
                    owner: RecordProvenance {
                        kind: ETCD_KEY.word.to_owned(),
                        name: Some(record.key.to_owned()),
                        host: host.to_owned(),
                        here: true,
                        ..RecordProvenance::default()
                    },
                }]
            });
        });
    }
}

/// Returns each directive with the blocks that contain it or an equal one.
fn distinct_directives(
    layout: &ActiveConfigSnapshot,
) -> Vec<(&RunningEtcd, Vec<&ActiveServerBlock>)> {
    let mut distinct: Vec<(&RunningEtcd, Vec<&ActiveServerBlock>)> = Vec::new();
    for block in &layout.blocks {
        for etcd in block.states.get::<RunningEtcd>() {
            match distinct
                .iter_mut()
                .find(|(it, _)| it.directive() == etcd.directive())
            {
                Some((_, blocks)) => blocks.push(block),
                None => distinct.push((etcd, vec![block])),
            }
        }
    }
    distinct
}

/// Returns whether a record matches the parts of `filter` that do not depend on its state.
fn matches(filter: &RecordFilter, record: &EtcdRecord<'_>) -> bool {
    let has_text = |text: &str| {
        contains_search(&record.name.to_string(), text)
            || contains_search(&record.key.to_lowercase(), text)
            || contains_search(&value_text(record.rtype, record.rdata).to_lowercase(), text)
    };
    !(filter.is_forward_only && is_reverse(record.name.as_wire()))
        && filter
            .rtype
            .as_ref()
            .is_none_or(|it| *it == record.rtype.to_string())
        && filter.text.as_deref().is_none_or(has_text)
}

/// Returns why none of `blocks` answers with a record from the given `etcd` directive.
fn hidden_reason(
    blocks: &[&ActiveServerBlock],
    etcd: &RunningEtcd,
    record: &EtcdRecord<'_>,
) -> Option<UnservedRecordReason> {
    let EtcdRecord { name, rtype, .. } = *record;
    combined(blocks.iter().map(|block| {
        for_any_query(block, name, rtype, |qname| {
            let running = block.running()?;
            if running.intercepts(qname, rtype) {
                return Some(UnservedRecordReason::EarlierStage);
            }
            if !etcd.directive().is_exact {
                // The zone of an `exact` directive answers under this plugin's name too.
                let is_in_plugin_zone = block
                    .zones
                    .enclosing(qname)
                    .is_some_and(|zone| zone.kind == LocalDataKind::ZonePlugin);
                let is_served = !is_in_plugin_zone
                    && running.answering_zone_directive(qname, rtype) == Some(PLUGIN);
                return (!is_served).then_some(UnservedRecordReason::EarlierStage);
            }
            let Ok(zone) = block.zones.enclosing(name)?.content else {
                return Some(UnservedRecordReason::ZoneMissing);
            };
            let set = zone.rrset(name, rtype);
            let is_served = set.is_some_and(|set| set.rdata().any(|it| it == record.rdata));
            (!is_served).then_some(UnservedRecordReason::ZoneData)
        })
    }))
}
