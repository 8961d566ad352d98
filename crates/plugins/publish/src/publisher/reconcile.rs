//! Reconciliation of one zone: listing, planning and applying the changes.

use std::collections::BTreeSet;
use std::time::Duration;

use portolan_proto::Name;
use portolan_table::DesiredRecord;
use tokio::time::Instant;

use super::public::before_changes;
use super::{ManagedZone, Publisher, ZoneSyncResult};
use crate::error::PublishError;
use crate::plan::{
    NameChangeKind, NamePublishStatusKind, NameSkipReason, ZoneChangePlan, keep_pointers, plan,
};
use crate::provider::{ApplyChangesResult, DnsProvider, FallbackNameLookups, RecordChangeOutcome};

/// Maximum number of times that one synchronization lists a zone that another writer keeps
/// changing.
const MAX_ROUNDS: usize = 3;

/// Maximum number of changed names that are logged per batch.
const MAX_LOGGED: usize = 100;

impl<P: DnsProvider> Publisher<P> {
    /// Brings a zone in line with the `desired` records. `waiting` lists the names, in any zone,
    /// that have no address yet. While there is a `missing_source`, names are only created.
    pub(super) async fn reconcile(
        &mut self,
        zone: &mut ManagedZone,
        desired: &[&DesiredRecord],
        waiting: &BTreeSet<&Name>,
        missing_source: Option<&str>,
    ) -> Result<ZoneSyncResult, PublishError> {
        let mut cycle = ZoneSyncResult::default();
        for _ in 0..MAX_ROUNDS {
            let names = desired
                .iter()
                .map(|record| &record.name)
                .filter(|name| name.is_within(&zone.apex))
                .chain(&zone.owned_names)
                .collect();
            let lookups = FallbackNameLookups {
                names,
                settings: Some(&self.config.plan),
            };
            let content = self.provider.list(&zone.apex, &lookups).await?;
            drop(lookups);
            if self.is_withdrawing && !self.provider.finds_all(&zone.apex) {
                return Err(PublishError::Unlisted);
            }

            let begin = Instant::now();
            let mut planned = plan(desired.iter().copied(), &*content, &self.config.plan);
            let planning = begin.elapsed();
            drop(content);
            self.provider.adjust(&zone.apex, &mut planned).await?;
            if let Some(source) = missing_source {
                cycle.put_off = planned.keep_only_creations(source);
            }
            self.skip_unsafe_deletions(&mut planned);
            self.report_public_records(&zone.apex, desired, &|name| before_changes(&planned, name));
            keep_pointers(&mut planned, waiting);
            zone.is_known |= planned.owned > 0;
            zone.owned_names = std::mem::take(&mut planned.owned_names);
            // A change may be applied even if its response is lost.
            let written = planned
                .changes
                .iter()
                .filter(|change| change.op() != NameChangeKind::Delete)
                .map(|change| change.name.clone());
            zone.owned_names.extend(written);

            let now = Instant::now();
            cycle.next = zone.history.linger(&mut planned, self.config.linger, now);
            zone.history.skip_futile_changes(&mut planned, now);
            planned.hold_mass_deletion(self.config.plan.max_delete, &zone.confirmed);
            zone.held = planned
                .skipped
                .iter()
                .filter(|(_, kept)| kept.state == NamePublishStatusKind::Held)
                .map(|(name, _)| name.clone())
                .collect();
            cycle.claimable = std::mem::take(&mut planned.claimable);
            if self.config.dry_run {
                self.log_dry_run(zone, &planned);
                cycle.skipped = planned.skipped;
                return Ok(cycle);
            }

            let is_outdated = self.apply_plan(zone, &mut planned, planning).await?;
            cycle.skipped = planned.skipped;
            cycle.next = cycle
                .next
                .into_iter()
                .chain(zone.history.next_retry(now))
                .min();
            if !is_outdated {
                break;
            }
        }
        zone.confirmed.clear();
        Ok(cycle)
    }

    /// Applies the planned changes and records their outcomes. Returns `true` if the zone has
    /// changed since it was listed.
    async fn apply_plan(
        &mut self,
        zone: &mut ManagedZone,
        planned: &mut ZoneChangePlan,
        planning: Duration,
    ) -> Result<bool, PublishError> {
        if planned.changes.is_empty() {
            return Ok(false);
        }
        let publisher = self.config.name.clone();
        let count = |op| planned.changes.iter().filter(|it| it.op() == op).count();
        tracing::info!(
            plugin = "publish",
            publisher = &*publisher,
            zone = %zone.apex,
            create = count(NameChangeKind::Create),
            update = count(NameChangeKind::Update),
            delete = count(NameChangeKind::Delete),
            plan_seconds = planning.as_secs_f64(),
            "reconcile: planned changes"
        );

        let mut changes = std::mem::take(&mut planned.changes);
        if zone.schedule.failures() > 0 {
            // A name that makes the provider fail must not block those after it in every cycle.
            let start = rand::random_range(0..changes.len());
            changes.rotate_left(start);
        }
        let ApplyChangesResult { outcomes, failure } = self
            .provider
            .apply(&zone.apex, &changes, zone.is_known)
            .await;
        for change in changes.iter().skip(outcomes.len()) {
            zone.history.forget(&change.name);
            self.families.count_change(&publisher, change.op(), false);
        }

        let now = Instant::now();
        let mut made = Vec::new();
        let mut is_outdated = false;
        for (change, outcome) in changes.iter().zip(outcomes) {
            let is_made = outcome == RecordChangeOutcome::Done;
            self.families.count_change(&publisher, change.op(), is_made);
            let refusal = |answer: &str| {
                let why = format!("the server refuses its change ({answer})");
                (NamePublishStatusKind::Refused, why)
            };
            let (state, why) = match outcome {
                RecordChangeOutcome::Done => {
                    if made.len() < MAX_LOGGED {
                        self.log_applied(&zone.apex, change);
                    }
                    made.push(&change.name);
                    zone.is_known = true;
                    zone.history.record_applied(change, now);
                    self.note_written(change);
                    continue;
                }
                RecordChangeOutcome::Outdated => {
                    is_outdated = true;
                    let why = "the server has a record at this name that it did not list";
                    (NamePublishStatusKind::Manual, why.to_owned())
                }
                RecordChangeOutcome::Refused(answer) => {
                    zone.history.record_refused(change, answer.clone(), now);
                    refusal(&answer)
                }
                RecordChangeOutcome::Error(answer) => {
                    let timing = self.config.timing;
                    zone.history
                        .record_failed(change, answer.clone(), timing, now);
                    refusal(&answer)
                }
            };
            planned
                .skipped
                .insert(change.name.clone(), NameSkipReason { state, why });
        }

        (self.on_change)(&zone.apex, &made);
        let changes = made.len();
        if changes > 0 {
            tracing::info!(
                plugin = "publish",
                publisher = &*publisher,
                zone = %zone.apex,
                changes,
                "reconcile: changes applied"
            );
        }
        failure.map_or(Ok(is_outdated), Err)
    }
}
