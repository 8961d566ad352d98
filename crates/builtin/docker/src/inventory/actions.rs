//! The outputs of the inventory.

use std::collections::BTreeSet;
use std::sync::Arc;

use portolan_proto::Name;
use portolan_table::{
    DesiredRecord, LoadState, RecordRow, RecordSource, SourceRecordsUpdate, TableLayerId,
};

use super::{ContainerInventory, holders_of};
use crate::config::DockerConfig;
use crate::engine::mirror::ContainerInspectRequest;
use crate::facts::WorkloadKind;
use crate::naming::labels::HealthCheckLabel;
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
    /// The progress to announce once queries see the changes, if it is news.
    pub(crate) reached: LoadState,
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
        let count = self.changes.len();
        self.add_row_changes(before, next, config);
        self.add_expected_names(before, next, config);
        self.add_desired_changes(before, next, config);
        self.notices.extend(NameChangeNotice::between(before, next));
        self.changes.len() > count
    }

    /// Adds the updates for the table: first those that remove rows, then those with new rows.
    fn add_row_changes(&mut self, before: &Verdict, next: &Verdict, config: &DockerConfig) {
        let old = before.updates(config);
        let new = next.updates(config);

        for update in &old {
            let is_replaced = new
                .iter()
                .any(|other| other.layer == update.layer && other.source == update.source);
            if !is_replaced {
                self.changes.push(SourceRecordsUpdate {
                    rows: Vec::new(),
                    source: update.source.clone(),
                    ..*update
                });
            }
        }

        // Health checks and the report about missing addresses learn of containers from their changes.
        let is_new_check = health_check_of(before) != health_check_of(next);
        // Updates compare equal even if the state of their item differs.
        let is_new_state = before.item_state() != next.item_state();
        for update in new {
            let is_unchanged = old.contains(&update);
            let lacks_address = update.rows.iter().any(RecordRow::is_placeholder);
            if !is_unchanged || is_new_check || is_new_state || lacks_address {
                self.changes.push(update);
            }
        }
    }

    /// Adds the names of a container without rows, if it has changed what it asks for.
    fn add_expected_names(&mut self, before: &Verdict, next: &Verdict, config: &DockerConfig) {
        if next.served.is_some() || before.records == next.records {
            return;
        }
        let names = next
            .records
            .iter()
            .flat_map(|records| records.names().iter());
        self.expected.extend(names.map(|name| (config.layer, name)));
    }

    /// Adds the changes for publishers. A renamed container is a new source, so the old one withdraws
    /// its records.
    fn add_desired_changes(&mut self, before: &Verdict, next: &Verdict, config: &DockerConfig) {
        let mut old = before.desired(config);
        let new = next.desired(config);
        if before.name != next.name && !old.is_empty() {
            self.desired.push((before.source(config), Vec::new()));
            old.clear();
        }
        if old != new {
            self.desired.push((next.source(config), new));
        }
    }
}

impl NameChangeNotice {
    /// Returns a notice if names are newly or no longer served, or if a service has changed its names.
    fn between(before: &Verdict, next: &Verdict) -> Option<Self> {
        let (hostnames, has_started) = match (served_names_of(before), served_names_of(next)) {
            (Some(old), None) => (old, false),
            (None, Some(new)) => (new, true),
            (Some(old), Some(new)) if next.kind == WorkloadKind::Service && old != new => {
                (new, true)
            }
            _ => return None,
        };
        if hostnames.len() == 0 {
            return None;
        }

        Some(Self {
            kind: next.kind,
            name: Arc::clone(&next.name),
            hostnames: hostnames.clone(),
            has_started,
            has_exited: next.has_exited(),
        })
    }
}

impl ContainerInventory {
    /// Drops the notices that should not be logged. A DNS name is reported as stopped only if no
    /// container of this engine still has it, so a replaced container produces no stop notice.
    pub(crate) fn filter_notices(
        &self,
        mut notices: Vec<NameChangeNotice>,
    ) -> Vec<NameChangeNotice> {
        let mut withdrawn_names: BTreeSet<Name> = notices
            .iter()
            .filter(|notice| !notice.has_started)
            .flat_map(|notice| notice.hostnames.iter())
            .collect();
        if withdrawn_names.is_empty() {
            return notices;
        }

        // A name that another container still has is not withdrawn.
        withdrawn_names.retain(|name| {
            !holders_of(name, &self.by_name, &self.verdicts)
                .filter_map(Verdict::own_rows)
                .any(|(records, _)| records.names().contains(name))
        });
        notices.retain_mut(|notice| {
            let logged: Vec<_> = notice
                .hostnames
                .iter()
                .filter(|name| notice.has_started || withdrawn_names.contains(name))
                .collect();
            notice.hostnames = PackedNames::new(&logged);
            notice.hostnames.len() > 0
        });
        notices
    }
}

fn health_check_of(verdict: &Verdict) -> Option<&HealthCheckLabel> {
    verdict.records.as_ref()?.check()
}

fn served_names_of(verdict: &Verdict) -> Option<&PackedNames> {
    let (records, _) = verdict.own_rows()?;
    Some(records.names())
}
