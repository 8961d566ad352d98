//! Splits changes into writes of single RRsets, ordered so that an interruption at any point is
//! safe.

use std::collections::BTreeSet;
use std::sync::Arc;

use portolan_proto::{Name, Rtype};
use portolan_table::ProviderProperties;

use super::listing::{ProviderRecord, ProviderRecordMap, RrsetKey, data, unquoted};
use super::properties;
use crate::ownership;
use crate::ownership::OwnershipNameScheme;
use crate::plan::{NameChange, PublishPlanSettings, PublishedRrset, RecordOwnershipMode};

/// A write or deletion of one RRset at an HTTP provider.
#[derive(Clone, Debug)]
pub(super) struct RrsetWriteStep {
    pub(super) key: RrsetKey,
    /// The RRset's records before the write, as the provider listed them.
    pub(super) before: Vec<ProviderRecord>,
    /// The new values: names without their final dot, TXT data in quotes. An empty list deletes the
    /// RRset.
    pub(super) values: Vec<String>,
    pub(super) ttl: u32,
    /// Whether Cloudflare should proxy the RRset.
    pub(super) is_proxied: bool,
    /// The provider-specific properties that a record source sets on the RRset, if any.
    pub(super) provider_specific: Option<Arc<ProviderProperties>>,
    /// The provider-specific properties that the RRset already has, which are preserved unless a
    /// record source overrides them.
    pub(super) kept_properties: ProviderProperties,
    /// The name whose ownership this step records, or `None` if the step does not write an
    /// ownership record.
    pub(super) owned_name: Option<Name>,
}

/// The extent to which a `RrsetWriteStep` has taken effect, judging by a later listing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RrsetWriteProgress {
    /// The RRset still has the values that it had before the write.
    Untouched,
    /// Some old values are gone, but not all new ones are there.
    Partial,
    /// The RRset has exactly the new values.
    Applied,
    /// Another writer has changed the RRset.
    Overtaken,
}

impl RrsetWriteStep {
    /// Returns the RRset writes and deletions that carry out a name's change. An ownership record
    /// is written before its RRset and deleted after it, so that no RRset of ours is ever without
    /// one.
    pub(super) fn for_change(
        change: &NameChange,
        records: &ProviderRecordMap,
        settings: &PublishPlanSettings,
    ) -> Vec<Self> {
        let mut ownership_steps = Vec::new();
        let mut deletions = Vec::new();
        let mut writes = Vec::new();
        let mut last = Vec::new();
        for part in &change.parts {
            let key = (change.name.clone(), part.rtype);
            let ownership_step = part
                .ownership_name
                .clone()
                .map(|it| Self::deletion((it, Rtype::TXT), records));
            let Some(after) = &part.after else {
                deletions.push(Self::deletion(key, records));
                if part.is_owned {
                    last.extend(ownership_step);
                }
                continue;
            };
            let needs = |ownership| !part.is_owned && settings.ownership == ownership;
            if needs(RecordOwnershipMode::Txt)
                && let Some(ownership_step) = ownership_step
            {
                ownership_steps.push(Self {
                    values: vec![format!("\"{}\"", ownership::text(&settings.owner))],
                    ttl: after.ttl,
                    owned_name: Some(change.name.clone()),
                    ..ownership_step
                });
            }
            if part.before != part.after || needs(RecordOwnershipMode::Comment) {
                let mut step = Self::deletion(key, records).with_values(after);
                let given = part
                    .before
                    .as_ref()
                    .and_then(|it| it.provider_specific.as_deref());
                step.kept_properties = properties::not_given(&step.before, given);
                writes.push(step);
            }
        }

        for proof in &change.retired {
            if ownership_steps.iter().any(|step| step.key.0 == proof.name) {
                continue;
            }
            let mut step = Self::deletion((proof.name.clone(), Rtype::TXT), records);
            step.values = step
                .before
                .iter()
                .flat_map(|record| &record.values)
                .filter(|text| *ownership::txt_rdata(&unquoted(text)) != *proof.record)
                .cloned()
                .collect();
            last.push(step);
        }
        [ownership_steps, deletions, writes, last]
            .into_iter()
            .flatten()
            .filter(|step| step.operations() > 0)
            .collect()
    }

    /// Creates a step that deletes the listed records of a name and type.
    pub(super) fn deletion(key: RrsetKey, records: &ProviderRecordMap) -> Self {
        let before = records.get(&key).cloned().unwrap_or_default();
        Self {
            key,
            ttl: before.first().map_or(0, |record| record.ttl),
            before,
            values: Vec::new(),
            is_proxied: false,
            provider_specific: None,
            kept_properties: ProviderProperties::new(),
            owned_name: None,
        }
    }

    /// Returns this step changed to write the values of the RRset `set`.
    pub(super) fn with_values(self, set: &PublishedRrset) -> Self {
        let values = set
            .texts()
            .into_iter()
            .map(|it| it.trim_end_matches('.').to_owned());
        Self {
            values: values.collect(),
            ttl: set.ttl,
            is_proxied: set.is_proxied,
            provider_specific: set.provider_specific.clone(),
            ..self
        }
    }

    /// Determines how far this write has taken effect, judging by the zone's current `records`.
    pub(super) fn progress(&self, records: &ProviderRecordMap) -> RrsetWriteProgress {
        let found = records.get(&self.key).map_or(&[][..], Vec::as_slice);
        let texts = |records: &[ProviderRecord]| -> BTreeSet<String> {
            records
                .iter()
                .flat_map(|it| &it.values)
                .map(|it| unquoted(it))
                .collect()
        };
        let is_found = |records: &[ProviderRecord]| match self.key.1 {
            Rtype::TXT => texts(records) == texts(found),
            rtype => {
                texts(records).is_empty() == found.is_empty()
                    && data(rtype, records) == data(rtype, found)
            }
        };
        let after = [ProviderRecord {
            values: self.values.clone(),
            ..ProviderRecord::default()
        }];
        // A router stores each value separately, and may stop after any of them.
        let is_part_of = |records: &[ProviderRecord]| match self.key.1 {
            Rtype::TXT => texts(found).is_subset(&texts(records)),
            rtype => data(rtype, found).is_subset(&data(rtype, records)),
        };
        if is_found(&self.before) {
            RrsetWriteProgress::Untouched
        } else if is_found(&after) {
            RrsetWriteProgress::Applied
        } else if found.is_empty() || is_part_of(&self.before) || is_part_of(&after) {
            RrsetWriteProgress::Partial
        } else {
            RrsetWriteProgress::Overtaken
        }
    }

    /// Determines how far this write has taken effect, taking the other `steps` of the request into
    /// account. Ownership records are sent first, so a new RRset that exists without its ownership
    /// record belongs to another writer, whatever its values.
    pub(super) fn progress_among(
        &self,
        steps: &[Self],
        records: &ProviderRecordMap,
        ownership_names: &OwnershipNameScheme,
    ) -> RrsetWriteProgress {
        let is_missing =
            |ownership_step: &Self| ownership_step.progress(records) != RrsetWriteProgress::Applied;
        match self.progress(records) {
            RrsetWriteProgress::Applied | RrsetWriteProgress::Partial
                if self
                    .new_ownership_step(steps, ownership_names)
                    .is_some_and(is_missing) =>
            {
                RrsetWriteProgress::Overtaken
            }
            progress => progress,
        }
    }

    /// Returns the step among `steps` that writes the ownership record for this one, if this one
    /// creates an RRset.
    pub(super) fn new_ownership_step<'s>(
        &self,
        steps: &'s [Self],
        ownership_names: &OwnershipNameScheme,
    ) -> Option<&'s Self> {
        if !self.before.is_empty() || self.key.1 == Rtype::TXT {
            return None;
        }
        let ownership_name = ownership_names.name_for(&self.key.0, self.key.1)?;
        steps
            .iter()
            .find(|it| it.owned_name.is_some() && it.key.0 == ownership_name)
    }

    /// Returns a copy of this write whose `before` records are taken from a newer listing of the
    /// zone.
    pub(super) fn rebased(&self, records: &ProviderRecordMap) -> Self {
        Self {
            before: records.get(&self.key).cloned().unwrap_or_default(),
            ..self.clone()
        }
    }

    /// Returns the write that undoes this one by restoring the RRset's previous records.
    pub(super) fn undone(&self) -> Self {
        Self {
            values: self
                .before
                .iter()
                .flat_map(|it| it.values.clone())
                .collect(),
            ttl: self.before.first().map_or(0, |record| record.ttl),
            provider_specific: None,
            kept_properties: properties::not_given(&self.before, None),
            ..self.clone()
        }
    }

    /// Returns an upper bound on the API operations that the step needs.
    fn operations(&self) -> usize {
        self.before.len().max(self.values.len())
    }
}

/// Returns the steps that undo the refused steps of one name, given the zone's current `records`.
pub(super) fn rollback(
    steps: &[RrsetWriteStep],
    records: &ProviderRecordMap,
    ownership_names: &OwnershipNameScheme,
) -> Vec<RrsetWriteStep> {
    let progress = |step: &RrsetWriteStep| step.progress_among(steps, records, ownership_names);
    let undo = |step: &RrsetWriteStep| step.undone().rebased(records);
    if steps
        .iter()
        .all(|it| progress(it) == RrsetWriteProgress::Applied)
    {
        // Nothing is missing, so the refusal may have been for a record that already existed.
        return steps
            .iter()
            .filter_map(|it| it.new_ownership_step(steps, ownership_names))
            .map(undo)
            .collect();
    }
    let is_begun = |step: &&RrsetWriteStep| {
        matches!(
            progress(step),
            RrsetWriteProgress::Partial | RrsetWriteProgress::Applied
        )
    };
    steps.iter().rev().filter(is_begun).map(undo).collect()
}

/// Returns whether `steps` both delete or overwrite existing records and write new ones.
pub(super) fn replaces(steps: &[RrsetWriteStep]) -> bool {
    steps.iter().any(|it| !it.before.is_empty()) && steps.iter().any(|it| !it.values.is_empty())
}

/// Divides changes into batches of at most `max_operations`. The steps of one change stay together,
/// and a change that `goes_alone` gets its own batch.
pub(super) fn batches<T>(
    mut rest: &[(T, Vec<RrsetWriteStep>)],
    max_operations: usize,
    goes_alone: impl Fn(&T, &[RrsetWriteStep]) -> bool,
) -> Vec<&[(T, Vec<RrsetWriteStep>)]> {
    let mut batches = Vec::new();
    while !rest.is_empty() {
        let mut sum = 0;
        let fitting = rest.iter().take_while(|(change, steps)| {
            sum += steps.iter().map(RrsetWriteStep::operations).sum::<usize>();
            sum <= max_operations && !goes_alone(change, steps)
        });
        let (batch, more) = rest.split_at(fitting.count().max(1));
        batches.push(batch);
        rest = more;
    }
    batches
}
