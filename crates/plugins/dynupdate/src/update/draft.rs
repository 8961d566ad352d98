//! The names that one request touches, and the rules for changing them (RFC 2136 section 3.4.2).

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use portolan_console::editor::{DEFAULT_TTL, EditAction, MAX_TTL, RecordEdit};
use portolan_proto::{Class, Name, ReplyRecord, Rrset, Rtype};
use portolan_zone::{OtherRrsets, canonical_rdata, is_newer};

use super::prescan::{describe, rrset_too_large};
use super::types::{is_allowed_with_cname, is_singleton};
use super::{BatchPlanner, RequestContext, RrsetChange};
use crate::records::{DynamicRrset, encode_rrset, soa_serial, with_serial};
use crate::refusal::{Refusal, RefusalKind};
use crate::rights::relative;

/// A working copy of the names that one request touches. Dropping it changes nothing.
pub(super) struct ZoneDraft<'a> {
    batch: &'a BatchPlanner<'a>,
    context: &'a RequestContext<'a>,
    names: BTreeMap<Name, NameDraft>,
    /// The serial that the request has set with an SOA record.
    serial: Option<u32>,
    /// The names with unreadable records from which the request deletes, each with the type.
    repaired: BTreeMap<Name, Rtype>,
}

/// The difference between a draft and the records that it started from.
pub(super) struct DraftOutcome {
    /// The new RRsets of each changed name.
    pub(super) names: BTreeMap<Name, Vec<DynamicRrset>>,
    pub(super) changes: Vec<RrsetChange>,
    /// The serial that the request has set with an SOA record.
    pub(super) serial: Option<u32>,
}

struct NameDraft {
    /// The dynamic RRsets before the request.
    before: Vec<DynamicRrset>,
    /// The dynamic RRsets now. One without values does not exist.
    sets: BTreeMap<Rtype, RrsetDraft>,
    /// The RRsets of the other sources, as they were when the request first touched the name.
    others: OtherRrsets,
}

#[derive(Default, PartialEq, Eq)]
struct RrsetDraft {
    ttl: u32,
    /// The values as they were written, by their canonical form.
    values: BTreeMap<Vec<u8>, Vec<u8>>,
}

impl<'a> ZoneDraft<'a> {
    pub(super) fn new(batch: &'a BatchPlanner<'a>, context: &'a RequestContext<'a>) -> Self {
        Self {
            batch,
            context,
            names: BTreeMap::new(),
            serial: None,
            repaired: BTreeMap::new(),
        }
    }

    pub(super) fn apex(&self) -> &'a Name {
        self.batch.apex
    }

    /// Returns the RRsets that all sources together served at a name before the request.
    pub(super) fn served(&mut self, name: &Name) -> Result<Vec<Rrset>, Refusal> {
        let is_first_change = self.batch.change.names.is_empty();
        let serial = if is_first_change {
            self.context.served_serial
        } else {
            None
        };
        let draft = self.name(name)?;
        let dynamic: Vec<_> = draft
            .before
            .iter()
            .map(|set| with_serial(&set.rrset, serial))
            .collect();
        Ok(draft.others.served_with(&dynamic))
    }

    /// Applies one record of the update section.
    pub(super) fn update(&mut self, record: &ReplyRecord) -> Result<(), Refusal> {
        let name = &record.owner;
        let rtype = record.rtype;
        let result = match record.class {
            Class::ANY if rtype == Rtype::ANY => self.delete_name(name),
            Class::ANY => self.delete_rrset(name, rtype),
            Class::NONE => self.delete_value(name, rtype, &record.rdata),
            // RFC 2181 section 8: a TTL with the highest bit set counts as zero.
            _ if record.ttl > MAX_TTL => self.add(name, rtype, 0, &record.rdata),
            _ => self.add(name, rtype, record.ttl, &record.rdata),
        };
        match result {
            // Section 3.4.2: a record that would break a rule of zones is ignored.
            Err(refusal) if refusal.kind == RefusalKind::Conflict => Ok(()),
            result => result,
        }
    }

    /// Applies an edit.
    pub(super) fn edit(&mut self, edit: &RecordEdit) -> Result<(), Refusal> {
        let name = &edit.name;
        let rtype = edit.rtype;
        let is_invalid = self.batch.invalid.contains(name);
        let draft = self.name(name)?;
        let current = draft.before.iter().find(|it| it.rtype() == rtype);
        let current_ttl = current.map(|it| it.rrset.ttl());
        let holds = edit.condition.holds(current);
        let refuse = |kind, state: &str| {
            let reason = format!("{} {state}", describe(name, rtype));
            Err(Refusal::new(kind, reason).about(name, rtype))
        };
        if current_ttl.is_none() && draft.has_other(rtype) {
            return Err(other_source(name, rtype));
        }
        match &edit.action {
            _ if !holds => refuse(RefusalKind::StaleVersion, "has changed since it was read"),
            EditAction::Set { ttl, values } => {
                draft.sets.remove(&rtype);
                values
                    .iter()
                    .try_for_each(|value| self.add(name, rtype, *ttl, value))
            }
            EditAction::Modify { ttl, add, remove } if current_ttl.is_some() || !add.is_empty() => {
                let ttl = ttl.or(current_ttl).unwrap_or(DEFAULT_TTL);
                draft.sets.entry(rtype).or_default().ttl = ttl;
                for value in remove {
                    match self.delete_value(name, rtype, value) {
                        // The SOA or the last NS record may be removed if another replaces it.
                        Err(it) if it.kind == RefusalKind::Conflict && !add.is_empty() => {
                            self.name(name)?.sets.remove(&rtype);
                        }
                        result => result?,
                    }
                }
                add.iter()
                    .try_for_each(|value| self.add(name, rtype, ttl, value))
            }
            EditAction::Delete if current_ttl.is_some() => self.delete_rrset(name, rtype),
            EditAction::Delete if is_invalid => {
                self.repaired.insert(name.clone(), rtype);
                Ok(())
            }
            _ => refuse(RefusalKind::NotFound, "does not exist"),
        }
    }

    /// Compares the draft with the records that it started from.
    pub(super) fn finish(self) -> Result<DraftOutcome, Refusal> {
        let mut names = BTreeMap::new();
        let mut changes = Vec::new();
        for (name, mut draft) in self.names {
            for set in &draft.before {
                draft.sets.entry(set.rtype()).or_default();
            }
            let mut sets = Vec::new();
            let earlier_changes = changes.len();
            for (rtype, set) in draft.sets {
                let before = draft.before.iter().find(|it| it.rtype() == rtype).cloned();
                let is_unchanged = match &before {
                    Some(before) => RrsetDraft::from_rrset(&before.rrset) == set,
                    None => set.values.is_empty(),
                };
                if is_unchanged {
                    sets.extend(before);
                    continue;
                }
                let after = set.encode(&name, rtype)?.map(|rrset| DynamicRrset {
                    rrset,
                    origin: Arc::clone(self.context.origin),
                });
                sets.extend(after.clone());
                changes.push(RrsetChange {
                    name: name.clone(),
                    rtype,
                    before,
                    after,
                });
            }
            changes.extend(self.repaired.get(&name).map(|&rtype| RrsetChange {
                name: name.clone(),
                rtype,
                before: None,
                after: None,
            }));
            if changes.len() > earlier_changes {
                names.insert(name, sets);
            }
        }
        Ok(DraftOutcome {
            names,
            changes,
            serial: self.serial,
        })
    }

    /// Adds a record (section 3.4.2.2).
    fn add(&mut self, name: &Name, rtype: Rtype, ttl: u32, rdata: &[u8]) -> Result<(), Refusal> {
        let is_apex_record = self.check_apex_record(name, rtype)?;
        let serial = self.serial.or(self.batch.change.serial).unwrap_or_default();
        let new_serial = match rtype {
            Rtype::SOA => soa_serial(rdata),
            _ => None,
        };
        let draft = self.name(name)?;
        if draft.others.is_presigned() {
            let reason = "the zone was signed elsewhere, so no record can be added to it";
            let hint = "Serve the unsigned zone file, and sign it with the dnssec directive.";
            let refusal = Refusal::new(RefusalKind::OtherSource, reason);
            return Err(refusal.about(name, rtype).with_hint(hint));
        }
        if !is_apex_record && rtype != Rtype::SOA && draft.others.hides(rtype) {
            return Err(other_source(name, rtype));
        }
        let has_data = draft.types().any(|it| !is_allowed_with_cname(it));
        let has_cname = draft.types().any(|it| it == Rtype::CNAME);
        let broken_rule = match rtype {
            Rtype::CNAME if has_data => "a CNAME cannot be added to a name that has other records",
            _ if has_cname && !is_allowed_with_cname(rtype) => {
                "a name that has a CNAME cannot have other records"
            }
            Rtype::SOA if !is_apex_record => "only the apex of a zone has an SOA record",
            Rtype::SOA if !new_serial.is_some_and(|new| is_newer(new, serial)) => {
                "a new SOA record must have a higher serial"
            }
            // RFC 4592 sections 4.2 and 4.4: their meaning is undefined.
            Rtype::NS | Rtype::DNAME if name.is_wildcard() => "this type cannot be a wildcard",
            _ => {
                let set = draft.sets.entry(rtype).or_default();
                let canonical = canonical_rdata(rtype, rdata);
                if is_singleton(rtype) {
                    set.values.retain(|value, _| *value == canonical);
                }
                set.values
                    .entry(canonical)
                    .or_insert_with(|| rdata.to_vec());
                // RFC 2181 section 5.2: all records of an RRset have the same TTL.
                set.ttl = ttl;
                self.serial = new_serial.or(self.serial);
                return Ok(());
            }
        };
        Err(conflict(name, rtype, broken_rule))
    }

    /// Deletes all dynamic RRsets of a name, except the SOA and NS of the apex (section 3.4.2.3).
    fn delete_name(&mut self, name: &Name) -> Result<(), Refusal> {
        let is_apex = name == self.apex();
        let sets = &mut self.name(name)?.sets;
        sets.retain(|rtype, _| is_apex && matches!(*rtype, Rtype::SOA | Rtype::NS));
        Ok(())
    }

    /// Deletes an RRset (section 3.4.2.3).
    fn delete_rrset(&mut self, name: &Name, rtype: Rtype) -> Result<(), Refusal> {
        if self.check_apex_record(name, rtype)? {
            return Err(conflict(name, rtype, KEEPS_APEX_RECORDS));
        }
        let draft = self.name(name)?;
        // A hidden dynamic RRset can be deleted, or it would reappear once it is not hidden.
        if draft.has_other(rtype) && !draft.before.iter().any(|it| it.rtype() == rtype) {
            return Err(other_source(name, rtype));
        }
        draft.sets.remove(&rtype);
        Ok(())
    }

    /// Deletes one record (section 3.4.2.4).
    fn delete_value(&mut self, name: &Name, rtype: Rtype, rdata: &[u8]) -> Result<(), Refusal> {
        let is_apex_record = self.check_apex_record(name, rtype)?;
        let draft = self.name(name)?;
        let canonical = canonical_rdata(rtype, rdata);
        let values = &mut draft.sets.entry(rtype).or_default().values;
        if is_apex_record && values.len() == 1 && values.contains_key(&canonical) {
            return Err(conflict(name, rtype, KEEPS_APEX_RECORDS));
        }
        if values.remove(&canonical).is_some() {
            return Ok(());
        }
        let is_from_other_source = draft
            .others
            .sets()
            .iter()
            .filter(|set| set.rtype() == rtype)
            .flat_map(|set| set.borrowed().rdata())
            .any(|other| canonical_rdata(rtype, other) == canonical);
        if is_from_other_source {
            return Err(other_source(name, rtype));
        }
        Ok(())
    }

    /// Returns whether this is the SOA or NS RRset of the apex. Fails if it is, but is not dynamic.
    fn check_apex_record(&self, name: &Name, rtype: Rtype) -> Result<bool, Refusal> {
        let is_apex_record = name == self.apex() && matches!(rtype, Rtype::SOA | Rtype::NS);
        if is_apex_record && !self.batch.records.is_seeded() {
            let reason = format!(
                "{} can only be changed if it came from a seed file",
                describe(name, rtype)
            );
            let refusal = Refusal::new(RefusalKind::OtherSource, reason).about(name, rtype);
            return Err(refusal.with_hint("Change it in the zone directive or in the zone file."));
        }
        Ok(is_apex_record)
    }

    /// Returns the working copy of a name, which is made on first use.
    fn name(&mut self, name: &Name) -> Result<&mut NameDraft, Refusal> {
        let entry = match self.names.entry(name.clone()) {
            Entry::Occupied(entry) => return Ok(entry.into_mut()),
            Entry::Vacant(entry) => entry,
        };
        let others = (self.context.others)(name).ok_or_else(|| {
            let reason = format!("the zone {} is not loaded", relative(self.batch.apex));
            Refusal::new(RefusalKind::NotReady, reason)
        })?;
        let before: Vec<DynamicRrset> = self
            .batch
            .rrsets(name)
            .into_iter()
            .map(|set| DynamicRrset {
                rrset: with_serial(&set.rrset, self.batch.change.serial),
                origin: set.origin,
            })
            .collect();
        let sets = before
            .iter()
            .map(|set| (set.rtype(), RrsetDraft::from_rrset(&set.rrset)))
            .collect();
        Ok(entry.insert(NameDraft {
            sets,
            before,
            others,
        }))
    }
}

impl NameDraft {
    /// Iterates over the types that have dynamic records now.
    fn types(&self) -> impl Iterator<Item = Rtype> {
        self.sets
            .iter()
            .filter(|(_, set)| !set.values.is_empty())
            .map(|(rtype, _)| *rtype)
    }

    fn has_other(&self, rtype: Rtype) -> bool {
        self.others.sets().iter().any(|it| it.rtype() == rtype)
    }
}

impl RrsetDraft {
    fn from_rrset(rrset: &Rrset) -> Self {
        let values = rrset
            .borrowed()
            .rdata()
            .map(|value| (canonical_rdata(rrset.rtype(), value), value.to_vec()))
            .collect();
        Self {
            ttl: rrset.ttl(),
            values,
        }
    }

    /// Returns the RRset, or `None` if it has no values.
    fn encode(&self, name: &Name, rtype: Rtype) -> Result<Option<Rrset>, Refusal> {
        let rrset = encode_rrset(rtype, self.ttl, self.values.values().map(Vec::as_slice));
        match rrset.borrowed().as_wire().len() {
            0 => Ok(None),
            1..=Rrset::MAX_WIRE => Ok(Some(rrset)),
            _ => Err(rrset_too_large(name, rtype)),
        }
    }
}

const KEEPS_APEX_RECORDS: &str = "a zone keeps its SOA record and at least one NS record";

fn conflict(name: &Name, rtype: Rtype, rule: &str) -> Refusal {
    let reason = format!("{}: {rule}", describe(name, rtype));
    Refusal::new(RefusalKind::Conflict, reason).about(name, rtype)
}

fn other_source(name: &Name, rtype: Rtype) -> Refusal {
    let reason = format!(
        "{} conflicts with the records of another source, such as a container or a zone file",
        describe(name, rtype)
    );
    let hint = format!(
        "Run 'portolan explain {}' to see the source.",
        relative(name)
    );
    let refusal = Refusal::new(RefusalKind::OtherSource, reason);
    refusal.about(name, rtype).with_hint(hint)
}
