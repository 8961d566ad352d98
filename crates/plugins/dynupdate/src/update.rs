//! The processing of updates (RFC 2136 section 3) and edits, as pure functions.
//!
//! [`prescan`] makes the checks that need no records. [`BatchPlanner`] then takes the requests in
//! order. It checks each against the records as the earlier ones have left them, and collects the
//! changes of those that succeed into one commit.
//!
//! The response codes and the resulting records are those of BIND 9.18, apart from the serial, the
//! permissions, the limits and these differences:
//!
//! - DNSSEC records cannot be updated.
//! - Host names are not checked, and neither is whether the targets of NS and MX records have
//!   addresses.
//! - A value that is listed twice in the prerequisites counts once. In BIND, the prerequisite
//!   fails.

mod draft;
mod prerequisites;
pub(crate) mod prescan;
pub(crate) mod restore;
#[cfg(test)]
mod tests;
pub(crate) mod types;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portolan_console::editor::RecordEdit;
use portolan_memory::GrowthBudget;
use portolan_proto::{Name, Rtype, UpdateMessage};
use portolan_zone::{OtherRrsets, newest, seconds_since_2026};

use self::draft::ZoneDraft;
use self::restore::RestoredNames;
use crate::limits::ZoneLimits;
use crate::records::{
    ChangeOrigin, DynamicRrset, ZoneChange, ZoneRecords, ZoneTotals, memory_of, unix_seconds,
};
use crate::refusal::{Refusal, RefusalKind};
use crate::store::StoreProperties;
use crate::store::format::{stored_size, validate};

/// A request to change a zone.
#[derive(Debug)]
pub(crate) enum ChangeRequest {
    Update(UpdateMessage),
    Edit(RecordEdit),
    Restore(Arc<RestoredNames>),
}

/// The inputs of one request, other than the dynamic records.
pub(crate) struct RequestContext<'a> {
    pub(crate) origin: &'a Arc<ChangeOrigin>,
    pub(crate) limits: ZoneLimits,
    /// Returns the RRsets of the other sources at a name, or `None` if the zone is unavailable.
    pub(crate) others: &'a dyn Fn(&Name) -> Option<OtherRrsets>,
    /// The serial that queries see. It differs from the stored one if the zone has other sources.
    pub(crate) served_serial: Option<u32>,
}

/// The effect of a request on one RRset.
#[derive(Clone, Debug)]
pub(crate) struct RrsetChange {
    pub(crate) name: Name,
    pub(crate) rtype: Rtype,
    pub(crate) before: Option<DynamicRrset>,
    pub(crate) after: Option<DynamicRrset>,
}

/// The RRsets that a request changes, or the reason why it changes none.
pub(crate) type RequestResult = Result<Vec<RrsetChange>, Refusal>;

/// A builder of one commit from several requests.
pub(crate) struct BatchPlanner<'a> {
    apex: &'a Name,
    records: &'a ZoneRecords,
    store: StoreProperties,
    /// The names whose stored records cannot be read.
    invalid: BTreeSet<Name>,
    /// The changes of the requests so far.
    change: ZoneChange,
    /// The totals of the zone with `change` applied.
    totals: ZoneTotals,
    /// An upper bound of the size of `change` in the store.
    stored_bytes: usize,
    memory: GrowthBudget,
}

impl<'a> BatchPlanner<'a> {
    pub(crate) fn new(
        records: &'a ZoneRecords,
        store: StoreProperties,
        invalid: BTreeSet<Name>,
    ) -> Self {
        Self {
            apex: records.tree().apex(),
            records,
            store,
            invalid,
            change: ZoneChange {
                serial: records.serial,
                serial_base: records.serial_base,
                ..ZoneChange::default()
            },
            totals: records.totals,
            stored_bytes: 0,
            memory: GrowthBudget::new(records.memory),
        }
    }

    /// Adds a request that has passed [`prescan`]. Returns `None`, and adds nothing, if the request
    /// only fits into a commit of its own.
    pub(crate) fn add(
        &mut self,
        request: &ChangeRequest,
        context: &RequestContext<'_>,
    ) -> Option<RequestResult> {
        self.try_add(request, context).transpose()
    }

    /// Returns the change and the totals after it, or `None` if nothing changes.
    pub(crate) fn finish(self) -> Option<(ZoneChange, ZoneTotals)> {
        (!self.change.names.is_empty()).then_some((self.change, self.totals))
    }

    fn try_add(
        &mut self,
        request: &ChangeRequest,
        context: &RequestContext<'_>,
    ) -> Result<Option<Vec<RrsetChange>>, Refusal> {
        let mut draft = ZoneDraft::new(self, context);
        let outcome = match request {
            ChangeRequest::Update(message) => {
                prerequisites::check(&mut draft, &message.prerequisites)?;
                for record in &message.updates {
                    draft.update(record)?;
                }
                draft.finish()?
            }
            ChangeRequest::Edit(edit) => {
                draft.edit(edit)?;
                draft.finish()?
            }
            ChangeRequest::Restore(restored) => restored.outcome(self),
        };
        if outcome.names.is_empty() {
            return Ok(Some(Vec::new()));
        }
        for (name, sets) in &outcome.names {
            validate(sets, name == self.apex).map_err(|cause| {
                Refusal::new(RefusalKind::Malformed, format!("{name}: {cause}"))
            })?;
        }
        let totals = match request {
            // The whole zone was checked, and may exceed the limits between two steps.
            ChangeRequest::Restore(_) => self.totals_with(&outcome.names),
            _ => self.checked_totals(&outcome.names, context.limits)?,
        };
        let Some(stored_bytes) = self.checked_size(&outcome.names)? else {
            return Ok(None);
        };
        // A restore has checked the memory for all its steps.
        if !matches!(request, ChangeRequest::Restore(_)) {
            self.spend_memory(&outcome.names)?;
        }

        // RFC 2136 section 3.6: increment the serial, unless the update has set it.
        let time = unix_seconds(context.origin.time) & u64::from(u32::MAX);
        let clock = u32::try_from(time).unwrap_or_default();
        let next = self.store.next_serial(self.change.serial, clock);
        let base = self.change.serial_base.unwrap_or_else(|| {
            self.store
                .serial_base(self.change.serial.unwrap_or(next), clock)
        });
        // A transferred zone adds the clock to its base, and must reach a serial that was set.
        let set_base = outcome
            .serial
            .map(|serial| serial.wrapping_sub(seconds_since_2026(clock)));
        self.change.serial_base = Some(set_base.map_or(base, |it| newest(it, base)));
        self.change.serial = Some(outcome.serial.unwrap_or(next));
        if let ChangeRequest::Restore(restored) = request {
            restored.raise_serials(&mut self.change);
        }

        self.change.names.extend(outcome.names);
        self.totals = totals;
        self.stored_bytes = stored_bytes;
        Ok(Some(outcome.changes))
    }

    /// Returns the RRsets of a name after the requests so far.
    fn rrsets(&self, name: &Name) -> Vec<DynamicRrset> {
        self.change
            .names
            .get(name)
            .cloned()
            .unwrap_or_else(|| self.records.rrsets(name))
    }

    fn totals_with(&self, names: &BTreeMap<Name, Vec<DynamicRrset>>) -> ZoneTotals {
        names.iter().fold(self.totals, |totals, (name, sets)| {
            totals.replacing(name, &self.rrsets(name), sets)
        })
    }

    /// Returns the totals with `names` applied, unless they grow beyond a limit.
    fn checked_totals(
        &self,
        names: &BTreeMap<Name, Vec<DynamicRrset>>,
        limits: ZoneLimits,
    ) -> Result<ZoneTotals, Refusal> {
        let totals = self.totals_with(names);
        let (property, limit, unit) =
            if totals.records > self.totals.records.max(limits.max_records) {
                ("max_records", limits.max_records, "records")
            } else if totals.bytes > self.totals.bytes.max(limits.max_bytes) {
                ("max_bytes", limits.max_bytes, "bytes")
            } else {
                return Ok(totals);
            };
        let reason = format!("the zone would exceed its limit of {limit} {unit} ({property})");
        let hint = format!("Delete some records, or raise {property} in dynupdate.");
        Err(Refusal::new(RefusalKind::ZoneFull, reason).with_hint(hint))
    }

    /// Counts the memory that `names` add, unless it does not fit.
    fn spend_memory(&mut self, names: &BTreeMap<Name, Vec<DynamicRrset>>) -> Result<(), Refusal> {
        let before: usize = names
            .keys()
            .map(|name| memory_of(name, &self.rrsets(name)))
            .sum();
        let after: usize = names.iter().map(|(name, sets)| memory_of(name, sets)).sum();
        let growth = after.saturating_sub(before);
        if growth == 0 {
            return Ok(());
        }
        self.memory.spend(growth).map_err(|error| {
            let hint = format!(
                "Raise the memory limit of {} MiB, or delete some records.",
                error.limit_mib
            );
            Refusal::new(
                RefusalKind::ZoneFull,
                "there is not enough memory for more records",
            )
            .with_hint(hint)
        })
    }

    /// Returns the size of the commit with `names` added, or `None` if they need their own commit.
    fn checked_size(
        &self,
        names: &BTreeMap<Name, Vec<DynamicRrset>>,
    ) -> Result<Option<usize>, Refusal> {
        let max_names = self.store.max_names;
        let max_bytes = self.store.max_bytes;
        let content_bytes: usize = names
            .iter()
            .map(|(name, sets)| stored_size(name, sets))
            .sum();
        let bytes = content_bytes + names.len() * self.store.name_overhead;
        let reason = if names.len() > max_names {
            format!("the store accepts changes to at most {max_names} names in one update")
        } else if bytes > max_bytes {
            format!("the store accepts at most {max_bytes} bytes for the names of one update")
        } else {
            let bytes = self.stored_bytes + bytes;
            let fits = self.change.names.len() + names.len() <= max_names && bytes <= max_bytes;
            return Ok(fits.then_some(bytes));
        };
        Err(Refusal::new(RefusalKind::TooLarge, reason).with_hint("Send smaller updates."))
    }
}

impl ChangeRequest {
    /// Returns the name and type of the first change, or else of the first prerequisite.
    pub(crate) fn subject(&self) -> Option<(Name, Rtype)> {
        match self {
            Self::Update(message) => message
                .updates
                .iter()
                .chain(&message.prerequisites)
                .next()
                .map(|record| (record.owner.clone(), record.rtype)),
            Self::Edit(edit) => Some((edit.name.clone(), edit.rtype)),
            Self::Restore(_) => None,
        }
    }
}
