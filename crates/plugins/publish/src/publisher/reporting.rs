//! A publisher's output: log lines, reports and gauges.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use portolan_metrics::gauge_value;
use portolan_proto::{Name, Rdata};
use portolan_runtime::clock::wall_time;
use portolan_table::{DesiredRecord, DesiredRecordsBySource, PublishPrecedence, RecordPriority};

use super::diff::{RrsetDiff, diffs};
use super::{ManagedZone, Publisher, ZoneSyncResult};
use crate::plan::{
    NameChange, NameChangeKind, NamePublishStatusKind, NameSkipReason, PublishedRrset,
    ZoneChangePlan,
};
use crate::provider::DnsProvider;
use crate::report::problems::PublishRequestLevel;
use crate::report::{NamePublishStatus, NamePublishStatusList, problems};

impl<P: DnsProvider> Publisher<P> {
    /// Makes a zone's current report available to the console and the API.
    pub(super) fn store_report(&self, zone: &ManagedZone) {
        let key = (Arc::from(self.config.name.as_str()), zone.apex.clone());
        self.reports.put(key, Arc::clone(&zone.report));
    }

    /// Logs a change that was applied.
    pub(super) fn log_applied(&self, zone: &Name, change: &NameChange) {
        let targets: Vec<String> = change.values().flat_map(|(_, set)| set.texts()).collect();
        let old_targets: Vec<String> = change
            .parts
            .iter()
            .filter_map(|part| part.before.as_ref())
            .flat_map(PublishedRrset::texts)
            .collect();
        let op = change.op();
        tracing::info!(
            plugin = "publish",
            publisher = &*self.config.name,
            %zone,
            name = %change.name,
            %op,
            targets = targets.join(" "),
            old_targets = (op == NameChangeKind::Update).then(|| old_targets.join(" ")),
            "published name changed"
        );
    }

    /// Logs the changes that a dry run would make, unless they equal those logged last.
    pub(super) fn log_dry_run(&self, zone: &mut ManagedZone, planned: &ZoneChangePlan) {
        if zone.dry_run_changes == planned.changes {
            return;
        }
        let publisher = &*self.config.name;
        for change in &planned.changes {
            for diff in diffs(change, &self.config.plan) {
                let RrsetDiff {
                    op,
                    rtype,
                    targets,
                    old,
                    new,
                    changes,
                } = diff;
                let rtype = rtype.to_string();
                tracing::info!(
                    plugin = "publish",
                    publisher,
                    zone = %zone.apex,
                    name = %change.name,
                    "type" = rtype,
                    targets,
                    changes,
                    old,
                    new,
                    "dry-run: would {op}"
                );
            }
        }
        zone.dry_run_changes.clone_from(&planned.changes);
    }

    /// Builds the report entry of each name, and logs a skipped name when its state changes.
    pub(super) fn name_statuses(
        &self,
        zone: &ManagedZone,
        wanted: &DesiredRecordsBySource,
        desired: &[&DesiredRecord],
        ZoneSyncResult {
            skipped,
            claimable,
            put_off,
            ..
        }: &ZoneSyncResult,
    ) -> NamePublishStatusList {
        let mut names: Vec<&Name> = desired
            .iter()
            .map(|record| &record.name)
            .chain(skipped.keys())
            .collect();
        names.sort_unstable();
        names.dedup();
        let mut entries = Vec::with_capacity(names.len());
        let sources = sources(&names, wanted);
        let mixed = mixed_names(desired);
        let demands = demands(desired, skipped);
        for (name, sources) in names.into_iter().zip(sources) {
            let (state, why) = match skipped.get(name) {
                Some(skipped) => (skipped.state, skipped.why.clone()),
                None => (NamePublishStatusKind::Published, String::new()),
            };
            let before = zone
                .report
                .names
                .get(name)
                .filter(|entry| entry.state == state);
            let demand = demands
                .get(name)
                .copied()
                .unwrap_or(PublishRequestLevel::None);
            let scope = &self.config.plan.scope;
            let is_claimable = claimable.contains(name);
            let remedy = if is_claimable {
                Some(problems::takeover_remedy(name, state).into())
            } else if put_off.contains(name) {
                // The incomplete source has a problem of its own.
                None
            } else {
                problems::remedy(name, (state, &why), demand, scope).map(Cow::from)
            };
            if before.is_none() && state != NamePublishStatusKind::Published {
                self.log_left_alone(&zone.apex, name, (state, &why), remedy.as_deref());
            }
            let loses_alias = state == NamePublishStatusKind::Published && mixed.contains(name);
            let entry = NamePublishStatus {
                state,
                why,
                since: before.map_or_else(wall_time, |entry| entry.since),
                sources,
                remedy: remedy.or_else(|| loses_alias.then_some(problems::MIXED_REMEDY.into())),
                is_claimable,
            };
            if mixed.contains(name) && before.is_none_or(|it| it.sources != entry.sources) {
                tracing::warn!(
                    plugin = "publish",
                    publisher = &*self.config.name,
                    zone = %zone.apex,
                    %name,
                    problem = problems::NOT_PUBLISHED.code,
                    hint = problems::MIXED_REMEDY,
                    "a name is wanted with addresses and as an alias: addresses come first"
                );
            }
            entries.push((name.clone(), entry));
        }
        NamePublishStatusList(entries)
    }

    fn log_left_alone(
        &self,
        zone: &Name,
        name: &Name,
        (state, why): (NamePublishStatusKind, &str),
        remedy: Option<&str>,
    ) {
        let publisher = &*self.config.name;
        let confirm = problems::confirm_remedy(publisher);
        let advice = match state {
            NamePublishStatusKind::Held => Some((problems::HELD.code, &*confirm)),
            NamePublishStatusKind::Contested => {
                Some((problems::CONTESTED.code, problems::CONTESTED_REMEDY))
            }
            _ => remedy.map(|remedy| (problems::NOT_PUBLISHED.code, remedy)),
        };
        let (problem, hint) = advice.unzip();
        tracing::warn!(
            plugin = "publish",
            publisher,
            %zone,
            %name,
            state = state.to_string(),
            problem,
            hint,
            "name left alone: {why}"
        );
    }

    /// Updates the publisher's Prometheus gauges from the status and the schedule of its zones.
    pub(super) fn gauge(&mut self) {
        let publisher = &*self.config.name;
        let names = || {
            self.zones
                .iter()
                .flat_map(|zone| zone.report.names.values())
        };
        for state in NamePublishStatusKind::ALL {
            let count = gauge_value(names().filter(|entry| entry.state == state).count());
            self.families
                .records
                .with_label_values(&[publisher, &state.to_string()])
                .set(count);
            if state == NamePublishStatusKind::Published {
                self.families
                    .legacy
                    .records
                    .add(count - self.legacy_gauge_share);
                self.legacy_gauge_share = count;
            }
        }

        self.families
            .active
            .with_label_values(&[publisher])
            .set(self.is_active().into());
        let failures = self
            .all_zones()
            .map(|zone| zone.schedule.failures())
            .max()
            .unwrap_or(0);
        self.families
            .failures
            .with_label_values(&[publisher])
            .set(failures.into());

        let oldest_success = self
            .zones
            .iter()
            .map(|zone| zone.report.success)
            .min()
            .flatten();
        if let Some(time) = oldest_success
            && let Ok(oldest) = time.duration_since(UNIX_EPOCH)
        {
            let seconds = gauge_value(oldest.as_secs());
            self.families
                .success
                .with_label_values(&[publisher])
                .set(seconds);
        } else {
            drop(self.families.success.remove_label_values(&[publisher]));
        }
    }
}

impl<P> Drop for Publisher<P> {
    fn drop(&mut self) {
        let publisher = &*self.config.name;
        self.reports.remove(&self.config.name);
        self.families.legacy.records.sub(self.legacy_gauge_share);
        // Remove the gauges, so that a publisher that no longer exists triggers no alerts.
        for state in NamePublishStatusKind::ALL {
            let labels = [publisher, &state.to_string()];
            drop(self.families.records.remove_label_values(&labels));
        }
        drop(self.families.active.remove_label_values(&[publisher]));
        drop(self.families.failures.remove_label_values(&[publisher]));
        drop(self.families.success.remove_label_values(&[publisher]));
    }
}

/// Returns the sources that want each of the sorted `names`. Names from the same single source
/// share one list.
fn sources(names: &[&Name], wanted: &DesiredRecordsBySource) -> Vec<Arc<Vec<String>>> {
    let empty = Arc::new(Vec::new());
    let mut all = vec![empty; names.len()];
    for (source, desired) in wanted {
        let alone = Arc::new(vec![source.to_string()]);
        for record in desired.iter() {
            match names
                .binary_search(&&record.name)
                .ok()
                .and_then(|index| all.get_mut(index))
            {
                Some(known) if known.is_empty() => *known = Arc::clone(&alone),
                Some(known) if known.last() != alone.last() => {
                    Arc::make_mut(known).extend_from_slice(&alone);
                }
                _ => {}
            }
        }
    }
    all
}

/// Determines for each skipped name whether its publication was requested explicitly, only as one
/// of all names, or not at all.
fn demands<'w>(
    desired: &[&'w DesiredRecord],
    skipped: &BTreeMap<Name, NameSkipReason>,
) -> BTreeMap<&'w Name, PublishRequestLevel> {
    let mut demands = BTreeMap::new();
    for record in desired.iter().filter(|record| {
        skipped.contains_key(&record.name) && record.priority != RecordPriority::Placeholder
    }) {
        let demand = demands
            .entry(&record.name)
            .or_insert(PublishRequestLevel::AllNames);
        if record.precedence == PublishPrecedence::Labelled {
            *demand = PublishRequestLevel::Explicit;
        }
    }
    demands
}

/// Returns the names that are desired both with addresses and as aliases.
fn mixed_names<'w>(desired: &[&'w DesiredRecord]) -> BTreeSet<&'w Name> {
    let names = |is_alias: bool| {
        let is_meant = move |value: &Rdata| matches!(value, Rdata::Cname(_)) == is_alias;
        desired
            .iter()
            .filter(move |record| record.data.iter().any(is_meant))
            .map(|record| &record.name)
    };
    let aliases: BTreeSet<&Name> = names(true).collect();
    names(false).filter(|name| aliases.contains(name)).collect()
}
