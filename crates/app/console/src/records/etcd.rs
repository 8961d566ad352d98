//! Adds the records of `etcd` directives to the list of all records.

use std::cell::LazyCell;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use portolan_etcd::directive::PLUGIN;
use portolan_etcd::{EtcdRecord, RunningEtcd};
use portolan_table::is_reverse;
use portolan_zone::value_text;

use super::filter::{RecordFilter, RecordPageBuilder};
use super::hidden;
use crate::active::ActiveConfigSnapshot;
use crate::active::block::ActiveServerBlock;
use crate::api::{RecordItem, RecordProvenance};
use crate::status::etcd::statuses;

/// Returns a hash that changes whenever a key changes.
pub(super) fn digest(layout: &ActiveConfigSnapshot) -> u64 {
    let mut hasher = DefaultHasher::new();
    for status in statuses(layout) {
        (status.revision, status.keys).hash(&mut hasher);
    }
    hasher.finish()
}

/// Passes the records that match `filter` to the page builder. `host` is the name of this host.
pub(super) fn offer(
    layout: &ActiveConfigSnapshot,
    page: &mut RecordPageBuilder<'_>,
    filter: &RecordFilter,
    host: &str,
) {
    for (etcd, blocks) in distinct_directives(layout) {
        etcd.for_each_record(|record| {
            if !matches(filter, &record) {
                return;
            }
            // Most records are not on the page, and need no state.
            let reason = LazyCell::new(|| hidden::of_etcd_record(&blocks, etcd, &record));
            let state = || if reason.is_some() { "hidden" } else { "served" };
            let is_wanted = filter.state.as_ref().is_none_or(|it| it == state());
            page.offer(record.name.as_wire(), is_wanted.into(), || {
                vec![RecordItem {
                    name: record.name.to_string(),
                    rtype: record.rtype.to_string(),
                    value: value_text(record.rtype, record.rdata),
                    ttl: record.ttl,
                    stage: PLUGIN.to_owned(),
                    state: state().to_owned(),
                    reason: reason.map(str::to_owned),
                    owner: RecordProvenance {
                        kind: PLUGIN.to_owned(),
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
        for etcd in &block.etcd {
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
        record.name.to_string().contains(text)
            || record.key.to_lowercase().contains(text)
            || value_text(record.rtype, record.rdata)
                .to_lowercase()
                .contains(text)
    };
    !(filter.is_forward_only && is_reverse(record.name.as_wire()))
        && filter
            .rtype
            .as_ref()
            .is_none_or(|it| *it == record.rtype.to_string())
        && filter.text.as_deref().is_none_or(has_text)
}
