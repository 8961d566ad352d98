//! The outputs of the inventory.

use std::collections::BTreeSet;
use std::sync::Arc;

use portolan_proto::Name;
use portolan_table::{DesiredRecord, RecordRow, RecordSource, SourceRecordsUpdate, TableLayerId};

use super::ContainerInventory;
use crate::config::DockerConfig;
use crate::engine::mirror::ContainerInspectRequest;
use crate::facts::WorkloadKind;
use crate::naming::names::PackedNames;
use crate::verdict::Verdict;

/// The work that the caller must carry out after the inventory has handled an input.
#[derive(Debug, Default)]
pub(crate) struct ContainerInventoryActions {
    /// Changes to apply to the record table.
    pub(crate) changes: Vec<SourceRecordsUpdate>,
    /// The records to publish to external DNS servers, by source. An empty list withdraws a
    /// source's records.
    pub(crate) desired: Vec<(RecordSource, Vec<DesiredRecord>)>,
    /// The names that containers without rows ask for.
    pub(crate) expected: Vec<(TableLayerId, Name)>,
    pub(crate) inspect: Vec<ContainerInspectRequest>,
    pub(crate) notices: Vec<NameChangeNotice>,
    /// Whether to fetch the container list as soon as possible.
    pub(crate) relist: bool,
    /// Whether to fetch the list of services as soon as possible.
    pub(crate) relist_services: bool,
    /// Whether a list has shown a running container that no event had announced.
    pub(crate) has_missed_start: bool,
    /// Whether a snapshot may now differ.
    pub(crate) has_changed: bool,
}

/// A change in the names of a container or service that is worth a log line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NameChangeNotice {
    pub(crate) kind: WorkloadKind,
    pub(crate) name: Arc<str>,
    pub(crate) hostnames: PackedNames,
    /// Whether the names are served from now on, rather than no longer.
    pub(crate) has_started: bool,
    /// Whether the container had already exited, so that its names are not logged as a start.
    pub(crate) has_exited: bool,
}

impl ContainerInventoryActions {
    /// Adds what turns the rows of one verdict into those of the `next`. Returns whether rows differ.
    pub(super) fn add_difference(
        &mut self,
        before: &Verdict,
        next: &Verdict,
        config: &DockerConfig,
    ) -> bool {
        let old = before.updates(config);
        let new = next.updates(config);
        let count = self.changes.len();
        for (_, update) in &old {
            if !new
                .iter()
                .any(|(_, other)| (other.layer, &other.source) == (update.layer, &update.source))
            {
                self.changes.push(SourceRecordsUpdate {
                    rows: Vec::new(),
                    source: update.source.clone(),
                    ..*update
                });
            }
        }
        // Health checks and the report about missing addresses learn of containers from their changes.
        let check = |verdict: &Verdict| {
            verdict
                .records
                .as_ref()
                .and_then(|records| records.check().cloned())
        };
        let is_new_check = check(before) != check(next);
        let differing = new.into_iter().filter(|update| {
            is_new_check
                || !old.contains(update)
                || update.1.rows.iter().any(RecordRow::is_placeholder)
        });
        self.changes.extend(differing.map(|(_, update)| update));

        if next.served.is_none() && before.records != next.records {
            let names = next
                .records
                .iter()
                .flat_map(|records| records.names().iter());
            self.expected.extend(names.map(|name| (config.layer, name)));
        }
        let mut old = before.desired(config);
        let new = next.desired(config);
        if before.name != next.name && !std::mem::take(&mut old).is_empty() {
            self.desired.push((before.source(config), Vec::new()));
        }
        if old != new {
            self.desired.push((next.source(config), new));
        }

        let names = |verdict: &Verdict| {
            verdict
                .own_rows()
                .map(|(records, _)| records.names().clone())
        };
        let notice = match (names(before), names(next)) {
            (Some(old), None) => Some((old, false)),
            (None, Some(new)) => Some((new, true)),
            (Some(old), Some(new)) if next.kind == WorkloadKind::Service && old != new => {
                Some((new, true))
            }
            _ => None,
        };
        if let Some((hostnames, has_started)) = notice.filter(|(names, _)| names.len() > 0) {
            self.notices.push(NameChangeNotice {
                kind: next.kind,
                name: Arc::clone(&next.name),
                hostnames,
                has_started,
                has_exited: next.has_exited(),
            });
        }
        self.changes.len() > count
    }
}

impl ContainerInventory {
    /// Drops the notices that should not be logged. A DNS name is reported as stopped only if no
    /// container of this engine still has it, so a replaced container produces no stop notice.
    pub(crate) fn filter_notices(
        &self,
        mut notices: Vec<NameChangeNotice>,
    ) -> Vec<NameChangeNotice> {
        let mut gone: BTreeSet<Name> = notices
            .iter()
            .filter(|notice| !notice.has_started)
            .flat_map(|notice| notice.hostnames.iter())
            .collect();
        if gone.is_empty() {
            return notices;
        }
        for (records, _) in self
            .verdicts
            .values()
            .filter_map(|verdict| verdict.own_rows())
        {
            for name in records.names().wires() {
                gone.remove(name);
            }
        }
        notices.retain_mut(|notice| {
            let left: Vec<_> = notice
                .hostnames
                .iter()
                .filter(|name| notice.has_started || gone.contains(name))
                .collect();
            notice.hostnames = PackedNames::new(&left);
            notice.hostnames.len() > 0
        });
        notices
    }
}
