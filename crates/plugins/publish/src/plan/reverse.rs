//! PTR records for the published addresses.

use std::collections::BTreeSet;
use std::net::IpAddr;

use portolan_proto::{Name, Rdata, Rtype};
use portolan_table::{DesiredRecord, DesiredRecordsBySource};

use super::{
    NameChangeKind, NamePublishStatusKind, NameSkipReason, PublishPlanSettings, ZoneChangePlan,
};

/// Adds a desired PTR record for each published address, if the settings allow publishing PTR
/// records and the reverse name is in one of the `zones`.
pub(crate) fn add_pointers(
    wanted: &mut DesiredRecordsBySource,
    zones: &[Name],
    settings: &PublishPlanSettings,
) {
    if !settings.types.contains(&Rtype::PTR) {
        return;
    }
    let reverse = |value: &Rdata| {
        let address = match value {
            Rdata::A(v4) => IpAddr::V4(*v4),
            Rdata::Aaaa(v6) => IpAddr::V6(*v6),
            Rdata::Cname(_) | Rdata::Ptr(_) => return None,
        };
        let name = Name::reverse(address);
        (settings.networks.allows(address) && zones.iter().any(|zone| name.is_within(zone)))
            .then_some(name)
    };
    for records in wanted.values_mut() {
        let pointers = records
            .iter()
            .filter(|record| !record.name.is_wildcard() && settings.scope.contains(&record.name))
            .flat_map(|record| {
                record
                    .data
                    .iter()
                    .filter_map(reverse)
                    .map(|name| DesiredRecord {
                        name,
                        data: vec![Rdata::Ptr(record.name.clone())],
                        ..record.clone()
                    })
            });
        *records = records.iter().cloned().chain(pointers).collect();
    }
}

/// Returns the names desired for `publisher` that have no address yet.
pub(crate) fn waiting_names<'w>(
    wanted: &'w DesiredRecordsBySource,
    publisher: &str,
) -> BTreeSet<&'w Name> {
    let all = wanted
        .values()
        .flat_map(|records| records.iter())
        .filter(|record| record.is_for(publisher));
    let mut names: BTreeSet<&Name> = all
        .clone()
        .filter(|record| record.data.is_empty())
        .map(|record| &record.name)
        .collect();
    for record in all.filter(|record| !record.data.is_empty()) {
        names.remove(&record.name);
    }
    names
}

/// Skips the deletion of PTR records that point to `waiting` names, since their address records are
/// kept too.
pub(crate) fn keep_pointers(plan: &mut ZoneChangePlan, waiting: &BTreeSet<&Name>) {
    plan.skip_changes(|change| {
        if change.op() != NameChangeKind::Delete {
            return None;
        }
        let is_waiting = change
            .values()
            .flat_map(|(_, set)| &set.data)
            .any(|value| matches!(value, Rdata::Ptr(name) if waiting.contains(name)));
        is_waiting.then(|| NameSkipReason {
            state: NamePublishStatusKind::Waiting,
            why: "the name that it points to has no address yet".to_owned(),
        })
    });
}
