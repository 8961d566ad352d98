//! Plans the change for a single name.

use std::collections::{BTreeMap, BTreeSet};

use portolan_proto::{Name, Rdata, Rtype};

use super::goal::DesiredNameRecords;
use super::zone_index::{RrsetOwner, ZoneOwnershipIndex};
use super::{
    NameChange, NamePublishStatusKind, NameSkipReason, OwnershipTxtRrset, PublishPlanSettings,
    PublishedRrset, RecordOwnershipMode, RrsetChange,
};
use crate::ownership;

/// Decides how one name has to change, given the zone's content and the settings.
pub(super) struct NameChangePlanner<'a> {
    pub(super) nodes: &'a ZoneOwnershipIndex<'a>,
    pub(super) settings: &'a PublishPlanSettings,
}

/// The result of planning one name.
#[derive(Debug, Default)]
pub(super) struct NamePlanOutcome {
    /// The change to make to the name's records, or `None` if they stay as they are.
    pub(super) change: Option<NameChange>,
    /// The reason why some or all of the desired records are not published.
    pub(super) skipped: Option<NameSkipReason>,
    /// Whether the user could publish the name by taking over the existing records that block it.
    pub(super) is_claimable: bool,
}

/// The current RRset of one name and type, and its owner.
pub(super) struct ExistingRrset {
    pub(super) rtype: Rtype,
    /// The name of the RRset's ownership record.
    pub(super) ownership_name: Option<Name>,
    set: Option<PublishedRrset>,
    pub(super) owner: RrsetOwner,
}

impl NameChangePlanner<'_> {
    /// Returns the current RRset of each publishable type at a desired name.
    pub(super) fn existing_rrsets(
        &self,
        name: &Name,
        goal: &DesiredNameRecords,
    ) -> Vec<ExistingRrset> {
        let mut existing: Vec<ExistingRrset> = ownership::publishable_types(name)
            .map(|rtype| self.existing_rrset(name, rtype))
            .collect();
        if self.settings.ownership == RecordOwnershipMode::None {
            // Without ownership records, a record that matches the goal is assumed to be ours.
            for existing in existing
                .iter_mut()
                .filter(|existing| existing.is_unowned_match(goal))
            {
                existing.owner = RrsetOwner::Adoptable(self.settings.owner.clone(), Vec::new());
            }
        }
        existing
    }

    /// Compares a name's existing RRsets with the records that it should have, and plans the
    /// change.
    pub(super) fn compare(
        &self,
        name: &Name,
        goal: &DesiredNameRecords,
        existing: &[ExistingRrset],
    ) -> NamePlanOutcome {
        let ownership_name = existing
            .first()
            .and_then(|existing| existing.ownership_name.as_ref());
        if self.nodes.is_hidden(name)
            || ownership_name.is_some_and(|ownership_name| self.nodes.is_hidden(ownership_name))
        {
            let why = "the zone delegates or redirects it (NS or DNAME), so a record here would \
                       have no effect";
            return NamePlanOutcome::skip(NamePublishStatusKind::Outside, why.to_owned());
        }
        match goal {
            DesiredNameRecords::Addresses(sets) => self.addresses(name, sets, existing),
            DesiredNameRecords::Alias { targets, empty } => {
                self.alias(name, targets, empty, existing)
            }
        }
    }

    /// Adds our existing RRsets to the desired records in `goal` for the types whose addresses are
    /// `unknown`, so that they are not deleted.
    pub(super) fn keep_unknown(
        &self,
        name: &Name,
        goal: &mut DesiredNameRecords,
        unknown: &BTreeSet<Rtype>,
    ) {
        let DesiredNameRecords::Addresses(sets) = goal else {
            return;
        };
        for existing in unknown
            .iter()
            .map(|rtype| self.existing_rrset(name, *rtype))
        {
            if let (RrsetOwner::Us(_), Some(set)) = (existing.owner, existing.set) {
                sets.entry(existing.rtype).or_insert(set);
            }
        }
    }

    /// Plans the deletion of a name that is no longer desired.
    pub(super) fn plan_unwanted(&self, name: &Name) -> Option<NameChange> {
        let existing: Vec<ExistingRrset> = ownership::publishable_types(name)
            .map(|rtype| self.existing_rrset(name, rtype))
            .collect();
        let parts = existing
            .iter()
            .filter(|existing| self.manages(existing.rtype))
            .filter_map(|existing| existing.part(None))
            .collect();
        self.build_change(name, parts, &existing)
    }

    fn existing_rrset(&self, name: &Name, rtype: Rtype) -> ExistingRrset {
        let ownership_name = self.settings.ownership_names.name_for(name, rtype);
        ExistingRrset {
            rtype,
            set: self.nodes.set(name, rtype),
            owner: self.nodes.owner_of(name, rtype, ownership_name.as_ref()),
            ownership_name,
        }
    }

    pub(super) fn manages(&self, rtype: Rtype) -> bool {
        self.settings.types.contains(&rtype)
    }

    /// Plans the changes for a name that should have address records. A and AAAA are treated
    /// together: if one RRset is not ours, the other is not created, unless the `types` setting
    /// excludes the first.
    fn addresses(
        &self,
        name: &Name,
        sets: &BTreeMap<Rtype, PublishedRrset>,
        existing: &[ExistingRrset],
    ) -> NamePlanOutcome {
        let [.., alias] = existing else {
            return NamePlanOutcome::default();
        };
        let mut blocked = existing
            .iter()
            .filter(|existing| self.manages(existing.rtype))
            .find_map(|existing| existing.blocks(sets.contains_key(&existing.rtype)));
        let mut wanted = existing
            .iter()
            .filter(|existing| sets.contains_key(&existing.rtype));
        if let Some(skipped) = &mut blocked
            && !sets.is_empty()
            && wanted.all(|existing| existing.set.is_some() && self.may_delete(existing))
        {
            skipped
                .why
                .push_str(", and remains alongside the published addresses");
        }
        let may_delete_alias = self.may_delete(alias) && blocked.is_none();
        if alias.set.is_some() && !may_delete_alias {
            let why = "address records cannot coexist with its CNAME record".to_owned();
            let state = NamePublishStatusKind::Conflict;
            return NamePlanOutcome::new(None, blocked.or(Some(NameSkipReason { state, why })));
        }
        // Shortcut for the common case that nothing changes.
        let stays = |existing: &ExistingRrset| {
            existing.set.as_ref() == sets.get(&existing.rtype)
                && existing.set.is_some() == matches!(existing.owner, RrsetOwner::Us(_))
        };
        if self.settings.adopt.is_empty() && existing.iter().all(stays) {
            return NamePlanOutcome::new(None, blocked);
        }
        let parts: Vec<RrsetChange> = existing
            .iter()
            .filter_map(|existing| {
                let wanted = sets.get(&existing.rtype);
                // An existing RRset may change if it is ours, and a missing one may be created if
                // nothing blocks the name.
                let may_change = match (&existing.owner, wanted) {
                    (RrsetOwner::Us(_) | RrsetOwner::Claimed(_), None) => true,
                    (
                        RrsetOwner::Us(_) | RrsetOwner::Adoptable(..) | RrsetOwner::Claimed(_),
                        Some(_),
                    ) if existing.set.is_some() => true,
                    (_, wanted) => wanted.is_some() && blocked.is_none(),
                };
                if !self.manages(existing.rtype) || !may_change {
                    return None;
                }
                existing.part(wanted.cloned())
            })
            .collect();
        NamePlanOutcome::new(self.build_change(name, parts, existing), blocked)
    }

    fn may_delete(&self, existing: &ExistingRrset) -> bool {
        matches!(existing.owner, RrsetOwner::Us(_) | RrsetOwner::Claimed(_))
            && self.manages(existing.rtype)
    }

    /// Plans a name with a CNAME record, which cannot coexist with other records (RFC 1034 §3.6.2).
    fn alias(
        &self,
        name: &Name,
        targets: &BTreeSet<Name>,
        empty: &PublishedRrset,
        existing: &[ExistingRrset],
    ) -> NamePlanOutcome {
        if name == self.nodes.apex() && !self.settings.has_apex_alias {
            let why = "the zone apex cannot be a CNAME record: give it addresses";
            return NamePlanOutcome::skip(NamePublishStatusKind::Conflict, why.to_owned());
        }
        let [addresses @ .., alias] = existing else {
            return NamePlanOutcome::default();
        };
        let is_apex = name == self.nodes.apex();
        let conflicts = |rtype: &Rtype| {
            // Providers flatten an apex alias into addresses, so it can coexist with the apex
            // records. Records that already coexist with an alias, such as an old ownership record,
            // are allowed too.
            let is_fine = ALLOWED_WITH_CNAME.contains(rtype) || is_apex || alias.set.is_some();
            existing.iter().all(|existing| existing.rtype != *rtype) && !is_fine
        };
        if let Some(rtype) = self.nodes.types(name).find(conflicts) {
            let why = format!("a CNAME record cannot coexist with its record of type {rtype}");
            return NamePlanOutcome::skip(NamePublishStatusKind::Conflict, why);
        }
        let blocked = addresses.iter().find_map(|existing| match existing.owner {
            _ if self.may_delete(existing) => None,
            _ if existing.set.is_none() && !self.manages(existing.rtype) => None,
            RrsetOwner::Us(_) | RrsetOwner::Unowned | RrsetOwner::Adoptable(..)
                if existing.set.is_some() =>
            {
                Some(NameSkipReason {
                    state: NamePublishStatusKind::Conflict,
                    why: format!(
                        "a CNAME record cannot coexist with its record of type {}",
                        existing.rtype
                    ),
                })
            }
            _ => existing.blocks(false),
        });
        if let Some(skipped) = blocked.or_else(|| alias.blocks(true)) {
            return NamePlanOutcome::new(None, Some(skipped));
        }
        let exists = |target: &&Name| {
            let value = Rdata::Cname((*target).clone());
            alias
                .set
                .as_ref()
                .is_some_and(|set| set.data.contains(&value))
        };
        let target = targets.iter().find(exists).or_else(|| targets.first());
        let wanted = target.map(|target| PublishedRrset {
            data: [Rdata::Cname(target.clone())].into(),
            ..empty.clone()
        });
        let gone = addresses
            .iter()
            .filter_map(|existing| match existing.owner {
                RrsetOwner::Us(_) | RrsetOwner::Claimed(_) => existing.part(None),
                _ => None,
            });
        let parts = gone.chain(alias.part(wanted)).collect();
        NamePlanOutcome::new(self.build_change(name, parts, existing), None)
    }

    /// Builds a change from `parts`, or returns `None` if nothing changes. The change also retires
    /// the ownership records of other programs that no type needs any more.
    fn build_change(
        &self,
        name: &Name,
        mut parts: Vec<RrsetChange>,
        existing: &[ExistingRrset],
    ) -> Option<NameChange> {
        let is_ours = |rtype: Rtype| parts.iter().any(|part| part.rtype == rtype);
        let mut retired: Vec<OwnershipTxtRrset> = Vec::new();
        let mut needed: Vec<OwnershipTxtRrset> = Vec::new();
        let untouched: Vec<Rtype> = existing
            .iter()
            .filter(|it| it.set.is_some() && !is_ours(it.rtype))
            .map(|existing| existing.rtype)
            .collect();
        if parts.iter().any(|part| part.after.is_some()) {
            for existing in existing {
                if untouched.contains(&existing.rtype) {
                    let records = self.nodes.foreign_records(name, existing.rtype);
                    needed.extend(records.into_iter().map(|it| it.proof));
                } else if let RrsetOwner::Claimed(proofs) = &existing.owner {
                    retired.extend_from_slice(proofs);
                } else {
                    retired.extend(self.nodes.foreign_owner(name, existing.rtype).1);
                }
            }
            retired.sort_by(|one, other| one.name.cmp(&other.name));
            retired.dedup();
            retired.retain(|proof| !needed.contains(proof));
        }
        let is_idle = retired.is_empty() && parts.iter().all(RrsetChange::is_unchanged);
        if !is_idle {
            parts.shrink_to_fit();
        }
        (!is_idle && !parts.is_empty()).then(|| NameChange {
            name: name.clone(),
            parts,
            retired,
            untouched,
        })
    }
}

impl NamePlanOutcome {
    fn new(change: Option<NameChange>, skipped: Option<NameSkipReason>) -> Self {
        Self {
            change,
            skipped,
            is_claimable: false,
        }
    }

    /// Creates a planning result that skips the name for the given reason.
    fn skip(state: NamePublishStatusKind, why: String) -> Self {
        Self::new(None, Some(NameSkipReason { state, why }))
    }
}

impl ExistingRrset {
    /// Returns whether the RRset already has the values desired in `goal` but has no ownership
    /// record.
    fn is_unowned_match(&self, goal: &DesiredNameRecords) -> bool {
        let (RrsetOwner::Unowned, Some(set)) = (&self.owner, &self.set) else {
            return false;
        };
        match goal {
            DesiredNameRecords::Addresses(sets) => {
                sets.get(&self.rtype).is_some_and(|it| it.data == set.data)
            }
            DesiredNameRecords::Alias { targets, .. } => set
                .data
                .iter()
                .all(|value| matches!(value, Rdata::Cname(name) if targets.contains(name))),
        }
    }

    /// Returns the reason why this existing RRset prevents publishing the name, or `None` if it
    /// does not. `is_wanted` is whether the desired records include this type.
    fn blocks(&self, is_wanted: bool) -> Option<NameSkipReason> {
        match &self.owner {
            RrsetOwner::Us(_) | RrsetOwner::Claimed(_) => None,
            RrsetOwner::Other(skipped) => Some(skipped.clone()),
            RrsetOwner::Adoptable(..) if is_wanted || self.set.is_none() => None,
            RrsetOwner::Adoptable(owner, _) => Some(NameSkipReason {
                state: NamePublishStatusKind::Foreign,
                why: format!(
                    "its record of type {} belongs to the owner {owner}",
                    self.rtype
                ),
            }),
            RrsetOwner::Unowned if self.set.is_none() => None,
            RrsetOwner::Unowned if self.rtype == Rtype::CNAME && !is_wanted => {
                Some(NameSkipReason {
                    state: NamePublishStatusKind::Conflict,
                    why: "it is a CNAME record that this publisher did not create".to_owned(),
                })
            }
            RrsetOwner::Unowned => Some(NameSkipReason {
                state: NamePublishStatusKind::Manual,
                why: format!(
                    "its record of type {} was not created by this publisher",
                    self.rtype
                ),
            }),
        }
    }

    /// Returns the change that turns this RRset into `after`, or `None` if there is nothing to
    /// write and nothing that we may delete.
    fn part(&self, after: Option<PublishedRrset>) -> Option<RrsetChange> {
        let (proof, is_owned) = match &self.owner {
            RrsetOwner::Us(proof) => (Some(proof.clone()), true),
            RrsetOwner::Adoptable(_, proofs) | RrsetOwner::Claimed(proofs) => {
                (proofs.first().cloned(), false)
            }
            RrsetOwner::Unowned | RrsetOwner::Other(_) => (None, false),
        };
        // An RRset that is not ours is never deleted.
        let is_claimed = matches!(self.owner, RrsetOwner::Claimed(_)) && self.set.is_some();
        let is_ours = is_owned || is_claimed || after.is_some();
        is_ours.then(|| RrsetChange {
            rtype: self.rtype,
            ownership_name: self.ownership_name.clone(),
            before: self.set.clone(),
            proof,
            is_owned,
            after,
        })
    }
}

/// The DNSSEC types that may coexist with a CNAME record (RFC 4035 §2.5).
const ALLOWED_WITH_CNAME: [Rtype; 3] = [Rtype::RRSIG, Rtype::NSEC, Rtype::NSEC3];
