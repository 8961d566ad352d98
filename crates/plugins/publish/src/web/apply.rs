//! Applies changes in batches, so that a name that the provider refuses does not block other names.
//!
//! A webhook deletes all old records of a request before it creates the new ones, and stops at the
//! first error. Each name whose records are replaced therefore gets a request of its own, so that
//! one refused name cannot cost another its records. New names and deletions are sent in batches.

use std::time::Duration;

use portolan_proto::Name;
use tokio::time::Instant;

use super::listing::ProviderRecordMap;
use super::step::{
    RrsetWriteProgress, RrsetWriteStep, {self},
};
use super::{HttpProvider, ProviderApi, cloudflare, webhook};
use crate::error::PublishError;
use crate::plan::{NameChange, NameChangeKind, RecordOwnershipMode};
use crate::provider::RecordChangeOutcome;

/// The progress of writing one zone's planned changes to an HTTP provider, with the counts that
/// distinguish an outage from refused names.
#[derive(Default)]
pub(super) struct ZoneWriteProgress {
    /// The outcomes of the changes handled so far, in order.
    pub(super) outcomes: Vec<RecordChangeOutcome>,
    /// The zone's records as listed again after the webhook last refused a write, or `None` if it
    /// has refused none.
    relisted: Option<ProviderRecordMap>,
    /// Whether the provider has applied any write, even partly.
    has_written: bool,
    /// Whether a failed request has left changes at the webhook with no successful request since.
    /// Some webhooks activate changes only at the end of a successful request.
    is_uncommitted: bool,
    /// The number of consecutive names that were refused for the first time.
    refused: usize,
    /// The number of consecutive names whose old records could not be restored.
    lost: usize,
}

/// The number of consecutively refused names after which the rest wait for the next cycle.
const MAX_CONSECUTIVE_REFUSALS: usize = 16;

/// The number of consecutive names whose old records could not be restored, after which the webhook
/// is assumed to delete records but not create them.
const MAX_LOST: usize = 3;

/// The time for which the provider remembers a name whose write failed while other writes
/// succeeded.
const REJECTED_RETENTION: Duration = Duration::from_hours(2);

impl HttpProvider {
    /// Applies changes, and distinguishes a provider outage from the refusal of single names.
    ///
    /// A webhook responds with 500 in both cases. It is considered an outage if nothing was written
    /// and several names failed that are not already known to be rejected.
    pub(super) async fn apply_changes(
        &mut self,
        zone: &Name,
        changes: &[NameChange],
        run: &mut ZoneWriteProgress,
    ) -> Result<(), PublishError> {
        self.rejected
            .retain(|_, at| at.elapsed() < REJECTED_RETENTION);
        let result = self.change_in_batches(zone, changes, run).await;
        if let ProviderApi::Webhook(api) = &self.api
            && run.is_uncommitted
        {
            // OPNsense's webhook reloads the resolver only at the end of a successful request.
            let owner = &self.settings.owner;
            api.write(&mut self.client, &[], owner, false).await?;
        }
        let mut suspects = Vec::new();
        for (change, outcome) in changes.iter().zip(&run.outcomes) {
            let RecordChangeOutcome::Error(message) = outcome else {
                self.rejected.remove(&change.name);
                continue;
            };
            if run.has_written || self.rejected.contains_key(&change.name) {
                self.rejected.insert(change.name.clone(), Instant::now());
            } else {
                suspects.push(message.clone());
            }
        }
        if let [message, _, ..] = &*suspects {
            run.outcomes.clear();
            return Err(PublishError::Unwritable(message.clone()));
        }
        result
    }

    /// Applies changes in batches, bisecting a failed batch until each failing name is isolated.
    async fn change_in_batches(
        &mut self,
        zone: &Name,
        changes: &[NameChange],
        run: &mut ZoneWriteProgress,
    ) -> Result<(), PublishError> {
        let records = &self.memory.entry(zone.clone()).or_default().listed;
        let steps = changes
            .iter()
            .map(|it| (it, RrsetWriteStep::for_change(it, records, &self.settings)));
        let all: Vec<_> = steps.collect();
        let mut waiting = match self.api {
            ProviderApi::Cloudflare(_) => {
                step::batches(&all, cloudflare::MAX_OPERATIONS, |_, _| false)
            }
            ProviderApi::Gandi(_) => step::batches(&all, 0, |_, _| false),
            // A webhook deletes the old records of all names before it creates the first new one.
            ProviderApi::Webhook(_) => {
                step::batches(&all, webhook::MAX_OPERATIONS, |change, steps| {
                    step::replaces(steps) || self.rejected.contains_key(&change.name)
                })
            }
        };
        waiting.reverse();
        let mut full = None;
        while let Some(batch) = waiting.pop() {
            let is_new = batch
                .iter()
                .any(|(change, _)| change.op() == NameChangeKind::Create);
            let outcome = match full.clone() {
                Some(refusal) if is_new => refusal,
                _ => self.send_batch(zone, batch, run).await?,
            };
            if outcome != RecordChangeOutcome::Done && batch.len() > 1 {
                let (first, second) = batch.split_at(batch.len() / 2);
                waiting.extend([second, first]);
                continue;
            }
            if outcome != RecordChangeOutcome::Done
                && matches!(&self.api, ProviderApi::Cloudflare(api) if api.is_full)
            {
                // Trying each further name would use up the account's rate limit.
                full = Some(outcome.clone());
            }
            run.outcomes.extend(batch.iter().map(|_| outcome.clone()));
            match outcome {
                RecordChangeOutcome::Refused(message) | RecordChangeOutcome::Error(message)
                    if full.is_none() =>
                {
                    let is_known = batch
                        .iter()
                        .any(|(change, _)| self.rejected.contains_key(&change.name));
                    run.refused += usize::from(!is_known);
                    if (run.refused == MAX_CONSECUTIVE_REFUSALS || run.lost == MAX_LOST)
                        && !waiting.is_empty()
                    {
                        return Err(PublishError::RepeatedRejections(message));
                    }
                }
                _ => {
                    run.refused = 0;
                    run.lost = 0;
                }
            }
        }
        Ok(())
    }

    /// Sends one batch of changes to the provider, and notes what the next listing of the zone is
    /// expected to show.
    async fn send_batch(
        &mut self,
        zone: &Name,
        batch: &[(&NameChange, Vec<RrsetWriteStep>)],
        run: &mut ZoneWriteProgress,
    ) -> Result<RecordChangeOutcome, PublishError> {
        self.client.may_write()?;
        for (change, _) in batch {
            self.record_pending(zone, change);
        }
        let steps: Vec<RrsetWriteStep> = batch.iter().flat_map(|(_, it)| it).cloned().collect();
        let outcome = self.attempt(zone, &steps, batch.len() == 1, run).await?;
        if outcome != RecordChangeOutcome::Done {
            return Ok(outcome);
        }
        run.has_written |= !steps.is_empty();
        let memory = self.memory.entry(zone.clone()).or_default();
        for (change, _) in batch {
            memory.given.note(change);
            if self.settings.ownership == RecordOwnershipMode::Txt {
                memory.unlisted.note(change, true);
            }
        }
        for step in steps {
            if step.values.is_empty() {
                memory.listed.remove(&step.key)
            } else {
                memory.listed.insert(step.key, Vec::new())
            };
        }
        Ok(outcome)
    }

    /// Executes the RRset writes of a batch. A webhook that refuses them may have applied some, so
    /// the zone is listed again and further attempts use that listing. If the batch has a single
    /// name (`is_alone`), a refused write is rolled back.
    async fn attempt(
        &mut self,
        zone: &Name,
        steps: &[RrsetWriteStep],
        is_alone: bool,
        run: &mut ZoneWriteProgress,
    ) -> Result<RecordChangeOutcome, PublishError> {
        let outcome = match &run.relisted {
            None => self.write(zone, steps).await?,
            Some(records) if self.is_overtaken(steps, records) => {
                return Ok(RecordChangeOutcome::Outdated);
            }
            Some(records) => {
                let left: Vec<RrsetWriteStep> = steps
                    .iter()
                    .filter(|step| step.progress(records) != RrsetWriteProgress::Applied)
                    .map(|step| step.rebased(records))
                    .collect();
                let outcome = self.write(zone, &left).await?;
                run.is_uncommitted &= left.is_empty() || outcome != RecordChangeOutcome::Done;
                outcome
            }
        };
        if outcome == RecordChangeOutcome::Done || !matches!(self.api, ProviderApi::Webhook(_)) {
            return Ok(outcome);
        }
        let records = run.relisted.insert(self.read(zone).await?);
        let is_applied = |it: &RrsetWriteStep| it.progress(records) == RrsetWriteProgress::Applied;
        if matches!(outcome, RecordChangeOutcome::Error(_)) && steps.iter().all(is_applied) {
            // The webhook has failed after the write, for example while it waited for the router.
            run.is_uncommitted = true;
            return Ok(RecordChangeOutcome::Done);
        }
        let is_begun = |it: &RrsetWriteStep| {
            matches!(
                it.progress(records),
                RrsetWriteProgress::Partial | RrsetWriteProgress::Applied
            )
        };
        run.is_uncommitted |= steps.iter().any(is_begun);
        run.has_written |= run.is_uncommitted;
        let back = step::rollback(steps, records, &self.settings.ownership_names);
        if let ProviderApi::Webhook(api) = &self.api
            && is_alone
            && !back.is_empty()
        {
            let owner = &self.settings.owner;
            let undone = api.write(&mut self.client, &back, owner, false).await?;
            run.lost += usize::from(undone != RecordChangeOutcome::Done);
            run.is_uncommitted &= undone != RecordChangeOutcome::Done;
        }
        Ok(if self.is_overtaken(steps, records) {
            RecordChangeOutcome::Outdated
        } else {
            outcome
        })
    }

    fn is_overtaken(&self, steps: &[RrsetWriteStep], records: &ProviderRecordMap) -> bool {
        steps
            .iter()
            .map(|step| step.progress_among(steps, records, &self.settings.ownership_names))
            .any(|progress| progress == RrsetWriteProgress::Overtaken)
    }

    /// Records the values that a change is about to send, since it may be applied even if the
    /// response is lost.
    fn record_pending(&mut self, zone: &Name, change: &NameChange) {
        let memory = self.memory.entry(zone.clone()).or_default();
        memory.unlisted.note(change, false);
        for part in &change.parts {
            let is_unproven = match self.settings.ownership {
                RecordOwnershipMode::Txt => part.before.is_none(),
                RecordOwnershipMode::Comment => false,
                RecordOwnershipMode::None => true,
            };
            if is_unproven && let Some(after) = &part.after {
                let key = (change.name.clone(), part.rtype);
                let values = memory.sent.entry(key).or_default();
                values.extend(after.data.iter().cloned());
            }
        }
    }
}
